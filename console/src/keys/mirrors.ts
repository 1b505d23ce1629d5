/** The running mirrors of some keys, as `GET /mirrors` reports them. The node decides how far they are. */

import { computed, signal, useSignal } from "@preact/signals";
import { useEffect } from "preact/hooks";

import { json, type Options } from "../api.ts";
import { count, plural, stampTime, visible } from "../format.ts";
import { isLive } from "../status.ts";
import { failure } from "../texts.ts";
import type { Remark } from "./checks.ts";

export const POLL_MS = 3000;
/** A problem is read more often, so that its remedy is not offered after it has been fixed. */
const TROUBLED_POLL_MS = 1000;
const ABSENT_SHOWN = 3;

const STATES = {
  inForce: "in force",
  pending: "has not reported the change yet",
  working: "is still applying the change",
  rejects: "rejects the settings",
  cannotCheck: "cannot check the settings",
  cannotWrite: "cannot write its file",
  reloadFails: "the reload fails",
  silent: "does not report",
  noAccess: "has lost its access",
};
type InstanceState = keyof typeof STATES;
const HEALTHY: InstanceState[] = ["inForce", "pending", "working"];

export interface Instance {
  state: InstanceState;
  revision: number;
  user: string;
  host: string;
  pid: number;
  file: string;
  problem: string;
  /** Since when it is stuck or stale, or 0 if it is neither. */
  sinceMs: number;
}

export interface RejectedKey extends Remark {
  /** The change that has caused the rejection, or 0 if that is unknown. */
  changeset: number;
  /** Set if the key has changed repeatedly since then, so that one revert may not repair it. */
  validRevision?: number;
}

/** The instances of one release of an application, or the plain mirrors of one user. */
export interface Group {
  prefix: string;
  name: string;
  kind: "checking" | "plain" | "unasked" | "ended";
  counts: Partial<Record<InstanceState, number>>;
  instances: Instance[];
  application: string;
  release: string;
  type: string;
  problems: RejectedKey[];
  warnings: Remark[];
}

export interface Mirrors {
  rollout: "complete" | "rejected" | "incomplete";
  groups: Group[];
  silentMembers: string[];
  isWaiting: boolean;
  /** The releases that have run lately, where no instance now checks writes. */
  absent: string[];
}

export interface Verdict extends Pick<Group, "prefix" | "application" | "release" | "type"> {
  isAccepted: boolean;
  isCurrent: boolean;
  problems: Remark[];
  /** Those since the last valid settings, newest first. */
  changesets: { number: number; keys: string[] }[];
  hasAllChangesets: boolean;
}

const recordOf = ({ prefix, application, release, type }: Group | Verdict): string => JSON.stringify([prefix, application, release, type]);

/** Add the standing rejection of a release that is too old to report through instances. */
export function withVerdict(group: Group, verdicts: Verdict[]): Group {
  const verdict = verdicts.find((one) => one.isCurrent && !one.isAccepted && recordOf(one) === recordOf(group));
  if (group.kind !== "unasked" || !verdict) return group;
  // If the rejected key is unchanged, the problem lies in a combination, which the first change has broken.
  const first = verdict.hasAllChangesets ? verdict.changesets.at(-1) : undefined;
  const causeOf = (key: string): number => (verdict.changesets.find(({ keys }) => keys.includes(key)) ?? first)?.number ?? 0;
  return { ...group, problems: verdict.problems.map((problem) => ({ ...problem, changeset: causeOf(problem.key) })) };
}

export const idOf = ({ prefix, name, kind }: Group): string => JSON.stringify([prefix, name, kind]);

function joined(first: Group, second: Group): Group {
  const counts = { ...first.counts };
  for (const [state, more] of Object.entries(second.counts) as [InstanceState, number][]) counts[state] = (counts[state] ?? 0) + more;
  const isNew = ({ key, text }: Remark): boolean => !first.problems.some((other) => other.key === key && other.text === text);
  // A key is unused only if both types say so. The longer warning may suggest a field.
  const warnings = first.warnings.flatMap((warning) => {
    const other = second.warnings.find(({ key }) => key === warning.key);
    return other ? [other.text.length > warning.text.length ? other : warning] : [];
  });
  return { ...first, counts, instances: [...first.instances, ...second.instances], problems: [...first.problems, ...second.problems.filter(isNew)], warnings };
}

