/** Runs the steps of a revert or a take-back. The node decides what happens to each key. */

import type { Stamp } from "./past.ts";

export interface RevertedKey extends Stamp {
  key: string;
  action: "restore" | "recreate" | "delete" | "keep" | "leaseEnded";
  reason?: "lock" | "expired";
}

export interface Page extends Stamp {
  message: string | null;
  items: RevertedKey[];
  revision: number;
  cursor?: string;
  /** In a preview, the cursor that starts a revert which keeps the keys that are written after it. */
  revertCursor?: string;
}

export const isWritten = ({ action }: RevertedKey): boolean => action !== "keep" && action !== "leaseEnded";
/** Whether the revert is incomplete without this key. */
export const isLost = ({ action, reason }: RevertedKey): boolean => action === "leaseEnded" && !reason;

/** Send each step, and return the keys that were left alone. `onWritten` gets all keys that are written so far. */
export async function runSteps(
  send: (cursor: string | undefined) => Promise<Page>,
  onWritten: (keys: string[], revision: number) => void,
  start?: string,
): Promise<RevertedKey[]> {
  const keys: string[] = [];
  const left: RevertedKey[] = [];
  let cursor = start;
  do {
    const page = await send(cursor);
    const written = page.items.filter(isWritten);
    keys.push(...written.map(({ key }) => key));
    if (written.length) onWritten(keys, page.revision);
    left.push(...page.items.filter((item) => !isWritten(item)));
    cursor = page.cursor;
  } while (cursor);
  return left;
}
