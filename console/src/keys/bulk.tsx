/** What the dialogs of imports and folder deletes share: stopping, the undo, and a guard against leaving. */

import { useEffect, useMemo } from "preact/hooks";

import { url } from "../api.ts";
import { count } from "../format.ts";
import { guard } from "../route.ts";
import { coveringPrefixes, rollbackCommand } from "./commands.ts";
import type { Once } from "./once.ts";

const LEAVE = "Leaving stops this change halfway, without a report. Choose Stop first to see how to finish or undo it. Leave anyway?";

/** Ask for confirmation before the user leaves the page while `isWriting`. */
export function useLeaveGuard(isWriting: boolean): void {
  useEffect(() => {
    if (!isWriting) return undefined;
    const ask = (event: BeforeUnloadEvent): void => event.preventDefault();
    addEventListener("beforeunload", ask);
    const unguard = guard(() => confirm(LEAVE));
    return () => {
      removeEventListener("beforeunload", ask);
      unguard();
    };
  }, [isWriting]);
}

export function StopButton({ once }: { once: Once }) {
  return (
    <button type="button" disabled={once.isStopped.value} onClick={() => (once.isStopped.value = true)}>
      {once.isStopped.value ? "Stopping…" : "Stop"}
    </button>
  );
}

/** The commands that return `names`, which are keys or prefixes, to a revision. They outlast the tab. */
export function UndoCommands({ names, revision }: { names: string[]; revision: number }) {
  const prefixes = useMemo(() => coveringPrefixes(names), [names]);
  const endpoint = url("").href.replace(/\/$/, "");
  if (!prefixes.length) return null;
  return (
    <div class="note undo">
      <p>To undo it, also after this page is closed:</p>
      {prefixes.map((prefix) => (
        <code key={prefix}>{rollbackCommand(endpoint, prefix, revision)}</code>
      ))}
      <p>
        This returns all keys with {prefixes.length > 1 ? "these prefixes" : "that prefix"} to revision {count(revision)}, the start of
        this run, so it also reverts other clients' later writes. It skips keys with a lease.
      </p>
    </div>
  );
}
