/**
 * The value editor. It shows concurrent writes, and overwrites them only when the user chooses to.
 */

import { useSignal } from "@preact/signals";
import type { ComponentChildren } from "preact";
import { useEffect, useRef } from "preact/hooks";

import { json } from "../api.ts";
import { Differences } from "../differences.tsx";
import { visible } from "../format.ts";
import { UNSAVED, useLeaveGuard } from "../leaving.ts";
import { MessageField } from "../message.tsx";
import { Problem } from "../problem.tsx";
import { isLive, disabledReason } from "../status.ts";
import { hasSameValue } from "./changes.ts";
import { WriteCheck } from "./check_notes.tsx";
import type { Draft, Expiry } from "./draft.ts";
import type { Item } from "./item.ts";
import type { Stamp } from "./past.ts";
import { INVALID_TTL, type Lease, TtlField, ttlOf, ttlText } from "./ttl.tsx";
import { KindChoice } from "./value.tsx";

interface Properties {
  draft: Draft;
  /** The key's lease, if it has one and that is known. */
  lease: Lease | null;
  onDiscard: () => void;
}

/** A conflict appears below the editor, which on a small screen is outside the visible part. */
function Conflict({ children }: { children: ComponentChildren }) {
  const element = useRef<HTMLDivElement>(null);
  useEffect(() => void element.current?.scrollIntoView({ block: "center" }), []);
  return (
    <div ref={element} class="conflict" role="group" aria-label="Edit conflict">
      {children}
    </div>
  );
}

function Deleted({ draft, lease, onDiscard }: Properties) {
  const cause = useSignal("This key no longer exists.");
  const ttl = { typed: draft.ttl, original: draft.base.lease ? lease : undefined };
  useEffect(() => {
    json<{ items: (Stamp & { deleted: boolean })[] }>("GET", "history", { query: { key: draft.base.key, limit: 1, preview: 1 } }).then(
      ({ items: [last] }) => {
        if (last?.deleted && last.author) cause.value = last.author === "expiry" ? "This key has expired." : "Another client deleted this key.";
      },
      () => undefined, // the notice is true without its cause
    );
  }, []);
  const recreate = (): void => {
    const seconds = ttlOf(ttlText(ttl));
    if (seconds === null) draft.once.note.value = INVALID_TTL;
    else void draft.recreate(seconds);
  };
  const isBusy = draft.once.isBusy.value;
  return (
    <Conflict>
      <p>
        <strong>{cause.value}</strong> Your edit is still here and has not been saved.
      </p>
      {(draft.base.lease || draft.ttl.value !== null) && <TtlField {...ttl} />}
      <div class="buttons">
        <button type="button" disabled={isBusy || !isLive.value} onClick={recreate}>
          Recreate with my value
        </button>
        <button type="button" disabled={isBusy} onClick={onDiscard}>
          Leave it deleted
        </button>
      </div>
    </Conflict>
  );
}

/** Describe a concurrent write that has changed the key's lease. */
function expiryChange(base: Item, theirs: Item, canMerge: boolean): string {
  const change = !theirs.lease ? "made it permanent" : base.lease ? "given it another lease" : "made it expire";
  const choice = `choose ${theirs.lease ? "its lease" : "never"} under Expires`;
  return `They have ${change}. ${canMerge ? "Merging keeps that." : `To keep that, ${choice}.`}`;
}

