/** Compares the entries of a file with the store, and writes those that differ. */

import { text as ask } from "../api.ts";
import { plural, visible } from "../format.ts";
import { child, parse, stringOf } from "../json_text.ts";
import { may, single } from "../session.ts";
import { countsOf, isEffective, type KeyChange, kindOf, NO_KEYS } from "./changes.ts";
import { checkAccepted, checkRoom, putOf } from "./import_checks.ts";
import { elementsOf, type Entry, type Item, itemOf, type TxnResponse } from "./item.ts";
import { PreviewError, type Previewer, type Result } from "./preview.ts";
import type { Recording } from "./recording.ts";
import { RevertLimits } from "./revert_limits.ts";
import { checkWhole } from "./whole_check.ts";

/** The most comparisons, and the most operations, that a node accepts in one transaction. */
const TXN_OPERATIONS_MAX = 512;
const TXN_CHARACTERS = 1_000_000;

/** Read those of `keys` that exist. */
async function readKeys(keys: string[], signal: AbortSignal): Promise<Item[]> {
  const body = JSON.stringify({ then: keys.map((key) => ({ get: { key } })) });
  const source = await ask("POST", "txn", { body, signal });
  const results = elementsOf(parse(source), "results");
  if (!results.length && keys.length > 1) { // the values are too large for one response
    const half = Math.ceil(keys.length / 2);
    return [...(await readKeys(keys.slice(0, half), signal)), ...(await readKeys(keys.slice(half), signal))];
  }
  return results.flatMap((result) => elementsOf(child(result, "get"), "items")).map((node) => itemOf(node, source));
}

/** Split changes into transactions of about a megabyte. */
export function batchesOf(changes: KeyChange[]): KeyChange[][] {
  const batches: KeyChange[][] = [];
  let characters = 0;
  for (const change of changes) {
    const length = putOf(change).length + change.key.length;
    if (!batches.length || batches.at(-1)!.length === TXN_OPERATIONS_MAX || characters + length > TXN_CHARACTERS) {
      batches.push([]);
      characters = 0;
    }
    batches.at(-1)!.push(change);
    characters += length;
  }
  return batches;
}

/** Return a transaction that fails if one of its keys has changed since the preview. */
export function transactionOf(batch: KeyChange[]): string {
  const compare = batch.map(({ key, before }) => ({ key, target: "modRevision", value: before?.modRevision ?? 0 }));
  return `{"compare":${JSON.stringify(compare)},"then":[${batch.map(putOf).join()}]}`;
}

async function write(batches: KeyChange[][], recording: Recording): Promise<Result> {
  for (const batch of batches) {
    const written = ({ succeeded }: TxnResponse) => (succeeded ? countsOf(batch.map(kindOf)) : NO_KEYS);
    const { succeeded } = await recording.write("txn", { body: transactionOf(batch) }, written);
    if (!succeeded) return { conflict: "Another client has written or deleted keys since the preview." };
  }
  return {};
}

/** Return a string as plain text if its key holds plain text, whose readers would take quotes for part of it. */
function asStored(entry: Entry, before: Item | undefined): Entry {
  const text = entry.bytes ? undefined : stringOf(entry.text!);
  if (text === undefined || !before?.bytes || before.text === undefined) return entry;
  return { ...entry, text, bytes: new TextEncoder().encode(text), contentType: before.contentType };
}

export function importPreviewer(entries: Entry[], isSettings: boolean): Previewer {
  return async (signal, onRead) => {
    const keys = entries.map(({ key }) => key);
    const denied = keys.find((key) => !may("both", single(key)));
    if (denied !== undefined) throw new PreviewError(`You need permission to read and write ${visible(denied)}. Nothing was changed.`);
    const stored = new Map<string, Item>();
    for (let at = 0; at < keys.length; at += TXN_OPERATIONS_MAX) {
      const some = keys.slice(at, at + TXN_OPERATIONS_MAX);
      for (const item of await readKeys(some, signal)) stored.set(item.key, item);
      onRead(some.length);
    }
    const wanted = isSettings ? entries.map((entry) => asStored(entry, stored.get(entry.key))) : entries;
    const changes = wanted.map((after) => ({ key: after.key, before: stored.get(after.key) ?? null, after })).filter(isEffective);
    const batches = batchesOf(changes);
    for (const batch of batches) await checkAccepted(batch, signal);
    await checkRoom(batches, signal);
    const operations = changes.map(putOf);
    const same = entries.length - changes.length;
    return {
      button: "Import",
      counts: countsOf(changes.map(kindOf)),
      changes,
      note: same ? `${plural(same, "key is", "keys are")} already up to date.` : "",
      warning: new RevertLimits().add(changes.flatMap(({ before }) => before ?? [])).warning,
      isAtomic: batches.length <= 1,
      check: changes.length ? await checkWhole(operations, signal) : undefined,
      operations,
      apply: (recording) => write(batches, recording),
    };
  };
}
