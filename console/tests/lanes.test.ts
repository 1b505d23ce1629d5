import { deepEqual } from "node:assert/strict";
import { test } from "node:test";

import { type Band, bands } from "../src/cluster/lanes.tsx";
import type { Election } from "../src/raft/story.ts";
import type { MemberStatus, RoleChange } from "../src/status.ts";

function lane(recent: RoleChange[], silentMs?: number, elections: Election[] = []): [string, number, number][] {
  const member = { name: "a", recent, answers: silentMs === undefined, ageMs: silentMs ?? 100 } as MemberStatus;
  return bands(member, elections, 100_000).map((band: Band) => [band.kind, band.from, band.to]);
}

test("a lane lists a member's roles, oldest first, with their real ages", () => {
  const recent: RoleChange[] = [
    { state: "leader", term: 2, ageMs: 13_000 },
    { state: "candidate", term: 2, ageMs: 13_200 },
    { state: "follower", term: 1, ageMs: 900_000 },
  ];
  deepEqual(lane(recent), [
    ["follower", 900_000, 13_200],
    ["candidate", 13_200, 13_000],
    ["leader", 13_000, 0],
  ]);
});

test("an unresponsive member has no role since its last response", () => {
  deepEqual(lane([{ state: "leader", term: 1, ageMs: 50_000 }], 20_000), [
    ["leader", 50_000, 20_000],
    ["silent", 20_000, 0],
  ]);
  deepEqual(lane([], 500_000), [["silent", 500_000, 0]]);
});

test("a leader that has hung leads only until the others lost it", () => {
  const election = { term: 2, ageMs: 19_000, loss: { leader: "a", ageMs: 20_000 } } as Election;
  const recent: RoleChange[] = [
    { state: "follower", term: 2, ageMs: 5000 },
    { state: "leader", term: 1, ageMs: 50_000 },
  ];
  deepEqual(lane(recent, undefined, [election]), [
    ["leader", 50_000, 20_000],
    ["silent", 20_000, 5000],
    ["follower", 5000, 0],
  ]);
});

test("a leader that has not reported its handover leads only until the transfer", () => {
  const transfer = { term: 2, ageMs: 39_900, durationMs: 100 } as Election;
  deepEqual(lane([{ state: "leader", term: 1, ageMs: 50_000 }], 5000, [transfer]), [
    ["leader", 50_000, 40_000],
    ["silent", 5000, 0],
  ]);
});
