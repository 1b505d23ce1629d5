/** Asks before the user leaves a page, and loses work with it. */

import { useEffect, useRef } from "preact/hooks";

import { guard } from "./route.ts";
import { hasUserChanged } from "./session.ts";

export const UNSAVED = "You have unsaved changes. Discard them?";

/** Ask `question` before a navigation or a reload, if `isAtRisk` returns true then. `isSent` exempts a navigation, which a write outlasts. */
export function useLeaveGuard(isAtRisk: () => boolean, question: string, isSent = (): boolean => false): void {
  const latest = useRef(isAtRisk);
  latest.current = isAtRisk;
  useEffect(() => {
    const ask = (event: BeforeUnloadEvent): void => {
      if (latest.current() && !hasUserChanged.value) event.preventDefault();
    };
    addEventListener("beforeunload", ask);
    const unguard = guard(() => !latest.current() || isSent() || confirm(question));
    return () => {
      removeEventListener("beforeunload", ask);
      unguard();
    };
  }, []);
}
