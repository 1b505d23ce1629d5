/**
 * The value editor. It shows concurrent writes, and overwrites them only when the user chooses to.
 */

import { useEffect, useRef } from "preact/hooks";

import { Differences } from "../differences.tsx";
import { count } from "../format.ts";
import { MessageField } from "../message.tsx";
import { Problem } from "../problem.tsx";
import { guard } from "../route.ts";
import { isLive, disabledReason } from "../status.ts";
import type { Draft } from "./draft.ts";
import { KindChoice } from "./value.tsx";

const ASK = "You have unsaved changes. Discard them?";
const UNKNOWN =
  "The outcome of the save is unknown. Retrying every second; the write is applied at most once.";

/** Ask for confirmation before leaving the page with unsaved changes. */
function useGuard(draft: Draft): void {
  useEffect(() => {
    const isDone = (): boolean => !draft.isDirty.peek();
    const ask = (event: BeforeUnloadEvent): void => {
      if (!isDone()) event.preventDefault();
    };
    addEventListener("beforeunload", ask);
    const unguard = guard(() => isDone() || confirm(ASK));
    return () => {
      removeEventListener("beforeunload", ask);
      unguard();
      draft.end();
    };
  }, [draft]);
}

function Conflict({ draft, onDiscard }: { draft: Draft; onDiscard: () => void }) {
  const theirs = draft.theirs.value;
  if (theirs === undefined) return null;
  const merged = draft.merged.value;
  const isBusy = draft.phase.value !== "editing" || !isLive.value;
  const both = merged?.text;
  return (
    <div class="conflict" role="group" aria-label="Edit conflict">
      <p>
        <strong>{theirs ? "Another client changed this key while you were editing." : "Another client deleted this key."}</strong>{" "}
        Your edit is still here and has not been saved.{theirs && " Their change:"}
      </p>
      {theirs && <Differences before={draft.base.text ?? null} after={theirs.text ?? null} />}
      {merged && (
        <p>
          {both !== undefined
            ? "It does not conflict with your edit."
            : `You both changed ${merged.conflicts.map((path) => path || "the value").join(", ")}. Your change:`}
        </p>
      )}
      {merged && both === undefined && <Differences before={draft.base.text} after={draft.text.value} />}
      <div class="buttons">
        {both !== undefined && (
          <button type="button" class="main" disabled={isBusy} onClick={() => void draft.saveOver(both)}>
            Merge and save
          </button>
        )}
        <button type="button" disabled={isBusy} onClick={() => void draft.saveOver()}>
          {theirs ? "Overwrite with mine" : "Recreate with my value"}
        </button>
        <button type="button" disabled={draft.phase.value !== "editing"} onClick={onDiscard}>
          {theirs ? "Keep theirs" : "Leave it deleted"}
        </button>
      </div>
    </div>
  );
}

export function Editor({ draft, onDiscard }: { draft: Draft; onDiscard: () => void }) {
  const field = useRef<HTMLTextAreaElement>(null);
  useGuard(draft);
  useEffect(() => field.current?.focus(), []);
  const hasConflict = draft.theirs.value !== undefined;
  const isBusy = draft.phase.value !== "editing";
  const canSave = isLive.value && !isBusy && !hasConflict && draft.isDirty.value;
  return (
    <>
      <KindChoice source={draft.source} />
      <textarea
        ref={field}
        class="mono"
        aria-label={`Value, as of revision ${count(draft.base.modRevision)}`}
        autocomplete="off"
        readOnly={isBusy}
        value={draft.text.value}
        onInput={(event) => (draft.text.value = event.currentTarget.value)}
        onKeyDown={(event) => {
          if (event.key === "Enter" && (event.ctrlKey || event.metaKey) && canSave) void draft.save();
        }}
      />
      <MessageField message={draft.message} />
      <Conflict draft={draft} onDiscard={onDiscard} />
      <Problem text={draft.phase.value === "unknown" ? UNKNOWN : draft.problem.value} />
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
          <button type="button" disabled={draft.phase.value === "saving"} onClick={onDiscard}>
            Discard
          </button>
        </div>
      )}
    </>
  );
}
