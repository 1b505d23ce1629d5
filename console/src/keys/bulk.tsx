/** What the dialogs of imports and folder deletes share: stopping, the undo, and a guard against leaving. */

import { useEffect, useRef } from "preact/hooks";

import { url } from "../api.ts";
import { count } from "../format.ts";
import { guard } from "../route.ts";
import { cluster } from "../status.ts";
import { undoCommand } from "./commands.ts";
import type { Once } from "./once.ts";
import type { Recording } from "./recording.ts";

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

interface UndoProperties {
  recording: Recording;
  /** The revision before the first write. */
  revision: number;
}

/** The command that undoes the writes of a dialog. It outlasts the tab. */
export function UndoCommand({ recording, revision }: UndoProperties) {
  const uid = useRef("");
  uid.current ||= cluster.value?.clusterUid ?? ""; // the changeset is meaningless in a later cluster
  if (!recording.isWhole.value) {
    return <p class="note">No command undoes this. Before this run, the keys were at revision {count(revision)}.</p>;
  }
  return (
    <div class="note undo">
      <p>To undo it, also after this page is closed:</p>
      <code tabIndex={0}>{undoCommand(recording.changeset.value, url("").href.replace(/\/$/, ""), uid.current)}</code>
      <p>It leaves alone the keys that have changed since, and those whose earlier lease has ended.</p>
    </div>
  );
}
