import { deepEqual, equal } from "node:assert/strict";
import { test } from "node:test";

import { type Entry, gather } from "../src/live/entries.ts";
import type { Change } from "../src/stream.ts";

const changes = (from: number, n: number): Change[] =>
  Array.from({ length: n }, (_, at) => ({ type: "put", key: `k${at % 3}`, revision: from + at }));

const sizeOf = (entries: Entry[]): number =>
  entries.reduce((sum, entry) => sum + ("keys" in entry ? entry.counts.put + entry.counts.delete : 1), 0);

test("few changes are listed, the newest first", () => {
  const entries = gather(gather([], changes(1, 2), 0), changes(3, 1), 300);
  deepEqual(entries.map((entry) => "change" in entry && entry.change.revision), [3, 2, 1]);
});

test("more than fifty changes per second are counted by key, and none is lost", () => {
  let entries: Entry[] = gather([], changes(1, 2), 0);
  for (let at = 0; at < 8; at += 1) entries = gather(entries, changes(10 + 30 * at, 30), 2000 + 250 * at);
  equal(sizeOf(entries), 242);
  const [top] = entries;
  equal(top && "keys" in top && top.keys.get("k0"), 70);
  deepEqual(top && "keys" in top && [top.firstRevision, top.revision], [40, 249]);
  equal(entries.length, 33, "one summary, the thirty before it, and the first two");
});

test("at most two thousand entries are kept", () => {
  let entries: Entry[] = [];
  for (let at = 0; at < 60; at += 1) entries = gather(entries, changes(40 * at, 40), 2000 * at);
  equal(entries.length, 2000);
});

test("past changes do not count towards the rate", () => {
  const listed = gather(gather([], changes(1, 2), 5000), changes(3, 60), 0);
  equal(listed.length, 62);
  equal(listed[0]!.at, 0);
  equal(gather(listed, changes(63, 2), 5100).length, 64);
});

test("a large number of past changes is counted, apart from the live ones", () => {
  const entries = gather(gather([], changes(1, 60), 5000), changes(61, 12_000), 0);
  deepEqual(entries.map((entry) => [entry.at, sizeOf([entry])]), [[0, 12_000], [5000, 60]]);
});
