import { deepEqual, equal } from "node:assert/strict";
import { test } from "node:test";

import { NO_WRITES, withWrite } from "../src/keys/checks.ts";
import { anyOf, byRelease, type Group, isTroubled, standingOf, type Verdict, withVerdict } from "../src/keys/mirrors.ts";

const RECORD = { prefix: "shop/", application: "shop", release: "v41", type: "" };
const group = (fields: Partial<Group>): Group => ({ ...RECORD, name: "shop v41", kind: "checking", counts: {}, instances: [], problems: [], warnings: [], ...fields });

test("a change has the worst state and all the followers of its writes", () => {
  const writes = [["accepted", "a,b"], ["unchecked", "b,c"], ["skipped", "c"]];
  const receipt = writes.reduce((sum, [state, followers], at) => withWrite(sum, new Headers({ "Kvorum-Check": state!, "Kvorum-Followers": followers! }), at), NO_WRITES);
  deepEqual(receipt, { state: "unchecked", followers: ["a", "b", "c"], revision: 2 });
  deepEqual(withWrite(NO_WRITES, new Headers(), 7), { ...NO_WRITES, revision: 7 });
});

test("instances that are on their way are no problem, unless the node says since when they are stuck", () => {
  const working = group({ counts: { inForce: 10, pending: 1, working: 1 } });
  equal(standingOf(working), ": in force on 10 of 12 instances.");
  equal(isTroubled(working), false);
  equal(isTroubled({ ...working, instances: [{ state: "working", sinceMs: 1 }] as Group["instances"] }), true);
  equal(isTroubled(group({ counts: { inForce: 11, silent: 1 } })), true);
});

test("a release that is too old to be asked keeps its standing rejection, with the changeset of the rejected key", () => {
  const problem = { key: "shop/rate", text: "rate is not an integer" };
  const changesets = [{ number: 9, keys: ["shop/enabled"] }, { number: 8, keys: ["shop/rate"] }];
  const verdict: Verdict = { ...RECORD, isAccepted: false, isCurrent: true, problems: [problem], changesets, hasAllChangesets: false };
  const old = group({ kind: "unasked" });
  deepEqual(withVerdict(old, [verdict]).problems, [{ ...problem, changeset: 8 }]);
  for (const other of [{ isCurrent: false }, { isAccepted: true }, { release: "v42" }]) equal(isTroubled(withVerdict(old, [{ ...verdict, ...other }])), false);
});

test("the types of one release are counted together, and warn only of keys that none of them uses", () => {
  const problems = [{ key: "shop/rate", text: "rate is missing", changeset: 8 }];
  const hint = { key: "shop/rat", text: "rat matches no field; did you mean rate?" };
  const first = group({ type: "a", counts: { inForce: 1, rejects: 1 }, problems, warnings: [{ key: "shop/rat", text: "unused" }, { key: "shop/b", text: "unused" }] });
  const second = group({ type: "b", counts: { inForce: 2 }, problems, warnings: [hint] });
  const other = group({ name: "shop v42" });
  deepEqual(byRelease([first, other, second]), [{ ...first, counts: { inForce: 3, rejects: 1 }, warnings: [hint] }, other]);
});

test("only a few absent releases are named", () => {
  equal(anyOf(["shop v1"]), "shop v1");
  equal(anyOf(["a", "b", "c", "d", "e"]), "a or b or c or 2 other releases");
});
