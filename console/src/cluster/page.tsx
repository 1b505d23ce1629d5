/** The Cluster page: health issues, key figures, members and the store. */

import { useSignal } from "@preact/signals";
import type { ComponentChildren } from "preact";

import { bytes, clock, count, duration, milliseconds, plural } from "../format.ts";
import { Icon, type IconName } from "../icons.tsx";
import { type Election, elections } from "../raft/story.ts";
import { runbookAddress } from "../runbook.tsx";
import { mayBackUp, mayOperate } from "../session.ts";
import {
  cluster,
  type HealthIssue,
  receivedAt,
  isLive,
  isStale,
  type MemberStatus,
  nameOf,
  samples,
  type Store,
} from "../status.ts";
import { banners, headline, sentence } from "../texts.ts";
import { AddMember, Compact, MemberDialog } from "./actions.tsx";
import { BackupButton, BackupReport } from "./backup.tsx";
import { RecentEvents } from "./happened.tsx";
import { Lane } from "./lanes.tsx";

const RATE_OVER_MS = 5000;
/** A longer figure, such as a revision after a restore, shrinks to fit its card. */
const FIGURE_CHARACTERS = 10;

function HealthIssueNote({ issue }: { issue: HealthIssue }) {
  const { members } = cluster.value!;
  // The node identifies a member that has not reported a name by its ID, which no page shows.
  const named = members.reduce((phrase, member) => (member.name ? phrase : phrase.replaceAll(member.id, member.address)), issue.text);
  const text = sentence(named, members.flatMap((member) => [member.name, member.address]));
  const [, first = text, rest = ""] = /^(.+?[:.])\s+(.*)$/s.exec(text) ?? [];
  return (
    <div class={`note ${issue.severity === "critical" ? "failed" : "warning"}`}>
      <Icon name="warning" />
      <p>
        <strong>{first}</strong> {rest} <a href={runbookAddress(issue.runbook)}>Runbook</a>
      </p>
    </div>
  );
}

/** Return the writes per second between consecutive status polls. */
function rates(): number[] {
  const all = samples.value;
  return all.slice(1).map((sample, index) => {
    const before = all[index]!;
    return ((sample.revision - before.revision) * 1000) / Math.max(1, sample.at - before.at);
  });
}

function currentRate(): number | null {
  const last = samples.value.at(-1);
  const first = samples.value.find((sample) => last && last.at - sample.at <= RATE_OVER_MS + 500);
  if (!last || !first || last === first) return null;
  return ((last.revision - first.revision) * 1000) / (last.at - first.at);
}

function Sparkline({ values }: { values: number[] }) {
  const top = Math.max(1, ...values);
  const x = (index: number): string => (72 - ((values.length - 1 - index) * 72) / 59).toFixed(1);
  const points = values.map((value, index) => `${x(index)},${(26 - (value * 24) / top).toFixed(1)}`);
  return (
    <svg class="spark" viewBox="0 0 72 28" aria-hidden="true">
      <polyline points={points.join(" ")} />
    </svg>
  );
}

function Figure({ label, value, children }: { label: string; value: string; children?: ComponentChildren }) {
  return (
    <div class="card figure">
      <dt>{label}</dt>
      <dd class={value.length > FIGURE_CHARACTERS ? "long" : undefined}>{value}</dd>
      {children}
    </div>
  );
}

function Figures({ store }: { store: Store }) {
  const rate = currentRate();
  const reserved = store.reservedBytes ?? 0;
  const share = store.quotaBytes ? store.sizeBytes / store.quotaBytes : 0;
  return (
    <dl class="figures">
      <Figure label="Writes per second" value={rate === null ? "…" : count(rate)}>
        <Sparkline values={rates()} />
      </Figure>
      <Figure label="Revision" value={String(store.revision)} />
      <Figure label="Keys" value={count(store.keys)} />
      <Figure label={`Store size (quota ${bytes(store.quotaBytes)})`} value={bytes(store.sizeBytes - reserved)}>
        {reserved > 0 && <dd class="reserved">plus {bytes(reserved)} reserved by retention budgets</dd>}
        <span class={share > 0.9 ? "meter high" : "meter"} aria-hidden="true">
          <span style={{ width: `${Math.max(0.8, 100 * share)}%` }} />
        </span>
      </Figure>
    </dl>
  );
}

function badge(member: MemberStatus): IconName {
  if (member.answers === false || member.isCutOff) return "cross";
  return member.state === "leader" ? "crown" : "dot";
}

