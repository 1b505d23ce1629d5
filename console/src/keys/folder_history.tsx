/** The history of a folder and its subfolders, newest first, with a rollback for each revision. */

import { signal, useSignal } from "@preact/signals";
import { useEffect } from "preact/hooks";

import { text as ask } from "../api.ts";
import { Dialog } from "../dialog.tsx";
import { count, folderName, stampTime, timeOfAge } from "../format.ts";
import { child, type Node, parse } from "../json_text.ts";
import { Problem } from "../problem.tsx";
import { below, may } from "../session.ts";
import { consistency, disabledReason, isLive } from "../status.ts";
import { failure } from "../texts.ts";
import { ChangeList } from "./change_list.tsx";
import { isOmitted, type KeyChange } from "./change_set.ts";
import { elementsOf, fieldOf, type Item, itemOf } from "./item.ts";
import { authorOf, type Reach, type Stamp } from "./past.ts";
import { ReachNote } from "./reach_note.tsx";
import { Rollback } from "./review.tsx";

const PAGE = 500;
/** Pages can be short or empty, so they are read until they have this many changes. */
const CHANGES_MIN = 20;

interface Revision {
  /** When the revision was made, and by whom if that is known. */
  origin: string;
  changes: KeyChange[];
}

function originOf(item: Stamp & { ageMs: number; ageMaxMs: number | null }): string {
  return item.timeMs ? `${stampTime(item.timeMs)} ${authorOf(item)}` : timeOfAge(Date.now(), item.ageMs, item.ageMaxMs);
}

class Revisions {
  /** The changes by revision, newest first. */
  readonly found = signal(new Map<number, Revision>());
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
    const response = parse(source);
    const side = (node: Node | undefined): Item | null => (node?.kind === "object" ? itemOf(node, source) : null);
    const nodes = elementsOf(response, "items").filter((node) => !isOmitted(fieldOf(node, "key")!, this.prefix));
    const found = new Map(this.found.value);
    for (const node of nodes) {
      const revision = fieldOf<number>(node, "revision")!;
      if (!found.has(revision)) found.set(revision, { origin: originOf(JSON.parse(source.slice(node.start, node.end))), changes: [] });
      found.get(revision)!.changes.push({ key: fieldOf(node, "key")!, before: side(child(node, "old")), after: side(child(node, "new")) });
    }
    this.found.value = found;
    this.cursor.value = fieldOf(response, "cursor");
    const { items: _, ...reach } = JSON.parse(source) as Reach & { items: unknown };
    this.reach.value = reach;
    return nodes.length;
  }
}

export function FolderHistory({ prefix, onClose }: { prefix: string; onClose: () => void }) {
  const revisions = useSignal(new Revisions(prefix)).value;
  const target = useSignal<number | null>(null);
  useEffect(() => {
    void revisions.loadMore();
    return () => revisions.closed.abort();
  }, []);
  if (target.value !== null) return <Rollback prefix={prefix} revision={target.value} onClose={onClose} />;

  const reach = revisions.reach.value;
  const isEmpty = !revisions.found.value.size && !revisions.cursor.value;
  const mayRollBack = may("both", below(prefix));
  return (
    <Dialog title={`History of ${folderName(prefix)}`} isWide onClose={onClose}>
      {reach && <ReachNote folder={prefix} reach={reach} more={isEmpty ? "It has no changes to this folder." : ""} />}
      {[...revisions.found.value].map(([revision, { origin, changes }]) => (
        <div key={revision} class="revision">
          <h3>{`Revision ${count(revision)}`}</h3>
          <span class="muted">{origin}</span>
          {mayRollBack && (
            <button type="button" class="link" disabled={!isLive.value} title={disabledReason()} onClick={() => (target.value = revision - 1)}>
              Roll back to before this…
            </button>
          )}
          <ChangeList changes={[...changes]} />
        </div>
      ))}
      {revisions.isLoading.value && <p role="status">Loading…</p>}
      <Problem text={revisions.problem.value} />
      <div class="buttons pinned">
        {revisions.cursor.value && (
          <button type="button" disabled={revisions.isLoading.value} onClick={() => void revisions.loadMore()}>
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
