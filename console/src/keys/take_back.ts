/**
 * Asks the node to take back a write of this tab that an application rejects. It waits for the
 * verdicts by itself, so that it also works after the user has opened another page.
 */

import { signal } from "@preact/signals";

import { HttpError, isRetryable, isUnknown, json, messageHeader, newId } from "../api.ts";
import { plural, visible } from "../format.ts";
import { failure } from "../texts.ts";
import { isLost, isWritten, type Page, type RevertedKey, runSteps } from "./revert_steps.ts";
import { CONNECTED_WAIT_MS, lastWrite, mayBeValidating, type Note, noteOf, notesOf, readVerdicts, type Verdict, WAIT_MS, WAITING_POLL_MS, type Written } from "./verdicts.ts";

/** How long a step is retried. */
const RETRY_MS_MAX = 60_000;
const RETRY_MS = 300;
/** How long a read of the verdicts is retried, unless a mirror is known to be running. */
const READ_MS_MAX = 10_000;
const NAMED_KEYS_MAX = 5;
const WHY_IT_STAYS = {
  notRejected: "The application no longer rejects its settings.",
  laterDeploy: "A later deploy of its keys has started.",
};

/** The result of an attempt to take a write back. With "noVerdict", `rejections` has the mirrors that have given none. */
export interface TakeBack {
  /** The changeset that was rejected. */
  rejected: number;
  rejections: Note[];
  outcome: "takenBack" | "stays" | "incomplete" | "unknown" | "noVerdict";
  /** The changeset of the take-back, or 0. */
  revert: number;
  /** What has not been taken back, and why. */
  detail: string;
}

interface Decision {
  declined: keyof typeof WHY_IT_STAYS | "otherCause" | null;
  rejections: Verdict[];
}

type Step = Page & { decision: Decision };

/** The results that are shown, until the user dismisses them or writes again. */
export const takeBacks = signal<TakeBack[]>([]);

export function dismiss(result: TakeBack): void {
  takeBacks.value = takeBacks.value.filter((other) => other !== result);
}

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
const recordOf = ({ verdict }: Note): string => JSON.stringify([verdict.prefix, verdict.application, verdict.release, verdict.type]);

const isCovering = ({ state }: Note): boolean => state === "accepted" || state === "rejected";

/** Waits for the verdicts on a write, by the CLI's rules. */
class VerdictWait {
  /** The mirrors that were running during the wait, or may be, and have given no verdict. */
  unanswered: Note[] = [];
  /** Why the verdicts could not be read, or "". */
  problem = "";
  /** A mirror that disconnects without a verdict stays here, because the write may have crashed it. */
  #running = new Map<string, Note>();

  /** Yield the notes after each read, until none is awaited or the time is up. */
  async *poll(written: Written): AsyncGenerator<Note[]> {
    const startedAt = performance.now();
    let limitMs = WAIT_MS;
    for (;;) {
      const waitedMs = performance.now() - startedAt; // A tab that was suspended reads again.
      const verdicts = await readVerdicts(written.prefix, waitedMs).catch((error: unknown) => {
        if (waitedMs >= (this.unanswered.length ? CONNECTED_WAIT_MS : READ_MS_MAX)) this.problem = failure(error);
      });
      if (this.problem) return;
      if (verdicts) {
        const notes = notesOf(verdicts, null, written, waitedMs);
        yield notes;
        this.#updateUnanswered(notes);
        const awaited = notes.filter((note) => !isCovering(note));
        if (awaited.some(({ verdict }) => mayBeValidating(verdict, written))) limitMs = Math.min(waitedMs + WAIT_MS, CONNECTED_WAIT_MS);
        if (!awaited.length || waitedMs >= limitMs) return;
      }
      await pause(WAITING_POLL_MS);
    }
  }

