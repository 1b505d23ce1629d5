/**
 * Change sets: the keys that an import, a rollback or a past revision adds, changes and deletes.
 * This module decides what to write and how to guard it. It sends no requests.
 */

import { plural } from "../format.ts";
import { isInternal } from "./internal.ts";
import { type Entry, type Item, operationOf } from "./item.ts";

/** The most comparisons, and the most operations, that a node accepts in one transaction. */
export const TXN_OPERATIONS_MAX = 512;
const TXN_CHARACTERS = 1_000_000;
const BYTES_TYPE = "application/octet-stream";

/** `before` is null if the key is added, and `after` is null if it is deleted. */
export interface KeyChange {
  key: string;
  before: Item | null;
  after: Entry | null;
}

/** The values that some keys should have. Null deletes a key. */
export type Wanted = Map<string, Entry | null>;

export interface Transaction {
  compare: object[];
  changes: KeyChange[];
}

export interface Plan {
  transactions: Transaction[];
  /** Sentences for the preview, such as about the keys that stay as they are. */
  notes: string[];
  /** The revision of the preview. Each key that is written is still as it was then. */
  revision: number;
  /** A key count to check first, if the folder has too many keys to guard each against deletion. */
  expected?: { prefix: string; keys: number };
}

/** A change cannot be planned. The message is written for the user. */
export class PlanError extends Error {}

const KINDS = ["added", "changed", "deleted"] as const;

export function kindOf({ before, after }: KeyChange): (typeof KINDS)[number] {
  if (!before) return "added";
  return after ? "changed" : "deleted";
}

/** Count the changes by kind: "1 key added, 2 keys deleted". */
export function summary(changes: KeyChange[]): string {
  const parts = KINDS.flatMap((kind) => {
    const keys = changes.filter((change) => kindOf(change) === kind).length;
    return keys ? [`${plural(keys, "key", "keys")} ${kind}`] : [];
  });
  return parts.join(", ");
}

export const typeOf = (entry: Entry): string => (entry.bytes ? (entry.contentType ?? BYTES_TYPE) : "JSON");

/** Return whether a write changes its key. An import can write the value that a key has. */
export function isEffective({ before, after }: KeyChange): boolean {
  if (!before || !after) return before !== after;
  if (typeOf(before) !== typeOf(after) || before.lease !== after.lease) return true;
  if (!before.bytes || !after.bytes) return before.text !== after.text;
  return before.bytes.length !== after.bytes.length || before.bytes.some((byte, at) => byte !== after.bytes![at]);
}

function operation({ key, after }: KeyChange): string {
  if (!after) return operationOf(key, null);
  const { text, bytes, contentType, lease } = after;
  return operationOf(key, bytes ? { bytes, contentType, lease } : { json: text!, lease });
}

/** Return the body for `POST /txn`. */
export function bodyOf({ compare, changes }: Transaction): string {
  return `{"compare":${JSON.stringify(compare)},"then":[${changes.map(operation).join()}]}`;
}

/**
 * Plan the writes that give keys their wanted values, in transactions of about a megabyte. Each
 * transaction fails if one of its keys differs from `stored`.
 */
export function writesPlan(wanted: Wanted, { items: stored, revision }: FolderState): Plan {
  const byKey = new Map(stored.map((item) => [item.key, item]));
  const changes = [...wanted].map(([key, after]) => ({ key, before: byKey.get(key) ?? null, after })).filter(isEffective);
  const transactions: Transaction[] = [];
  let characters = 0;
  for (const change of changes) {
    const length = operation(change).length + change.key.length;
    let last = transactions.at(-1);
    if (!last || last.changes.length === TXN_OPERATIONS_MAX || characters + length > TXN_CHARACTERS) {
      last = { compare: [], changes: [] };
      transactions.push(last);
      characters = 0;
    }
    last.compare.push({ key: change.key, target: "modRevision", value: change.before?.modRevision ?? 0 });
    last.changes.push(change);
    characters += length;
  }
  const same = wanted.size - changes.length;
  return { transactions, revision, notes: same ? [`${plural(same, "key is", "keys are")} already up to date.`] : [] };
}

/** Return a note if an undo would revert what other clients wrote after the changes `done`. */
export function laterWritesNotes(undo: Plan, done: KeyChange[]): string[] {
  const written = new Map(done.map(({ key, after }) => [key, after]));
  const changes = undo.transactions.flatMap((transaction) => transaction.changes);
  const keys = changes.filter(({ key, before }) => isEffective({ key, before, after: written.get(key) ?? null })).length;
  return keys ? [`This also reverts other clients' later writes to ${plural(keys, "key", "keys")}.`] : [];
}

/** The keys under a prefix, or those of a plan, at one revision. */
export interface FolderState {
  items: Item[];
  revision: number;
}

/** Return whether a folder's history and rollback omit a key, because kvorum manages it. */
export const isOmitted = (key: string, prefix: string): boolean => isInternal(key) && !isInternal(prefix);

export const tooLarge = (reason: string): PlanError =>
  new PlanError(
    `This rollback does not fit one transaction: ${reason}. Nothing was changed. ` +
      'Roll back each subfolder, or run "kvorum rollback" with --batched, which uses several transactions.',
  );

function differencesOf(now: Item[], then: Item[]): KeyChange[] {
  const idOf = (item: Item): string => `${item.key}\0${item.keyBase64 ?? ""}`;
  const pairs = new Map<string, KeyChange>();
  for (const item of now) pairs.set(idOf(item), { key: item.key, before: item, after: null });
  for (const item of then) pairs.set(idOf(item), { key: item.key, before: pairs.get(idOf(item))?.before ?? null, after: item });
  return [...pairs.values()].filter(isEffective).sort((a, b) => (a.key < b.key ? -1 : 1));
}

/** Plan the one transaction that returns a folder to the items `then`. Throws {@link PlanError}. */
export function rollbackPlan(prefix: string, now: FolderState, then: Item[]): Plan {
  const differing = differencesOf(now.items, then).filter(({ key }) => !isOmitted(key, prefix));
  const changes = differing.filter(({ before, after }) => !before?.lease && !after?.lease);
  const leased = differing.length - changes.length;
  const notes = leased ? [`${plural(leased, "key with a lease is", "keys with a lease are")} left alone.`] : [];
  if (!changes.length) return { transactions: [], revision: now.revision, notes };

  const keysMax = TXN_OPERATIONS_MAX - 1; // one comparison covers the prefix
  if (changes.length > keysMax) throw tooLarge(`it changes ${plural(changes.length, "key", "keys")}, and the limit is ${keysMax}`);
  if (changes.some(({ before, after }) => (before ?? after)!.keyBase64)) {
    throw new PlanError("This rollback changes a key that is not UTF-8, which only the etcd API can write. Nothing was changed.");
  }
  // Comparing the prefix detects writes, but not deletes, so the keys must also still exist.
  const existing = [...changes.flatMap(({ before }) => before ?? []), ...now.items.filter((item) => !item.keyBase64)];
  const guarded = [...new Set(existing)].slice(0, keysMax);
  const compare = [
    { prefix, target: "modRevision", op: "<", value: now.revision + 1 },
    ...guarded.map(({ key }) => ({ key, target: "exists", value: true })),
  ];
  const plan = { transactions: [{ compare, changes }], revision: now.revision, notes };
  return guarded.length < now.items.length ? { ...plan, expected: { prefix, keys: now.items.length } } : plan;
}
