/**
 * Sends the writes of one dialog as one changeset. If a request fails, or the user stops, the
 * recording pauses. It continues with the same request, so no outcome has to stay unknown.
 */

import { signal } from "@preact/signals";

import { json, messageHeader, newId, type Options } from "../api.ts";
import { type Counts, NO_KEYS, sum, totalOf } from "./changes.ts";
import { type CheckMode, checkOptions, NO_WRITES, withState, withWrite } from "./checks.ts";
import type { Once } from "./once.ts";
import { checkWhole, isRefused } from "./whole_check.ts";

export class Recording {
  readonly message = signal("");
  /** The changesets that have the writes, oldest first. A compaction can split them. */
  readonly changesets = signal<number[]>([]);
  /** The keys of all confirmed writes. */
  readonly written = signal(NO_KEYS);
  /** Whether the paused write may have been applied. */
  readonly isUnconfirmed = signal(false);
  /** While the recording is paused, the function that continues it. */
  readonly resume = signal<(() => void) | null>(null);
  /** What the responses have said about checks and mirrors. */
  readonly receipt = signal(NO_WRITES);
  /** Whether the node asks applications about the next write. */
  mode: CheckMode = "wait";
  private readonly once: Once;

  constructor(once: Once) {
    this.once = once;
  }

  private async pause(): Promise<void> {
    await new Promise<void>((resolve) => (this.resume.value = resolve));
    this.resume.value = null;
    this.once.isStopped.value = false;
  }

  async read<T>(path: string, options: Options): Promise<T> {
    for (;;) {
      const response = await this.once.until(() => json<T>("GET", path, options));
      if (response) return response;
      await this.pause();
    }
  }

  /** Ask applications about a change of several transactions, which then need no check. A refusal pauses the recording. */
  async checkFirst(operations: string[]): Promise<void> {
    while (this.mode === "wait") {
      const check = await this.once.until(() => checkWhole(operations));
      if (check === "notAsked") return;
      if (check && isRefused(check)) this.once.refusal.value = check;
      if (!check || this.once.refusal.value) {
        await this.pause();
        continue;
      }
      this.receipt.value = withState(this.receipt.value, check === "tooLarge" ? "unchecked" : check.state);
      this.mode = "skip";
    }
  }

  /** Send a POST request. `countsOf` returns the keys that its response reports as written. */
  async write<T extends { revision: number }>(path: string, options: Options, countsOf: (response: T) => Counts): Promise<T> {
    let received = new Headers();
    let headers = {};
    const onHeaders = (all: Headers): void => void (received = all);
    for (;;) {
      // With the same idempotency key, a retry reports the result and the changeset of a lost attempt.
      if (!this.isUnconfirmed.value) headers = this.newHeaders();
      const response = await this.once.until(() => json<T>("POST", path, { ...options, ...checkOptions(this.mode, headers), onHeaders }));
      if (response) {
        this.record(countsOf(response), received, response.revision);
        return response;
      }
      this.isUnconfirmed.value ||= this.once.isUnconfirmed;
      await this.pause();
    }
  }

  private newHeaders(): Record<string, string> {
    const changeset = String(this.changesets.value.at(-1) ?? 0);
    return { "Idempotency-Key": newId(), "X-Kvorum-Changeset": changeset, ...messageHeader(this.message.value) };
  }

  private record(counts: Counts, headers: Headers, revision: number): void {
    const changeset = Number(headers.get("Kvorum-Changeset"));
    if (totalOf(counts)) this.receipt.value = withWrite(this.receipt.value, headers, revision);
    if (changeset) this.changesets.value = [...new Set([...this.changesets.value, changeset])];
    this.written.value = sum(this.written.value, counts);
    this.isUnconfirmed.value = false;
  }
}
