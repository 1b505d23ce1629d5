/** Retries a write with the same idempotency key until its outcome is known. */

import { signal, useSignal } from "@preact/signals";
import { useEffect } from "preact/hooks";

import { isRetryable, isUnknown } from "../api.ts";
import { failure } from "../texts.ts";
import { type CheckReport, refusalOf } from "./checks.ts";
import type { Outcome, Write } from "./item.ts";
import { report, save } from "./saves.ts";

const RETRY_MS = 1000;

export class Once {
  readonly isBusy = signal(false);
  readonly note = signal("");
  /** The report of an application that has refused the last request. */
  readonly refusal = signal<CheckReport | null>(null);
  /** The write of one key that is under way. */
  readonly pending = signal<Write | null>(null);
  /** Whether the last request that returned null may have been applied. */
  isUnconfirmed = false;
  /** Set this to send no more requests. Unlike {@link end}, it lets a response arrive. */
  readonly isStopped = signal(false);
  private isCancelled = false;
  private lastAttempt: Promise<Outcome> | undefined;

  /** Stop retrying, and ignore any late response. A notice reports what becomes of a pending write. */
  end(): void {
    const pending = this.pending.peek();
    if (pending && this.lastAttempt && !this.isCancelled) void report(pending, this.lastAttempt, this.isUnconfirmed);
    this.isCancelled = true;
  }

  /** Send a write. Return null if it failed (`note` or `refusal` says why), or was stopped or cancelled. */
  async do(change: Write): Promise<Outcome | null> {
    this.pending.value = change;
    const outcome = await this.until(() => (this.lastAttempt = save(change)));
    this.pending.value = null;
    return outcome;
  }

  /** Retry `request`, which must send the same body and idempotency key each time. */
  async until<T>(request: () => Promise<T>): Promise<T | null> {
    this.isBusy.value = true;
    this.note.value = "";
    this.refusal.value = null;
    this.isUnconfirmed = false;
    try {
      while (!this.isCancelled && !this.isStopped.value) {
        try {
          const outcome = await request();
          this.isUnconfirmed = false;
          this.note.value = "";
          return this.isCancelled ? null : outcome;
        } catch (error) {
          this.isUnconfirmed ||= isUnknown(error);
          if (!this.isUnconfirmed || !isRetryable(error)) {
            this.refusal.value = refusalOf(error);
            const doubt = this.isUnconfirmed ? " An earlier attempt may have been applied." : "";
            this.note.value = this.refusal.value ? "" : failure(error) + doubt;
            return null;
          }
          this.note.value = "The outcome is unknown. Retrying…";
          await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
        }
      }
      this.note.value = this.isUnconfirmed ? "The outcome of the last request is unknown." : "";
      return null;
    } finally {
      this.isBusy.value = false;
    }
  }
}

/** Return a {@link Once} that stops retrying when the component unmounts. */
export function useOnce(): Once {
  const once = useSignal(new Once()).value;
  useEffect(() => () => once.end(), []);
  return once;
}