/** Join the groups of each release, as the CLI does. The node reports one for each type or schema, and they have the same name. */
export function byRelease(groups: Group[]): Group[] {
  const releases = new Map<string, Group>();
  for (const group of groups) {
    const earlier = releases.get(idOf(group));
    releases.set(idOf(group), earlier ? joined(earlier, group) : group);
  }
  return [...releases.values()];
}

async function readMirrors(query: Options["query"] & {}, signal: AbortSignal): Promise<Mirrors> {
  const found = await json<Mirrors>("GET", "mirrors", { query, signal });
  const prefix = query.key ?? query.prefix;
  const { verdicts } = found.groups.some(({ kind }) => kind === "unasked")
    ? await json<{ verdicts: Verdict[] }>("GET", "verdicts", { query: { prefix }, signal })
    : { verdicts: [] };
  return { ...found, groups: byRelease(found.groups.map((group) => withVerdict(group, verdicts))) };
}

export interface Reading {
  mirrors?: Mirrors;
  /** Why the last read has failed. */
  problem?: string;
}

/** Keep reading the mirrors that `query` selects, until `isFinal` returns true. */
export function useMirrors(query: Options["query"] | null, isFinal: (mirrors: Mirrors) => boolean = () => false): Reading {
  const id = JSON.stringify(query);
  const latest = useSignal<Reading & { id?: string }>({});
  useEffect(() => {
    if (!query) return undefined;
    const stopped = new AbortController();
    let timer = 0;
    const poll = async (): Promise<void> => {
      let delayMs = POLL_MS;
      if (isLive.peek() && !document.hidden) {
        const reading = await readMirrors(query, stopped.signal).then(
          (mirrors): Reading => ({ mirrors }),
          (error: unknown): Reading => ({ problem: `The instances of applications could not be read. ${failure(error)}` }),
        );
        if (stopped.signal.aborted) return;
        latest.value = { ...reading, id };
        if (reading.mirrors && isFinal(reading.mirrors)) return;
        if (query.brief && reading.mirrors?.groups.some(isTroubled)) delayMs = TROUBLED_POLL_MS;
        if (query.wait && reading.mirrors?.isWaiting) delayMs = 0;
      }
      timer = window.setTimeout(poll, delayMs);
    };
    void poll();
    return () => {
      stopped.abort();
      clearTimeout(timer);
    };
  }, [id, isLive.value]);
  return latest.value.id === id ? latest.value : {};
}

/** The mirrors of the folder that the Keys page shows. */
export const folderMirrors = signal<Mirrors | undefined>(undefined);
export const folderGroups = computed(() => folderMirrors.value?.groups ?? []);

/** Return the names of the open folder's applications that check a key, or any of its keys. */
export function checkersOf(key?: string): string[] {
  const groups = folderGroups.value.filter(({ kind, prefix }) => kind === "checking" && (key === undefined || key.startsWith(prefix)));
  return [...new Set(groups.map(({ name }) => name))];
}

export const sizeOf = ({ counts }: Group): number => Object.values(counts).reduce((sum, one) => sum + one, 0);

export const isRejecting = ({ counts, problems }: Group): boolean => !!counts.rejects || problems.length > 0;

/** Return whether an instance of the group is stuck or stale, or the release rejects its settings or has ended. */
export function isTroubled(group: Group): boolean {
  const healthy = HEALTHY.reduce((sum, state) => sum + (group.counts[state] ?? 0), 0);
  return healthy < sizeOf(group) || isRejecting(group) || group.kind === "ended" || group.instances.some(({ sinceMs }) => sinceMs);
}

/** Return what follows a group's name. */
export function standingOf(group: Group): string {
  if (group.kind === "ended") return " has stopped since it accepted this change.";
  if (group.kind === "unasked") return " is too old to be asked before a write.";
  return `: in force on ${count(group.counts.inForce ?? 0)} of ${plural(sizeOf(group), "instance", "instances")}.`;
}

/** Name absent releases, of which a prefix can have one for each deploy. */
export function anyOf(names: string[]): string {
  const more = names.length > ABSENT_SHOWN ? [plural(names.length - ABSENT_SHOWN, "other release", "other releases")] : [];
  return [...names.slice(0, ABSENT_SHOWN).map(visible), ...more].join(" or ");
}

export function stateOf({ state, sinceMs, problem }: Instance): string {
  return `${STATES[state]}${sinceMs ? ` since ${stampTime(sinceMs)}` : ""}${problem && state !== "rejects" ? `: ${problem}` : ""}`;
}
