/** Dialogs that delete one key, if it is unchanged, or all keys under a prefix. */

import { useSignal } from "@preact/signals";
import { useEffect } from "preact/hooks";

import { json } from "../api.ts";
import { Dialog } from "../dialog.tsx";
import { count, plural, visible } from "../format.ts";
import { Problem } from "../problem.tsx";
import { isLive } from "../status.ts";
import { failure } from "../texts.ts";
import { countBelow, type Item, prepare } from "./item.ts";
import { useOnce } from "./once.ts";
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

type Stage = "counting" | "asking" | "deleting" | "over";

export function DeleteBelow({ prefix, onClose }: { prefix: string; onClose: () => void }) {
  const total = useSignal(0);
  const deleted = useSignal(0);
  const stage = useSignal<Stage>("counting");
  const problem = useSignal("");
  const shouldContinue = useSignal(true);
  useEffect(() => {
    countBelow(prefix).then(
      (found) => {
        total.value = found;
        stage.value = "asking";
      },
      (error: unknown) => (problem.value = failure(error)),
    );
    return () => (shouldContinue.value = false);
  }, []);

  const remove = async (): Promise<void> => {
    stage.value = "deleting";
    try {
      for (let more = true; more && shouldContinue.value; ) {
        // No idempotency key is needed: each request only finds keys that still exist.
        const response = await json<{ deleted: number; more: boolean; revision: number }>("DELETE", "keys", {
          query: { prefix, limit: BATCH_SIZE },
        });
        deleted.value += response.deleted;
        more = response.more;
        if (response.deleted) lastWrite.value = { prefix, revision: response.revision };
      }
    } catch (error) {
      problem.value = `${failure(error)} Check the folder for remaining keys.`;
    }
    stage.value = "over";
  };

  return (
    <Dialog title="Delete all keys under this prefix?" onClose={onClose}>
      <p>
        <bdi class="mono">{visible(prefix)}</bdi>
      </p>
      {stage.value === "counting" && !problem.value && <p>Counting…</p>}
      {stage.value === "asking" && (
        <p>{total.value ? `${plural(total.value, "key", "keys")} will be deleted, including subfolders.` : "No keys found."}</p>
      )}
      {(stage.value === "deleting" || stage.value === "over") && (
        <>
          <progress max={Math.max(1, total.value)} value={deleted.value} aria-label="Deleted" />
          <p role="status">
            {count(deleted.value)} of {count(total.value)} deleted.
          </p>
        </>
      )}
      {deleted.value > 0 && <VerdictNotes />}
      <Problem text={problem.value} />
      <div class="buttons">
        {stage.value === "asking" && total.value > 0 && (
          <button type="button" class="danger" disabled={!isLive.value} onClick={() => void remove()}>
            Delete {plural(total.value, "key", "keys")}
          </button>
        )}
        {stage.value === "deleting" ? (
          <button type="button" onClick={() => (shouldContinue.value = false)}>
            Stop
          </button>
        ) : (
          <button type="button" onClick={onClose}>
            {stage.value === "over" ? "Close" : "Cancel"}
          </button>
        )}
      </div>
    </Dialog>
  );
}
