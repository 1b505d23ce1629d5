/** The dialog that previews a change to many keys, applies it as one changeset, and offers to undo it. */

import { useSignal } from "@preact/signals";
import type { ComponentChildren } from "preact";
import { useMemo } from "preact/hooks";

import { Dialog } from "../dialog.tsx";
import { plural } from "../format.ts";
import { useLeaveGuard } from "../leaving.ts";
import { MessageField } from "../message.tsx";
import { Problem } from "../problem.tsx";
import { disabledReason, isLive } from "../status.ts";
import { ChangeList, KeptList } from "./change_list.tsx";
import { summary, totalOf } from "./changes.ts";
import { Command } from "./command.tsx";
import { useOnce } from "./once.ts";
import { type Preview, type Previewer, type Result, usePreview } from "./preview.ts";
import { Recording } from "./recording.ts";
import { revertPreviewer } from "./revert.ts";
import { type TakeBack, takeBackIfRejected, takeBacks } from "./take_back.ts";
import { TakeBackNote, VerdictNotes } from "./verdict_notes.tsx";

const LEAVE = "Leaving stops this change halfway, without a report. Choose Stop first to see how to finish or undo it. Leave anyway?";

function Previewed({ preview: { counts, changes, kept = [], note, warning, isAtomic } }: { preview: Preview }) {
  const unlisted = totalOf(counts) - changes.length;
  return (
    <>
      <p role="status">
        <b>{totalOf(counts) ? `Preview: ${summary(counts)}.` : "There is nothing to change."}</b> {note}
      </p>
      {totalOf(counts) > 0 && !isAtomic && <p class="note">This takes several transactions, so other clients can see it partly applied.</p>}
      {warning && <p class="note">{warning}</p>}
      <KeptList kept={kept} />
      {changes.length > 0 && <ChangeList changes={changes} unlisted={unlisted} />}
    </>
  );
}

interface ReportProperties {
  recording: Recording;
  outcome: string;
  takeBack: TakeBack | null;
  onRevert: (changeset: number) => void;
}

function Report({ recording, outcome, takeBack, onRevert }: ReportProperties) {
  const written = summary(recording.written.value);
  if (!written && !recording.isUnconfirmed.value) return <p role="status">Nothing was changed.</p>;
  return (
    <>
      <p role="status">
        {outcome}: {written || "no write was confirmed"}.
        {recording.isUnconfirmed.value && " One more transaction may have been applied. Choose Continue to find out."}
      </p>
      {written && <VerdictNotes>{takeBack && <TakeBackNote result={takeBack} onRevert={onRevert} />}</VerdictNotes>}
    </>
  );
}

function UndoNote({ changesets }: { changesets: number[] }) {
  if (changesets.length > 1) {
    const numbers = [...changesets].reverse().join(", ");
    return <p class="note">This was recorded as several changesets. To undo it, revert them in this order: {numbers}.</p>;
  }
  return (
    <Command name="revert" words={[String(changesets[0])]}>
      This is changeset {changesets[0]!}. To undo it, also after this page is closed:
    </Command>
  );
}

interface Properties {
  title: string;
  /** The preview is made again when this function changes. */
  previewer: Previewer;
  isDanger?: boolean;
  /** Whether it stays even if an application rejects it. */
  isUndo?: boolean;
  /** The message that the node records if the user gives none. */
  defaultMessage?: string;
  onClose: () => void;
  /** Choices that change the preview. They end with the first write. */
  children?: ComponentChildren;
}

