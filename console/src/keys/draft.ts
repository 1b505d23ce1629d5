/**
 * An edit in progress. It is saved with compare-and-swap, so neither it nor a concurrent write is
 * lost.
 */

import { computed, signal } from "@preact/signals";

import { merge, type Merged } from "../json_text.ts";
import { hasSameValue } from "./changes.ts";
import type { CheckMode } from "./checks.ts";
import { type Item, type NewValue, prepare, read, type Write } from "./item.ts";
import { Once } from "./once.ts";
import { Source } from "./source.ts";
import { TTL_NEEDED, ttlOf } from "./ttl.tsx";

/** When a saved value expires: with the key's current lease, never, or after a new time to live. */
export type Expiry = "lease" | "never" | "ttl";

export class Draft {
  readonly once = new Once();
  readonly message = signal("");
  readonly source: Source;
  readonly text: Source["text"];
  /**
   * The key after a concurrent write: null if it was deleted, undefined if there was no such write.
   */
  readonly theirs = signal<Item | null | undefined>(undefined);
  /** The user's choice, or null until there is one. */
  readonly chosenExpiry = signal<Expiry | null>(null);
  /** The text of the new time to live. */
  readonly ttl = signal<string | null>(null);
  /** The stored item when editing started. */
  readonly base: Item;
  /**
   * The item whose text and content type are edited. It differs from `base` when restoring an
   * earlier value.
   */
  private readonly origin: Item;
  private readonly onSaved: (revision: number) => void;
  /** The way of saving that the user has chosen last. */
  private attempt: (mode: CheckMode) => Promise<void> = async () => {};

  /** Pass `past` to restore an earlier value. */
  constructor(base: Item, onSaved: (revision: number) => void, past?: Item) {
    this.base = base;
    this.origin = past ?? base;
    this.onSaved = onSaved;
    this.source = new Source(this.origin);
    this.text = this.source.text;
  }

  /** The lease of the value that saving replaces. The edited value's own lease may have expired. */
  readonly currentLease = computed(() => (this.theirs.value === undefined ? this.base : this.theirs.value)?.lease);

  /** By default, a value that was permanent stays so, whichever lease the key has got since. */
  readonly expiry = computed<Expiry>(() => {
    const wanted = this.chosenExpiry.value ?? (this.origin.lease ? "lease" : "never");
    return wanted === "lease" && !this.currentLease.value ? "never" : wanted;
  });

  readonly isDirty = computed(
    () => this.origin !== this.base || this.source.isChanged() || this.expiry.value !== (this.base.lease ? "lease" : "never"),
  );

  /** When a merged value expires, or null if both sides have changed that, in different ways. */
  readonly mergedExpiry = computed<Expiry | null>(() => {
    const theirs = this.theirs.value;
    if (!theirs || theirs.lease === this.base.lease) return this.expiry.value;
    const theirExpiry = theirs.lease ? "lease" : "never";
    const isEdited = this.chosenExpiry.value !== null || (!!this.base.lease && !this.origin.lease);
    return isEdited && this.expiry.value !== theirExpiry ? null : theirExpiry;
  });

  /** The result of merging the edit with the concurrent write, if both are JSON or that has kept the value. */
  readonly merged = computed<Merged | null>(() => {
    const theirs = this.theirs.value;
    if (theirs && hasSameValue(this.base, theirs)) return { text: this.text.value, conflicts: [] };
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
    return this.start((mode) => this.replace(this.text.peek(), this.expiry.peek(), this.base.modRevision, mode));
  }

  /** Overwrite the concurrent write that was shown, unless the key has changed again. */
  saveOver(): Promise<void> {
    return this.start((mode) => this.replace(this.text.peek(), this.expiry.peek(), this.theirs.peek()?.modRevision ?? 0, mode));
  }

  /** Save both changes, which must not conflict, unless the key has changed again. */
  saveMerged(): Promise<void> {
    return this.start((mode) => this.replace(this.merged.peek()!.text!, this.mergedExpiry.peek()!, this.theirs.peek()!.modRevision, mode));
  }

  /** Create the key again, unless another client has. */
  recreate(ttlSeconds: number | undefined): Promise<void> {
    return this.start((mode) => this.put(this.text.peek(), 0, { ttlSeconds }, mode));
  }

  /** Repeat the save that an application has refused, without a check. */
  saveAnyway(): Promise<void> {
    return this.attempt("skip");
  }

  /** What decides the content of a save. */
  get inputs(): unknown[] {
    const theirs = this.theirs.value;
    return [this.text.value, this.source.kind.value, this.chosenExpiry.value, this.ttl.value, theirs && theirs.modRevision];
  }

  private start(attempt: Draft["attempt"]): Promise<void> {
    this.attempt = attempt;
    return attempt("wait");
  }

  private async replace(text: string, expiry: Expiry, seen: number, mode: CheckMode): Promise<void> {
    if (expiry !== "ttl") return this.put(text, seen, { lease: expiry === "lease" ? this.currentLease.peek() : undefined }, mode);
    const ttlSeconds = ttlOf(this.ttl.peek() ?? "");
    if (ttlSeconds) return this.put(text, seen, { ttlSeconds }, mode);
    this.once.note.value = TTL_NEEDED;
  }

  private async put(text: string, seen: number, lifetime: Pick<NewValue, "lease" | "ttlSeconds">, mode: CheckMode): Promise<void> {
    if (this.once.isBusy.peek()) return;
    let change: Write;
    try {
      change = prepare(this.base.key, { ...this.source.value(text), ...lifetime }, seen, this.message.peek(), mode);
    } catch (error) {
      this.once.note.value = `Invalid JSON: ${(error as Error).message}`;
      return;
    }
    const outcome = await this.once.do(change);
    if (outcome?.isDone) this.onSaved(outcome.receipt.revision);
    else if (outcome) this.theirs.value = outcome.theirs;
  }
}
