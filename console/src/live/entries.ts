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
  /** The revisions of its oldest and its newest change. */
  firstRevision: number;
  revision: number;
  counts: Record<Change["type"], number>;
  /** The number of changes of each of the first {@link KEYS_MAX} keys. */
  keys: Map<string, number>;
}

/** The revisions after `lostAfter`, up to `revision`, whose changes could not be read. */
export interface Gap {
  id: string;
  at: number;
  lostAfter: number;
  revision: number;
}

export type Entry = Single | Several | Gap;

export const KEPT = 2000;
/** The most changes listed per second. Above this rate they are summarized. */
const LISTED_MAX = 50;
/** The most past changes that are listed if they arrive together. */
export const PAST_LISTED_MAX = 200;
export const KEYS_MAX = 10_000;

/** Return whether changes that arrive `now` are too many to list. */
function isBurst(entries: Entry[], changes: number, now: number): boolean {
  if (!now) return changes > PAST_LISTED_MAX;
  let inSecond = changes;
  for (const entry of entries) {
    if (now - entry.at >= 1000) break;
    if (!("lostAfter" in entry)) inSecond += "change" in entry ? 1 : LISTED_MAX;
  }
  return inSecond > LISTED_MAX;
}

/** Prepend `changes` to `entries`, newest first. Pass `now` as 0 for past changes. */
export function gather(entries: Entry[], changes: Change[], now: number): Entry[] {
  const last = changes.at(-1);
  if (!last) return entries;
  if (!isBurst(entries, changes.length, now)) {
    const singles = changes.map((change, index) => ({ id: `${change.revision} ${index} ${change.key}`, at: now, change }));
    return [...singles.reverse(), ...entries].slice(0, KEPT);
  }
  const top = entries[0];
  const joined = top && "keys" in top && Math.abs(now - top.at) < 1000 ? top : null;
  const keys = new Map(joined?.keys);
  const counts = { put: 0, delete: 0, ...joined?.counts };
  for (const { key, type } of changes) {
    counts[type] += 1;
    if (keys.size < KEYS_MAX || keys.has(key)) keys.set(key, (keys.get(key) ?? 0) + 1);
  }
  const firstRevision = joined?.firstRevision ?? changes[0]!.revision;
  const counted: Several = { id: joined?.id ?? `many ${last.revision}`, at: now, firstRevision, revision: last.revision, counts, keys };
  return [counted, ...entries.slice(joined ? 1 : 0)].slice(0, KEPT);
}

/** Return whether an entry has a change of one of `types`. A gap may have had any. */
export function matches(entry: Entry, types: Change["type"][]): boolean {
  if ("change" in entry) return types.includes(entry.change.type);
  return "lostAfter" in entry || types.some((type) => entry.counts[type] > 0);
}
