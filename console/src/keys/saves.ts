/**
 * The notices about this tab's writes of single keys, at most one for each key. A write gets one if
 * mirrors follow its key, or if its form was closed before the response came.
 */

import { signal } from "@preact/signals";

import { isUnknown } from "../api.ts";
import { failure } from "../texts.ts";
import { type CheckReport, type Receipt, refusalOf } from "./checks.ts";
import { type Outcome, type Write, write } from "./item.ts";

/** Above this number, the oldest notice about a stored write is dropped. */
const STORED_MAX = 20;

export type Notice = { change: Write } & (
  | { phase: "waiting" }
  | { phase: "stored"; receipt: Receipt }
  | { phase: "refused"; report: CheckReport; isUnconfirmed: boolean }
  | { phase: "failed"; reason: string; isUnconfirmed: boolean }
);

/** Newest first. */
export const notices = signal<Notice[]>([]);

export function dismiss(notice: Notice): void {
  notices.value = notices.value.filter((other) => other !== notice);
}

const withoutKey = (key: string): Notice[] => notices.value.filter(({ change }) => change.key !== key);

function show(notice: Notice): void {
  let stored = 0;
  notices.value = [notice, ...withoutKey(notice.change.key)].filter(({ phase }) => phase !== "stored" || ++stored <= STORED_MAX);
}

/** Return the key's `modRevision` for as long as a notice is about its current value, or null if it stays until it is dismissed. */
export function revisionOf(notice: Notice): number | null {
  if (notice.phase === "stored") return notice.change.value ? notice.receipt.revision : 0;
  return notice.phase === "refused" ? notice.change.seen : null;
}

/** Send a write. That ends the refusal of an earlier write to its key, and any other notice about the key if it is stored. */
export async function save(change: Write): Promise<Outcome> {
  notices.value = notices.value.filter((notice) => notice.phase !== "refused" || notice.change.key !== change.key);
  const outcome = await write(change);
  if (!outcome.isDone) return outcome;
  if (outcome.receipt.followers.length) show({ change, phase: "stored", receipt: outcome.receipt });
  else notices.value = withoutKey(change.key);
  return outcome;
}

/** Report the result of a write that no form awaits. With `isUnconfirmed`, an earlier attempt may have been applied. */
export async function report(change: Write, response: Promise<Outcome>, isUnconfirmed = false): Promise<void> {
  show({ change, phase: "waiting" });
  try {
    const outcome = await response;
    if (outcome.isDone) show({ change, phase: "stored", receipt: outcome.receipt });
    else show({ change, phase: "failed", reason: "The key has changed meanwhile.", isUnconfirmed });
  } catch (error) {
    const refusal = refusalOf(error);
    if (refusal) show({ change, phase: "refused", report: refusal, isUnconfirmed });
    else show({ change, phase: "failed", reason: failure(error), isUnconfirmed: isUnconfirmed || isUnknown(error) });
  }
}
