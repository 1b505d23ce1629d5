/** Previews and runs the revert of a changeset. The node decides what happens to each key. */

import { HttpError, text as ask } from "../api.ts";
import { plural, visibleValue } from "../format.ts";
import { child, parse } from "../json_text.ts";
import { changeOf, type Counts, countsOf, type KeyChange, NO_KEYS, sum } from "./changes.ts";
import { checkOptions, type CheckReport } from "./checks.ts";
import { elementsOf } from "./item.ts";
import { authorOf, originOf, type Stamp } from "./past.ts";
import { type Kept, PreviewError, type Previewer, type Result } from "./preview.ts";
import type { Recording } from "./recording.ts";

interface RevertedKey extends Stamp {
  key: string;
  action: "restore" | "recreate" | "delete" | "keep" | "leaseEnded";
  reason?: "lock" | "expired";
}

interface Page extends Stamp {
  message: string | null;
  items: RevertedKey[];
  revision: number;
  cursor?: string;
  /** In a preview, the cursor that starts a revert which keeps the keys that are written after it. */
  revertCursor?: string;
  /** On the first page of a preview, what applications say about the whole revert. */
  check?: CheckReport;
}

const KINDS = { restore: "changed", recreate: "added", delete: "deleted" } as const;
const REASONS = { lock: "it belongs to a lock or an election", expired: "it would have expired by now" } as const;
/** Values are read until the preview lists this many keys. The other keys are only counted. */
const LISTED = 500;

const isWritten = ({ action }: RevertedKey): boolean => action !== "keep" && action !== "leaseEnded";
/** Whether the revert is incomplete without this key. */
const isLost = ({ action, reason }: RevertedKey): boolean => action === "leaseEnded" && !reason;

const pathOf = (changeset: number): string => `changesets/${changeset}/revert`;
const countsIn = ({ items }: Page): Counts => countsOf(items.filter(isWritten).map(({ action }) => KINDS[action as keyof typeof KINDS]));

function reasonOf(item: RevertedKey): string {
  if (item.reason) return REASONS[item.reason];
  return isLost(item) ? "it cannot be restored, because its lease has ended" : `changed later ${authorOf(item)}`;
}

const keptOf = (item: RevertedKey): Kept => ({ key: item.key, reason: reasonOf(item), isLost: item.action === "leaseEnded" });

async function revert(changeset: number, start: string | undefined, recording: Recording): Promise<Result> {
  const left: RevertedKey[] = [];
  let cursor = start;
  do {
    const page: Page = await recording.write(pathOf(changeset), { query: { cursor } }, countsIn);
    left.push(...page.items.filter((item) => !isWritten(item)));
    cursor = page.cursor;
  } while (cursor);
  const lost = left.filter(isLost).length;
  return { kept: left.map(keptOf), shortfall: lost ? `The revert is incomplete: ${plural(lost, "key", "keys")} could not be restored.` : undefined };
}

async function readPage(changeset: number, cursor: string | undefined, values: boolean, signal: AbortSignal): Promise<string> {
  try {
    return await ask("GET", pathOf(changeset), { query: { cursor, values }, signal, ...checkOptions("wait") });
  } catch (error) {
    if (!(error instanceof HttpError && error.status === 410)) throw error;
    throw new PreviewError(
      `The history no longer has all of changeset ${changeset}. To take its keys from a backup, use "kvorum rollback --from".`,
    );
  }
}

export function revertPreviewer(changeset: number): Previewer {
  return async (signal, onRead) => {
    const changes: KeyChange[] = [];
    const kept: Kept[] = [];
    let counts = NO_KEYS;
    let page: Page | undefined;
    let pages = 0;
    let check: CheckReport | undefined;
    do {
      const source = await readPage(changeset, page?.cursor, changes.length < LISTED, signal);
      page = JSON.parse(source) as Page;
      const withValues = elementsOf(parse(source), "items").filter((node) => child(node, "new"));
      changes.push(...withValues.map((node) => changeOf(node, source)));
      kept.push(...page.items.filter((item) => !isWritten(item)).map(keptOf));
      counts = sum(counts, countsIn(page));
      check ??= page.check;
      pages += 1;
      onRead(page.items.length);
    } while (page.cursor);
    const note = [originOf(page) && `The changeset was made on ${originOf(page)}.`, page.message && `Message: ${visibleValue(page.message)}`];
    const start = page.revertCursor;
    return {
      button: "Revert",
      counts,
      changes,
      kept,
      note: note.filter(Boolean).join(" "),
      isAtomic: pages === 1,
      check,
      apply: (recording) => revert(changeset, start, recording),
    };
  };
}
