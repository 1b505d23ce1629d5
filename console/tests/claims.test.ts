import { deepEqual } from "node:assert/strict";
import { test } from "node:test";

import { claimed, claimKey } from "../src/locks/claims.ts";

test("the oldest key holds the lock, and the others wait in order", () => {
  const item = (key: string, createRevision: number) => ({ key, createRevision, preview: `"${createRevision}"`, lease: key.split("/")[2]! });
  const all = claimed([
    item("_elections/chief/x", 9),
    item("_executed", 1),
    item("_elections/it%27s%20%C3%A9~/y", 10),
    item("_locks/a%2Fb/l2", 7),
    item("_locks/a%2Fb/l1", 8),
  ]);
  deepEqual(
    all.map(({ kind, name, claims }) => [kind, name, ...claims.map((claim) => claim.lease)]),
    [
      ["lock", "a/b", "l2", "l1"],
      ["election", "chief", "x"],
      ["election", "it's é~", "y"],
    ],
  );
});

test("other keys under the lock prefix are ignored", () => {
  const others = ["_locks/50%/x", "_locks/%FF/x", "_locks/a/b/x", "_locks/a b/x"].map((key) => ({ key, createRevision: 1, lease: "x" }));
  const notes = [
    { key: "_locks/job/note", createRevision: 2 },
    { key: "_locks/job/other", createRevision: 3, lease: "x" },
  ];
  const claim = { key: "_locks/job/x", createRevision: 4, lease: "x" };
  deepEqual(claimed([...others, ...notes, claim]), [
    { kind: "lock", name: "job", claims: [{ lease: "x", token: 4, value: "", isHeld: true }] },
  ]);
});

test("a semaphore has as many holders as its limit", () => {
  const items = [1, 2, 3].map((number) => ({
    key: `_locks/a%2Fb:semaphore/l${number}`,
    createRevision: number,
    preview: `{"holder":"web:${number}","limit":2}`,
    lease: `l${number}`,
  }));
  const [one] = claimed(items);
  deepEqual([one!.kind, one!.name, claimKey(one!, one!.claims[0]!)], ["semaphore", "a/b", items[0]!.key]);
  deepEqual(
    one!.claims.map(({ value, isHeld }) => [value, isHeld]),
    [
      ['"web:1"', true],
      ['"web:2"', true],
      ['"web:3"', false],
    ],
  );
});
