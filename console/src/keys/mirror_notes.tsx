/** Shows where settings are in force. Names, hosts, files and reasons are text that mirrors report. */

import type { ComponentChildren } from "preact";

import { count, visible, visibleValue } from "../format.ts";
import { remarkText, Warnings } from "./check_notes.tsx";
import type { Receipt } from "./checks.ts";
import { anyOf, type Group, isRejecting, isTroubled, type Mirrors, type Reading, type RejectedKey, sizeOf, standingOf, stateOf, useMirrors } from "./mirrors.ts";

/** The longest wait of one request. It is short, so that the counts of a slow rollout are live. */
const WAIT_S = 2;

export function Standing({ group }: { group: Group }) {
  return (
    <>
      <bdi>{visible(group.name)}</bdi>
      {standingOf(group)}
    </>
  );
}

/** List why a group's settings are not in force: the rejected keys, and some of the instances. */
export function Reasons({ group, action }: { group: Group; action?: (problem: RejectedKey) => ComponentChildren }) {
  const others = sizeOf(group) - (group.counts.inForce ?? 0);
  const listed = group.counts.rejects === sizeOf(group) ? [] : group.instances.filter(({ state }) => state !== "inForce");
  return (
    <>
      {isRejecting(group) && <p>It rejects its settings, and ignores later changes until they are fixed.</p>}
      {group.problems.map((problem, index) => (
        <p key={index} class="reason">
          {remarkText(problem)}
          {problem.changeset > 0 && ` (changeset ${problem.changeset})`} {action?.(problem)}
        </p>
      ))}
      {listed.map((instance, index) => (
        <p key={index} class="reason">
          <bdi>{visible(instance.host)}</bdi> (<bdi>{visible(instance.file) || `process ${instance.pid}`}</bdi>): <bdi>{visibleValue(stateOf(instance))}</bdi>
        </p>
      ))}
      {listed.length > 0 && others > listed.length && <p class="reason">and {count(others - listed.length)} more</p>}
    </>
  );
}

export function SilentMembers({ names }: { names: string[] }) {
  return names.length ? <p>The instances of {names.map(visible).join(", ")} are not counted, for lack of a response.</p> : null;
}

/** Explain why the node has stored a change without a check. That is not known before the mirrors have been read. */
function Unchecked({ reading: { mirrors, problem } }: { reading: Reading }) {
  if (mirrors?.absent.length) return <p>It was not checked, because no instance of <bdi>{anyOf(mirrors.absent)}</bdi> is connected.</p>;
  return <p>It was not checked{(mirrors || problem) && ", because an application has not answered in time, cannot check it, or cannot be asked"}.</p>;
}

const isSettled = ({ rollout, groups, isWaiting }: Mirrors): boolean =>
  rollout === "complete" && !isWaiting && !groups.some((group) => isTroubled(group) || group.kind === "unasked");

/** Follow a stored change of one key, or of any, until it is in force everywhere. It sends no request if no mirror follows it. */
export function useRollout({ followers, revision }: Receipt, key?: string): Reading {
  const keys = key === undefined ? { prefix: "" } : { key };
  const reading = useMirrors(followers.length ? { ...keys, revision, followers: followers.join(), wait: WAIT_S, brief: true } : null, isSettled);
  const { mirrors } = reading;
  if (!mirrors || key === undefined) return reading;
  const groups = mirrors.groups.map((group) => ({ ...group, warnings: group.warnings.filter((warning) => warning.key === key) }));
  return { mirrors: { ...mirrors, groups } };
}

export type Tone = "waiting" | "calm" | "warning" | "failed";

export function toneOf({ state, followers }: Receipt, { mirrors, problem }: Reading): Tone {
  if (mirrors?.groups.some(isRejecting)) return "failed";
  if (problem || state === "unchecked") return "warning";
  if (!mirrors) return followers.length ? "waiting" : "calm";
  if (mirrors.isWaiting) return "waiting";
  return isSettled(mirrors) && !mirrors.silentMembers.length && !mirrors.groups.some(({ warnings }) => warnings.length) ? "calm" : "warning";
}

interface RolloutProperties {
  receipt: Receipt;
  reading: Reading;
  /** Return whether the page already lists a group's reasons. */
  isExplained?: (group: Group) => boolean;
}

export function RolloutLines({ receipt, reading, isExplained }: RolloutProperties) {
  const { mirrors, problem } = reading;
  const isUnchecked = receipt.state === "unchecked";
  return (
    <>
      {isUnchecked && <Unchecked reading={reading} />}
      {problem && <p>{problem}</p>}
      {mirrors?.groups.map((group, index) => (
        <div key={index}>
          <p>
            <Standing group={group} />
          </p>
          {!isExplained?.(group) && <Reasons group={group} />}
          <Warnings warnings={group.warnings} />
        </div>
      ))}
      {mirrors && !mirrors.groups.length && !(isUnchecked && mirrors.absent.length) && <p>No instance is running.</p>}
      {(mirrors?.isWaiting ?? (!problem && receipt.followers.length > 0)) && <p class="muted">Waiting for the instances to apply it…</p>}
      <SilentMembers names={mirrors?.silentMembers ?? []} />
    </>
  );
}

export function RolloutNote({ receipt }: { receipt: Receipt }) {
  const reading = useRollout(receipt);
  return (
    <div class={`note lines ${toneOf(receipt, reading)}`} role="status">
      <RolloutLines receipt={receipt} reading={reading} />
    </div>
  );
}