function standing(member: MemberStatus): string {
  if (member.refusal) return "not serving";
  if (member.isCutOff) return "cut off from the leader";
  if (member.answers === false) {
    if (member.ageMs === null) return "never reached";
    return `not responding for ${member.isAgeLowerBound ? "at least " : ""}${duration(member.ageMs)}`;
  }
  const role = member.role === "learner" ? "learner" : member.state === "unknown" ? member.role : member.state;
  return `${role} · ${member.address}`;
}

const orDash = <T,>(value: T | null | undefined, shown: (value: T) => string): string =>
  value === null || value === undefined ? "–" : shown(value);

function MemberRow({ member, held, onOpen }: { member: MemberStatus; held: Election[]; onOpen: () => void }) {
  const isSilent = member.answers === false;
  const known = <T,>(value: T | null): T | null => (isSilent ? null : value);
  return (
    <tr class={isSilent || member.isCutOff ? "silent" : member.state}>
      <th scope="row">
        <span class="badge">
          <Icon name={badge(member)} size={16} />
        </span>
        <span class="name">
          <b>{nameOf(member)}</b>
          <small>{standing(member)}</small>
        </span>
      </th>
      <td class="history">
        <Lane member={member} elections={held} />
      </td>
      <td data-label="index">{orDash(known(member.lastIndex), String)}</td>
      <td data-label="lag">{orDash(known(member.lag), count)}</td>
      <td class="extra">{orDash(known(member.syncMs), milliseconds)}</td>
      <td class="extra">{orDash(known(member.memoryBytes), bytes)}</td>
      <td class="menu-cell">
        <button type="button" class="plain" aria-label={`${nameOf(member)}: details and actions`} onClick={onOpen}>
          <Icon name="more" />
        </button>
      </td>
    </tr>
  );
}

function Members({ members }: { members: MemberStatus[] }) {
  const opened = useSignal("");
  return (
    <>
      {opened.value && <MemberDialog id={opened.value} onClose={() => (opened.value = "")} />}
      <MemberTable members={members} onOpen={(id) => (opened.value = id)} />
    </>
  );
}

function MemberTable({ members, onOpen }: { members: MemberStatus[]; onOpen: (id: string) => void }) {
  const held = elections(members);
  return (
    <table class="card members">
      <thead>
        <tr>
          <th scope="col">Member</th>
          <th scope="col" class="history">
            <span>3 min ago</span>
            <span>leadership</span>
            <span>{isStale.value ? clock(receivedAt.value) : "now"}</span>
          </th>
          <th scope="col">Last index</th>
          <th scope="col">Lag</th>
          <th scope="col" class="extra">
            Disk sync
          </th>
          <th scope="col" class="extra">
            Memory
          </th>
          <td />
        </tr>
      </thead>
      <tbody>
        {members.map((member) => (
          <MemberRow key={member.id} member={member} held={held} onOpen={() => onOpen(member.id)} />
        ))}
      </tbody>
    </table>
  );
}

function StoreCard({ store }: { store: Store }) {
  const isCompacting = useSignal(false);
  return (
    <section class="card">
      <h3>Store</h3>
      <p>
        {store.historyRevisions === 0
          ? "No past revisions are stored."
          : `${plural(store.historyRevisions, "past revision is", "past revisions are")} stored (${bytes(store.historyBytes)}).`}
      </p>
      <p class="muted">
        {plural(store.leases, "lease", "leases")}. {plural(store.watchers, "watch", "watches")} on this node.
      </p>
      <div class="buttons">
        {mayBackUp.value && <BackupButton />}
        {mayOperate.value && (
          <button type="button" disabled={!isLive.value} onClick={() => (isCompacting.value = true)}>
            Compact history…
          </button>
        )}
      </div>
      <BackupReport />
      {isCompacting.value && <Compact onClose={() => (isCompacting.value = false)} />}
    </section>
  );
}

export function ClusterPage() {
  const isAdding = useSignal(false);
  const status = cluster.value!;
  const { title, detail } = headline(status, isStale.value ? receivedAt.value : 0);
  return (
    <>
      {[...banners(status.findings), ...status.notices].map((issue) => (
        <HealthIssueNote key={issue.text} issue={issue} />
      ))}
      <div class="headline">
        <div>
          <h2>{title}</h2>
          <p class="muted">{detail}</p>
        </div>
        {mayOperate.value && (
          <button type="button" disabled={!isLive.value} onClick={() => (isAdding.value = true)}>
            Add a member…
          </button>
        )}
        {isAdding.value && <AddMember onClose={() => (isAdding.value = false)} />}
      </div>
      <Figures store={status.store} />
      <Members members={status.members} />
      <div class="pair">
        <RecentEvents members={status.members} receivedAt={receivedAt.value} />
        <StoreCard store={status.store} />
      </div>
    </>
  );
}