function Changed({ draft, theirs, onDiscard }: Omit<Properties, "lease"> & { theirs: Item }) {
  const merged = draft.merged.value;
  const isBusy = draft.once.isBusy.value || !isLive.value;
  const hasExpiryConflict = draft.mergedExpiry.value === null;
  const isValueKept = hasSameValue(draft.base, theirs);
  const both = hasExpiryConflict ? undefined : merged?.text;
  return (
    <Conflict>
      <p>
        <strong>Another client changed this key while you were editing.</strong> Your edit is still here and has not been saved.{" "}
        {isValueKept ? "They have kept its value." : "Their change:"}
      </p>
      {!isValueKept && <Differences before={draft.base.text ?? null} after={theirs.text ?? null} />}
      {theirs.lease !== draft.base.lease && <p>{expiryChange(draft.base, theirs, both !== undefined)}</p>}
      {hasExpiryConflict && <p>You both changed when it expires.</p>}
      {both !== undefined && <p>It does not conflict with your edit.</p>}
      {merged && merged.text === undefined && (
        <>
          <p>You both changed {merged.conflicts.map((path) => path || "the value").join(", ")}. Your change:</p>
          <Differences before={draft.base.text} after={draft.text.value} />
        </>
      )}
      <div class="buttons">
        {both !== undefined && (
          <button type="button" class="main" disabled={isBusy} onClick={() => void draft.saveMerged()}>
            Merge and save
          </button>
        )}
        <button type="button" disabled={isBusy} onClick={() => void draft.saveOver()}>
          Overwrite with mine
        </button>
        <button type="button" disabled={draft.once.isBusy.value} onClick={onDiscard}>
          Keep theirs
        </button>
      </div>
    </Conflict>
  );
}

function ExpiryChoice({ draft }: { draft: Draft }) {
  const lease = draft.currentLease.value;
  const expiry = draft.expiry.value;
  return (
    <div class="expiry">
      <label class="field">
        Expires
        <select name="expiry" value={expiry} onChange={(event) => (draft.chosenExpiry.value = event.currentTarget.value as Expiry)}>
          <option value="never">{lease ? "never (detach the key from its lease)" : "never"}</option>
          {lease && <option value="lease">with its lease {visible(lease)}</option>}
          <option value="ttl">after a new time to live</option>
        </select>
      </label>
      {expiry === "ttl" && (
        <label class="field">
          Time to live
          <input
            name="ttl"
            placeholder="30s, 5m or 2h"
            autocomplete="off"
            value={draft.ttl.value ?? ""}
            onInput={(event) => (draft.ttl.value = event.currentTarget.value)}
          />
        </label>
      )}
    </div>
  );
}

export function Editor({ draft, lease, onDiscard }: Properties) {
  const field = useRef<HTMLTextAreaElement>(null);
  useLeaveGuard(() => draft.isDirty.peek(), UNSAVED, () => draft.once.isBusy.peek());
  useEffect(() => () => draft.once.end(), [draft]);
  useEffect(() => field.current?.focus(), []);
  const theirs = draft.theirs.value;
  const hasConflict = theirs !== undefined;
  const isBusy = draft.once.isBusy.value;
  const canSave = isLive.value && !isBusy && !hasConflict && draft.isDirty.value;
  return (
    <>
      <KindChoice source={draft.source} />
      <textarea
        ref={field}
        class="mono"
        aria-label={`Value, as of revision ${draft.base.modRevision}`}
        autocomplete="off"
        readOnly={isBusy}
        value={draft.text.value}
        onInput={(event) => (draft.text.value = event.currentTarget.value)}
        onKeyDown={(event) => {
          if (event.key === "Enter" && (event.ctrlKey || event.metaKey) && canSave) void draft.save();
        }}
      />
      {theirs !== null && <ExpiryChoice draft={draft} />}
      <MessageField message={draft.message} />
      {theirs && <Changed draft={draft} theirs={theirs} onDiscard={onDiscard} />}
      {theirs === null && <Deleted draft={draft} lease={lease} onDiscard={onDiscard} />}
      <WriteCheck once={draft.once} label="Store it anyway" inputs={draft.inputs} onAnyway={() => void draft.saveAnyway()} />
      <Problem text={draft.once.note.value} />
      {!hasConflict && (
        <div class="buttons actions">
          <button
            type="button"
            class="main"
            disabled={!canSave}
            title={disabledReason() ?? (draft.isDirty.value ? "Ctrl + Enter" : "No changes to save.")}
            onClick={() => void draft.save()}
          >
            {isBusy ? "Saving…" : "Save"}
          </button>
          <button type="button" disabled={isBusy && !draft.once.note.value} onClick={onDiscard}>
            Discard
          </button>
        </div>
      )}
    </>
  );
}
