import { equal } from "node:assert/strict";
import { test } from "node:test";

import { RevertLimits } from "../src/keys/revert_limits.ts";

test("a preview counts locks and granted leases, but no time to live", () => {
  const harmless = [{ key: "a" }, { key: "b", lease: "ttl-5" }];
  equal(new RevertLimits().add(harmless).warning, "");
  const locks = [
    { key: "_locks/job/w", lease: "w" },
    { key: "jobs/694d7a", lease: "0000000000694d7a" },
    { key: "jobs/-2", lease: "fffffffffffffffe" },
  ];
  equal(
    new RevertLimits().add(locks).add([{ key: "c", lease: "w" }]).warning,
    "A revert cannot bring back 3 keys of locks or elections. A revert cannot bring back 1 key with a lease once that ends.",
  );
});
