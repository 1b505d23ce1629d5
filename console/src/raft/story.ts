/** Reconstructs the last election, step by step, from the role changes that members report. */

import { count } from "../format.ts";
import { type MemberStatus, nameOf, type RoleChange } from "../status.ts";

export interface Step {
  /** Milliseconds since the step happened. */
  ageMs: number;
  member: string;
  text: string;
}

const TEXTS: Record<string, (term: string) => string> = {
  "pre-candidate": () =>
    "timed out waiting for a leader and started a pre-vote, which does not change the term.",
  candidate: (term) => `started an election for term ${term}, voted for itself and requested votes from the others.`,
  leader: (term) => `won a majority of votes and became the only leader of term ${term}.`,
  follower: (term) => `became a follower in term ${term}.`,
};

/** A new leader measures how long a member has been unresponsive only from its own election. */
const COUNTED_LATE_MS = 1000;

/** Return how long ago the winner's election timeout first expired. */
function firstTimeoutAge(members: MemberStatus[], won: RoleChange): number {
  const recent = members.find((member) => member.recent.includes(won))!.recent;
  const before = recent.slice(recent.indexOf(won) + 1);
  const end = before.findIndex((change) => !change.state.endsWith("candidate"));
  return (end < 0 ? before : before.slice(0, end)).at(-1)?.ageMs ?? won.ageMs;
}

/**
 * Return the steps of the last election, oldest first, from the first timeout to the last new
 * follower.
 */
export function lastElection(members: MemberStatus[]): Step[] {
  const won = members
    .flatMap((member) => member.recent.filter((change) => change.state === "leader"))
    .sort((a, b) => a.ageMs - b.ageMs)[0];
  if (!won) return [];
  const isPart = (change: RoleChange): boolean =>
    change.ageMs <= won.ageMs + 10_000 && (change.ageMs >= won.ageMs - 5000 || change.term > won.term);
  const steps = members.flatMap((member) =>
    member.recent.filter(isPart).map((change) => ({
      ageMs: change.ageMs,
      member: nameOf(member),
      text: (TEXTS[change.state] ?? (() => ""))(count(change.term)),
    })),
  );
  const startAge = firstTimeoutAge(members, won);
  const silent = members.flatMap((member) => {
    const { answers, ageMs, recent } = member;
    if (answers !== false || ageMs === null || ageMs > won.ageMs + 10_000 || ageMs < won.ageMs - COUNTED_LATE_MS) return [];
    const since = Math.min(Math.max(ageMs, startAge), recent[0]?.ageMs ?? Infinity);
    return [{ ageMs: since, member: nameOf(member), text: "stopped responding." }];
  });
  return [...silent, ...steps].sort((a, b) => b.ageMs - a.ageMs);
}

/** Format the time since the first step. It uses ages, because the members' clocks may differ. */
export function sinceFirst(steps: Step[], step: Step): string {
  const ms = steps[0]!.ageMs - step.ageMs;
  return ms < 1000 ? `${ms} ms` : `${(ms / 1000).toFixed(2)} s`;
}
