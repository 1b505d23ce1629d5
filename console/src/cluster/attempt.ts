/**
 * Membership changes have no idempotency key, so they are sent only once. If the outcome is
 * unknown, the page checks the member list instead of retrying.
 */

import { signal } from "@preact/signals";

import { isUnknown, json } from "../api.ts";
import { cluster, pollNow } from "../status.ts";
import { failure } from "../texts.ts";

const TIMEOUT_MS = 60_000;

export class Attempt {
  readonly isBusy = signal(false);
  readonly problem = signal("");

  /**
   * Send the request and return whether it took effect. If the outcome is unknown, `isDone` checks
   * the member list.
   */
  async do(method: string, path: string, body: object | null, isDone: () => boolean): Promise<boolean> {
    this.isBusy.value = true;
    this.problem.value = "";
    try {
      await json(method, path, { timeoutMs: TIMEOUT_MS, ...(body ? { body: JSON.stringify(body) } : {}) });
      void pollNow();
      return true;
    } catch (error) {
      if (!isUnknown(error)) {
        this.problem.value = failure(error);
        return false;
      }
      await pollNow();
      if (cluster.value && isDone()) return true;
      this.problem.value =
        "No definite response arrived, and the member list does not show the change yet. It may still be applied: check the list before you retry.";
      return false;
    } finally {
      this.isBusy.value = false;
    }
  }
}
