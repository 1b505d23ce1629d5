/** The state of the key that is open in the detail pane. */

import { signal } from "@preact/signals";

import type { Change } from "../stream.ts";
import { failure } from "../texts.ts";
import { Draft } from "./draft.ts";
import { type Item, read } from "./item.ts";

export class Opened {
  readonly key: string;
  /** The current item: null if the key does not exist, undefined until it is loaded. */
  readonly item = signal<Item | null | undefined>(undefined);
  /** An earlier version, shown instead of the current one. */
  readonly past = signal<Item | null>(null);
  readonly problem = signal("");
  readonly draft = signal<Draft | null>(null);
  /** The revision of the last known change to the key. */
  readonly revision = signal(0);
  /** The current item when the earlier version replaced it on the page. */
  private lastSeen: Item | null | undefined;
  private reading = 0;

  constructor(key: string) {
    this.key = key;
  }

  async refresh(): Promise<void> {
    const reading = ++this.reading;
    try {
      const item = await read(this.key);
      if (reading !== this.reading) return;
      this.problem.value = "";
      this.item.value = item;
      if (item) this.revision.value = item.modRevision;
      if (this.draft.peek() && item) void this.draft.peek()!.notice(item.modRevision);
    } catch (error) {
      if (reading === this.reading) this.problem.value = failure(error);
    }
  }

  apply(changes: Change[]): void {
    const last = changes.findLast((change) => change.key === this.key);
    if (!last || last.revision <= this.revision.peek()) return;
    this.revision.value = last.revision;
    if (this.draft.peek()) void this.draft.peek()!.notice(last.revision);
    else void this.refresh();
  }

  /** Show the value at `revision`, or the latest value. Throws if the read fails. */
  async show(revision?: number): Promise<Item | null> {
    this.lastSeen = this.item.peek();
    return (this.past.value = await read(this.key, revision));
  }

  /** Start editing, from an earlier version if `past` is given. A write that it has hidden is a conflict. */
  edit(past?: Item): void {
    const item = this.item.peek();
    if (!item) return;
    const base = past ? (this.lastSeen ?? { ...past }) : item;
    const draft = new Draft(base, (revision) => {
      this.draft.value = null;
      this.revision.value = revision;
      void this.refresh();
    }, past);
    if (base.modRevision !== item.modRevision) draft.theirs.value = item;
    this.draft.value = draft;
  }

  discard(): void {
    this.draft.peek()?.once.end();
    this.draft.value = null;
    void this.refresh();
  }
}
