/** Dialogs that delete one key, if it is unchanged, or all keys under a prefix. */

import { useSignal } from "@preact/signals";
import { useEffect, useMemo } from "preact/hooks";

import { json } from "../api.ts";
import { Dialog } from "../dialog.tsx";
import { count, plural, visible } from "../format.ts";
import { Problem } from "../problem.tsx";
import { isLive } from "../status.ts";
import { failure } from "../texts.ts";
import { StopButton, UndoCommand, useLeaveGuard } from "./bulk.tsx";
import { TXN_OPERATIONS_MAX } from "./change_set.ts";
import { type Item, prepare } from "./item.ts";
import { useOnce } from "./once.ts";
import { Recording } from "./recording.ts";
import { Rollback } from "./review.tsx";
import { VerdictNotes } from "./verdict_notes.tsx";
import { lastWrite } from "./verdicts.ts";

const BATCH_SIZE = 10_000;

interface KeyProperties {
  item: Item;
  onClose: () => void;
  onDeleted: () => void;
}

export function DeleteKey({ item, onClose, onDeleted }: KeyProperties) {
  const once = useOnce();
  const remove = async (): Promise<void> => {
    const outcome = await once.do(prepare(item.key, null, item.modRevision));
    if (outcome && !outcome.isDone && outcome.theirs) {
      once.note.value = "Not deleted: another client has just changed this key. Close this dialog and review the new value.";
    } else if (outcome) {
      onClose();
      onDeleted();
    }
  };
  return (
    <Dialog title="Delete this key?" onClose={onClose}>
      <p>
        <bdi class="mono">{visible(item.key)}</bdi> will be deleted if it is still at version {count(item.version)}. Its
        history is kept until it is compacted.
      </p>
      <Problem text={once.note.value} />
      <div class="buttons">
        <button type="button" class="danger" disabled={once.isBusy.value || !isLive.value} onClick={() => void remove()}>
          {once.isBusy.value ? "Deleting…" : "Delete"}
        </button>
        <button type="button" onClick={onClose}>
          Cancel
        </button>
      </div>
    </Dialog>
  );
}

type Stage = "counting" | "asking" | "deleting" | "stopped" | "done";

interface Deleted {
  deleted: number;
  more: boolean;
  revision: number;
}

export function DeleteBelow({ prefix, onClose }: { prefix: string; onClose: () => void }) {
  const total = useSignal(0);
  const deleted = useSignal(0);
  const stage = useSignal<Stage>("counting");
  const problem = useSignal("");
  /** The revision to which the undo returns. */
  const start = useSignal(0);
  /** Whether a request with an unknown outcome may have deleted more keys. */
  const isUncertain = useSignal(false);
  const isUndoing = useSignal(false);
  const once = useOnce();
  const recording = useMemo(() => new Recording(), []);
  useLeaveGuard(stage.value === "deleting");
  useEffect(() => {
    json<{ count: number; revision: number }>("GET", "keys", { query: { prefix, countOnly: true } }).then(
      (found) => {
        total.value = found.count;
        start.value = found.revision;
        stage.value = "asking";
      },
      (error: unknown) => (problem.value = failure(error)),
    );
  }, []);
  if (isUndoing.value) {
    return (
      <Rollback prefix={prefix} revision={start.value} onClose={onClose}>
        <p class="note">This also reverts other clients' later writes to this folder.</p>
      </Rollback>
    );
  }

  const mayHaveDeleted = (): boolean => deleted.value > 0 || isUncertain.value;
  const remove = async (): Promise<void> => {
    stage.value = "deleting";
    once.isStopped.value = false;
    for (let more = true; more; ) {
      const request = { query: { prefix, limit: BATCH_SIZE } };
      const response = await recording.write<Deleted>(once, "DELETE", "keys", request, (batch) => batch.deleted > 0);
      if (!response) {
        isUncertain.value ||= once.isUnconfirmed;
        stage.value = "stopped";
        return;
      }
      if (response.deleted) {
        if (!mayHaveDeleted()) start.value = response.revision - 1; // keys may have changed since the count
        deleted.value += response.deleted;
        lastWrite.value = { prefix, revision: response.revision };
      }
      more = response.more;
    }
    stage.value = "done";
  };
  const close = (): void => {
    if (stage.value === "deleting") once.isStopped.value = true; // the dialog stays open for the report
    else onClose();
  };

  const isOver = stage.value === "stopped" || stage.value === "done";
  const canUndoHere = isOver && mayHaveDeleted() && Math.max(total.value, deleted.value) < TXN_OPERATIONS_MAX;
  return (
    <Dialog title="Delete all keys under this prefix?" onClose={close}>
      <p>
        <bdi class="mono">{visible(prefix)}</bdi>
      </p>
      {stage.value === "counting" && !problem.value && <p>Counting…</p>}
      {stage.value === "asking" && (
        <p>{total.value ? `${plural(total.value, "key", "keys")} will be deleted, including subfolders.` : "No keys found."}</p>
      )}
      {stage.value === "asking" && total.value > BATCH_SIZE && (
        <p>This takes several transactions, so other clients can see it partly applied.</p>
      )}
      {(stage.value === "deleting" || isOver) && (
        <>
          <progress max={Math.max(1, total.value)} value={deleted.value} aria-label="Deleted" />
          <p role="status">
            {stage.value === "stopped" && "Stopped early: "}
            {count(deleted.value)} of {count(total.value)} deleted.
            {isUncertain.value && " A request with an unknown outcome may have deleted more."}
          </p>
        </>
      )}
      {deleted.value > 0 && <VerdictNotes />}
      <Problem text={problem.value || once.note.value} />
      {mayHaveDeleted() && <UndoCommand recording={recording} revision={start.value} />}
      <div class="buttons">
        {((stage.value === "asking" && total.value > 0) || stage.value === "stopped") && (
          <button type="button" class="danger" disabled={!isLive.value} onClick={() => void remove()}>
            {stage.value === "stopped" ? "Delete the rest" : `Delete ${plural(total.value, "key", "keys")}`}
          </button>
        )}
        {canUndoHere && (
          <button type="button" onClick={() => (isUndoing.value = true)}>
            Undo…
          </button>
        )}
        {stage.value === "deleting" ? (
          <StopButton once={once} />
        ) : (
          <button type="button" onClick={onClose}>
            {isOver ? "Close" : "Cancel"}
          </button>
        )}
      </div>
    </Dialog>
  );
}
