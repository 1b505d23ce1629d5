/** The dialog that previews a change to many keys, applies it as one changeset, and offers to undo it. */

import { useSignal } from "@preact/signals";
import type { ComponentChildren } from "preact";
import { useMemo } from "preact/hooks";

import { Dialog } from "../dialog.tsx";
import { plural, visible } from "../format.ts";
import { useLeaveGuard } from "../leaving.ts";
import { MessageField } from "../message.tsx";
import { Problem } from "../problem.tsx";
import { disabledReason, isLive } from "../status.ts";
import { ChangeList, KeptList } from "./change_list.tsx";
import { summary, totalOf } from "./changes.ts";
import { CheckNote, IfSlow, Refused, waitingText } from "./check_notes.tsx";
import { Command } from "./command.tsx";
import { RolloutNote } from "./mirror_notes.tsx";
import { checkersOf } from "./mirrors.ts";
import { useOnce } from "./once.ts";
import { type Preview, type Previewer, type Result, usePreview } from "./preview.ts";
import { Recording } from "./recording.ts";
import { revertPreviewer } from "./revert.ts";
import { isRefused } from "./whole_check.ts";

const LEAVE = "Leaving stops this change halfway, without a report. Choose Stop first to see how to finish or undo it. Leave anyway?";

function Previewed({ preview: { counts, changes, kept = [], note, warning, isAtomic, check } }: { preview: Preview }) {
  const unlisted = totalOf(counts) - changes.length;
  return (
    <>
      <p role="status">
        <b>{totalOf(counts) ? `Preview: ${summary(counts)}.` : "There is nothing to change."}</b> {note}
      </p>
      {check && <CheckNote check={check} />}
      {totalOf(counts) > 0 && !isAtomic && <p class="note">This takes several transactions, so other clients can see it partly applied.</p>}
      {warning && <p class="note">{warning}</p>}
      <KeptList kept={kept} />
      {changes.length > 0 && <ChangeList changes={changes} unlisted={unlisted} />}
    </>
  );
}

function Report({ recording, outcome }: { recording: Recording; outcome: string }) {
  const written = summary(recording.written.value);
  if (!written && !recording.isUnconfirmed.value) return <p role="status">Nothing was changed.</p>;
  return (
    <>
      <p role="status">
        {outcome}: {written || "no write was confirmed"}.
        {recording.isUnconfirmed.value && " One more transaction may have been applied. Choose Continue to find out."}
      </p>
      {recording.receipt.value.followers.length > 0 && <RolloutNote receipt={recording.receipt.value} />}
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
  /** The message that the node records if the user gives none. */
  defaultMessage?: string;
  onClose: () => void;
  /** Choices that change the preview. They end with the first write. */
  children?: ComponentChildren;
}

export function BulkChange({ title, previewer, isDanger = false, defaultMessage, onClose, children }: Properties) {
  const attempt = useSignal(0);
  const { preview, problem, keysRead } = usePreview(previewer, attempt.value);
  const phase = useSignal<"asking" | "started" | Result>("asking");
  const reverted = useSignal(0);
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
    const { check, isAtomic, operations } = preview!;
    recording.mode = isRefused(check) ? "skip" : "wait";
    if (operations && !isAtomic) await recording.checkFirst(operations); // The preview may be old.
    phase.value = await preview!.apply(recording);
  };
  const previewAgain = (): void => {
    attempt.value += 1;
    phase.value = "asking";
  };
  const resumeAnyway = (): void => {
    recording.mode = "skip";
    resume!();
  };
  const stop = (): void => void (once.isStopped.value = true); // the dialog stays open for the report

  const isAsking = phase.value === "asking";
  const result = typeof phase.value === "object" ? phase.value : null;
  const hasWritten = changesets.length > 0 || recording.isUnconfirmed.value;
  const canUndo = changesets.length > 0;
  const outcome = result && !result.conflict ? "Done" : "Stopped early";
  const refusal = resume && once.refusal.value;
  const isPreviewRefused = isAsking && isRefused(preview?.check);
  const canApply = isAsking && preview !== undefined && totalOf(preview.counts) > 0;
  const live = { disabled: !isLive.value, title: disabledReason() };
  return (
    <Dialog title={title} isWide onClose={isWriting ? stop : onClose}>
      {isAsking && !hasWritten && children}
      {isAsking && hasWritten && <p>The earlier attempt stays applied: {summary(recording.written.value)}.</p>}
      {isAsking && preview && <Previewed preview={preview} />}
      {!preview && !problem && <p role="status">Comparing… {plural(keysRead, "key", "keys")} read.</p>}
      {!preview && !problem && checkersOf().length > 0 && <IfSlow>The preview also waits for the check by {checkersOf().map(visible).join(", ")}.</IfSlow>}
      {isWriting && <p role="status">Writing… {plural(totalOf(recording.written.value), "key", "keys")} done.</p>}
      {isWriting && !hasWritten && recording.mode === "wait" && <IfSlow>Not confirmed yet. {waitingText()}</IfSlow>}
      {!isAsking && !isWriting && <Report recording={recording} outcome={outcome} />}
      {refusal && <Refused report={refusal} isUnconfirmed={recording.isUnconfirmed.value} label={`${preview!.button} anyway`} onAnyway={resumeAnyway} />}
      <KeptList kept={result?.kept ?? []} />
      <Problem text={problem ?? result?.conflict ?? result?.shortfall ?? once.note.value} />
      {canUndo && <UndoNote changesets={changesets} />}
      <div class="buttons pinned">
        {(canApply || resume) && !hasWritten && <MessageField message={recording.message} placeholder={defaultMessage} />}
        {canApply && (
          <button type="button" class={isDanger || isPreviewRefused ? "danger" : "main"} {...live} onClick={() => void apply()}>
            {preview.button}
            {isPreviewRefused && " anyway"}
          </button>
        )}
        {resume && (
          <button type="button" {...live} onClick={() => resume()}>
            {hasWritten ? "Continue" : "Try again"}
          </button>
        )}
        {(problem || result?.conflict || isPreviewRefused) && (
          <button type="button" onClick={previewAgain}>
            Preview again
          </button>
        )}
        {!isWriting && canUndo && changesets.length === 1 && (
          <button type="button" onClick={() => (reverted.value = changesets[0]!)}>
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
  return <BulkChange title={`Revert changeset ${changeset}`} previewer={previewer} defaultMessage={`revert ${changeset}`} onClose={onClose} />;
}

export function RevertButton({ onClick }: { onClick: () => void }) {
  return (
    <button type="button" class="link" disabled={!isLive.value} title={disabledReason()} onClick={onClick}>
      Revert…
    </button>
  );
}
