/**
 * Sends the writes of one dialog as one changeset. If a request fails, or the user stops, the
 * recording pauses. It continues with the same request, so no outcome has to stay unknown.
 */

import { signal } from "@preact/signals";

import { json, messageHeader, newId, type Options } from "../api.ts";
import { type Counts, NO_KEYS, sum } from "./changes.ts";
import type { Once } from "./once.ts";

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

  /** Send a POST request. `countsOf` returns the keys that its response reports as written. */
  async write<T extends { revision: number }>(path: string, options: Options, countsOf: (response: T) => Counts): Promise<T> {
    let recordedIn = 0;
    let headers = {};
    const onHeaders = (received: Headers): void => void (recordedIn = Number(received.get("Kvorum-Changeset")));
    for (;;) {
      // With the same idempotency key, a retry reports the result and the changeset of a lost attempt.
      if (!this.isUnconfirmed.value) headers = this.newHeaders();
      const response = await this.once.until(() => json<T>("POST", path, { ...options, headers, onHeaders }));
      if (response) {
        this.record(countsOf(response), recordedIn);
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

  private record(counts: Counts, changeset: number): void {
    if (changeset) this.changesets.value = [...new Set([...this.changesets.value, changeset])];
    this.written.value = sum(this.written.value, counts);
    this.isUnconfirmed.value = false;
  }
}
