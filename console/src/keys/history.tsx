/** The history of a key, newest first, with the changes made in each revision. */

import { signal, useSignal } from "@preact/signals";
import { useEffect } from "preact/hooks";

import { HttpError, text as askText } from "../api.ts";
import { type Text, Differences } from "../differences.tsx";
import { duration, stampTime, visibleValue } from "../format.ts";
import { parse } from "../json_text.ts";
import { Problem } from "../problem.tsx";
import { may, single } from "../session.ts";
import { consistency } from "../status.ts";
import { failure } from "../texts.ts";
import { Revert, RevertButton } from "./bulk.tsx";
import { elementsOf, entryOf } from "./item.ts";
import { authorOf, type Reach, type Stamp } from "./past.ts";
import { ReachNote } from "./reach_note.tsx";

interface Past extends Stamp {
  revision: number;
  /** Null if the change is older than the history. */
  changeset: number | null;
  message: string | null;
  version?: number;
  deleted: boolean;
  text: Text;
  ageMs: number | null;
}

const LIMIT = 20;

async function ask(key: string, before?: number): Promise<{ items: Past[]; more: boolean; reach: Reach }> {
  const source = await askText("GET", "history", { query: { key, limit: LIMIT, before, ...consistency() } });
  const { items, more, ...reach } = JSON.parse(source) as Reach & { items: Past[]; more: boolean };
  const nodes = elementsOf(parse(source), "items");
  const textOf = (past: Past, index: number): Text => (past.deleted ? undefined : (entryOf(nodes[index]!, source).text ?? null));
  return { items: items.map((past, index) => ({ ...past, text: textOf(past, index) })), more, reach };
}

class History {
  readonly items = signal<Past[] | null>(null);
  readonly hasMore = signal(false);
  readonly reach = signal<Reach | null>(null);
  readonly problem = signal("");
  private readonly key: string;

  constructor(key: string) {
    this.key = key;
  }

  private async ask(before?: number): Promise<Awaited<ReturnType<typeof ask>> | null> {
    try {
      this.problem.value = "";
      const response = await ask(this.key, before);
      this.reach.value = response.reach;
      return response;
    } catch (error) {
      const isCompacted = error instanceof HttpError && error.status === 410;
      if (isCompacted) this.hasMore.value = false;
      else this.problem.value = failure(error);
      return null;
    }
  }

  /** Prepend new revisions to those already loaded. */
  async refresh(): Promise<void> {
    const response = await this.ask();
    if (!response) return;
    const known = this.items.peek() ?? [];
    const last = response.items.at(-1)?.revision ?? 0;
    const joins = known.some((past) => past.revision === last);
    this.items.value = joins ? [...response.items, ...known.filter((past) => past.revision < last)] : response.items;
    if (!joins) this.hasMore.value = response.more;
  }

  async more(): Promise<void> {
    const known = this.items.peek() ?? [];
    const response = await this.ask(known.at(-1)?.revision);
    if (!response) return;
    this.items.value = [...known, ...response.items];
    this.hasMore.value = response.more;
  }
}

interface Properties {
  keyName: string;
  /** The key's latest revision. The list reloads when it changes. */
  revision: number;
  /** Show the value at a revision. Resolves to null if the key did not exist then. */
  onShow: (revision?: number) => Promise<unknown>;
}

export function HistoryList({ keyName, revision, onShow }: Properties) {
  const history = useSignal(new History(keyName)).value;
  const reverted = useSignal(0);
  useEffect(() => void history.refresh(), [revision]);
  const items = history.items.value;
  const reach = history.reach.value;
  /** Read the value just before the next change, because its own revision may be compacted. */
  const show = async (newer?: Past): Promise<void> => {
    try {
      if (!(await onShow(newer && newer.revision - 1))) await history.refresh();
    } catch (error) {
      history.problem.value = failure(error);
    }
  };
  if (!items || !reach) return <p class="empty">{history.problem.value || "Loading…"}</p>;
  return (
    <>
      <Problem text={history.problem.value} />
      <ol class="past">
        {items.map((past, index) => (
          <li key={past.revision}>
            <button type="button" class="link" disabled={past.deleted} onClick={() => void show(items[index - 1])}>
              {past.revision}
            </button>
            <span class="age">
              {timeOf(past)} <bdi>{authorOf(past)}</bdi>
            </span>
            <div>
              <What past={past} older={items[index + 1]} isLast={index === items.length - 1 && history.hasMore.value} />
              {past.message && <bdi class="quoted">{visibleValue(past.message)}</bdi>}
              {past.changeset && (
                <p class="muted">
                  changeset {past.changeset}{" "}
                  {may("both", single(keyName)) && <RevertButton onClick={() => (reverted.value = past.changeset!)} />}
                </p>
              )}
            </div>
          </li>
        ))}
      </ol>
      {reverted.value > 0 && <Revert changeset={reverted.value} onClose={() => (reverted.value = 0)} />}
      {history.hasMore.value ? (
        <p class="more">
          <button type="button" onClick={() => void history.more()}>
            Show older revisions
          </button>
        </p>
      ) : (
        reach.oldestRevision > 0 && <ReachNote folder={keyName.slice(0, keyName.lastIndexOf("/") + 1) || keyName} reach={reach} />
      )}
    </>
  );
}

function timeOf({ timeMs, ageMs }: Past): string {
  if (timeMs) return stampTime(timeMs);
  return ageMs === null ? "" : `at least ${duration(ageMs)} ago`; // A lower bound stays true while the page is open.
}

function What({ past, older, isLast }: { past: Past; older: Past | undefined; isLast: boolean }) {
  if (past.deleted) return <span>deleted</span>;
  if (past.version === 1) return <span>created</span>;
  if (!older) return <span class="muted">{isLast ? "…" : "updated"}</span>;
  return <Differences before={older.text} after={past.text} />;
}
