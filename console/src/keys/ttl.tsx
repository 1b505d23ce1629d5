/** The time to live of a key: how much is left, and the field that sets it. */

import { type Signal, useSignal } from "@preact/signals";
import { useEffect } from "preact/hooks";

import { json } from "../api.ts";
import { secondsOf } from "../format.ts";

const PERIOD_MS = 5000;
const TTL_S_MAX = 365 * 86_400;

export const TTL_NEEDED = "Enter a time to live from 1s to 365d, such as 30s, 5m or 2h.";
export const INVALID_TTL = "Enter a time to live from 1s to 365d, such as 30s, 5m or 2h, or leave it empty.";

/** Parse a time to live to seconds. Return undefined if it is empty, and null if it is invalid. */
export function ttlOf(text: string): number | undefined | null {
  if (!text.trim()) return undefined;
  const seconds = secondsOf(text) ?? 0;
  return seconds >= 1 && seconds <= TTL_S_MAX ? seconds : null;
}

export interface Lease {
  id: string;
  ttlSeconds: number;
  /** When it expires unless it is renewed, or null if the last read of it failed. */
  endsAt: number | null;
}

/** Keep reading a lease. Return null until that succeeds, for which a user may lack the permission. */
export function useLease(id: string | undefined): Lease | null {
  const lease = useSignal<Lease | null>(null);
  useEffect(() => {
    if (!id) return undefined;
    const outdated = new AbortController();
    const read = async (): Promise<void> => {
      try {
        const path = `leases/${encodeURIComponent(id)}`;
        const found = await json<{ ttlSeconds: number; remainingSeconds: number }>("GET", path, { signal: outdated.signal });
        lease.value = { id, ttlSeconds: found.ttlSeconds, endsAt: Date.now() + found.remainingSeconds * 1000 };
      } catch {
        if (lease.value?.id === id) lease.value = { ...lease.value, endsAt: null };
      }
    };
    void read();
    const timer = setInterval(() => document.hidden || void read(), PERIOD_MS);
    return () => {
      outdated.abort();
      clearInterval(timer);
    };
  }, [id]);
  return lease.value?.id === id ? lease.value : null;
}

interface Properties {
  /** What the user has typed, or null before that. */
  typed: Signal<string | null>;
  /** The lease of the value that is copied or recreated: null if unknown, undefined if it had none. */
  original: Lease | null | undefined;
}

/** Return the field's text, which starts as the original's time to live. */
export const ttlText = ({ typed, original }: Properties): string => typed.value ?? (original ? `${original.ttlSeconds}s` : "");

export function TtlField({ typed, original }: Properties) {
  const text = ttlText({ typed, original });
  return (
    <label class="field">
      Time to live (optional)
      <input name="ttl" placeholder="30s, 5m or 2h" autocomplete="off" value={text} onInput={(event) => (typed.value = event.currentTarget.value)} />
      {original !== undefined && !text.trim() && <span>The original had a lease. Without a time to live, this key never expires.</span>}
    </label>
  );
}
