/** The dialog that previews a plan, applies it after confirmation, and offers to undo it. */

import { useSignal } from "@preact/signals";
import type { ComponentChildren } from "preact";
import { useEffect, useMemo } from "preact/hooks";

import { Dialog } from "../dialog.tsx";
import { count, folderName, plural, visible } from "../format.ts";
import { Problem } from "../problem.tsx";
import { disabledReason, isLive } from "../status.ts";
import { failure } from "../texts.ts";
import { StopButton, UndoCommand, useLeaveGuard } from "./bulk.tsx";
import { ChangeList } from "./change_list.tsx";
import { type KeyChange, type Plan, PlanError, summary } from "./change_set.ts";
import { useOnce } from "./once.ts";
import { apply, type Planner, type Result, rollbackPlanner, undoPlanner } from "./plans.ts";
import { Recording } from "./recording.ts";
import { VerdictNotes } from "./verdict_notes.tsx";
import type { Note } from "./verdicts.ts";

const CONFLICT = "Another client has written or deleted keys since the preview.";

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
    </>
  );
}

interface Properties {
  title: string;
  button: string;
  /** The preview is made again when this function changes. */
  planner: Planner;
  onClose: () => void;
  /** Choices that change the plan. They end with the first write, so that one command undoes all attempts. */
  options?: ComponentChildren;
  /** Notes, which are shown until the user confirms. */
  children?: ComponentChildren;
}

/** What all attempts of one dialog have written. */
interface Run {
  /** The revision of the plan from which the first write was sent. */
  start: number;
  applied: KeyChange[];
  /** The revision of the last confirmed write, or 0. */
  revision: number;
  /** The changes of the transactions that may have been applied. */
  unconfirmed: KeyChange[];
}

const changesOf = (plan: Plan | undefined): KeyChange[] => plan?.transactions.flatMap((one) => one.changes) ?? [];
const mayHaveWritten = (run: Run | null): run is Run => run !== null && run.applied.length + run.unconfirmed.length > 0;

function Report({ run, end, button }: { run: Run; end: Result["end"]; button: string }) {
  const confirmed = run.revision ? ` at revision ${count(run.revision)}: ${summary(run.applied)}` : ", before any write was confirmed";
  return (
    <>
      <p role="status">
        {end === "done" ? "Done" : "Stopped early"}
        {confirmed}.{run.unconfirmed.length > 0 && ` Possibly applied too: ${summary(run.unconfirmed)}.`}
      </p>
      {end !== "done" && (
        <p>
          To finish it, choose <i>Preview again</i>, and then <i>{button}</i>.
        </p>
      )}
      {run.revision > 0 && <VerdictNotes />}
    </>
  );
}

export function Review({ title, button, planner, onClose, options, children }: Properties) {
  const attempt = useSignal(0);
  const { plan, problem, keysRead } = usePreview(planner, attempt.value);
  const changes = useMemo(() => changesOf(plan), [plan]);
  const phase = useSignal<"asking" | "writing" | Result["end"]>("asking");
  const run = useSignal<Run | null>(null);
  const undo = useSignal<Planner | null>(null);
  const once = useOnce();
  const recording = useMemo(() => new Recording(), []);
  const written = mayHaveWritten(run.value) ? run.value : null;
  useLeaveGuard(phase.value === "writing");
  if (undo.value) return <Review title="Undo these changes" button="Undo" planner={undo.value} onClose={onClose} />;

  const write = async (): Promise<void> => {
    if (phase.value !== "asking") return;
    phase.value = "writing";
    once.isStopped.value = false;
    let progress: Run = written ?? { start: plan!.revision, applied: [], revision: 0, unconfirmed: [] };
    const result = await apply(plan!, once, recording, (some, revision) => {
      progress.applied.push(...some);
      progress = { ...progress, revision };
      run.value = progress;
    });
    // This attempt has planned the keys again that an earlier, unconfirmed write did not change.
    const planned = new Set(changes.map(({ key }) => key));
    const earlier = progress.unconfirmed.filter(({ key }) => result.end !== "done" || !planned.has(key));
    run.value = { ...progress, unconfirmed: [...earlier, ...result.unconfirmed] };
    phase.value = result.end;
  };
  const previewAgain = (): void => {
    once.note.value = "";
    attempt.value += 1;
    phase.value = "asking";
  };
  const close = (): void => {
    if (phase.value === "writing") once.isStopped.value = true; // the dialog stays open for the report
    else onClose();
  };

  const isAsking = phase.value === "asking";
  const isWriting = phase.value === "writing";
  const end = phase.value === "asking" || phase.value === "writing" ? null : phase.value;
  const canRepeat = problem !== undefined || (end !== null && end !== "done");
  return (
    <Dialog title={title} isWide onClose={close}>
      {isAsking && !written && options}
      {isAsking && children}
      {isAsking && written && <p>The earlier attempt stays applied: {summary(written.applied) || "no write was confirmed"}.</p>}
      {isAsking && plan && <Planned plan={plan} changes={changes} />}
      {!plan && !problem && <p role="status">Comparing… {plural(keysRead, "key", "keys")} read.</p>}
      {isWriting && <p role="status">Writing… {plural(written?.applied.length ?? 0, "key", "keys")} done.</p>}
      {end && written && <Report run={written} end={end} button={button} />}
      {end === "stopped" && !written && <p role="status">Nothing was changed.</p>}
      {end === "conflict" && <Problem text={`${CONFLICT} Nothing ${written ? "else " : ""}was changed.`} />}
      <Problem text={problem ?? once.note.value} />
      {written && <UndoCommand recording={recording} revision={written.start} />}
      {isAsking && changes.length > 0 && <ChangeList changes={changes} />}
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
        {!isWriting && written && (
          <button type="button" onClick={() => (undo.value = undoPlanner([...written.applied, ...written.unconfirmed]))}>
            Undo…
          </button>
        )}
        {isWriting ? (
          <StopButton once={once} />
        ) : (
          <button type="button" onClick={onClose}>
            {end || written ? "Close" : "Cancel"}
          </button>
        )}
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
            If one of these changes was a mistake, first roll that key back to revision{" "}
            {count(note.verdict.validRevision)}.
          </p>
        </div>
      )}
    </Rollback>
  );
}
