/**
 * Lists elections step by step, from what members recorded when it happened. An election starts with
 * a transfer or with the last contact with the previous leader, and ends when it is won. Nothing here
 * depends on a member's present state, so later events do not change it.
 */

import { type MemberStatus, nameOf, type RoleChange, startOf } from "../status.ts";

export interface Step {
  /** Milliseconds since the step happened. */
  ageMs: number;
  member: string;
  text: string;
}

/** The last contact of `member` with the leader before an election. */
export interface Loss extends Step {
  leader: string;
}

export interface Election {
  term: number;
  winner: string;
  isTransfer: boolean;
  /** Milliseconds since it was won. */
  ageMs: number;
  durationMs: number;
  /** Missing for a transfer, and if no member has recorded one. */
  loss: Loss | undefined;
  /** Oldest first. */
  steps: Step[];
}

type Change = RoleChange & Step;

const TEXTS: Record<string, (term: number) => string> = {
  "pre-candidate": () => "timed out waiting for a leader and started a pre-vote, which does not change the term.",
  candidate: (term) => `started an election for term ${term}, voted for itself and requested votes from the others.`,
  leader: (term) => `won a majority of votes and became the only leader of term ${term}.`,
  follower: (term) => `became a follower in term ${term}.`,
};

function textOf(member: MemberStatus, change: RoleChange): string {
  if (change === startOf(member)) return "started.";
  if (change.isTransfer) return `was asked by the leader to take over, and started an election for term ${change.term} at once.`;
  return TEXTS[change.state]?.(change.term) ?? "";
}

/**
 * Return the winner's record. If it has none, as after a restart, return the latest of another member.
 * A member that was paused reads old heartbeats when it resumes, so the leader's own record wins if it is older.
 */
function lossBefore(members: MemberStatus[], winner: MemberStatus, won: RoleChange): Loss | undefined {
  const recordsOf = (member: MemberStatus): Loss[] =>
    (member.predecessors ?? [])
      .filter(({ term, ageMs }) => term === won.term && ageMs >= won.ageMs)
      .map(({ name, ageMs }) => {
        const text = name === nameOf(member) ? "stepped down as the leader" : `last heard from the leader ${name}`;
        return { ageMs, member: nameOf(member), leader: name, text };
      });
  const records = members.flatMap(recordsOf).sort((a, b) => a.ageMs - b.ageMs);
  const contact = recordsOf(winner)[0] ?? records[0];
  return records.find(({ member, leader, ageMs }) => member === leader && leader === contact?.leader && ageMs > contact.ageMs) ?? contact;
}

/** Return the winner's changes before its win, newest first, as long as it was campaigning. */
function campaignOf({ recent }: MemberStatus, won: RoleChange): RoleChange[] {
  const before = recent.slice(recent.indexOf(won) + 1);
  const end = before.findIndex((change) => !change.state.endsWith("candidate"));
  return end < 0 ? before : before.slice(0, end);
}

const stageOf = ({ state }: Change): number => (state === "candidate" ? 0 : state === "leader" ? 1 : 2);

/**
 * Sort changes, of which each member's are given oldest first. Ages lack the delay of their member's
 * report, so an effect can seem older than its cause. It then gets the cause's age.
 */
function inCausalOrder(changes: Change[]): Change[] {
  const placed: Change[] = [];
  for (const change of changes.toSorted((a, b) => a.term - b.term || stageOf(a) - stageOf(b))) {
    const own = placed.filter(({ member }) => member === change.member);
    const ofTerm = (state: string): Change[] => placed.filter((other) => other.term === change.term && other.state === state);
    const candidates = ofTerm("candidate");
    const ages = [change, ...own].map(({ ageMs }) => ageMs);
    // A term starts with its first candidate, and a candidate gives up because another has won.
    if (stageOf(change) > 0 && candidates.length) ages.push(Math.max(...candidates.map(({ ageMs }) => ageMs)));
    if (change.state === "follower" && candidates.some((one) => own.includes(one))) ages.push(...ofTerm("leader").map(({ ageMs }) => ageMs));
    placed.push({ ...change, ageMs: Math.min(...ages) });
  }
  return placed.sort((a, b) => b.ageMs - a.ageMs);
}

function electionOf(members: MemberStatus[], winner: MemberStatus, won: RoleChange): Election {
  const campaign = campaignOf(winner, won);
  const transfer = campaign.find(({ isTransfer, term }) => isTransfer && term === won.term);
  const loss = transfer ? undefined : lossBefore(members, winner, won);
  const startMs = transfer?.ageMs ?? Math.max((campaign.at(-1) ?? won).ageMs, loss?.ageMs ?? 0);
  const isPart = ({ ageMs, term }: RoleChange): boolean => won.ageMs <= ageMs && ageMs <= startMs && term <= won.term;
  const changes = members.flatMap((member) =>
    member.recent
      .filter(isPart)
      .reverse()
      .map((change) => ({ ...change, member: nameOf(member), text: textOf(member, change) })),
  );
  const steps = [...(loss ? [{ ...loss, text: `${loss.text}.` }] : []), ...inCausalOrder(changes)].sort((a, b) => b.ageMs - a.ageMs);
  return { term: won.term, winner: nameOf(winner), isTransfer: !!transfer, ageMs: won.ageMs, durationMs: startMs - won.ageMs, loss, steps };
}

/** Return the elections that their winners still report, newest first. */
export function elections(members: MemberStatus[]): Election[] {
  return members
    .flatMap((member) => member.recent.filter(({ state }) => state === "leader").map((won) => electionOf(members, member, won)))
    .sort((a, b) => b.term - a.term);
}

export const elapsed = (ms: number): string => (ms < 1000 ? `${ms} ms` : `${(ms / 1000).toFixed(2)} s`);

/** Format the time from the start of an election to one of its steps. */
export const sinceStart = ({ ageMs, durationMs }: Election, step: Step): string => elapsed(ageMs + durationMs - step.ageMs);
