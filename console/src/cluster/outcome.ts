/**
 * Previews the effect of a membership change, and disables a change that would lose quorum. Joint
 * consensus needs a majority of both the old and the new voters.
 */

import { plural } from "../format.ts";
import { type MemberStatus, nameOf } from "../status.ts";
import { canStore, isVoter, majority } from "../texts.ts";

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
  return member.isDiskStalled ? "The member's disk is stalled." : "The member is not responding.";
}

function tolerance(voters: number): string {
  const spare = voters - majority(voters);
  if (voters === 1) return "The cluster will have 1 voter and tolerate no failures.";
  const failures = spare === 0 ? "no failures" : plural(spare, "failure", "failures");
  return `The cluster will have ${voters} voters and tolerate ${failures}.`;
}

function assess(summary: string, before: MemberStatus[], after: MemberStatus[]): Outcome {
  const now = countHealthy(after);
  const needed = majority(after.length);
  if (countHealthy(before) < majority(before.length)) {
    return { summary, isRisky: true, off: "Too few voters are healthy to commit a change." };
  }
  if (now < needed) {
    return { summary, isRisky: true, off: `Only ${now} of the ${after.length} voters would be healthy; ${needed} are needed.` };
  }
  return { summary, isRisky: now === needed && after.length > 1 };
}

export function removal(members: MemberStatus[], member: MemberStatus): Outcome {
  const name = nameOf(member);
  const voters = members.filter(isVoter);
  if (!isVoter(member)) return { summary: `${name} will be removed. It is a learner, so the quorum does not change.`, isRisky: false };
  if (voters.length === 1) return { summary: "", isRisky: true, off: "The last voter cannot be removed." };
  const after = voters.filter((one) => one !== member);
  const leads = member.state === "leader" ? " Leadership is transferred first." : "";
  return assess(`${name} will be removed.${leads} ${tolerance(after.length)}`, voters, after);
}

export function promotion(members: MemberStatus[], member: MemberStatus): Outcome {
  const voters = members.filter(isVoter);
  const after = [...voters, member];
  const summary = `${nameOf(member)} will become a voter. ${tolerance(after.length)}`;
  const off = unhealthyReason(member);
  return off ? { summary, isRisky: true, off } : assess(summary, voters, after);
}
