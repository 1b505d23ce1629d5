import { deepEqual } from "node:assert/strict";
import { test } from "node:test";

import { type Band, bands } from "../src/cluster/lanes.tsx";
import type { MemberStatus, RoleChange } from "../src/status.ts";

function lane(recent: RoleChange[], silentMs?: number): [string, number, number][] {
  const member = { recent, answers: silentMs === undefined, ageMs: silentMs ?? 100 } as MemberStatus;
  return bands(member, 100_000).map((band: Band) => [band.kind, band.from, band.to]);
}

test("a lane lists a member's roles, oldest first, clipped to the window", () => {
  const recent: RoleChange[] = [
    { state: "leader", term: 2, ageMs: 13_000 },
    { state: "candidate", term: 2, ageMs: 13_200 },
    { state: "follower", term: 1, ageMs: 900_000 },
  ];
  deepEqual(lane(recent), [
    ["follower", 100_000, 13_200],
    ["candidate", 13_200, 13_000],
    ["leader", 13_000, 0],
  ]);
});

test("an unresponsive member has no role since its last response", () => {
  deepEqual(lane([{ state: "leader", term: 1, ageMs: 50_000 }], 20_000), [
    ["leader", 50_000, 20_000],
    ["silent", 20_000, 0],
  ]);
  deepEqual(lane([], 500_000), [["silent", 100_000, 0]]);
});
