/** What the dialogs of imports and folder deletes share: stopping, the undo, and a guard against leaving. */

import { useEffect, useMemo, useRef } from "preact/hooks";

import { url } from "../api.ts";
import { count } from "../format.ts";
import { guard } from "../route.ts";
import { cluster } from "../status.ts";
import { type Selection, undoCommand } from "./commands.ts";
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

interface UndoProperties {
  selection: Selection;
  revision: number;
}

function Effect({ selection, revision }: UndoProperties) {
  if ("file" in selection) {
    return (
      <p>
        Run it in the directory of the unchanged file. It returns the keys that still have the imported values to revision{" "}
        {count(revision)}, the start of this run. It does not bring back keys with a lease.
      </p>
    );
  }
  return (
    <p>
      This returns {"folder" in selection ? "the whole folder" : "these keys"} to revision {count(revision)}, the start of this run, so it
      also reverts other clients' later writes. It does not bring back keys with a lease.
    </p>
  );
}

/** The command that returns the keys of a change to a revision. It outlasts the tab. */
export function UndoCommand({ selection, revision }: UndoProperties) {
  const uid = useRef("");
  uid.current ||= cluster.value?.clusterUid ?? ""; // the revision is meaningless in a later cluster
  const command = useMemo(() => {
    const target = { endpoint: url("").href.replace(/\/$/, ""), uid: uid.current };
    return undoCommand(selection, revision, target);
  }, [selection, revision, uid.current]);
  if (!command) return <p class="note">No command undoes this. Before this run, the keys were at revision {count(revision)}.</p>;
  return (
    <div class="note undo">
      <p>To undo it, also after this page is closed:</p>
      <code tabIndex={0}>{command}</code>
      <Effect selection={selection} revision={revision} />
    </div>
  );
}