export function BulkChange({ title, previewer, isDanger = false, isUndo = false, defaultMessage, onClose, children }: Properties) {
  const attempt = useSignal(0);
  const { preview, problem, keysRead } = usePreview(previewer, attempt.value);
  const phase = useSignal<"asking" | "started" | Result>("asking");
  const reverted = useSignal(0);
  const takeBack = useSignal<TakeBack | null>(null);
  const once = useOnce();
  const recording = useMemo(() => new Recording(once), []);
  const resume = recording.resume.value;
  const isWriting = phase.value === "started" && !resume;
  useLeaveGuard(() => isWriting, LEAVE);
  const changesets = recording.changesets.value;
  if (reverted.value) return <Revert changeset={reverted.value} onClose={onClose} />;

  const apply = async (): Promise<void> => {
    if (phase.value !== "asking") return;
    phase.value = "started";
    once.isStopped.value = false;
    takeBacks.value = [];
    const result = await preview!.apply(recording);
    phase.value = result;
    const [changeset, ...others] = recording.changesets.value;
    if (changeset && !(others.length || isUndo || result.conflict)) takeBack.value = await takeBackIfRejected(changeset);
  };
  const previewAgain = (): void => {
    attempt.value += 1;
    phase.value = "asking";
  };
  const stop = (): void => void (once.isStopped.value = true); // the dialog stays open for the report

  const isAsking = phase.value === "asking";
  const result = typeof phase.value === "object" ? phase.value : null;
  const hasWritten = changesets.length > 0 || recording.isUnconfirmed.value;
  const isTakenBack = takeBack.value?.outcome === "takenBack";
  const canUndo = changesets.length > 0 && !isTakenBack;
  const outcome = isTakenBack ? "Taken back" : result && !result.conflict ? "Done" : "Stopped early";
  const revert = (changeset: number): void => void (reverted.value = changeset);
  const canApply = isAsking && preview !== undefined && totalOf(preview.counts) > 0;
  const live = { disabled: !isLive.value, title: disabledReason() };
  return (
    <Dialog title={title} isWide onClose={isWriting ? stop : onClose}>
      {isAsking && !hasWritten && children}
      {isAsking && hasWritten && <p>The earlier attempt stays applied: {summary(recording.written.value)}.</p>}
      {isAsking && preview && <Previewed preview={preview} />}
      {!preview && !problem && <p role="status">Comparing… {plural(keysRead, "key", "keys")} read.</p>}
      {isWriting && <p role="status">Writing… {plural(totalOf(recording.written.value), "key", "keys")} done.</p>}
      {!isAsking && !isWriting && <Report recording={recording} outcome={outcome} takeBack={takeBack.value} onRevert={revert} />}
      <KeptList kept={result?.kept ?? []} />
      <Problem text={problem ?? result?.conflict ?? result?.shortfall ?? once.note.value} />
      {canUndo && <UndoNote changesets={changesets} />}
      <div class="buttons pinned">
        {(canApply || resume) && !hasWritten && <MessageField message={recording.message} placeholder={defaultMessage} />}
        {canApply && (
          <button type="button" class={isDanger ? "danger" : "main"} {...live} onClick={() => void apply()}>
            {preview.button}
          </button>
        )}
        {resume && (
          <button type="button" {...live} onClick={() => resume()}>
            {hasWritten ? "Continue" : "Try again"}
          </button>
        )}
        {(problem ?? result?.conflict) && (
          <button type="button" onClick={previewAgain}>
            Preview again
          </button>
        )}
        {!isWriting && canUndo && changesets.length === 1 && (
          <button type="button" onClick={() => revert(changesets[0]!)}>
            Undo…
          </button>
        )}
        {isWriting ? (
          <button type="button" disabled={once.isStopped.value} onClick={stop}>
            {once.isStopped.value ? "Stopping…" : "Stop"}
          </button>
        ) : (
          <button type="button" onClick={onClose}>
            {canApply && !hasWritten ? "Cancel" : "Close"}
          </button>
        )}
      </div>
    </Dialog>
  );
}

export function Revert({ changeset, onClose }: { changeset: number; onClose: () => void }) {
  const previewer = useMemo(() => revertPreviewer(changeset), [changeset]);
  return <BulkChange title={`Revert changeset ${changeset}`} previewer={previewer} isUndo defaultMessage={`revert ${changeset}`} onClose={onClose} />;
}

export function RevertButton({ onClick }: { onClick: () => void }) {
  return (
    <button type="button" class="link" disabled={!isLive.value} title={disabledReason()} onClick={onClick}>
      Revert…
    </button>
  );
}
