import { deepEqual } from "node:assert/strict";
import { test } from "node:test";

import { elections, sinceStart } from "../src/raft/story.ts";
import type { MemberStatus, Predecessor } from "../src/status.ts";

type Recorded = [state: string, term: number, ageMs: number, isTransfer?: boolean];

function member(name: string, recent: Recorded[], ...predecessors: Predecessor[]): MemberStatus {
  return { name, recent: recent.map(([state, term, ageMs, isTransfer]) => ({ state, term, ageMs, isTransfer })), predecessors } as MemberStatus;
}

function lastSteps(...members: MemberStatus[]): string[] {
  const last = elections(members)[0]!;
  return last.steps.map((step) => `${sinceStart(last, step)}: ${step.member} ${step.text.split(" ")[0]}`);
}

const CAMPAIGN: Recorded[] = [["leader", 2, 60_000], ["candidate", 2, 60_010], ["pre-candidate", 1, 60_020]];
const LOST = { term: 2, name: "a", ageMs: 60_604 };

test("a failover keeps its steps, whatever becomes of the failed leader", () => {
  const winner = member("b", [...CAMPAIGN, ["follower", 0, 900_000]], LOST);
  const led: Recorded[] = [["leader", 1, 800_000], ["follower", 0, 900_000]];
  const down = { ...member("a", led), answers: false, ageMs: 60_600 };
  const restarted = member("a", [["follower", 1, 59_000]]);
  const continued = member("a", [["follower", 2, 5000], ...led], { term: 2, name: "a", ageMs: 5000 });
  for (const failed of [down, restarted, continued]) {
    deepEqual(lastSteps(failed, winner), ["0 ms: b last", "584 ms: b timed", "594 ms: b started", "604 ms: b won"]);
  }
});

test("an outage keeps its length if a restarted member wins", () => {
  const winner = member("b", [...CAMPAIGN, ["follower", 1, 60_900]]);
  const survivor = member("c", [["follower", 0, 900_000]], { ...LOST, ageMs: 115_000 });
  deepEqual(lastSteps(winner, survivor).slice(0, 2), ["0 ms: c last", "54.10 s: b started."]);
  deepEqual(elections([winner, survivor])[0]!.durationMs, 55_000);
});

test("an outage keeps its length if the winner was paused, and read the last heartbeats late", () => {
  const winner = member("b", [...CAMPAIGN, ["follower", 0, 900_000]], LOST);
  const leader = member("a", [["follower", 1, 80_000], ["leader", 1, 800_000]], { ...LOST, ageMs: 80_000 });
  const cutOff = member("c", [["follower", 0, 900_000]], { ...LOST, ageMs: 500_000 });
  deepEqual(lastSteps(leader, winner, cutOff)[0], "0 ms: a stepped");
  deepEqual(elections([leader, winner, cutOff])[0]!.durationMs, 20_000);
});

test("each transfer is an election, and no failure is a step of it", () => {
  const members = [
    member("a", [["leader", 3, 1000], ["candidate", 3, 1130, true], ["follower", 2, 8100]], { term: 3, name: "b", ageMs: 1200 }),
    member("b", [["follower", 3, 1100], ["leader", 2, 8000], ["candidate", 2, 8120, true], ["follower", 0, 900_000]]),
    { ...member("c", []), answers: false, ageMs: 1100 },
  ];
  deepEqual(elections(members).map(({ winner, durationMs, loss }) => [winner, durationMs, loss]), [["a", 130, undefined], ["b", 120, undefined]]);
  deepEqual(lastSteps(...members), ["0 ms: a was", "30 ms: b became", "130 ms: a won"]);
});

test("no step is listed before its cause, although reports are late", () => {
  const members = [
    member("a", [["follower", 2, 4030], ["pre-candidate", 1, 4040], ["follower", 0, 9000]]),
    member("b", [["leader", 2, 4000], ["candidate", 2, 4010], ["pre-candidate", 1, 4010]], { ...LOST, ageMs: 4100 }),
    member("c", [["follower", 2, 4005], ["candidate", 2, 4008]]),
  ];
  deepEqual(lastSteps(...members).slice(1), [
    ...["60 ms: a timed", "90 ms: b timed", "90 ms: b started", "90 ms: a became"],
    ...["92 ms: c started", "100 ms: b won", "100 ms: c became"],
  ]);
});
