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

function Effect({ selection, revision }: { selection: Selection; revision: number }) {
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

interface UndoProperties {
  /** Ways to select the changed keys. The first that fits a command is used. */
  selections: Selection[];
  revision: number;
}

/** The command that returns the keys of a change to a revision. It outlasts the tab. */
export function UndoCommand({ selections, revision }: UndoProperties) {
  const uid = useRef("");
  uid.current ||= cluster.value?.clusterUid ?? ""; // the revision is meaningless in a later cluster
  const undo = useMemo(() => {
    const target = { endpoint: url("").href.replace(/\/$/, ""), uid: uid.current };
    const candidates = selections.map((selection) => ({ selection, command: undoCommand(selection, revision, target) }));
    return candidates.find(({ command }) => command !== null);
  }, [selections, revision, uid.current]);
  if (!undo) return <p class="note">No command undoes this. Before this run, the keys were at revision {count(revision)}.</p>;
  return (
    <div class="note undo">
      <p>To undo it, also after this page is closed:</p>
      <code tabIndex={0}>{undo.command}</code>
      <Effect selection={undo.selection} revision={revision} />
    </div>
  );
}
