/**
 * The verdicts of applications on their settings. The Keys page shows every verdict on this tab's
 * last write, and the standing rejections for the open folder.
 */

import { computed, signal } from "@preact/signals";

import { json } from "../api.ts";
import { commonPrefix } from "../format.ts";
import { isLive } from "../status.ts";
import { failure } from "../texts.ts";

/** After this time without a verdict, the application is reported as silent. */
const WAIT_MS = 2000;
const WAITING_POLL_MS = 150;
const POLL_MS = 3000;

export interface Verdict {
  prefix: string;
  application: string;
  release: string;
  revision: number;
  /** The last revision that the release accepted, or 0. */
  validRevision: number;
  isAccepted: boolean;
  /** Whether the keys are still as the release saw them. */
  isCurrent: boolean;
  problems: { text: string }[];
  warnings: { text: string }[];
}

/** A write at `revision` to `keys`, which start with `prefix`, or else to the whole prefix. */
export interface Written {
  prefix: string;
  keys?: string[];
  revision: number;
}

export interface Note {
  state: "accepted" | "rejected" | "waiting" | "silent";
  verdict: Verdict;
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

/** Select the verdicts to show. They must have been read after `written` was acknowledged. */
export function notesOf(verdicts: Verdict[], folder: string, written: Written | null, waitedMs: number): Note[] {
  return verdicts.flatMap((verdict): Note[] => {
    const { prefix, isCurrent, isAccepted } = verdict;
    const isAffected = written && (written.keys?.some((key) => key.startsWith(prefix)) ?? overlap(written.prefix, prefix));
    if (!isAffected) return isCurrent && !isAccepted && overlap(folder, prefix) ? [{ state: "rejected", verdict }] : [];
    if (isCurrent || verdict.revision >= written.revision) return [{ state: isAccepted ? "accepted" : "rejected", verdict }];
    return [{ state: waitedMs < WAIT_MS ? "waiting" : "silent", verdict }];
  });
}

/** Keep {@link report} up to date, until the returned function is called. */
export function followVerdicts(folder: string, written: Written | null): () => void {
  const stopped = new AbortController();
  const startedAt = performance.now();
  const query = { prefix: commonPrefix([folder, written?.prefix ?? folder]) };
  const read = async (): Promise<Report> => {
    try {
      const { verdicts } = await json<{ verdicts: Verdict[] }>("GET", "verdicts", { query, signal: stopped.signal });
      return { written, notes: notesOf(verdicts, folder, written, performance.now() - startedAt), problem: "" };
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
