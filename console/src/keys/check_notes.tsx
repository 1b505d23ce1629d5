/** Shows that a write waits for its check, and what applications have said. */

import { useSignal } from "@preact/signals";
import type { ComponentChildren } from "preact";
import { useEffect, useMemo, useRef } from "preact/hooks";

import { visible, visibleValue } from "../format.ts";
import { disabledReason, isLive } from "../status.ts";
import { type ApplicationResult, CHECK_S_MAX, type CheckReport, type CheckState, type Remark } from "./checks.ts";
import type { Write } from "./item.ts";
import { checkersOf, folderMirrors } from "./mirrors.ts";
import type { Once } from "./once.ts";
import type { WholeCheck } from "./whole_check.ts";

/** A shorter wait is not explained. */
const SLOW_MS = 600;
const WARNINGS_SHOWN = 3;

/** Explain why the write of a key, or else of keys in the open folder, has no response yet. */
export function waitingText(change?: Write): string {
  const names = (change?.checkers.length ? change.checkers : checkersOf(change?.key)).map(visible).join(", ");
  return names ? `It is stored only after the check by ${names}, which may take up to ${CHECK_S_MAX} s.` : "Waiting for the node's response.";
}

export function IfSlow({ children }: { children: ComponentChildren }) {
  const isSlow = useSignal(false);
  useEffect(() => {
    const timer = setTimeout(() => (isSlow.value = true), SLOW_MS);
    return () => clearTimeout(timer);
  }, []);
  return isSlow.value ? <p class="waiting" role="status">{children}</p> : null;
}

export function remarkText({ key, text }: Remark) {
  return (
    <>
      <bdi class="mono">{visible(key)}</bdi>
      {key && ": "}
      <bdi>{visibleValue(text)}</bdi>
    </>
  );
}

export const remarkLines = (remarks: Remark[] = []) => remarks.map((remark, index) => <p key={index}>{remarkText(remark)}</p>);

export function Warnings({ warnings = [] }: { warnings: Remark[] | undefined }) {
  return (
    <>
      {warnings.slice(0, WARNINGS_SHOWN).map((warning, index) => (
        <p key={index} class="muted">
          Warning about {remarkText(warning)}
        </p>
      ))}
      {warnings.length > WARNINGS_SHOWN && <p class="muted">There are more warnings.</p>}
    </>
  );
}

const SAYS: Record<CheckState, string> = {
  refused: "rejects this change.",
  invalid: "finds its settings invalid, with and without this change.",
  unchecked: "has not checked this change: it has not answered in time, cannot check it, or cannot be asked.",
  accepted: "accepts this change.",
  skipped: "was not asked.",
};

function Says({ result: { state, name, host, problems, warnings } }: { result: ApplicationResult }) {
  const isAbsent = state === "unchecked" && folderMirrors.value?.absent.includes(name);
  return (
    <>
      <p>
        <bdi>{visible(name)}</bdi>
        {host && state === "refused" && <> on <bdi>{visible(host)}</bdi></>} {isAbsent ? "has not checked this change: none of its instances is connected." : SAYS[state]}
      </p>
      {remarkLines(problems)}
      <Warnings warnings={warnings} />
    </>
  );
}

export const refusalLines = ({ applications = [] }: CheckReport) =>
  applications.filter(({ state }) => state === "refused").map((result, index) => <Says key={index} result={result} />);

/** Show what applications say about a previewed change. */
export function CheckNote({ check }: { check: WholeCheck }) {
  if (check === "tooLarge") return <p class="note">This change is too large to be checked, so no application is asked before it is stored.</p>;
  if (check === "notAsked") return <p class="muted">No application was asked about this change as a whole.</p>;
  const { state, applications = [] } = check;
  if (!applications.length) return null;
  const isCalm = applications.every((one) => one.state === "accepted" && !one.warnings?.length);
  return (
    <div class={`note lines ${state === "refused" ? "failed" : isCalm ? "calm" : ""}`} role="status">
      {applications.map((result, index) => (
        <Says key={index} result={result} />
      ))}
    </div>
  );
}

interface RefusedProperties {
  report: CheckReport;
  /** Whether an earlier attempt may have been applied. */
  isUnconfirmed: boolean;
  /** The button that stores the change without a check. */
  label: string;
  onAnyway: () => void;
  /** The contents of the form. Once they change, the refusal is about another change, and offers nothing. */
  inputs?: unknown[];
}

export function Refused({ report, isUnconfirmed, label, onAnyway, inputs = [] }: RefusedProperties) {
  const element = useRef<HTMLDivElement>(null);
  useEffect(() => void element.current?.scrollIntoView({ block: "nearest" }), []);
  const refusedInputs = useMemo(() => inputs, [report]);
  const isCurrent = inputs.every((input, index) => input === refusedInputs[index]);
  return (
    <div ref={element} class="note lines failed refused" role="alert">
      <strong>{isUnconfirmed ? "An earlier attempt may have been stored." : isCurrent ? "Not stored." : "Your last attempt was not stored."}</strong>
      {refusalLines(report)}
      {isCurrent && (
        <button type="button" class="danger" disabled={!isLive.value} title={disabledReason()} onClick={onAnyway}>
          {label}
        </button>
      )}
    </div>
  );
}

/** Show the wait of a form's write to one key, or its refusal. */
export function WriteCheck({ once, ...rest }: { once: Once } & Omit<RefusedProperties, "report" | "isUnconfirmed">) {
  const pending = once.pending.value;
  const report = once.refusal.value;
  if (pending && !once.note.value) return <IfSlow>Not confirmed yet. {pending.mode === "wait" && waitingText(pending)}</IfSlow>;
  return report && <Refused report={report} isUnconfirmed={once.isUnconfirmed} {...rest} />;
}
