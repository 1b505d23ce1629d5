/**
 * Previews the effect of a membership change, and disables a change that would lose quorum. Joint
 * consensus needs a majority of both the old and the new voters. The resulting margin comes from the
 * node, which knows the links between the voters.
 */

import { plural } from "../format.ts";
import { type MemberStatus, nameOf } from "../status.ts";
import { canStore, isVoter, majority, silence } from "../texts.ts";

export interface Outcome {
  /** Why the change is not possible now. */
  off?: string | undefined;
  summary: string;
  /**
   * The cluster could not tolerate a failure afterwards, so the user must type the member's name.
   */
  isRisky: boolean;
}

const countHealthy = (members: MemberStatus[]): number => members.filter(canStore).length;

/** Return why a member cannot become a voter or the leader, or undefined if it can. */
export function unhealthyReason(member: MemberStatus): string | undefined {
  if (canStore(member)) return undefined;
  if (member.isCutOff) return "The member is cut off from the leader.";
  return member.isDiskStalled ? "The member's disk is stalled." : `The member is ${silence(member)}.`;
}

function tolerance(voters: number, spare: number): string {
  if (voters === 1) return "The cluster will have 1 voter and tolerate no failures.";
  const failures = spare <= 0 ? "no failures" : plural(spare, "failure", "failures");
  return `The cluster will have ${voters} voters and tolerate ${failures}.`;
}

function assess(change: string, before: MemberStatus[], after: MemberStatus[], margin: number | null): Outcome {
  const now = countHealthy(after);
  const needed = majority(after.length);
  const spare = margin ?? now - needed;
  const summary = `${change} ${tolerance(after.length, spare)}`;
  if (countHealthy(before) < majority(before.length)) {
    return { summary, isRisky: true, off: "Too few voters are healthy to commit a change." };
  }
  if (spare < 0) {
    const off =
      now < needed
        ? `Only ${now} of the ${after.length} voters would be healthy; ${needed} are needed.`
        : "The voters would have too few working links to elect a leader.";
    return { summary, isRisky: true, off };
  }
  return { summary, isRisky: spare === 0 && after.length > 1 };
}

export function removal(members: MemberStatus[], member: MemberStatus): Outcome {
  const name = nameOf(member);
  const voters = members.filter(isVoter);
  if (!isVoter(member)) return { summary: `${name} will be removed. It is a learner, so the quorum does not change.`, isRisky: false };
  if (voters.length === 1) return { summary: "", isRisky: true, off: "The last voter cannot be removed." };
  const after = voters.filter((one) => one !== member);
  const leads = member.state === "leader" ? " Leadership is transferred first." : "";
  return assess(`${name} will be removed.${leads}`, voters, after, member.marginIfRemoved);
}

export function promotion(members: MemberStatus[], member: MemberStatus): Outcome {
  const voters = members.filter(isVoter);
  const after = [...voters, member];
  const outcome = assess(`${nameOf(member)} will become a voter.`, voters, after, member.marginIfPromoted);
  const off = unhealthyReason(member);
  return off ? { ...outcome, isRisky: true, off } : outcome;
}
