import { deepEqual } from "node:assert/strict";
import { test } from "node:test";

import { isCausedBy } from "../src/keys/take_back.ts";
import { notesOf, type Verdict, type Written } from "../src/keys/verdicts.ts";

const WRITE = { prefix: "shop/rate", keys: ["shop/rate"], revision: 8 };

function verdictOf(fields: Partial<Verdict>): Verdict {
  const names = { prefix: "shop/", application: "shop", release: "v1", type: "Web" };
  const remarks = { problems: [], warnings: [], omittedProblems: 0, omittedWarnings: 0, changesets: [], hasAllChangesets: false };
  return { ...names, ...remarks, revision: 7, validRevision: 7, isAccepted: true, isCurrent: false, ...fields };
}

const remarks = (...keys: string[]) => keys.map((key) => ({ key, text: key }));

function states(fields: Partial<Verdict>, written: Written | null, waitedMs = 0): string[] {
  return notesOf([verdictOf(fields)], "shop/db/", written, waitedMs).map(({ state }) => state);
}

test("an older verdict says nothing about a write", () => {
  for (const isAccepted of [true, false]) {
    deepEqual(states({ isAccepted }, WRITE), ["waiting"]);
    deepEqual(states({ isAccepted }, WRITE, 2000), ["silent"]);
  }
});

test("a verdict counts if it is current, or as new as the write", () => {
  deepEqual(states({ isCurrent: true }, WRITE), ["accepted"]);
  deepEqual(states({ revision: 8, isAccepted: false }, WRITE, 9000), ["rejected"]);
});

test("only applications whose keys were written are awaited", () => {
  deepEqual(states({}, { prefix: "s", keys: ["sa", "sz"], revision: 8 }), []);
  deepEqual(states({}, { prefix: "s", revision: 8 }), ["waiting"]);
});

test("without a write, only a standing rejection of the folder is shown", () => {
  deepEqual(states({ isCurrent: true, isAccepted: false }, null), ["rejected"]);
  deepEqual(states({ isCurrent: true, isAccepted: false, prefix: "blog/" }, null), []);
  deepEqual(states({ isAccepted: false }, null), []);
  deepEqual(states({ isCurrent: true }, null), []);
});

test("the types of a release are named, and warn only about keys that none of them uses", () => {
  const web = verdictOf({ isCurrent: true, warnings: remarks("batch", "typo") });
  const job = verdictOf({ isCurrent: true, warnings: remarks("rate", "typo"), type: "Job" });
  const notes = notesOf([web, job, { ...web, release: "v2" }], "shop/", WRITE, 0);
  deepEqual(notes.map(({ name }) => name), ["shop v1 (Web)", "shop v1 (Job)", "shop v2"]);
  deepEqual(notes.map((note) => note.remarks), [["typo"], ["typo"], ["batch", "typo"]]);
});

test("a long verdict is shortened", () => {
  const problems = remarks(...Array.from({ length: 25 }, String));
  const [note] = notesOf([verdictOf({ isCurrent: true, isAccepted: false, problems, omittedProblems: 100 })], "shop/", null, 0);
  deepEqual(note!.remarks.slice(20), ["… 105 more"]);
});

function isTakenBack(numbers: number[], hasAllChangesets: boolean): boolean {
  const changesets = numbers.map((number) => ({ number, keys: [], keyCount: 1, message: "", user: "" }));
  const [note] = notesOf([verdictOf({ isAccepted: false, revision: 9, changesets, hasAllChangesets })], "shop/", WRITE, 0);
  return isCausedBy(note!, 8);
}

test("only the one write since the valid settings is taken back", () => {
  deepEqual(isTakenBack([8], true), true);
  deepEqual([isTakenBack([8], false), isTakenBack([9], true), isTakenBack([9, 8], true), isTakenBack([8, 7], true)], [false, false, false, false]);
});
