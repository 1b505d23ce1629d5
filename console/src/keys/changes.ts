/** Describes the keys that a write adds, changes and deletes. */

import { plural } from "../format.ts";
import { child, type Node } from "../json_text.ts";
import { type Entry, fieldOf, type Item, itemOf } from "./item.ts";

const BYTES_TYPE = "application/octet-stream";

/** `before` is null if the key is added, and `after` is null if it is deleted. */
export interface KeyChange {
  key: string;
  before: Item | null;
  after: Entry | null;
}

/** Convert an item of a response that has `old` and `new`. */
export function changeOf(node: Node, source: string): KeyChange {
  const side = (found: Node | undefined): Item | null => (found?.kind === "object" ? itemOf(found, source) : null);
  return { key: fieldOf(node, "key")!, before: side(child(node, "old")), after: side(child(node, "new")) };
}

const KINDS = ["added", "changed", "deleted"] as const;
export type Kind = (typeof KINDS)[number];

export function kindOf({ before, after }: KeyChange): Kind {
  if (!before) return "added";
  return after ? "changed" : "deleted";
}

/** The number of keys by kind of change. */
export type Counts = Record<Kind, number>;

export const NO_KEYS: Counts = { added: 0, changed: 0, deleted: 0 };

export function countsOf(kinds: Kind[]): Counts {
  const counts = { ...NO_KEYS };
  for (const kind of kinds) counts[kind] += 1;
  return counts;
}

export function sum(one: Counts, other: Counts): Counts {
  return { added: one.added + other.added, changed: one.changed + other.changed, deleted: one.deleted + other.deleted };
}

export const totalOf = ({ added, changed, deleted }: Counts): number => added + changed + deleted;

/** Return a phrase such as "1 key added, 2 keys deleted". */
export function summary(counts: Counts): string {
  return KINDS.flatMap((kind) => (counts[kind] ? [`${plural(counts[kind], "key", "keys")} ${kind}`] : [])).join(", ");
}

export const typeOf = (entry: Entry): string => (entry.bytes ? (entry.contentType ?? BYTES_TYPE) : "JSON");

/** Return whether two entries have the same type and content. */
export function hasSameValue(one: Entry, other: Entry): boolean {
  if (typeOf(one) !== typeOf(other)) return false;
  if (!one.bytes || !other.bytes) return one.text === other.text;
  return one.bytes.length === other.bytes.length && one.bytes.every((byte, at) => byte === other.bytes![at]);
}

/** Return whether a write changes its key. An import can write the value that a key has. */
export function isEffective({ before, after }: KeyChange): boolean {
  if (!before || !after) return before !== after;
  return before.lease !== after.lease || !hasSameValue(before, after);
}
