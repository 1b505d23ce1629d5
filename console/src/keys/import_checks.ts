/** Finds what would stop an import halfway, before its first write. */

import { HttpError, json, text as ask } from "../api.ts";
import { bytes, visible } from "../format.ts";
import type { KeyChange } from "./changes.ts";
import { type Entry, operationOf } from "./item.ts";
import { PreviewError } from "./preview.ts";

/** What a key and its time to live count toward a quota, besides the key's name and value. */
const KEY_BYTES = 256;
const LEASE_BYTES = 320;

interface Quota {
  prefix: string;
  bytesMax: number;
  sizeBytes: number;
}

export function putOf({ key, after }: KeyChange): string {
  const { text, bytes, contentType } = after!;
  return operationOf(key, bytes ? { bytes, contentType } : { json: text! });
}

const utf8Bytes = (text: string): number => new TextEncoder().encode(text).length;
const valueBytes = (entry: Entry): number => entry.bytes?.length ?? utf8Bytes(entry.text!);

/**
 * Throw if the node would reject a transaction, and name the key that is at fault. A node validates
 * both branches of a transaction, so the puts are sent in one that never runs.
 */
export async function checkAccepted(batch: KeyChange[], signal: AbortSignal): Promise<void> {
  try {
    await ask("POST", "txn", { body: `{"else":[${batch.map(putOf).join()}]}`, signal });
  } catch (error) {
    if (!(error instanceof HttpError && [400, 403, 413].includes(error.status))) throw error;
    if (batch.length > 1) {
      const half = Math.ceil(batch.length / 2);
      await checkAccepted(batch.slice(0, half), signal);
      await checkAccepted(batch.slice(half), signal);
      throw error;
    }
    const { key, after } = batch[0]!;
    const reason = error.message.replace(/^else\[0\]\.put\./, "its ");
    const sizes = error.status === 413 ? ` Its key has ${bytes(utf8Bytes(key))}, and its value ${bytes(valueBytes(after!))}.` : "";
    throw new PreviewError(`${visible(key.slice(0, 80))} cannot be stored: ${reason}.${sizes} Nothing was changed.`);
  }
}

/** Counting every lease as a time to live that is freed errs towards letting the node decide. */
function charge(entry: Entry | null): number {
  if (!entry) return 0;
  return KEY_BYTES + utf8Bytes(entry.key) + valueBytes(entry) + (entry.contentType?.length ?? 0) + (entry.lease ? LEASE_BYTES : 0);
}

/** Throw if one of these transactions would exceed the quota of a prefix. A node sees only one at a time. */
export async function checkQuotas(batches: KeyChange[][], signal: AbortSignal): Promise<void> {
  const { items } = await json<{ items: Quota[] }>("GET", "quotas", { signal }).catch((error: unknown) => {
    if (error instanceof HttpError && error.status === 404) return { items: [] }; // The last release has no quotas.
    throw error;
  });
  for (const { prefix, bytesMax, sizeBytes } of items) {
    let growth = 0;
    let peak = 0;
    for (const batch of batches) {
      for (const { key, before, after } of batch) if (key.startsWith(prefix)) growth += charge(after) - charge(before);
      peak = Math.max(peak, growth);
    }
    if (peak > 0 && sizeBytes + peak > bytesMax) {
      throw new PreviewError(
        `The import needs ${bytes(peak)} more under ${visible(prefix)}, which already uses ${bytes(sizeBytes)} of its quota of ${bytes(bytesMax)}. ` +
          "Delete keys there, or ask an operator to raise the quota. Nothing was changed.",
      );
    }
  }
}
