/** Messages that depend on the cluster state. Static labels are in their components. */

import { HttpError } from "./api.ts";
import { clock, duration, plural } from "./format.ts";
import type { ClusterStatus, HealthIssue, MemberStatus, Mode } from "./status.ts";

/** Return the connection status for the top bar. */
export function freshness(mode: Mode, silentMs: number, leftBecause: string | null): string {
  switch (mode) {
    case "live":
      return "live";
    case "starting":
      return "connecting…";
    case "silent":
      return `no response for ${duration(silentMs)}`;
    case "leaderless":
      return "no leader";
    case "left":
      return leftBecause ? "not serving" : "stopping";
  }
}

export function staleNote(receivedAt: number, node: string): string {
  return receivedAt
    ? `${node} is not responding. The data shown is from ${clock(receivedAt)}. Retrying every second.`
    : "This node has not responded yet. Retrying every second.";
}

/** Return the name of the cluster's leader, even if the responding node is cut off from it, or "". */
function leaderOf({ leaderId, members, nodeId }: ClusterStatus): string {
  const isCutOff = members.some((member) => member.name === nodeId && member.isCutOff);
  return leaderId || (isCutOff && members.find((member) => member.state === "leader")?.name) || "";
}

export function leaderlessNote(status: ClusterStatus, node: string): string {
  const since =
    status.lastContactMs === null ? "" : ` ${node} last heard from a leader ${duration(status.lastContactMs)} ago.`;
  const problem = leaderOf(status)
    ? `${node} is cut off from the leader, so use another node for writes.`
    : "The cluster has no leader, so writes are unavailable.";
  return `${problem}${since} The data shown may be stale.`;
}

/** Turn a phrase into a sentence. If it starts with one of `names`, that name keeps its case. */
export function sentence(phrase: string, names: string[]): string {
  const startsWithName = names.some((name) => name && phrase.startsWith(`${name} `));
  return `${startsWithName ? phrase : phrase.charAt(0).toUpperCase() + phrase.slice(1)}.`;
}

/** Return the issues to show. A missing leader comes first, and starts with its consequence. */
export function banners(issues: HealthIssue[]): HealthIssue[] {
  const leaderless = issues.filter(({ kind }) => kind === "no-leader");
  return [
    ...leaderless.map((issue) => ({ ...issue, text: `writes to this node fail. ${sentence(issue.text, []).slice(0, -1)}` })),
    ...withSilentMerged(issues.filter((issue) => !leaderless.includes(issue))),
  ];
}

/** Merge the issues about members that do not respond, and the margin that they cost, into one. */
function withSilentMerged(issues: HealthIssue[]): HealthIssue[] {
  const silent = issues.filter(({ kind }) => kind === "silent");
  const [first] = silent;
  if (!first) return issues;
  const names = new Intl.ListFormat("en-GB").format(silent.map(({ member }) => member));
  const missing = silent.length > 1 ? `${names} are not responding to their peers` : first.text;
  const margin = issues.find(({ kind }) => kind === "no-margin");
  const merged = margin ? { ...margin, text: `${missing}. ${margin.text}` } : { ...first, text: missing };
  // It takes the place of its most severe part.
  const others = issues.filter((issue) => issue === (margin ?? first) || issue.kind !== "silent");
  return others.map((issue) => (issue === (margin ?? first) ? merged : issue));
}

/** Return the quorum size for a number of voters. */
export const majority = (voters: number): number => Math.floor(voters / 2) + 1;

export const isVoter = (member: MemberStatus): boolean => member.role !== "learner";

/** Return whether a member can persist log entries, and so counts towards the quorum. */
export const canStore = (member: MemberStatus): boolean => member.answers !== false && !member.isCutOff && !member.isDiskStalled;

/** Describe a member that sends no reports. One that runs but is rejected has a `refusal`. */
export const silence = (member: MemberStatus): string => (member.refusal ? "not serving" : "not responding");

const isHealthy = (member: MemberStatus): boolean => canStore(member) && !member.refusal;

export interface Headline {
  title: string;
  detail: string;
}

/** Describe the last known status in the past tense, because it may have changed. */
function pastHeadline(status: ClusterStatus, receivedAt: number): Headline {
  const healthy = status.members.filter(isHealthy).length;
  return {
    title: `${healthy} of ${plural(status.members.length, "member was", "members were")} healthy at ${clock(receivedAt)}`,
    detail: status.leaderId ? `${status.leaderId} was the leader in term ${status.term}.` : "There was no leader.",
  };
}

/**
 * Summarize the cluster's health. If the status is out of date, `staleSince` is the time when it
 * arrived.
 */
export function headline(status: ClusterStatus, staleSince = 0): Headline {
  if (staleSince) return pastHeadline(status, staleSince);
  const voters = status.members.filter(isVoter);
  const healthy = voters.filter(isHealthy).length;
  const spare = status.margin;
  const leader = leaderOf(status);
  const healthyVoters = `${healthy} of ${plural(voters.length, "voter is healthy", "voters are healthy")}`;
  if (!leader) {
    return {
      title: "No leader",
      detail: `${healthyVoters}; ${majority(voters.length)} are needed to elect a leader.`,
    };
  }
  const leads = `${leader} is the leader in term ${status.term}`;
  const mayFail =
    spare > 0
      ? `The cluster can tolerate ${plural(spare, "failure", "failures")}.`
      : voters.filter(canStore).length < majority(voters.length)
        ? "Writes cannot be committed."
        : "The cluster cannot tolerate a failure.";
  const hasBrokenLink = status.findings.some((issue) => issue.kind === "broken-link");
  if (hasBrokenLink || !status.members.every(isHealthy)) return { title: leads, detail: `${healthyVoters}. ${mayFail}` };
  const title = status.members.length === 1 ? "The only member is healthy" : `All ${status.members.length} members are healthy`;
  return { title, detail: `${leads}. ${voters.length === 1 ? "With a single voter, there is no fault tolerance." : mayFail}` };
}

/** Return the message to show for a failed request. */
export function failure(error: unknown): string {
  if (!(error instanceof HttpError)) return "The node is not responding.";
  switch (error.status) {
    case 410:
      return "This revision has been compacted.";
    case 413:
      return `This is too large for one request, and was not applied: ${error.message}`;
    case 429:
    case 503:
      return `Request rejected: ${error.message}`;
    case 507:
      return `Not enough space: ${error.message}`;
    default:
      return `${error.title}: ${error.message.replace(/^X-Kvorum-Message: /, "")}${error.requestId ? ` (request ${error.requestId})` : ""}`;
  }
}

/** Explain a `*` in a prefix, which looks like a wildcard but would match only itself. */
export const PATTERN_PROBLEM = "A prefix or key is not a pattern. Remove the *, or give the text before it.";
