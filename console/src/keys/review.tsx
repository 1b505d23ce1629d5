/** The dialog that previews a plan, applies it after confirmation, and offers to undo it. */

import { useSignal } from "@preact/signals";
import type { ComponentChildren } from "preact";
import { useEffect, useMemo } from "preact/hooks";

import { Dialog } from "../dialog.tsx";
import { count, folderName, plural, visible } from "../format.ts";
import { Problem } from "../problem.tsx";
import { disabledReason, isLive } from "../status.ts";
import { failure } from "../texts.ts";
import { ChangeList } from "./change_list.tsx";
import { type KeyChange, type Plan, PlanError, summary } from "./change_set.ts";
import { useOnce } from "./once.ts";
import { apply, type Planner, type Result, rollbackPlanner, writesPlanner } from "./plans.ts";
import { VerdictNotes } from "./verdict_notes.tsx";
import type { Note } from "./verdicts.ts";

const CONFLICT = "Another client has written or deleted keys since the preview.";
const STOP = "The last write may still be applied. Stop, and check the folder's history afterwards?";

interface Preview {
  planner: Planner;
  attempt: number;
  keysRead: number;
  plan?: Plan;
  problem?: string;
}

/** Run a planner. The result of an earlier planner or attempt is never returned. */
function usePreview(planner: Planner, attempt: number): Preview {
  const empty = { planner, attempt, keysRead: 0 };
  const preview = useSignal<Preview>(empty);
  useEffect(() => {
    const outdated = new AbortController();
    const update = (fields: Partial<Preview>): void => {
      if (!outdated.signal.aborted) preview.value = { ...preview.value, ...fields };
    };
    preview.value = empty;
    planner(outdated.signal, (keys) => update({ keysRead: preview.value.keysRead + keys })).then(
      (plan) => update({ plan }),
      (error: unknown) => update({ problem: error instanceof PlanError ? error.message : failure(error) }),
    );
    return () => outdated.abort();
  }, [planner, attempt]);
  return preview.value.planner === planner && preview.value.attempt === attempt ? preview.value : empty;
}

function Planned({ plan, changes }: { plan: Plan; changes: KeyChange[] }) {
  const parts = plan.transactions.length;
  return (
    <>
      <p role="status">
        <b>{parts ? `Preview: ${summary(changes)}.` : "There is nothing to change."}</b> {plan.notes.join(" ")}
      </p>
      {parts > 1 && <p class="note">This takes {count(parts)} transactions, so other clients can see it partly applied.</p>}
      {parts > 0 && <ChangeList changes={changes} />}
    </>
  );
}

interface Properties {
  title: string;
  button: string;
  /** The preview is made again when this function changes. */
  planner: Planner;
  onClose: () => void;
  /** Options, which are shown until the user confirms. */
  children?: ComponentChildren;
}

export function Review({ title, button, planner, onClose, children }: Properties) {
  const attempt = useSignal(0);
  const { plan, problem, keysRead } = usePreview(planner, attempt.value);
  const changes = useMemo(() => plan?.transactions.flatMap((one) => one.changes) ?? [], [plan]);
  const phase = useSignal<"asking" | "writing" | Result>("asking");
  /** The changes of all attempts so far. `revision` changes whenever this list grows. */
  const applied = useSignal<KeyChange[]>([]).value;
  const revision = useSignal(0);
  const undo = useSignal<Planner | null>(null);
  const once = useOnce();
  if (undo.value) return <Review title="Undo these changes" button="Undo" planner={undo.value} onClose={onClose} />;

  const write = async (): Promise<void> => {
    if (phase.value !== "asking") return;
    phase.value = "writing";
    phase.value = await apply(plan!, once, (some, at) => {
      applied.push(...some);
      revision.value = at;
    });
  };
  const previewAgain = (): void => {
    once.note.value = "";
    attempt.value += 1;
    phase.value = "asking";
  };
  const previewUndo = (): void => {
    undo.value = writesPlanner(new Map(applied.map(({ key, before }) => [key, before])));
  };
  const close = (): void => {
    if (phase.value !== "writing" || confirm(STOP)) onClose();
  };

  const isAsking = phase.value === "asking";
  const isOver = !isAsking && phase.value !== "writing";
  const hasWritten = revision.value > 0;
  const canRepeat = problem !== undefined || (isOver && phase.value !== "done");
  return (
    <Dialog title={title} isWide onClose={close}>
      {isAsking && children}
      {isAsking && plan && <Planned plan={plan} changes={changes} />}
      {!plan && !problem && <p role="status">Comparing… {plural(keysRead, "key", "keys")} read.</p>}
      {phase.value === "writing" && <p role="status">Writing… {plural(applied.length, "key", "keys")} done.</p>}
      {isOver && hasWritten && (
        <>
          <p role="status">
            {phase.value === "done" ? "Done" : "Stopped early"} at revision {count(revision.value)}: {summary(applied)}.
          </p>
          <VerdictNotes />
        </>
      )}
      {phase.value === "conflict" && <Problem text={`${CONFLICT} Nothing ${hasWritten ? "else " : ""}was changed.`} />}
      <Problem text={problem ?? once.note.value} />
      <div class="buttons pinned">
        {isAsking && changes.length > 0 && (
          <button type="button" class="main" disabled={!isLive.value} title={disabledReason()} onClick={() => void write()}>
            {button}
          </button>
        )}
        {canRepeat && (
          <button type="button" onClick={previewAgain}>
            Preview again
          </button>
        )}
        {isOver && hasWritten && (
          <button type="button" onClick={previewUndo}>
            Undo…
          </button>
        )}
        <button type="button" onClick={close}>
          {isOver ? "Close" : "Cancel"}
        </button>
      </div>
    </Dialog>
  );
}

interface RollbackProperties {
  prefix: string;
  revision: number;
  /** The keys to roll back, instead of the whole folder. */
  only?: string[] | undefined;
  onClose: () => void;
  children?: ComponentChildren;
}

export function Rollback({ prefix, revision, only, onClose, children }: RollbackProperties) {
  const planner = useMemo(() => rollbackPlanner(prefix, revision, only), [prefix, revision, only]);
  const what = only ? `${plural(only.length, "key", "keys")} in ${folderName(prefix)}` : folderName(prefix);
  const title = `Roll back ${what} to revision ${count(revision)}`;
  return (
    <Review title={title} button="Roll back" planner={planner} onClose={onClose}>
      {children}
    </Review>
  );
}

/** The rollback that ends a rejection, and each other change that the workers then take. */
export function RemedyReview({ note, onClose }: { note: Note; onClose: () => void }) {
  const { prefix, keys, kept } = note.remedy!;
  const only = keys.length ? keys : undefined;
  return (
    <Rollback prefix={prefix || note.verdict.prefix} revision={note.verdict.validRevision} only={only} onClose={onClose}>
      {kept.length > 0 && (
        <div class="note warning kept">
          <p>After this rollback, {visible(note.name)} also takes these changes:</p>
          <ul>
            {kept.map(({ key, change }) => (
              <li key={key}>
                <bdi class="mono">{visible(key)}</bdi> ({change})
              </li>
            ))}
          </ul>
          <p>
            If one of these changes is part of the accident, first roll that key back to revision{" "}
            {count(note.verdict.validRevision)}.
          </p>
        </div>
      )}
    </Rollback>
  );
}
