/** Builds the list of live changes, and summarizes bursts so that it stays readable. */

import type { Change } from "../stream.ts";

export interface Single {
  id: string;
  /** Arrival time, or 0 if the change was made before the watch opened. */
  at: number;
  change: Change;
}

/** A burst of changes, counted by key instead of listed. */
export interface Several {
  id: string;
  at: number;
  revision: number;
  count: number;
  keys: Map<string, number>;
}

export type Entry = Single | Several;

const KEPT = 2000;
/** The most changes listed per second. Above this rate they are summarized. */
const LISTED_MAX = 50;
const KEYS_MAX = 10_000;

export const sizeOf = (entries: Entry[]): number =>
  entries.reduce((sum, entry) => sum + ("change" in entry ? 1 : entry.count), 0);

/**
 * Prepend `changes` to `entries`, newest first. Pass `now` as 0 for past changes, which are never
 * summarized.
 */
export function gather(entries: Entry[], changes: Change[], now: number): Entry[] {
  const last = changes.at(-1);
  if (!last) return entries;
  let inSecond = changes.length;
  for (const entry of entries) {
    if (now - entry.at >= 1000) break;
    inSecond += "change" in entry ? 1 : LISTED_MAX;
  }
  if (!now || inSecond <= LISTED_MAX) {
    const singles = changes.map((change, index) => ({ id: `${change.revision} ${index} ${change.key}`, at: now, change }));
    return [...singles.reverse(), ...entries].slice(0, KEPT);
  }
  const top = entries[0];
  const joins = top !== undefined && !("change" in top) && now - top.at < 1000;
  const keys = new Map(joins ? top.keys : []);
  for (const { key } of changes) {
    if (keys.size < KEYS_MAX || keys.has(key)) keys.set(key, (keys.get(key) ?? 0) + 1);
  }
  const counted: Several = {
    id: joins ? top.id : `many ${last.revision}`,
    at: now,
    revision: last.revision,
    count: changes.length + (joins ? top.count : 0),
    keys,
  };
  return [counted, ...(joins ? entries.slice(1) : entries)].slice(0, KEPT);
}
