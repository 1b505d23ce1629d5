/**
 * The verdicts of applications on their settings. The Keys page shows every verdict on this tab's
 * last write, and the standing rejections and broken checks for the open folder.
 */

import { computed, signal } from "@preact/signals";

import { json } from "../api.ts";
import { commonPrefix } from "../format.ts";
import { isLive } from "../status.ts";
import { failure } from "../texts.ts";

/** After this time without a verdict, the application is reported as silent. */
export const WAIT_MS = 2000;
/** The same, while its mirror is connected. */
export const CONNECTED_WAIT_MS = 90_000;
export const WAITING_POLL_MS = 150;
const POLL_MS = 3000;
/** The most problems, and the most warnings, that a note lists. */
const LISTED_MAX = 20;

export interface Remark {
  key: string;
  text: string;
}

/** A changeset that has written keys below a verdict's prefix. */
export interface ListedChangeset {
  number: number;
  /** The first of those keys. */
  keys: string[];
  keyCount: number;
  message: string;
  user: string;
}

export interface Verdict {
  prefix: string;
  application: string;
  release: string;
  /** The module and name of the type that validated the keys. Empty if the record has none. */
  type: string;
  revision: number;
  /** The last revision that the release accepted, or 0. */
  validRevision: number;
  isAccepted: boolean;
  /** Whether the keys are still as the release saw them. */
  isCurrent: boolean;
  problems: Remark[];
  warnings: Remark[];
  omittedProblems: number;
  omittedWarnings: number;
  /** If the keys are rejected, the changesets since `validRevision`, newest first. */
  changesets: ListedChangeset[];
  hasAllChangesets: boolean;
  /** Whether its mirror has a watch open. It is null if that is unknown, and false unless the read has asked. */
  isConnected: boolean | null;
  /** Whether the mirror withholds newer keys, because its check is broken. */
  cannotCheck: boolean;
  /** With `cannotCheck`, the last revision that the mirror has tried to check. */
  uncheckedRevision: number;
  /** The user of a mirror that writes a file, or "". */
  user: string;
}

/** A write at `revision` to `keys`, which start with `prefix`, or else to the whole prefix. */
export interface Written {
  prefix: string;
  keys?: string[];
  revision: number;
}

export interface Note {
  state: "accepted" | "rejected" | "waiting" | "unchecked" | "silent";
  verdict: Verdict;
  /** The application and release, their user, and the type if the release has several. */
  name: string;
  remarks: string[];
}

interface Report {
  written: Written | null;
  notes: Note[];
  problem: string;
}

export const lastWrite = signal<Written | null>(null);
const lastReport = signal<Report | null>(null);
/** What to show. A report from before the last write says nothing about that write. */
export const report = computed(() => (lastReport.value?.written === lastWrite.value ? lastReport.value : null));

export function recordWrite(keys: string[], revision: number): void {
  lastWrite.value = { prefix: commonPrefix(keys), keys, revision };
}

export const overlap = (one: string, other: string): boolean => one.startsWith(other) || other.startsWith(one);

export function mayBeValidating({ isConnected, cannotCheck, uncheckedRevision }: Verdict, written: Written): boolean {
  return (isConnected || isConnected === null) && !(cannotCheck && uncheckedRevision >= written.revision);
}

function standingState({ isCurrent, isAccepted, cannotCheck }: Verdict): Note["state"] | null {
  if (cannotCheck) return "unchecked";
  return isCurrent && !isAccepted ? "rejected" : null;
}

function stateOf(verdict: Verdict, folder: string | null, written: Written | null, waitedMs: number): Note["state"] | null {
  const { prefix, isCurrent, isAccepted } = verdict;
  const isAffected = written && (written.keys?.some((key) => key.startsWith(prefix)) ?? overlap(written.prefix, prefix));
  if (!isAffected) return folder !== null && overlap(folder, prefix) ? standingState(verdict) : null;
  if (isCurrent || verdict.revision >= written.revision) return isAccepted ? "accepted" : "rejected";
  if (waitedMs < (mayBeValidating(verdict, written) ? CONNECTED_WAIT_MS : WAIT_MS)) return "waiting";
  return verdict.cannotCheck ? "unchecked" : "silent";
}

