import { deepEqual, equal } from "node:assert/strict";
import { test } from "node:test";

import type { ClusterStatus, MemberStatus } from "../src/status.ts";
import { headline, sentence } from "../src/texts.ts";

const cluster = (...members: Partial<MemberStatus>[]): ClusterStatus =>
  ({
    leaderId: "Node-1",
    term: 3,
    members: members.map((member) => ({ role: "voter", answers: true, ...member })),
  }) as ClusterStatus;

test("only healthy members count towards fault tolerance", () => {
  equal(headline(cluster({}, {}, {})).title, "All 3 members are healthy");
  equal(headline(cluster({}, {}, {})).detail, "Node-1 is the leader in term 3. The cluster can tolerate 1 failure.");
  for (const ill of [{ answers: false }, { isDiskStalled: true }, { refusal: "its state differs" }]) {
    const { title, detail } = headline(cluster({}, {}, ill));
    equal(title, "Node-1 is the leader in term 3");
    equal(detail, "2 of 3 voters are healthy. The cluster cannot tolerate a failure.");
  }
  const stalled = { isDiskStalled: true };
  equal(headline(cluster({}, stalled, stalled)).detail, "1 of 3 voters are healthy. Writes cannot be committed.");
  // A member that rejects client requests still stores log entries.
  const rejecting = { refusal: "its state differs" };
  equal(headline(cluster({}, rejecting, stalled)).detail, "1 of 3 voters are healthy. The cluster cannot tolerate a failure.");
});

test("a name at the start of a sentence keeps its case", () => {
  deepEqual(["kv-1 is down", "the store is full"].map((text) => sentence(text, ["kv-1", ""])), ["kv-1 is down.", "The store is full."]);
});
