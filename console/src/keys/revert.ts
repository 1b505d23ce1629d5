/** Previews and runs the revert of a changeset. The node decides what happens to each key. */

import { HttpError, text as ask } from "../api.ts";
import { count, visibleValue } from "../format.ts";
import { child, parse } from "../json_text.ts";
import { changeOf, type Counts, countsOf, type KeyChange, NO_KEYS, sum } from "./changes.ts";
import { elementsOf } from "./item.ts";
import { authorOf, originOf, type Stamp } from "./past.ts";
import { type Kept, PreviewError, type Previewer, type Result } from "./preview.ts";
import type { Recording } from "./recording.ts";
import { recordWrite } from "./verdicts.ts";

const KINDS = { restore: "changed", recreate: "added", delete: "deleted" } as const;
/** Values are read until the preview lists this many keys. The other keys are only counted. */
const LISTED = 500;

interface RevertedKey extends Stamp {
  key: string;
  action: keyof typeof KINDS | "keep" | "leaseEnded";
}

interface Page extends Stamp {
  message: string | null;
  items: RevertedKey[];
  revision: number;
  cursor?: string;
}

const pathOf = (changeset: number): string => `changesets/${changeset}/revert`;
const isWritten = ({ action }: RevertedKey): boolean => action in KINDS;
const countsIn = ({ items }: Page): Counts => countsOf(items.filter(isWritten).map(({ action }) => KINDS[action as keyof typeof KINDS]));

function keptIn({ items }: Page): Kept[] {
  const reasonOf = (item: RevertedKey): string =>
    item.action === "keep" ? `changed since ${authorOf(item)}` : "its earlier lease or time to live has ended";
  return items.filter((item) => !isWritten(item)).map((item) => ({ key: item.key, reason: reasonOf(item) }));
}

async function revert(changeset: number, recording: Recording): Promise<Result> {
  const kept: Kept[] = [];
  const keys: string[] = [];
  let cursor: string | undefined;
  do {
    const page: Page = await recording.write(pathOf(changeset), { query: { cursor } }, countsIn);
    const written = page.items.filter(isWritten).map(({ key }) => key);
    keys.push(...written);
    if (written.length) recordWrite(keys, page.revision);
    kept.push(...keptIn(page));
    cursor = page.cursor;
  } while (cursor);
  return { kept };
}

async function readPage(changeset: number, cursor: string | undefined, values: boolean, signal: AbortSignal): Promise<string> {
  try {
    return await ask("GET", pathOf(changeset), { query: { cursor, values }, signal });
  } catch (error) {
    if (!(error instanceof HttpError && error.status === 410)) throw error;
    throw new PreviewError(
      `The history no longer has all of changeset ${count(changeset)}. To take its keys from a backup, use "kvorum rollback --from".`,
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
    do {
      const source = await readPage(changeset, page?.cursor, changes.length < LISTED, signal);
      page = JSON.parse(source) as Page;
      const withValues = elementsOf(parse(source), "items").filter((node) => child(node, "new"));
      changes.push(...withValues.map((node) => changeOf(node, source)));
      kept.push(...keptIn(page));
      counts = sum(counts, countsIn(page));
      pages += 1;
      onRead(page.items.length);
    } while (page.cursor);
    const note = [originOf(page) && `The changeset was made on ${originOf(page)}.`, page.message && `Message: ${visibleValue(page.message)}`];
    return {
      button: "Revert",
      counts,
      changes,
      kept,
      note: note.filter(Boolean).join(" "),
      isAtomic: pages === 1,
      apply: (recording) => revert(changeset, recording),
    };
  };
}
