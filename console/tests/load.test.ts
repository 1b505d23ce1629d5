import assert from "node:assert/strict";
import { test } from "node:test";

import { HISTORY_MS, identity, type Item, type Load, path, type Rates, type Sample, shareOf, withSample } from "../src/load/history.ts";

const at = (...times: number[]): Sample[] => times.map((time) => ({ at: time, load: {} as Load }));

test("samples older than the history are dropped", () => {
  assert.deepEqual(withSample(at(0, 2000), at(HISTORY_MS + 1000)[0]!), at(2000, HISTORY_MS + 1000));
});

test("a line ends at the right edge and is scaled to its peak", () => {
  assert.equal(path(at(0, 1800), [5, 10], 10), "M99.0 50.0h0L100.0 0.0");
  assert.equal(path(at(0), [0], 0), "M100.0 100.0h0");
});

test("a line is broken where samples or values are missing", () => {
  assert.equal(path(at(0, 90_000), [1, 1], 1), "M50.0 0.0h0M100.0 0.0h0");
  assert.equal(path(at(0, 1800, 3600), [1, undefined, 1], 1), "M98.0 0.0h0M100.0 0.0h0");
});

test("a client keeps its history when its heaviest prefix changes", () => {
  const item = { user: "app", address: "10.0.0.7", prefix: "a/", key: null } as Item;
  assert.equal(identity("clients", item), identity("clients", { ...item, prefix: "b/" }));
  assert.equal(identity("keys", item), null);
});

test("a share refers to the chosen resource, whatever the row uses most", () => {
  const row = { watches: 120, requestsPerSecond: 1, leases: 0, shareOf: "watches" } as Rates;
  const total = { ...row, requestsPerSecond: 4 };
  assert.equal(shareOf(row, total, "watches"), 1);
  assert.equal(shareOf(row, total, "requestsPerSecond"), 0.25);
  assert.equal(shareOf(row, total, "leases"), 0);
});
