import { deepEqual } from "node:assert/strict";
import { test } from "node:test";

import { lastElection, sinceFirst } from "../src/raft/story.ts";
import type { MemberStatus } from "../src/status.ts";

test("the old leader's failure is listed first, although it is measured from the election", () => {
  const members = (ageMs: number) =>
    [
      { name: "a", answers: false, ageMs, recent: [] },
      {
        name: "b",
        answers: true,
        recent: [
          { state: "leader", term: 2, ageMs: 60_000 },
          { state: "pre-candidate", term: 1, ageMs: 60_010 },
        ],
      },
    ] as unknown as MemberStatus[];
  const order = (ageMs: number) => lastElection(members(ageMs)).map((step) => step.member);
  deepEqual(order(59_990), ["a", "b", "b"]);
  deepEqual(order(30_000), ["b", "b"], "it was healthy when the election finished");
});

test("a short-lived leader stops responding after it was elected", () => {
  const members = [
    { name: "a", answers: false, ageMs: 4000, recent: [{ state: "leader", term: 2, ageMs: 8000 }] },
    {
      name: "b",
      answers: true,
      recent: [
        { state: "leader", term: 3, ageMs: 4000 },
        { state: "candidate", term: 3, ageMs: 4010 },
        { state: "follower", term: 2, ageMs: 7990 },
        { state: "follower", term: 0, ageMs: 600_000 },
      ],
    },
  ] as unknown as MemberStatus[];
  deepEqual(
    lastElection(members).map((step) => `${step.member} ${step.text.split(" ")[0]}`),
    ["a won", "b became", "a stopped", "b started", "b won"],
  );
});

test("no step is listed before its cause, although ages are rounded and reports are late", () => {
  const member = (name: string, ...recent: [string, number, number][]) => ({
    name,
    answers: true,
    recent: recent.map(([state, term, ageMs]) => ({ state, term, ageMs })),
  });
  const members = [
    member("a", ["follower", 2, 4030], ["pre-candidate", 1, 4040]),
    member("b", ["leader", 2, 4000], ["candidate", 2, 4010], ["pre-candidate", 1, 4010]),
    member("c", ["follower", 2, 4005], ["candidate", 2, 4008]),
  ] as MemberStatus[];
  deepEqual(
    lastElection(members).map(({ member, text, ageMs }) => `${ageMs} ${member} ${text.split(" ")[0]}`),
    ["4040 a timed", "4010 b timed", "4010 b started", "4010 a became", "4008 c started", "4000 b won", "4000 c became"],
  );
});

test("an election runs from the leader's failure to the last follower", () => {
  const members = [
    { name: "a", answers: false, ageMs: 6000, recent: [{ state: "leader", term: 1, ageMs: 600_000 }] },
    {
      name: "b",
      answers: true,
      ageMs: 0,
      recent: [
        { state: "leader", term: 2, ageMs: 4000 },
        { state: "candidate", term: 2, ageMs: 4010 },
        { state: "pre-candidate", term: 1, ageMs: 4020 },
        { state: "follower", term: 1, ageMs: 600_000 },
      ],
    },
  ] as MemberStatus[];
  const steps = lastElection(members);
  deepEqual(
    steps.map((step) => [step.member, sinceFirst(steps, step)]),
    [
      ["a", "0 ms"],
      ["b", "1.98 s"],
      ["b", "1.99 s"],
      ["b", "2.00 s"],
    ],
  );
});
