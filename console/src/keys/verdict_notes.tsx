/** Shows whether applications accept their settings. */

import { count, folderName, visible, visibleValue } from "../format.ts";
import { below, may } from "../session.ts";
import { Command } from "./command.tsx";
import { rollbackWords } from "./commands.ts";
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
  onFind?: ((note: Note) => void) | undefined;
}

function VerdictNote({ note, onFind }: Properties & { note: Note }) {
  const { state, verdict, remarks } = note;
  const isRejected = state === "rejected";
  const isWarning = state === "silent" || remarks.length > 0;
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
      {onFind && isRejected && may("read", below(verdict.prefix)) && (
        <button type="button" onClick={() => onFind(note)}>
          Find the change…
        </button>
      )}
    </div>
  );
}

/** The rollback that ends a rejection, and each other change that the workers then take. */
export function RemedyNote({ note: { name, remedy, verdict } }: { note: Note }) {
  if (!remedy || !may("both", below(remedy.prefix || verdict.prefix))) return null;
  const kept = remedy.kept.map(({ key, change }) => `${visible(key)} (${change})`).join(", ");
  return (
    <Command name="rollback" words={rollbackWords(remedy.prefix, verdict.validRevision, remedy.keys)}>
      The settings were last valid at revision {count(verdict.validRevision)}.{" "}
      {kept && `Once they are valid again, ${visible(name)} also takes these changes, so first revert any that was a mistake: ${kept}. `}
      Revert the rejected change below, or run:
    </Command>
  );
}

export function VerdictNotes({ onFind }: Properties) {
  const { notes = [], problem } = report.value ?? {};
  if (problem) return <p class="note">{problem}</p>;
  if (!notes.length) return null;
  return (
    <div class="verdicts" role="group" aria-label="Verdicts of applications" tabIndex={0}>
      {notes.map((note, index) => (
        <VerdictNote key={index} note={note} onFind={onFind} />
      ))}
    </div>
  );
}
