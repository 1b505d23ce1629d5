/** Dialogs that delete one key, if it is unchanged, or the keys that a folder has when they are counted. */

import { useSignal } from "@preact/signals";
import { useMemo } from "preact/hooks";

import { json } from "../api.ts";
import { Dialog } from "../dialog.tsx";
import { plural, visible } from "../format.ts";
import { MessageField } from "../message.tsx";
import { Problem } from "../problem.tsx";
import { isLive } from "../status.ts";
import { BulkChange } from "./bulk.tsx";
import { type Counts, NO_KEYS } from "./changes.ts";
import { WriteCheck } from "./check_notes.tsx";
import type { CheckMode } from "./checks.ts";
import type { Row } from "./folder.ts";
import { type Item, prepare, type TxnResponse } from "./item.ts";
import { useOnce } from "./once.ts";
import type { Previewer, Result } from "./preview.ts";
import type { Recording } from "./recording.ts";
import { type Leased, RevertLimits } from "./revert_limits.ts";
import { checkWhole } from "./whole_check.ts";

/** The most keys that a transaction can compare and delete. */
const BATCH_MAX = 10_000;
/** A larger folder is split at the first of this many keys that JSON can name. */
const SPLIT_CANDIDATES = 1000;
const PAGE_MAX = 1000;

interface KeyProperties {
  item: Item;
  onClose: () => void;
  onDeleted: () => void;
}

export function DeleteKey({ item, onClose, onDeleted }: KeyProperties) {
  const message = useSignal("");
  const once = useOnce();
  const { warning } = new RevertLimits().add([item]);
  const remove = async (mode: CheckMode): Promise<void> => {
    const outcome = await once.do(prepare(item.key, null, item.modRevision, message.value, mode));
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
        <bdi class="mono">{visible(item.key)}</bdi> will be deleted if it is still at version {item.version}. Its
        history is kept until it is compacted.
      </p>
      {warning && <p class="note">{warning}</p>}
      <MessageField message={message} />
      <WriteCheck once={once} label="Delete it anyway" onAnyway={() => void remove("skip")} />
      <Problem text={once.note.value} />
      <div class="buttons">
        <button type="button" class="danger" disabled={once.isBusy.value || !isLive.value} onClick={() => void remove("wait")}>
          {once.isBusy.value ? "Deleting…" : "Delete"}
        </button>
        <button type="button" onClick={onClose}>
          {once.isBusy.value ? "Close" : "Cancel"}
        </button>
      </div>
    </Dialog>
  );
}

interface Deletion extends TxnResponse {
  results?: { delete: { deleted: number } }[];
}

const deletedBy = ({ results }: Deletion): Counts => ({ ...NO_KEYS, deleted: results?.[0]?.delete.deleted ?? 0 });

/** Delete a folder from its start, as long as it has only keys that existed at `revision`. */
async function deleteBelow(prefix: string, revision: number, recording: Recording): Promise<Result> {
  const query = { prefix, offset: BATCH_MAX - SPLIT_CANDIDATES, limit: SPLIT_CANDIDATES, keysOnly: true };
  for (;;) {
    const { items, more } = await recording.read<{ items: Row[]; more: boolean }>("keys", { query });
    const end = more ? items.find(({ keyBase64 }) => !keyBase64)?.key : undefined;
    const range = end ? { start: prefix, end } : { prefix };
    const compare = [{ ...range, target: "createRevision", op: "<", value: revision + 1 }];
    const response = await recording.write("txn", { body: JSON.stringify({ compare, then: [{ delete: range }] }) }, deletedBy);
    if (!response.succeeded) return { conflict: "Another client has added keys since the preview." };
    if (!end) return {};
  }
}

async function readRevertLimits(prefix: string, signal: AbortSignal, onRead: (keys: number) => void): Promise<RevertLimits> {
  const limits = new RevertLimits();
  let cursor: string | undefined;
  do {
    const query = { prefix, limit: PAGE_MAX, keysOnly: true, cursor };
    const page: { items: Leased[]; cursor?: string } = await json("GET", "keys", { query, signal });
    limits.add(page.items);
    onRead(page.items.length);
    cursor = page.cursor;
  } while (cursor);
  return limits;
}

function deletePreviewer(prefix: string): Previewer {
  return async (signal, onRead) => {
    const found = await json<{ count: number; revision: number }>("GET", "keys", { query: { prefix, countOnly: true }, signal });
    const operations = [JSON.stringify({ delete: { prefix } })];
    return {
      button: `Delete ${plural(found.count, "key", "keys")}`,
      counts: { ...NO_KEYS, deleted: found.count },
      changes: [],
      note: found.count ? "This includes the subfolders." : "",
      warning: (await readRevertLimits(prefix, signal, onRead)).warning,
      isAtomic: found.count <= BATCH_MAX,
      check: found.count ? await checkWhole(operations, signal) : undefined,
      operations,
      apply: (recording) => deleteBelow(prefix, found.revision, recording),
    };
  };
}

export function DeleteBelow({ prefix, onClose }: { prefix: string; onClose: () => void }) {
  const previewer = useMemo(() => deletePreviewer(prefix), [prefix]);
  return <BulkChange title={`Delete all keys under ${visible(prefix)}`} previewer={previewer} isDanger onClose={onClose} />;
}
