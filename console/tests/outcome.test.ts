import { equal, ok } from "node:assert/strict";
import { test } from "node:test";

import { promotion, removal } from "../src/cluster/outcome.ts";
import type { MemberStatus } from "../src/status.ts";

const members = (states: string, learners = 0): MemberStatus[] =>
  [...states].map(
    (state, at) =>
      ({
        id: String(at),
        name: `Node-${at + 1}`,
        role: at >= states.length - learners ? "learner" : "voter",
        state: at ? "follower" : "leader",
        answers: state === "+",
      }) as MemberStatus,
  );

test("a removal describes the resulting fault tolerance", () => {
  const all = members("+++++");
  const { summary, off, isRisky } = removal(all, all[4]!);
  equal(summary, "Node-5 will be removed. The cluster will have 4 voters and tolerate 1 failure.");
  equal(off, undefined);
  equal(isRisky, false);
});

test("a risky change needs confirmation, and one that loses quorum is disabled", () => {
  const three = members("+++");
  ok(removal(three, three[2]!).isRisky, "both remaining voters are needed");
  const oneDown = members("++-");
  equal(removal(oneDown, oneDown[1]!).off, "Only 1 of the 2 voters would be healthy; 2 are needed.");
  equal(removal(oneDown, oneDown[2]!).off, undefined, "the failed member can be removed");
  const lost = members("+--");
  ok(removal(lost, lost[2]!).off, "both majorities are needed");
  const single = members("+");
  ok(removal(single, single[0]!).off);
});

test("a learner is removed without confirmation, and promoted only if it responds", () => {
  const all = members("++++", 1);
  equal(removal(all, all[3]!).isRisky, false);
  equal(promotion(all, all[3]!).summary, "Node-4 will become a voter. The cluster will have 4 voters and tolerate 1 failure.");
  const silent = members("+++-", 1);
  equal(promotion(silent, silent[3]!).off, "The member is not responding.");
});

test("a broken link disables only the removals that leave no quorum", () => {
  const [leader, second, third] = members("+++") as [MemberStatus, MemberStatus, MemberStatus];
  const all = [leader, second, third];
  leader.marginIfRemoved = -1;
  second.marginIfRemoved = 0;
  equal(removal(all, leader).off, "The voters would have too few working links to elect a leader.");
  equal(removal(all, second).off, undefined);
  third.isCutOff = true;
  leader.marginIfRemoved = 0;
  equal(removal(all, leader).off, undefined, "the link goes with the leader");
});

test("a member whose disk is stalled does not count", () => {
  const three = members("+++");
  three[2]!.isDiskStalled = true;
  equal(removal(three, three[1]!).off, "Only 1 of the 2 voters would be healthy; 2 are needed.");
  equal(removal(three, three[2]!).off, undefined, "the stalled member can be removed");
  const learner = members("++++", 1);
  learner[3]!.isDiskStalled = true;
  equal(promotion(learner, learner[3]!).off, "The member's disk is stalled.");
});
