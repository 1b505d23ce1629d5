/**
 * An edit in progress. It is saved with compare-and-swap, so neither it nor a concurrent write is
 * lost.
 */

import { computed, signal } from "@preact/signals";

import { merge, type Merged } from "../json_text.ts";
import { type Item, type NewValue, prepare, read, type Write } from "./item.ts";
import { Once } from "./once.ts";
import { Source } from "./source.ts";

export class Draft {
  readonly once = new Once();
  readonly message = signal("");
  readonly source: Source;
  readonly text: Source["text"];
  /**
   * The key after a concurrent write: null if it was deleted, undefined if there was no such write.
   */
  readonly theirs = signal<Item | null | undefined>(undefined);
  /** The stored item when editing started. */
  readonly base: Item;
  /**
   * The item whose text and content type are edited. It differs from `base` when restoring an
   * earlier value.
   */
  private readonly origin: Item;
  private readonly onSaved: (revision: number) => void;

  /** Pass `past` to restore an earlier value. */
  constructor(base: Item, onSaved: (revision: number) => void, past?: Item) {
    this.base = base;
    this.origin = past ?? base;
    this.onSaved = onSaved;
    this.source = new Source(this.origin);
    this.text = this.source.text;
  }

  readonly isDirty = computed(() => this.origin !== this.base || this.source.isChanged());

  /** The result of merging the edit with the concurrent write, if both are JSON. */
  readonly merged = computed<Merged | null>(() => {
    const theirs = this.theirs.value;
    if (!theirs || this.source.kind.value !== "json" || this.base.bytes || theirs.bytes) return null;
    try {
      return merge(this.base.text!, this.text.value, theirs.text!);
    } catch {
      return null; // the edited text is not valid JSON yet
    }
  });

  /** Handle a write to the key, so that a conflict is shown before the user saves. */
  async notice(revision: number): Promise<void> {
    const known = this.theirs.peek()?.modRevision ?? this.base.modRevision;
    if (revision <= known || this.once.isBusy.peek()) return;
    const now = await read(this.base.key).catch(() => undefined); // saving detects the conflict too
    if (now === undefined) return;
    if (!this.once.isBusy.peek() && now?.modRevision !== this.base.modRevision) this.theirs.value = now;
  }

  /** Save, if the key has not changed since editing started. */
  save(): Promise<void> {
    return this.put(this.text.peek(), this.base.modRevision);
  }

  /** Overwrite the concurrent write that was shown, unless the key has changed again. */
  saveOver(text = this.text.peek()): Promise<void> {
    return this.put(text, this.theirs.peek()?.modRevision ?? 0);
  }

  /** Create the key again, unless another client has. */
  recreate(ttlSeconds: number | undefined): Promise<void> {
    return this.put(this.text.peek(), 0, ttlSeconds);
  }

  /**
   * Build the value to save. It takes the key's current lease, because the original lease may have
   * expired.
   */
  private value(edited: string): NewValue {
    const theirs = this.theirs.peek();
    return { ...this.source.value(edited), lease: (theirs === undefined ? this.base : theirs)?.lease };
  }

  private async put(text: string, seen: number, ttlSeconds?: number): Promise<void> {
    if (this.once.isBusy.peek()) return;
    let change: Write;
    try {
      change = prepare(this.base.key, { ...this.value(text), ttlSeconds }, seen, this.message.peek());
    } catch (error) {
      this.once.note.value = `Invalid JSON: ${(error as Error).message}`;
      return;
    }
    const outcome = await this.once.do(change);
    if (outcome?.isDone) this.onSaved(outcome.revision);
    else if (outcome) this.theirs.value = outcome.theirs;
  }
}
