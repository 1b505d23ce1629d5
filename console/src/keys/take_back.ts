/**
 * Reverts a write of this tab that makes a running release reject its settings. It waits for the
 * verdicts by itself, so that it also works after the user has opened another page.
 */

import { signal } from "@preact/signals";

import { json, messageHeader, newId } from "../api.ts";
import { failure } from "../texts.ts";
import { lastWrite, type Note, notesOf, type Verdict, WAITING_POLL_MS, type Written } from "./verdicts.ts";

export interface TakeBack {
  /** The changeset that was rejected. */
  rejected: number;
  /** The revert, or the rejected write if that stays. */
  written: Written;
  rejections: Note[];
  /** The changeset of the revert, or 0. */
  revert: number;
  /** Why the write has not been reverted in full, if that is so. */
  problem: string;
}

interface RevertPage {
  items: { action: string; reason?: string }[];
  changed: number;
  revision: number;
  cursor?: string;
}

export const takeBack = signal<TakeBack | null>(null);

/** Whether the last take-back has reverted all of this changeset. */
export const isTakenBack = (changeset: number | undefined): boolean =>
  takeBack.value !== null && takeBack.value.rejected === changeset && !takeBack.value.problem;

/** Whether a changeset is the only write between valid and rejected settings. Another could be the cause. */
export function isCausedBy({ state, verdict }: Note, changeset: number): boolean {
  return state === "rejected" && verdict.hasAllChangesets && verdict.changesets.length === 1 && verdict.changesets[0]!.number === changeset;
}

async function rejectionsOf(written: Written, changeset: number): Promise<Note[]> {
  const startedAt = performance.now();
  for (;;) {
    const { verdicts } = await json<{ verdicts: Verdict[] }>("GET", "verdicts", { query: { prefix: written.prefix } });
    const notes = notesOf(verdicts, written.prefix, written, performance.now() - startedAt);
    const caused = notes.filter((note) => isCausedBy(note, changeset));
    if (caused.length || !notes.some(({ state }) => state === "waiting")) return caused;
    await new Promise((resolve) => setTimeout(resolve, WAITING_POLL_MS));
  }
}

async function revert(changeset: number, result: TakeBack): Promise<void> {
  const message = messageHeader(`take back ${changeset}, which an application rejects`);
  let cursor: string | undefined;
  do {
    const headers = { "Idempotency-Key": newId(), "X-Kvorum-Changeset": String(result.revert), ...message };
    const page: RevertPage = await json("POST", `changesets/${changeset}/revert`, { query: { cursor }, headers });
    if (page.changed) {
      result.revert ||= page.revision;
      result.written = { ...result.written, revision: page.revision };
    }
    if (page.items.some(({ action, reason }) => action === "leaseEnded" && !reason)) result.problem = "The lease of a key has ended.";
    cursor = page.cursor;
  } while (cursor);
  if (!result.revert) result.problem ||= "Its keys have changed since.";
}

/** Take the last write back if it causes a rejection. `changeset` must have all of that write. */
export async function takeBackIfRejected(changeset: number): Promise<void> {
  const written = lastWrite.peek();
  if (!written) return;
  // Without a verdict, the write stays. The page reads them too, and reports a failure.
  const rejections = await rejectionsOf(written, changeset).catch(() => []);
  if (!rejections.length) return;
  const result = { rejected: changeset, written, rejections, revert: 0, problem: "" };
  try {
    await revert(changeset, result);
  } catch (error) {
    result.problem = failure(error);
  }
  takeBack.value = result;
  if (lastWrite.peek() === written) lastWrite.value = result.written;
}
