/** Polls this node's view of the cluster and tracks how fresh it is. */

import { computed, signal } from "@preact/signals";

import { json, HttpError } from "./api.ts";

export type State = "leader" | "follower" | "pre-candidate" | "candidate" | "unknown";

export interface RoleChange {
  state: State;
  term: number;
  ageMs: number;
  /** Whether the leader asked the member to become a candidate. */
  isTransfer?: boolean;
}

/** A member's last contact with the leader before that of `term`. */
export interface Predecessor {
  term: number;
  name: string;
  ageMs: number;
}

export interface MemberStatus {
  id: string;
  name: string;
  address: string;
  url: string | null;
  role: string;
  state: State;
  answers: boolean | null;
  /** Whether it is running, but has no contact with the leader. */
  isCutOff: boolean;
  /** For a voter: the cluster's margin after its removal. */
  marginIfRemoved: number | null;
  /** For a learner: the cluster's margin after its promotion. */
  marginIfPromoted: number | null;
  ageMs: number | null;
  /** Whether its last contact may be older than `ageMs`. */
  isAgeLowerBound: boolean;
  /** Why the member stopped serving requests. */
  refusal: string | null;
  isDiskStalled: boolean | null;
  term: number | null;
  commitIndex: number | null;
  lastApplied: number | null;
  lastIndex: number | null;
  lag: number | null;
  syncMs: number | null;
  memoryBytes: number | null;
  diskFreeBytes: number | null;
  release: string | null;
  upMs: number | null;
  recent: RoleChange[];
  /** Behind a load balancer, a node of 0.17.0 may respond, which lacks it. */
  predecessors?: Predecessor[];
}

export interface HealthIssue {
  kind: string;
  severity: string;
  text: string;
  /** The member that it concerns, or "" for the cluster. */
  member: string;
  runbook: string;
}

export interface Store {
  keys: number;
  sizeBytes: number;
  /** The part of `sizeBytes` that retention budgets reserve. It is omitted if it is 0. */
  reservedBytes?: number;
  quotaBytes: number;
  isFull: boolean;
  revision: number;
  compactedRevision: number;
  historyRevisions: number;
  historyBytes: number;
  leases: number;
  watchers: number;
}

export interface Quota {
  prefix: string;
  bytesMax: number;
  sizeBytes: number;
  /** Empty while there is room. */
  warning: string;
}

export interface ClusterStatus {
  /** Name of the node that responded. */
  nodeId: string;
  /** Empty below format level 9. */
  clusterUid: string;
  /** Name of the leader, or "" if there is none. */
  leaderId: string;
  term: number;
  lastContactMs: number | null;
  /** Whether the browser has sent the credentials of a user. */
  isAuthenticated: boolean;
  isJoint: boolean;
  /** How many voters can fail, given the links that work. */
  margin: number;
  store: Store;
  /** The prefixes that retain their history, if the user may read them. */
  retention: { prefix: string }[];
  /** The prefixes with a quota that the user may read. */
  quotas?: Quota[];
  members: MemberStatus[];
  findings: HealthIssue[];
  notices: HealthIssue[];
}

const PERIOD_MS = 1000;
const UNAUTHORIZED_PERIOD_MS = 5000;
const FRESH_MS = 3500;
const SAMPLES = 60;

/** The last status received, however old. */
export const cluster = signal<ClusterStatus | null>(null);
/** When the last status arrived, by the browser's clock. */
export const receivedAt = signal(0);
export const now = signal(Date.now());
/** The node's reason for not serving requests, or null while it serves them. */
export const left = signal<string | null>(null);
/** The revisions of the last minute, used to compute the write rate. */
export const samples = signal<{ at: number; revision: number }[]>([]);

/** When the page last became visible. Until the next poll, its data is stale. */
const visibleSince = signal(Date.now());

export type Mode = "starting" | "live" | "silent" | "leaderless" | "left";

