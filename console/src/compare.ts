/**
 * Finds the places in which two values differ: JSON by member and item, text by line, and a long
 * line by word. Each comparison takes linear time, and finds every difference, if not the fewest.
 */

import { plural } from "./format.ts";
import { below, isDictionary, joined, membersOf, type Node, same, stringOf } from "./json_text.ts";

/** The most characters of a value that are shown whole. */
const LONG = 200;
const CONTEXT = 30;
const WORD = /[\p{L}\p{N}_]+[^\p{L}\p{N}_]*|[^\p{L}\p{N}_]+/gu;

export interface Difference {
  /** A path such as `requests.perSecond` or `line 7`, or "" for the whole value. */
  path: string;
  before: string | undefined;
  after: string | undefined;
}

/** The indexes from `start` up to `end`, which is excluded. */
type Run = [start: number, end: number];

/** Find the nearest element that both have. It reads only as far as it skips, which keeps the comparison linear. */
function nextMatch(old: string[], now: string[], from: number, to: number): [number, number] {
  const oldSeen = new Map<string | undefined, number>();
  const nowSeen = new Map<string | undefined, number>();
  for (; from < old.length || to < now.length; from += 1, to += 1) {
    if (to < now.length && !nowSeen.has(now[to])) nowSeen.set(now[to], to);
    if (from < old.length && !oldSeen.has(old[from])) oldSeen.set(old[from], from);
    if (nowSeen.has(old[from])) return [from, nowSeen.get(old[from])!];
    if (oldSeen.has(now[to])) return [oldSeen.get(now[to])!, to];
  }
  return [old.length, now.length];
}

/** Return each run of `old` that is replaced by a run of `now`. */
function changedRuns(old: string[], now: string[]): [Run, Run][] {
  const runs: [Run, Run][] = [];
  for (let from = 0, to = 0; from < old.length || to < now.length; ) {
    const [oldEnd, nowEnd] = nextMatch(old, now, from, to);
    if (oldEnd > from || nowEnd > to) runs.push([[from, oldEnd], [to, nowEnd]]);
    from = oldEnd + 1;
    to = nowEnd + 1;
  }
  return runs;
}

/** Return the old and the new index of each changed element. An index is -1 if that side lacks it. */
function changedPairs(old: string[], now: string[]): [number, number][] {
  const at = ([start, end]: Run, offset: number): number => (start + offset < end ? start + offset : -1);
  return changedRuns(old, now).flatMap(([removed, added]) => {
    const length = Math.max(removed[1] - removed[0], added[1] - added[0]);
    return Array.from({ length }, (_, offset): [number, number] => [at(removed, offset), at(added, offset)]);
  });
}

/** Return a part of a text with its context. If the part is cut, count the rest of it. */
function excerpt(text: string, [first, end]: Run): string {
  const start = Math.max(first - CONTEXT, 0);
  const stop = Math.min(end + CONTEXT, start + LONG);
  const rest = end > stop ? ` (${plural(end - stop, "more character", "more characters")})` : "";
  return `${start ? "…" : ""}${text.slice(start, stop)}${stop < text.length ? "…" : ""}${rest}`;
}

function commonLength(a: string, b: string): number {
  let length = 0;
  while (length < a.length && a[length] === b[length]) length += 1;
  return length;
}

function offsetsOf(words: string[]): number[] {
  const offsets = [0];
  for (const word of words) offsets.push(offsets.at(-1)! + word.length);
  return offsets;
}

/** Return short texts whole, and an excerpt around each changed run of words in long ones. */
export function wordDifferences(path: string, before: string | undefined, after: string | undefined): Difference[] {
  if (before === undefined || after === undefined || Math.max(before.length, after.length) <= LONG) {
    const [old, now] = [before, after].map((text) => text && excerpt(text, [0, text.length]));
    return [{ path, before: old, after: now }];
  }
  const old: string[] = before.match(WORD) ?? [];
  const now: string[] = after.match(WORD) ?? [];
  const oldOffsets = offsetsOf(old);
  const nowOffsets = offsetsOf(now);
  return changedRuns(old, now).map(([[oldFirst, oldEnd], [nowFirst, nowEnd]]) => {
    const kept = commonLength(old[oldFirst] ?? "", now[nowFirst] ?? "");
    return {
      path,
      before: excerpt(before, [oldOffsets[oldFirst]! + kept, oldOffsets[oldEnd]!]),
      after: excerpt(after, [nowOffsets[nowFirst]! + kept, nowOffsets[nowEnd]!]),
    };
  });
}

/** Compare two different texts, and return the lines that only one of them has. */
export function lineDifferences(before: string, after: string, path = ""): Difference[] {
  const old = before.split(/\r?\n/);
  const now = after.split(/\r?\n/);
  const start = path && `${path}, `;
  const found = changedPairs(old, now).flatMap(([from, to]) =>
    wordDifferences(`${start}line ${(to < 0 ? from : to) + 1}`, old[from], now[to]),
  );
  if (!found.length || before.includes("\r\n") !== after.includes("\r\n")) {
    found.push({ path: `${start}line endings`, before: undefined, after: undefined });
  }
  return found;
}

/** Compare the members of two objects, the items of two long arrays, or the lines of two strings. */
function partDifferences(before: Node | undefined, after: Node | undefined, path: string): Difference[] {
  if (isDictionary(before) && isDictionary(after)) {
    const old = membersOf(before);
    const now = membersOf(after);
    const names = [...new Set([...old.keys(), ...now.keys()])];
    return names.flatMap((name) => differences(old.get(name)?.node, now.get(name)?.node, below(path, name)));
  }
  if (before?.kind === "array" && after?.kind === "array" && Math.max(before.end - before.start, after.end - after.start) > LONG) {
    const [old, now] = [before, after].map(({ items }) => items.map((item) => joined(item)));
    return changedPairs(old!, now!).flatMap(([from, to]) =>
      differences(before.items[from], after.items[to], `${path}[${to < 0 ? from : to}]`),
    );
  }
  const [old, now] = [before, after].map((node) => (node?.kind === "scalar" ? stringOf(node.raw) : undefined));
  const areLines = old !== undefined && now !== undefined && old !== now && `${old}${now}`.includes("\n");
  return areLines ? lineDifferences(old, now, path) : [];
}

/** Compare two JSON values. The result is empty if only their whitespace differs. */
export function differences(before: Node | undefined, after: Node | undefined, path = ""): Difference[] {
  if (same(before, after)) return [];
  const found = partDifferences(before, after, path);
  // Without a changed part, the difference may be in the order of the members.
  return found.length ? found : wordDifferences(path, before && joined(before), after && joined(after));
}
