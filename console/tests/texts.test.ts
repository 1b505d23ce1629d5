import { deepEqual, equal } from "node:assert/strict";
import { test } from "node:test";

import type { ClusterStatus, HealthIssue, MemberStatus } from "../src/status.ts";
import { banners, headline, leaderlessNote, sentence } from "../src/texts.ts";

const cluster = (...members: Partial<MemberStatus>[]): ClusterStatus =>
  ({
    leaderId: "Node-1",
    term: 3,
    margin: members.filter(({ answers = true, isDiskStalled, refusal }) => answers && !isDiskStalled && !refusal).length - 2,
    findings: [] as HealthIssue[],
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

test("a broken link lowers the fault tolerance of healthy members", () => {
  const status = { ...cluster({}, {}, {}), margin: 0, findings: [{ kind: "broken-link" } as HealthIssue] };
  deepEqual(headline(status), {
    title: "Node-1 is the leader in term 3",
    detail: "3 of 3 voters are healthy. The cluster cannot tolerate a failure.",
  });
});

test("a node that is cut off shows the same headline as the others", () => {
  const status = { ...cluster({ name: "Node-1", state: "leader" }, {}, { name: "Node-3", isCutOff: true }), margin: 0 };
  const own = { ...status, nodeId: "Node-3", leaderId: "", lastContactMs: null };
  deepEqual(headline(own), headline(status));
  equal(headline(own).detail, "2 of 3 voters are healthy. The cluster cannot tolerate a failure.");
  equal(leaderlessNote(own, "Node-3"), "Node-3 is cut off from the leader, so use another node for writes. The data shown may be stale.");
});

test("a name at the start of a sentence keeps its case", () => {
  deepEqual(["kv-1 is down", "the store is full"].map((text) => sentence(text, ["kv-1", ""])), ["kv-1 is down.", "The store is full."]);
});

test("missing members and the margin that they cost share one banner", () => {
  const issue = (kind: string, text: string, member = "", severity = "warning"): HealthIssue => ({ kind, text, member, severity, runbook: "" });
  const silent = ["d", "e"].map((name) => issue("silent", `${name} is not responding to its peers`, name));
  const margin = issue("no-margin", "3 of 5 voters are healthy", "", "critical");
  const lagging = issue("lagging", "c is behind", "c");
  const both = "d and e are not responding to their peers";
  deepEqual(banners([margin, lagging, ...silent]), [{ ...margin, text: `${both}. 3 of 5 voters are healthy` }, lagging]);
  deepEqual(banners(silent).map(({ text }) => text), [both]);
  deepEqual(banners([silent[0]!, lagging]), [silent[0], lagging]);
  deepEqual(banners([margin, lagging]), [margin, lagging]);
});