  #updateUnanswered(notes: Note[]): void {
    const unknown: Note[] = [];
    for (const note of notes) {
      const record = recordOf(note);
      if (isCovering(note)) this.#running.delete(record);
      else if (note.verdict.isConnected || this.#running.has(record)) this.#running.set(record, note);
      else if (note.verdict.isConnected === null) unknown.push(note);
    }
    this.unanswered = [...this.#running.values(), ...unknown];
  }
}

/** An attempt of a step may have been applied. */
class UnconfirmedError extends Error {}

/** A changeset, the revision of its last write, and the verdicts that reject it. */
interface RejectedChange {
  changeset: number;
  lastRevision: number;
  rejections: Verdict[];
}

interface StepRequest {
  cursor: string | undefined;
  /** The changeset of the earlier steps, or 0. */
  own: number;
  id: string;
}

const headersOf = ({ id, own }: StepRequest): Record<string, string> => ({ "Idempotency-Key": id, "X-Kvorum-Changeset": String(own) });

/** A node of 0.16.0 lacks the route. As in the CLI, it gets a revert that keeps every later write. */
async function stepOnOlderNode({ changeset, lastRevision, rejections }: RejectedChange, request: StepRequest): Promise<Step> {
  const caused = rejections.filter(({ hasAllChangesets, changesets }) => hasAllChangesets && changesets.length === 1 && changesets[0]!.number === changeset);
  if (!request.own && !caused.length) return { items: [], message: null, revision: 0, decision: { declined: "otherCause", rejections: [] } };
  // A revert's cursor starts with the revision after which it keeps every written key.
  const cursor = `${lastRevision}.${request.cursor?.split(".")[1] ?? ""}`;
  const headers = { ...headersOf(request), ...messageHeader(`take back ${changeset}, which an application rejects`) };
  const page = await json<Page>("POST", `changesets/${changeset}/revert`, { query: { cursor }, headers });
  return { ...page, decision: { declined: null, rejections: caused } };
}

async function stepOnAnyNode(change: RejectedChange, request: StepRequest): Promise<Step> {
  try {
    return await json<Step>("POST", `changesets/${change.changeset}/take-back`, { query: { cursor: request.cursor }, headers: headersOf(request) });
  } catch (error) {
    if (error instanceof HttpError && error.kind === "unknown-route") return stepOnOlderNode(change, request);
    throw error;
  }
}

async function sendStep(change: RejectedChange, request: StepRequest): Promise<Step> {
  const deadline = performance.now() + RETRY_MS_MAX;
  let isUnconfirmed = false;
  for (;;) {
    try {
      return await stepOnAnyNode(change, request);
    } catch (error) {
      isUnconfirmed ||= isUnknown(error);
      if (!isRetryable(error) || performance.now() >= deadline) throw isUnconfirmed ? new UnconfirmedError(failure(error)) : error;
    }
    await pause(RETRY_MS);
  }
}

function named(items: RevertedKey[]): string {
  const more = items.length - NAMED_KEYS_MAX;
  const names = items.slice(0, NAMED_KEYS_MAX).map(({ key }) => visible(key));
  return names.join(", ") + (more > 0 ? ` and ${plural(more, "other key", "other keys")}` : "");
}

function outcomeOf(left: RevertedKey[], revert: number): Pick<TakeBack, "outcome" | "detail"> {
  const lost = left.filter(isLost);
  const kept = left.filter(({ action, reason }) => action === "keep" && !reason);
  if (lost.length) return { outcome: revert ? "incomplete" : "stays", detail: `The leases of these keys have ended: ${named(lost)}.` };
  if (!kept.length) return { outcome: "takenBack", detail: "" };
  return { outcome: revert ? "takenBack" : "stays", detail: `These keys stay, because they have been written since: ${named(kept)}.` };
}

/** Ask for the take-back. Return null if the node finds that another write may be the cause. */
async function attempt(changeset: number, written: Written, seen: Note[]): Promise<TakeBack | null> {
  let decision: Decision = { declined: null, rejections: [] };
  let revert = 0;
  let shown = written;
  const change = { changeset, lastRevision: written.revision, rejections: seen.map(({ verdict }) => verdict) };
  const send = async (cursor: string | undefined): Promise<Page> => {
    const step = await sendStep(change, { cursor, own: revert, id: newId() });
    if (!revert) decision = step.decision;
    return step;
  };
  const onWritten = (_keys: string[], revision: number): void => {
    revert ||= revision;
    if (lastWrite.peek() === shown) lastWrite.value = shown = { ...written, revision };
  };
  let end: Pick<TakeBack, "outcome" | "detail">;
  try {
    const left = await runSteps(send, onWritten);
    if (decision.declined === "otherCause") return null;
    end = decision.declined ? { outcome: "stays", detail: WHY_IT_STAYS[decision.declined] } : outcomeOf(left, revert);
  } catch (error) {
    if (error instanceof UnconfirmedError) end = { outcome: "unknown", detail: error.message };
    else end = { outcome: revert ? "incomplete" : "stays", detail: failure(error) };
  }
  const caused = decision.rejections.map((verdict) => noteOf("rejected", verdict, decision.rejections));
  return { rejected: changeset, rejections: caused.length ? caused : seen, revert, ...end };
}

async function judge(changeset: number, written: Written): Promise<TakeBack | null> {
  const wait = new VerdictWait();
  const ruledOut = new Set<string>();
  for await (const notes of wait.poll(written)) {
    const rejections = notes.filter(({ state }) => state === "rejected");
    if (rejections.every((note) => ruledOut.has(recordOf(note)))) continue;
    const result = await attempt(changeset, written, rejections);
    if (result) return result;
    for (const note of rejections) ruledOut.add(recordOf(note));
  }
  if (!wait.problem && !wait.unanswered.length) return null;
  return { rejected: changeset, rejections: wait.unanswered, outcome: "noVerdict", revert: 0, detail: wait.problem };
}

/** Take the last write back if it causes a rejection, and show the result, or a missing verdict. `changeset` must have all of that write. */
export async function takeBackIfRejected(changeset: number): Promise<TakeBack | null> {
  const written = lastWrite.peek();
  const result = written && (await judge(changeset, written));
  if (result) takeBacks.value = [...takeBacks.value, result];
  return result;
}

/** Return whether later writes have replaced all that a changeset has written. */
export async function isSuperseded(changeset: number): Promise<boolean> {
  const page = await json<Page>("GET", `changesets/${changeset}/revert`);
  return !page.cursor && !page.items.some(isWritten);
}