function isOfSameRelease(one: Verdict, other: Verdict): boolean {
  return one.prefix === other.prefix && one.application === other.application && one.release === other.release;
}

function shortened(remarks: Remark[], omitted: number): string[] {
  const texts = remarks.slice(0, LISTED_MAX).map(({ text }) => text);
  const more = remarks.length - texts.length + omitted;
  return texts.length && more ? [...texts, `… ${more} more`] : texts;
}

/** List a verdict's problems, and its warnings about keys that no other type of the release uses. */
function remarksOf(verdict: Verdict, release: Verdict[]): string[] {
  const peers = release.filter((other) => other.isCurrent || other.revision >= verdict.revision);
  const warned = peers.map(({ warnings }) => new Set(warnings.map(({ key }) => key)));
  const warnings = verdict.warnings.filter(({ key }) => warned.every((keys) => keys.has(key)));
  const omitted = Math.min(...peers.map(({ omittedWarnings }) => omittedWarnings));
  return [...shortened(verdict.problems, verdict.omittedProblems), ...shortened(warnings, omitted)];
}

/** Describe one of `verdicts`. */
export function noteOf(state: Note["state"], verdict: Verdict, verdicts: Verdict[]): Note {
  const release = verdicts.filter((other) => isOfSameRelease(verdict, other));
  const user = verdict.user && verdict.user !== verdict.application ? ` (user ${verdict.user})` : "";
  const type = release.length > 1 && verdict.type ? ` (${verdict.type})` : "";
  const name = `${verdict.application} ${verdict.release}${user}${type}`;
  const remarks = state === "accepted" || state === "rejected" ? remarksOf(verdict, release) : [];
  return { state, verdict, name, remarks };
}

/** Select the verdicts to show for a folder and a write. They must have been read after `written` was acknowledged. */
export function notesOf(verdicts: Verdict[], folder: string | null, written: Written | null, waitedMs: number): Note[] {
  return verdicts.flatMap((verdict) => {
    const state = stateOf(verdict, folder, written, waitedMs);
    return state ? [noteOf(state, verdict, verdicts)] : [];
  });
}

/** `waitedMs` is how long a verdict has been awaited. Only late reads ask for the connections, which involves all members. */
export async function readVerdicts(prefix: string, waitedMs: number, signal?: AbortSignal): Promise<Verdict[]> {
  const headers: Record<string, string> = waitedMs >= WAIT_MS / 2 ? { "X-Kvorum-Connections": "true" } : {};
  return (await json<{ verdicts: Verdict[] }>("GET", "verdicts", { query: { prefix }, headers, signal })).verdicts;
}

/** Keep {@link report} up to date, until the returned function is called. */
export function followVerdicts(folder: string, written: Written | null): () => void {
  const stopped = new AbortController();
  const startedAt = performance.now();
  const prefix = commonPrefix([folder, written?.prefix ?? folder]);
  let isAwaited = written !== null;
  const read = async (): Promise<Report> => {
    try {
      const waitedMs = performance.now() - startedAt;
      const notes = notesOf(await readVerdicts(prefix, isAwaited ? waitedMs : 0, stopped.signal), folder, written, waitedMs);
      isAwaited &&= notes.some(({ state }) => state === "waiting" || state === "silent");
      return { written, notes, problem: "" };
    } catch (error) {
      return { written, notes: [], problem: `The verdicts of applications could not be read. ${failure(error)}` };
    }
  };
  const poll = async (): Promise<void> => {
    const found = isLive.peek() && !document.hidden ? await read() : lastReport.peek();
    if (stopped.signal.aborted) return;
    lastReport.value = found;
    setTimeout(poll, found?.notes.some(({ state }) => state === "waiting") ? WAITING_POLL_MS : POLL_MS);
  };
  void poll();
  return () => {
    stopped.abort();
    lastReport.value = null;
  };
}
