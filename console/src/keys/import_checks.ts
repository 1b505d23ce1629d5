/** Finds what would stop an import halfway, before its first write. */

import { HttpError, json, text as ask } from "../api.ts";
import { bytes, visible } from "../format.ts";
import type { KeyChange } from "./changes.ts";
import { type Entry, operationOf } from "./item.ts";
import { PreviewError } from "./preview.ts";

/** The most writes, and about the most text, that one request checks. */
const CHECKED_WRITES_MAX = 8192;
const CHECKED_CHARACTERS = 256 * 1024;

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

/** Describe a batch by the sizes of its values, as `POST /quotas/check` takes it. */
const sizesOf = (batch: KeyChange[]) =>
  batch.map(({ key, after }) => ({ key, valueBytes: valueBytes(after!), contentType: after!.bytes ? after!.contentType : "" }));

/** Group batches into the requests that check them. */
function pagesOf(batches: KeyChange[][]): KeyChange[][][] {
  const pages: KeyChange[][][] = [];
  let writes = 0;
  let characters = 0;
  for (const batch of batches) {
    if (!pages.length || writes + batch.length > CHECKED_WRITES_MAX || characters > CHECKED_CHARACTERS) {
      pages.push([]);
      writes = characters = 0;
    }
    pages.at(-1)!.push(batch);
    writes += batch.length;
    characters += JSON.stringify(sizesOf(batch)).length;
  }
  return pages;
}

/** Throw if the node would find no room for one of these transactions, in a prefix or in the store. */
export async function checkRoom(batches: KeyChange[][], signal: AbortSignal): Promise<void> {
  let cursor = "";
  for (const page of pagesOf(batches)) {
    const body = JSON.stringify({ transactions: page.map(sizesOf), cursor });
    const checked = await json<{ problem: string; cursor: string }>("POST", "quotas/check", { body, signal });
    if (checked.problem) throw new PreviewError(`Not enough space: ${checked.problem}. Nothing was changed.`);
    cursor = checked.cursor;
  }
}
