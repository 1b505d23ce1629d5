/** The Raft page: replication progress, the last elections and the log. */

import { count, duration } from "../format.ts";
import { Icon } from "../icons.tsx";
import { isRoot } from "../session.ts";
import { cluster, type ClusterStatus, type MemberStatus, nameOf } from "../status.ts";
import { selectedTab, Tabs } from "../tabs.tsx";
import { silence } from "../texts.ts";
import { Lane } from "../cluster/lanes.tsx";
import { Log } from "./log.tsx";
import { elapsed, type Election, elections, sinceStart } from "./story.ts";

const SHOWN = 40;
const ELECTIONS_SHOWN = 5;
const WINDOW_MS = 10_000;

const TABS = [
  ["", "Replication"],
  ["elections", "Elections"],
  ["log", "Log"],
] as const;

function Strip({ member, first }: { member: MemberStatus; first: number }) {
  const share = (index: number | null): string => `${Math.max(0, Math.min(100, (100 * ((index ?? 0) + 1 - first)) / SHOWN))}%`;
  const isSilent = member.answers === false;
  const isBehind = (member.lastIndex ?? 0) < first;
  return (
    <li class={isSilent ? "silent" : member.state}>
      <span class="badge">
        <Icon name={isSilent ? "cross" : member.state === "leader" ? "crown" : "dot"} size={16} />
      </span>
      <b>{nameOf(member)}</b>
      <div
        class="strip"
        role="img"
        aria-label={`stored up to ${member.lastIndex ?? 0}, committed up to ${member.commitIndex ?? 0}`}
      >
        <span class="stored" style={{ width: share(member.lastIndex) }} />
        <span class="committed" style={{ width: share(member.commitIndex) }} />
        {isBehind && <span class="far">{isSilent ? silence(member) : `${count(member.lag ?? 0)} behind`}</span>}
      </div>
      <span class="last">{member.lastIndex === null ? "–" : member.lastIndex}</span>
    </li>
  );
}

function Replication({ status }: { status: ClusterStatus }) {
  const last = Math.max(...status.members.map((member) => member.lastIndex ?? 0));
  const first = Math.max(1, last - SHOWN + 1);
  return (
    <>
      <div class="axis" aria-hidden="true">
        <span>entry {first}</span>
        <span>{first + SHOWN / 2}</span>
        <span>{first + SHOWN - 1}</span>
      </div>
      <ol class="strips">
        {status.members.map((member) => (
          <Strip key={member.id} member={member} first={first} />
        ))}
      </ol>
      <p class="key-to">
        <span class="committed" /> committed: durable on a majority
        <span class="stored" /> stored on this member, not yet known to be committed
      </p>
      <p class="explained">
        The leader appends each write to its log and replicates the entry to the followers. The entry is committed once a
        majority has written it to disk, and all members apply committed entries in the same order. Followers learn the
        commit index from the leader's next message, so their blue bars end slightly earlier.
      </p>
    </>
  );
}

function Story({ election, isOpen }: { election: Election; isOpen: boolean }) {
  const { term, winner, isTransfer, ageMs, durationMs, steps } = election;
  return (
    <details class="election" open={isOpen}>
      <summary>
        <b>
          Term {term}: {winner} {isTransfer ? "took over by a transfer in" : "was elected after"} {elapsed(durationMs)}
        </b>{" "}
        <span class="muted">{duration(ageMs)} ago</span>
      </summary>
      <ol class="steps">
        {steps.map((step, index) => (
          <li key={index}>
            <time>{sinceStart(election, step)}</time>
            <span>
              <b>{step.member}</b> {step.text}
            </span>
          </li>
        ))}
      </ol>
    </details>
  );
}

function Elections({ status: { members } }: { status: ClusterStatus }) {
  const all = elections(members);
  const [last] = all;
  if (!last) return <p class="empty">No recent elections.</p>;
  const windowMs = Math.max(WINDOW_MS, 2 * last.durationMs);
  const untilMs = Math.max(0, last.ageMs - (windowMs - last.durationMs) / 2);
  return (
    <>
      <ol class="strips">
        {members.map((member) => (
          <li key={member.id}>
            <b>{nameOf(member)}</b>
            <Lane member={member} elections={all} windowMs={windowMs} untilMs={untilMs} />
          </li>
        ))}
      </ol>
      <p class="key-to">
        {duration(windowMs)} around the last election. <span class="votes" /> candidate <span class="led" /> leader
      </p>
      {all.slice(0, ELECTIONS_SHOWN).map((election) => (
        <Story key={election.term} election={election} isOpen={election === last} />
      ))}
    </>
  );
}

export function RaftPage() {
  const status = cluster.value!;
  const tabs = TABS.filter(([name]) => name !== "log" || isRoot.value);
  const tab = selectedTab(tabs);
  return (
    <section class="card">
      <Tabs label="Raft views" tabs={tabs} panel="raft-panel">
        {tab === "" && <Replication status={status} />}
        {tab === "elections" && <Elections status={status} />}
        {tab === "log" && <Log />}
      </Tabs>
    </section>
  );
}
