/** Reconstructs the last election, step by step, from the role changes that members report. */

import { type MemberStatus, nameOf, type RoleChange, startOf } from "../status.ts";

export interface Step {
  /** Milliseconds since the step happened. */
  ageMs: number;
  member: string;
  text: string;
}

interface Change {
  state: string;
  term: number;
  ageMs: number;
  isTransfer?: boolean;
  isStart?: boolean;
}

const TEXTS: Record<string, (term: number) => string> = {
  "pre-candidate": () =>
    "timed out waiting for a leader and started a pre-vote, which does not change the term.",
  candidate: (term) => `started an election for term ${term}, voted for itself and requested votes from the others.`,
  leader: (term) => `won a majority of votes and became the only leader of term ${term}.`,
  follower: (term) => `became a follower in term ${term}.`,
  silent: () => "stopped responding.",
};

function textOf({ state, term, isTransfer, isStart }: Change): string {
  if (isStart) return "started.";
  if (isTransfer) return `was asked by the leader to take over (a transfer), and started an election for term ${term} at once.`;
  return TEXTS[state]?.(term) ?? "";
}

/** A new leader measures the silence of members other than its predecessor only from its own election. */
const COUNTED_LATE_MS = 1000;

/** Return how long ago the winner's election timeout first expired. */
function firstTimeoutAge(members: MemberStatus[], won: RoleChange): number {
  const recent = members.find((member) => member.recent.includes(won))!.recent;
  const before = recent.slice(recent.indexOf(won) + 1);
  const end = before.findIndex((change) => !change.state.endsWith("candidate"));
  return (end < 0 ? before : before.slice(0, end)).at(-1)?.ageMs ?? won.ageMs;
}

const stageOf = ({ state }: Change): number => (state === "candidate" ? 0 : state === "leader" ? 1 : 2);

/**
 * Sort changes, of which each member's are given oldest first. Ages are rounded, and lack the delay
 * of their member's report, so an effect can seem older than its cause. It then gets the cause's age.
 */
function inCausalOrder<T extends Change & { member: string }>(changes: T[]): T[] {
  const placed: T[] = [];
  for (const change of [...changes].sort((a, b) => a.term - b.term || stageOf(a) - stageOf(b))) {
    const own = placed.filter(({ member }) => member === change.member);
    const ofTerm = (state: string): T[] => placed.filter((other) => other.term === change.term && other.state === state);
    const candidates = ofTerm("candidate");
    const ages = [change, ...own].map(({ ageMs }) => ageMs);
    // A term starts with its first candidate, and a candidate gives up because another has won.
    if (stageOf(change) > 0 && candidates.length) ages.push(Math.max(...candidates.map(({ ageMs }) => ageMs)));
    if (change.state === "follower" && candidates.some((one) => own.includes(one))) ages.push(...ofTerm("leader").map(({ ageMs }) => ageMs));
    placed.push({ ...change, ageMs: Math.min(...ages) });
  }
  return placed.sort((a, b) => b.ageMs - a.ageMs);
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
  const startAge = firstTimeoutAge(members, won);
  const silenceOf = ({ answers, ageMs, recent: [last] }: MemberStatus): Change[] => {
    if (answers !== false || ageMs === null || ageMs > won.ageMs + 10_000 || ageMs < won.ageMs - COUNTED_LATE_MS) return [];
    return [{ state: "silent", term: last?.term ?? 0, ageMs: Math.max(ageMs, startAge) }];
  };
  // A failure is listed before the timeout that it causes, although both may have the same age.
  const silentFirst = [...members].sort((a, b) => Number(b.answers === false) - Number(a.answers === false));
  const changes = silentFirst.flatMap((member) =>
    [...member.recent.filter(isPart).reverse(), ...silenceOf(member)].map((change) => ({
      ...change,
      member: nameOf(member),
      isStart: change === startOf(member),
    })),
  );
  return inCausalOrder(changes).map((change) => ({ ageMs: change.ageMs, member: change.member, text: textOf(change) }));
}

/** Format the time since the first step. It uses ages, because the members' clocks may differ. */
export function sinceFirst(steps: Step[], step: Step): string {
  const ms = steps[0]!.ageMs - step.ageMs;
  return ms < 1000 ? `${ms} ms` : `${(ms / 1000).toFixed(2)} s`;
}
