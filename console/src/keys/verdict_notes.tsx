/** Shows whether applications accept their settings. */

import type { ComponentChildren } from "preact";

import { count, folderName, visible, visibleValue } from "../format.ts";
import { below, may } from "../session.ts";
import { isLive } from "../status.ts";
import type { TakeBack } from "./take_back.ts";
import { type ListedChangeset, type Note, report } from "./verdicts.ts";

function headline(note: Note): string {
  const { state, verdict } = note;
  const name = visible(note.name);
  const settings = `${folderName(verdict.prefix)} at revision ${verdict.revision}`;
  switch (state) {
    case "accepted":
      return `${name} accepts ${settings}.`;
    case "rejected":
      return `${name} rejects ${settings}. It ignores later changes until this is fixed.`;
    case "waiting":
      return verdict.isConnected ? `${name} is validating this change… Keep this tab open until its verdict.` : `Waiting for the verdict of ${name}…`;
    case "unchecked":
      return `${name} cannot check ${folderName(verdict.prefix)}, and ignores changes until its check works. See its log.`;
    case "silent":
      return `${name} has given no verdict on this change. ${verdict.isConnected ? "It is still connected." : "It may not be running."}`;
  }
}

interface Properties {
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
  return `Changeset ${number}${origin} changed ${keys.map(visible).join(", ")}${more}.`;
}

function VerdictNote({ note, onFind, onRevert }: Properties & { note: Note }) {
  const { state, verdict, remarks } = note;
  const isRejected = state === "rejected";
  const isWarning = state === "silent" || state === "unchecked" || remarks.length > 0;
  const changesets = isRejected ? verdict.changesets : [];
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
                Revert {changeset.number}…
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

function takeBackHeadline({ outcome, rejections }: TakeBack): string {
  const names = rejections.map(({ name }) => visible(name)).join(", ");
  switch (outcome) {
    case "takenBack":
      return `Your change was taken back, because ${names} rejected it.`;
    case "stays":
      return `Your change stays, although ${names} rejected it.`;
    case "incomplete":
      return `Your change was taken back only in part, after ${names} rejected it.`;
    case "unknown":
      return `Your change may not have been taken back, although ${names} rejected it.`;
    case "noVerdict":
      return `Your change stays, but ${names ? `${names} gave no verdict in time` : "the verdicts of applications could not be read"}. A later rejection takes nothing back.`;
  }
}

interface TakeBackProperties {
  result: TakeBack;
  onRevert: (changeset: number) => void;
  onDismiss?: () => void;
}

export function TakeBackNote({ result, onRevert, onDismiss }: TakeBackProperties) {
  const { outcome, rejected, rejections, revert, detail } = result;
  const isTakenBack = outcome === "takenBack";
  return (
    <div class="note failed" role="alert">
      <div>
        <p>
          {takeBackHeadline(result)} {detail}
        </p>
        {rejections.map((note, index) => (
          <Remarks key={index} note={note} />
        ))}
      </div>
      {(revert > 0 || !isTakenBack) && (
        <button type="button" disabled={!isLive.value} onClick={() => onRevert(isTakenBack ? revert : rejected)}>
          {isTakenBack ? "Apply it anyway…" : "Revert it…"}
        </button>
      )}
      {onDismiss && (
        <button type="button" onClick={onDismiss}>
          Dismiss
        </button>
      )}
    </div>
  );
}

/** `children` are shown above the notes. */
export function VerdictNotes({ onFind, onRevert, children }: Properties & { children?: ComponentChildren }) {
  const { notes = [], problem } = report.value ?? {};
  if (!(notes.length || children || problem)) return null;
  return (
    <div class="verdicts" role="group" aria-label="Verdicts of applications" tabIndex={0}>
      {children}
      {problem && <p class="note">{problem}</p>}
      {notes.map((note, index) => (
        <VerdictNote key={index} note={note} onFind={onFind} onRevert={onRevert} />
      ))}
    </div>
  );
}