export const mode = computed<Mode>(() => {
  if (left.value !== null) return "left";
  const since = Math.max(receivedAt.value, visibleSince.value);
  if (now.value - since > FRESH_MS) return "silent";
  if (receivedAt.value < visibleSince.value) return "starting";
  return cluster.value?.leaderId ? "live" : "leaderless";
});

export const silentMs = computed(() => now.value - (receivedAt.value || visibleSince.value));
/** Whether the node responds and has a leader. Writes are enabled only then. */
export const isLive = computed(() => mode.value === "live");
/** Whether the node has no leader. Reads are then served from its local state. */
export const isLeaderless = computed(() => mode.value === "leaderless");
/**
 * Return the tooltip that explains why write buttons are disabled, or undefined if they are
 * enabled.
 */
export const disabledReason = (): string | undefined =>
  isLive.value ? undefined : mode.value === "leaderless" ? "The cluster has no leader." : "The node is not responding.";
/** Whether the status is out of date, and so is described in the past tense. */
export const isStale = computed(() => mode.value === "silent" || mode.value === "left");

/** Return a member's name, or its address if it has not reported a name yet. */
export const nameOf = (member: MemberStatus): string => member.name || member.address;

/** How many role changes a member reports. */
const CHANGES_KEPT = 32;

/** Return the entry of `recent` that stands for the member's start, unless it has been dropped. */
export function startOf({ recent }: MemberStatus): RoleChange | undefined {
  const oldest = recent.at(-1);
  return recent.length < CHANGES_KEPT && oldest?.state === "follower" ? oldest : undefined;
}

/** The member that serves this page. */
export const own = computed(() => cluster.value?.members.find((member) => member.name === cluster.value?.nodeId));
export const ownName = computed(() => cluster.value?.nodeId ?? "");

/** Return the query parameters for a read. Without a leader, stale reads are used. */
export function consistency(): { consistency?: string } {
  return isLeaderless.value ? { consistency: "stale" } : {};
}

/** A removed node receives no messages, so its view of the cluster is out of date. */
const isRemoved = ({ members, nodeId }: ClusterStatus): boolean =>
  members.length > 0 && members.every((member) => member.name && member.name !== nodeId);

function take(response: ClusterStatus): void {
  const at = Date.now();
  now.value = at;
  left.value = isRemoved(response) ? "it is no longer a member of the cluster." : null;
  if (left.value && cluster.value) return; // keep the last status from when it was a member
  cluster.value = response;
  receivedAt.value = at;
  const last = samples.value.at(-1);
  const kept = last && last.revision > response.store.revision ? [] : samples.value;
  samples.value = [...kept, { at, revision: response.store.revision }].slice(-SAMPLES);
}

async function fetchStatus(): Promise<void> {
  isUnauthorized = false;
  try {
    take(await json<ClusterStatus>("GET", "cluster/status", { timeoutMs: FRESH_MS }));
  } catch (error) {
    if (error instanceof HttpError && error.status === 503) left.value = error.message;
    isUnauthorized = error instanceof HttpError && [401, 403].includes(error.status);
    now.value = Date.now();
  }
}

let timer = 0;
/**
 * Whether the last poll got a 401 or 403. Polling is slower until the user signs in, possibly in
 * another tab.
 */
let isUnauthorized = false;
let isPolling = false;

async function poll(): Promise<void> {
  clearTimeout(timer);
  if (document.hidden || isPolling) return;
  isPolling = true;
  const startedAt = Date.now();
  await fetchStatus();
  isPolling = false;
  timer = window.setTimeout(poll, Math.max(100, (isUnauthorized ? UNAUTHORIZED_PERIOD_MS : PERIOD_MS) - (Date.now() - startedAt)));
}

/** Poll immediately instead of waiting for the next interval. */
export const pollNow = poll;

export function startPolling(): void {
  setInterval(() => {
    if (!document.hidden) now.value = Date.now();
  }, 500);
  document.addEventListener("visibilitychange", () => {
    if (document.hidden) return;
    visibleSince.value = now.value = Date.now();
    void poll();
  });
  void poll();
}
