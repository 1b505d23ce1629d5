import { deepEqual, equal } from "node:assert/strict";
import { test } from "node:test";

import { authorOf, filterQuery, reachText, retentionCommand } from "../src/keys/past.ts";

test("an author is named only if it was recorded", () => {
  deepEqual([{ author: "user", user: "ann" } as const, { author: "expiry" } as const, { author: null }, {}].map(authorOf), [
    "by ann",
    "by the expiry of a lease",
    "",
    "",
  ]);
});

test("the start of a history has its time if that is known", () => {
  const oldestTimeMs = new Date(2030, 0, 2, 12, 0, 0, 1).getTime();
  const reach = { oldestRevision: 7, oldestTimeMs: null, retention: null, retainedPrefixes: [] };
  equal(reachText({ ...reach, oldestTimeMs }), "The history reaches back to revision 7 (2030-01-02 12:00:01).");
  equal(reachText({ ...reach, oldestAgeMs: 9000 }), "The history reaches back to revision 7, at least 9\u00a0s ago.");
});

test("retention is advised only where it can be declared", () => {
  const compacted = { oldestRevision: 7, oldestTimeMs: null, retention: null, retainedPrefixes: [] };
  equal(retentionCommand("it's/", compacted), "kvorum retention set 'it'\\''s/' --age 365d --bytes 16MiB");
  equal(retentionCommand("-a/", compacted), "kvorum retention set --age 365d --bytes 16MiB -- -a/");
  for (const folder of ["", "_locks/", "a\nb/"]) equal(retentionCommand(folder, compacted), "");
  for (const other of [{ oldestRevision: 0 }, { retention: { prefix: "a/" } }, { retainedPrefixes: ["a/b/"] }]) {
    equal(retentionCommand("a/", { ...compacted, ...other }), "");
  }
});

test("the fields of a search become the parameters of the node", () => {
  const given = (fields: Parameters<typeof filterQuery>[0]): unknown => JSON.parse(JSON.stringify(filterQuery(fields)));
  deepEqual(given({ message: " ", author: "", changeset: "", since: "", until: "" }), {});
  deepEqual(given({ author: " ann ", changeset: " 2046" }), { user: "ann", changeset: "2046" });
  for (const author of ["an anonymous client", "by an anonymous client"]) deepEqual(given({ author }), { author: "anonymous" });
  deepEqual(given({ author: "(expired)" }), { author: "expiry" });
  const minuteMs = new Date(2026, 10, 23, 14, 30).getTime();
  deepEqual(given({ since: "2026-11-23T14:30", until: "2026-11-23T14:30" }), { sinceMs: minuteMs - 999, untilMs: minuteMs + 59_000 });
});
