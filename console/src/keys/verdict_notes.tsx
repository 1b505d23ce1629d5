/** Shows whether applications accept their settings. */

import { count, folderName, visible, visibleValue } from "../format.ts";
import { below, may } from "../session.ts";
import { type Note, report } from "./verdicts.ts";

function headline(note: Note): string {
  const { state, verdict } = note;
  const name = visible(note.name);
  const settings = `${folderName(verdict.prefix)} at revision ${count(verdict.revision)}`;
  switch (state) {
    case "accepted":
      return `${name} accepts ${settings}.`;
    case "rejected":
      return `${name} rejects ${settings}. It ignores later changes until this is fixed.`;
    case "waiting":
      return `Waiting for the verdict of ${name}…`;
    case "silent":
      return `${name} has given no verdict on this change. It may not be running.`;
  }
}

interface Properties {
  onRollback?: ((note: Note) => void) | undefined;
}

function VerdictNote({ note, onRollback }: Properties & { note: Note }) {
  const { state, verdict, remarks, remedy } = note;
  const isRejected = state === "rejected";
  const isWarning = state === "silent" || remarks.length > 0;
  const canRollBack = remedy !== null && may("both", below(remedy.prefix || verdict.prefix));
  return (
    <div class={`note ${isRejected ? "failed" : isWarning ? "warning" : state}`} role={isRejected ? "alert" : "status"}>
      <div>
        <p>{headline(note)}</p>
        {remarks.map((text, index) => (
          <p key={index} class="mono">
            {visibleValue(text)}
          </p>
        ))}
      </div>
      {onRollback && canRollBack && (
        <button type="button" onClick={() => onRollback(note)}>
          Roll back…
        </button>
      )}
    </div>
  );
}

export function VerdictNotes({ onRollback }: Properties) {
  const { notes = [], problem } = report.value ?? {};
  if (problem) return <p class="note">{problem}</p>;
  if (!notes.length) return null;
  return (
    <div class="verdicts" role="group" aria-label="Verdicts of applications" tabIndex={0}>
      {notes.map((note, index) => (
        <VerdictNote key={index} note={note} onRollback={onRollback} />
      ))}
    </div>
  );
}
