/** The changesets of a folder and its subfolders, newest first. Each can be reverted. */

import { signal, useSignal } from "@preact/signals";
import { useEffect } from "preact/hooks";

import { text as ask } from "../api.ts";
import { Dialog } from "../dialog.tsx";
import { count, folderName, timeOfAge, visibleValue } from "../format.ts";
import { parse } from "../json_text.ts";
import { Problem } from "../problem.tsx";
import { below, may, mayWriteBelow } from "../session.ts";
import { consistency } from "../status.ts";
import { failure } from "../texts.ts";
import { Revert, RevertButton } from "./bulk.tsx";
import { ChangeList } from "./change_list.tsx";
import { changeOf, type KeyChange } from "./changes.ts";
import { Command } from "./command.tsx";
import { rollbackWords } from "./commands.ts";
import { isInternal } from "./internal.ts";
import { elementsOf } from "./item.ts";
import { originOf, type Reach, type Stamp } from "./past.ts";
import { ReachNote } from "./reach_note.tsx";

const PAGE = 500;
/** Pages can be short or empty, so they are read until they have this many changes. */
const CHANGES_MIN = 20;

interface Listed extends Stamp {
  key: string;
  changeset: number;
  message: string | null;
  ageMs: number;
  ageMaxMs: number | null;
}

interface Changeset {
  /** When its last change was made, and by whom if that is known. */
  origin: string;
  message: string | null;
  changes: KeyChange[];
}

class Changesets {
  /** The changesets by number, in the order of their last changes. */
  readonly found = signal(new Map<number, Changeset>());
  readonly reach = signal<Reach | null>(null);
  readonly cursor = signal<string | undefined>(undefined);
  readonly isLoading = signal(true);
  readonly problem = signal("");
  readonly closed = new AbortController();
  private readonly prefix: string;

  constructor(prefix: string) {
    this.prefix = prefix;
  }

  async loadMore(): Promise<void> {
    this.isLoading.value = true;
    this.problem.value = "";
    try {
      let changes = 0;
      do changes += await this.loadPage();
      while (this.cursor.value && changes < CHANGES_MIN);
    } catch (error) {
      this.problem.value = failure(error);
    }
    this.isLoading.value = false;
  }

  /** Load the next page, and return the number of changes that it adds. */
  private async loadPage(): Promise<number> {
    const query = { prefix: this.prefix, limit: PAGE, cursor: this.cursor.value, ...consistency() };
    const source = await ask("GET", "history/changes", { query, signal: this.closed.signal });
    const { items, cursor, ...reach } = JSON.parse(source) as Reach & { items: Listed[]; cursor?: string };
    const nodes = elementsOf(parse(source), "items");
    const found = new Map(this.found.value);
    let added = 0;
    for (const [index, item] of items.entries()) {
      if (isInternal(item.key) && !isInternal(this.prefix)) continue;
      const origin = originOf(item) || timeOfAge(Date.now(), item.ageMs, item.ageMaxMs);
      if (!found.has(item.changeset)) found.set(item.changeset, { origin, message: item.message, changes: [] });
      found.get(item.changeset)!.changes.push(changeOf(nodes[index]!, source));
      added += 1;
    }
    this.found.value = found;
    this.cursor.value = cursor;
    this.reach.value = reach;
    return added;
  }
}

interface Properties {
  prefix: string;
  onClose: () => void;
}

export function FolderHistory({ prefix, onClose }: Properties) {
  const changesets = useSignal(new Changesets(prefix)).value;
  const reverted = useSignal(0);
  /** The changeset below which the rollback command is shown. */
  const rolledBack = useSignal(0);
  useEffect(() => {
    void changesets.loadMore();
    return () => changesets.closed.abort();
  }, []);
  if (reverted.value) return <Revert changeset={reverted.value} onClose={onClose} />;

  const reach = changesets.reach.value;
  const isEmpty = !changesets.found.value.size && !changesets.cursor.value;
  return (
    <Dialog title={`History of ${folderName(prefix)}`} isWide onClose={onClose}>
      {reach && <ReachNote folder={prefix} reach={reach} more={isEmpty ? "It has no changes to this folder." : ""} />}
      {[...changesets.found.value].map(([number, { origin, message, changes }]) => (
        <div key={number} class="changeset">
          <h3>{`Changeset ${count(number)}`}</h3>
          <span class="muted">{origin}</span>
          {number <= (reach?.oldestRevision ?? 0) && <span class="muted">incomplete: its start is compacted</span>}
          {mayWriteBelow(prefix) && <RevertButton onClick={() => (reverted.value = number)} />}
          {may("both", below(prefix)) && number > 1 && (
            <button type="button" class="link" aria-expanded={rolledBack.value === number} onClick={() => (rolledBack.value = number)}>
              Roll back to before this…
            </button>
          )}
          {message && <bdi class="quoted">{visibleValue(message)}</bdi>}
          {rolledBack.value === number && (
            <Command name="rollback" words={rollbackWords(prefix, number - 1)}>
              This command also takes back all later changes to {folderName(prefix)}. It lists those of other users first, and asks.
            </Command>
          )}
          <ChangeList changes={[...changes]} />
        </div>
      ))}
      {changesets.cursor.value && <p class="muted">Older changes are not loaded yet. They may belong to these changesets.</p>}
      {changesets.isLoading.value && <p role="status">Loading…</p>}
      <Problem text={changesets.problem.value} />
      <div class="buttons pinned">
        {changesets.cursor.value && (
          <button type="button" disabled={changesets.isLoading.value} onClick={() => void changesets.loadMore()}>
            Show older changes
          </button>
        )}
        <button type="button" onClick={onClose}>
          Close
        </button>
      </div>
    </Dialog>
  );
}
