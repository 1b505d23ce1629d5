/** Shows whether applications accept their settings. */

import { count, folderName, visible, visibleValue } from "../format.ts";
import { below, may } from "../session.ts";
import { isLive } from "../status.ts";
import { type TakeBack, takeBack } from "./take_back.ts";
import { type ListedChangeset, type Note, overlap, report } from "./verdicts.ts";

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
  /** The open folder. A take-back elsewhere is not shown. */
  folder?: string | undefined;
  onFind?: ((note: Note) => void) | undefined;
  onRevert?: ((changeset: number) => void) | undefined;
}

function Remarks({ note }: { note: Note }) {
  return (
    <>
      {note.remarks.map((text, index) => (
        <p key={index} class="mono">
          {visibleValue(text)}
        </p>
      ))}
    </>
  );
}

function described({ number, keys, keyCount, user, message }: ListedChangeset): string {
  const more = keyCount > keys.length ? ` and ${count(keyCount - keys.length)} more` : "";
  const origin = [user && ` by ${visible(user)}`, message && ` (${visibleValue(message)})`].join("");
  return `Changeset ${count(number)}${origin} changed ${keys.map(visible).join(", ")}${more}.`;
}

function VerdictNote({ note, onFind, onRevert }: Properties & { note: Note }) {
  const { state, verdict, remarks } = note;
  const isRejected = state === "rejected";
  const isWarning = state === "silent" || remarks.length > 0;
  const changesets = isRejected ? (verdict.changesets ?? []) : []; // A node of an older release lists none.
  return (
    <div class={`note ${isRejected ? "failed" : isWarning ? "warning" : state}`} role={isRejected ? "alert" : "status"}>
      <div>
        <p>{headline(note)}</p>
        <Remarks note={note} />
        {changesets.map((changeset) => (
          <p key={changeset.number}>
            {described(changeset)}{" "}
            {onRevert && may("both", below(verdict.prefix)) && (
              <button type="button" class="link" disabled={!isLive.value} onClick={() => onRevert(changeset.number)}>
                Revert {count(changeset.number)}…
              </button>
            )}
          </p>
        ))}
      </div>
      {onFind && isRejected && !verdict.hasAllChangesets && may("read", below(verdict.prefix)) && (
        <button type="button" onClick={() => onFind(note)}>
          Find the change…
        </button>
      )}
    </div>
  );
}

function TakeBackNote({ result: { rejections, revert, problem }, onRevert }: Properties & { result: TakeBack }) {
  const names = rejections.map(({ name }) => visible(name)).join(", ");
  return (
    <div class="note failed" role="alert">
      <div>
        <p>{problem ? `Your change could not be taken back, although ${names} rejected it. ${problem}` : `Your change was taken back, because ${names} rejected it.`}</p>
        {rejections.map((note, index) => (
          <Remarks key={index} note={note} />
        ))}
      </div>
      {onRevert && !problem && (
        <button type="button" onClick={() => onRevert(revert)}>
          Apply it anyway…
        </button>
      )}
    </div>
  );
}

export function VerdictNotes({ folder = "", onFind, onRevert }: Properties) {
  const { notes = [], problem } = report.value ?? {};
  const result = takeBack.value && overlap(takeBack.value.written.prefix, folder) ? takeBack.value : null;
  if (!(notes.length || result || problem)) return null;
  return (
    <div class="verdicts" role="group" aria-label="Verdicts of applications" tabIndex={0}>
      {result && <TakeBackNote result={result} onRevert={onRevert} />}
      {problem && <p class="note">{problem}</p>}
      {notes.map((note, index) => (
        <VerdictNote key={index} note={note} onFind={onFind} onRevert={onRevert} />
      ))}
    </div>
  );
}
