import { equal } from "node:assert/strict";
import { test } from "node:test";

import { type Claimed, claimKey } from "../src/locks/claims.ts";

test("a holder's key is spelled as nodes spell it", () => {
  const keyOf = (kind: Claimed["kind"], name: string): string =>
    claimKey({ kind, name, holders: [], waiters: [], waiting: 0 }, { lease: "l1", token: 1, preview: "" });
  equal(keyOf("lock", "a/b"), "_locks/a%2Fb/l1");
  equal(keyOf("semaphore", "a/b"), "_locks/a%2Fb:semaphore/l1");
  equal(keyOf("election", "it's é~"), "_elections/it%27s%20%C3%A9~/l1");
});
