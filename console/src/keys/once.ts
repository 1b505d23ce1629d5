/** Retries a write with the same idempotency key until its outcome is known. */

import { signal, useSignal } from "@preact/signals";
import { useEffect } from "preact/hooks";

import { isRetryable, isUnknown } from "../api.ts";
import { failure } from "../texts.ts";
import { type Outcome, type Write, write } from "./item.ts";

const RETRY_MS = 1000;

export class Once {
  readonly isBusy = signal(false);
  readonly note = signal("");
  /** Whether the last request that returned null may have been applied. */
  isUnconfirmed = false;
  /** Set this to send no more requests. Unlike {@link end}, it lets a response arrive. */
  readonly isStopped = signal(false);
  private isCancelled = false;

  /** Stop retrying, and ignore any late response. */
  end(): void {
    this.isCancelled = true;
  }

  /** Send a write. Return null if it failed (`note` says why), or was stopped or cancelled. */
  do(change: Write): Promise<Outcome | null> {
    return this.until(() => write(change));
  }

  /** Retry `request`, which must send the same body and idempotency key each time. */
  async until<T>(request: () => Promise<T>): Promise<T | null> {
    this.isBusy.value = true;
    this.note.value = "";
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
            this.note.value = failure(error) + (this.isUnconfirmed ? " An earlier attempt may have been applied." : "");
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
