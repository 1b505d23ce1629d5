import { deepEqual } from "node:assert/strict";
import { test } from "node:test";

import { notesOf, type Verdict, type Written } from "../src/keys/verdicts.ts";

const WRITE = { prefix: "shop/rate", keys: ["shop/rate"], revision: 8 };

function states(fields: Partial<Verdict>, written: Written | null, waitedMs = 0): string[] {
  const verdict = { prefix: "shop/", revision: 7, isAccepted: true, isCurrent: false, ...fields } as Verdict;
  return notesOf([verdict], "shop/db/", written, waitedMs).map(({ state }) => state);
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
