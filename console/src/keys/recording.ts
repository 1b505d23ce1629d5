/** Sends the writes of one dialog as one changeset, which `kvorum revert` can undo. */

import { signal } from "@preact/signals";

import { json, newId, type Options } from "../api.ts";
import type { Once } from "./once.ts";

export class Recording {
  /** The number of the changeset, or 0 until a response has named it. */
  readonly changeset = signal(0);
  /** False once a write was, or may have been, recorded outside the changeset. */
  readonly isWhole = signal(true);

  /** Send a write with {@link Once.until}. `hasChanged` returns whether its response reports changed keys. */
  async write<T>(once: Once, method: string, path: string, options: Options, hasChanged: (response: T) => boolean): Promise<T | null> {
    let recordedIn = 0;
    const request: Options = {
      ...options,
      // With an idempotency key, a retry reports the result and the changeset of a lost attempt.
      headers: { "Idempotency-Key": newId(), "X-Kvorum-Changeset": String(this.changeset.value) },
      onHeaders: (headers) => (recordedIn = Number(headers.get("Kvorum-Changeset"))),
    };
    const response = await once.until(() => json<T>(method, path, request));
    if (response === null) {
      const mayHaveStartedAnother = once.isUnconfirmed && !this.changeset.value;
      if (mayHaveStartedAnother) this.isWhole.value = false;
    } else if (hasChanged(response)) {
      this.changeset.value ||= recordedIn;
      if (!recordedIn || recordedIn !== this.changeset.value) this.isWhole.value = false;
    }
    return response;
  }
}
