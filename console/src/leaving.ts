/** Asks before the user leaves a page, and loses work with it. */

import { useEffect, useRef } from "preact/hooks";

import { guard } from "./route.ts";
import { hasUserChanged } from "./session.ts";

export const UNSAVED = "You have unsaved changes. Discard them?";

/** Ask `question` before a navigation or a reload, if `isAtRisk` returns true then. */
export function useLeaveGuard(isAtRisk: () => boolean, question: string): void {
  const latest = useRef(isAtRisk);
  latest.current = isAtRisk;
  useEffect(() => {
    const ask = (event: BeforeUnloadEvent): void => {
      if (latest.current() && !hasUserChanged.value) event.preventDefault();
    };
    addEventListener("beforeunload", ask);
    const unguard = guard(() => !latest.current() || confirm(question));
    return () => {
      removeEventListener("beforeunload", ask);
      unguard();
    };
  }, []);
}
