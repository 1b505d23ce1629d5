import { deepEqual } from "node:assert/strict";
import { test } from "node:test";

import { notesOf, type Verdict, type Written } from "../src/keys/verdicts.ts";

const WRITE = { prefix: "shop/rate", keys: ["shop/rate"], revision: 8 };

function verdictOf(fields: Partial<Verdict>): Verdict {
  const names = { prefix: "shop/", application: "shop", release: "v1", type: "Web", user: "" };
  const remarks = { problems: [], warnings: [], omittedProblems: 0, omittedWarnings: 0, changesets: [], hasAllChangesets: false };
  return { ...names, ...remarks, revision: 7, validRevision: 7, isAccepted: true, isCurrent: false, isConnected: false, cannotCheck: false, uncheckedRevision: 0, ...fields };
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

test("a connected mirror is awaited for longer, but a broken check is not", () => {
  deepEqual(states({ isConnected: true }, WRITE, 89_000), ["waiting"]);
  deepEqual(states({ isConnected: true }, WRITE, 90_000), ["silent"]);
  deepEqual(states({ cannotCheck: true }, WRITE), ["waiting"]);
  deepEqual(states({ cannotCheck: true }, WRITE, 2000), ["unchecked"]);
  deepEqual(states({ cannotCheck: true, isConnected: true, uncheckedRevision: 8 }, WRITE, 2000), ["unchecked"]);
  deepEqual(states({ cannotCheck: true, isConnected: true, uncheckedRevision: 7 }, WRITE, 2000), ["waiting"]);
  deepEqual(states({ cannotCheck: true }, null), ["unchecked"]);
});

test("a mirror's user is named, unless the application has that name", () => {
  const verdicts = [verdictOf({ isCurrent: true, user: "shop" }), verdictOf({ isCurrent: true, release: "v2", user: "ann" })];
  const names = notesOf(verdicts, null, WRITE, 0).map(({ name }) => name);
  deepEqual(names, ["shop v1", "shop v2 (user ann)"]);
});
