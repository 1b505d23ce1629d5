/** Dialogs for membership changes, leadership transfer and compaction. */

import { useSignal } from "@preact/signals";

import { json } from "../api.ts";
import { CloseRow, Dialog, FormDialog } from "../dialog.tsx";
import { bytes, duration, visible } from "../format.ts";
import { Problem } from "../problem.tsx";
import { mayOperate } from "../session.ts";
import { cluster, isLive, type MemberStatus, nameOf } from "../status.ts";
import { failure } from "../texts.ts";
import { Attempt } from "./attempt.ts";
import { type Outcome, promotion, removal, unhealthyReason } from "./outcome.ts";

const find = (id: string): MemberStatus | undefined => cluster.value?.members.find((member) => member.id === id);
const pathOf = (member: MemberStatus): string => `cluster/members/${encodeURIComponent(member.id)}`;

interface ActionProperties {
  title: string;
  outcome: Outcome;
  name: string;
  isDanger?: boolean;
  attempt: Attempt;
  onDo: () => void;
}

function Action({ title, outcome, name, isDanger = false, attempt, onDo }: ActionProperties) {
  const typed = useSignal("");
  if (!mayOperate.value) return null;
  const off = outcome.off ?? (isLive.value ? undefined : "The cluster has no leader.");
  const mustType = outcome.isRisky && !off;
  return (
    <section class="action">
      <p>
        {outcome.summary} {off && <strong>{off}</strong>}
      </p>
      {mustType && (
        <label class="field">
          After this change, one more failure would stop writes. Type {name} to confirm.
          <input
            autocomplete="off"
            autocapitalize="off"
            value={typed.value}
            onInput={(event) => (typed.value = event.currentTarget.value)}
          />
        </label>
      )}
      <button
        type="button"
        class={isDanger ? "danger" : undefined}
        disabled={off !== undefined || attempt.isBusy.value || (mustType && typed.value !== name)}
        onClick={onDo}
      >
        {attempt.isBusy.value ? "Working…" : title}
      </button>
    </section>
  );
}

function Facts({ member }: { member: MemberStatus }) {
  const facts: [string, string | null][] = [
    ["address", member.address],
    ["version", member.release],
    ["uptime", member.upMs === null ? null : duration(member.upMs)],
    ["term", member.term === null ? null : String(member.term)],
    ["committed, applied", member.commitIndex === null ? null : `${member.commitIndex}, ${member.lastApplied ?? 0}`],
    ["disk free", member.diskFreeBytes === null ? null : bytes(member.diskFreeBytes)],
  ];
  return (
    <dl class="member-facts">
      {facts.map(([label, value]) => (
        <div key={label}>
          <dt>{label}</dt>
          <dd>{value ?? "–"}</dd>
        </div>
      ))}
    </dl>
  );
}

export function MemberDialog({ id, onClose }: { id: string; onClose: () => void }) {
  const attempt = useSignal(new Attempt()).value;
  const member = find(id);
  const members = cluster.value?.members ?? [];
  const run = async (method: string, path: string, body: object | null, isDone: () => boolean): Promise<void> => {
    if (await attempt.do(method, path, body, isDone)) onClose();
  };
  if (!member) {
    return (
      <Dialog title="Member removed" onClose={onClose}>
        <p>This member is no longer part of the cluster.</p>
        <CloseRow onClose={onClose} />
      </Dialog>
    );
  }
  const name = nameOf(member);
  const lead: Outcome = {
    summary: `${name} becomes the leader. Writes pause briefly.`,
    isRisky: false,
    off: unhealthyReason(member),
  };
  return (
    <Dialog title={name} onClose={onClose}>
      <Facts member={member} />
      <Problem text={attempt.problem.value} />
      {member.role === "voter" && member.state !== "leader" && (
        <Action
          title="Transfer leadership"
          outcome={lead}
          name={name}
          attempt={attempt}
          onDo={() => void run("POST", "cluster/transfer", { target: id }, () => find(id)?.state === "leader")}
        />
      )}
      {member.role === "learner" && (
        <Action
          title="Promote to voter"
          outcome={promotion(members, member)}
          name={name}
          attempt={attempt}
          onDo={() => void run("POST", `${pathOf(member)}/promote`, null, () => find(id)?.role === "voter")}
        />
      )}
      <Action
        title={`Remove ${name}`}
        isDanger
        outcome={removal(members, member)}
        name={name}
        attempt={attempt}
        onDo={() => void run("DELETE", pathOf(member), null, () => !find(id))}
      />
      <CloseRow onClose={onClose} />
    </Dialog>
  );
}

export function AddMember({ onClose }: { onClose: () => void }) {
  const attempt = useSignal(new Attempt()).value;
  const address = useSignal("");
  const add = async (): Promise<void> => {
    const wanted = address.value.trim();
    const find = (): MemberStatus | undefined => cluster.value!.members.find((member) => member.address === wanted);
    const existing = find();
    if (existing) attempt.problem.value = `${nameOf(existing)} is already a member at this address.`;
    else if (await attempt.do("POST", "cluster/members", { address: wanted }, () => find() !== undefined)) onClose();
  };
  return (
    <FormDialog
      title="Add a member"
      button="Add"
      isBusy={attempt.isBusy.value}
      problem={attempt.problem.value}
      onClose={onClose}
      onSubmit={() => void add()}
    >
      <label class="field">
        Peer address (SELF_ADDRESS of the new node)
        <input
          class="mono"
          required
          placeholder="node4:8001"
          autocomplete="off"
          autocapitalize="off"
          value={address.value}
          onInput={(event) => (address.value = event.currentTarget.value)}
        />
      </label>
      <p>
        The member joins as a learner, which copies the data but does not vote. Start the node with the addresses of the
        existing members in OTHER_NODES. When it has caught up, open it in the list and promote it to voter.
      </p>
    </FormDialog>
  );
}

/** The sentence also appears without a list, because the user may not see every retained prefix. */
function RetainedNote() {
  const retained = cluster.value?.retention ?? [];
  return (
    <div class="retained">
      <p>
        Prefixes that retain their history keep their past values{retained.length ? ", including these:" : "."}
      </p>
      {retained.length > 0 && (
        <ul>
          {retained.map(({ prefix }) => (
            <li key={prefix}>
              <bdi class="mono">{visible(prefix)}</bdi>
            </li>
          ))}
        </ul>
      )}
      <p>
        To erase the past values of a key, run <code>kvorum retention forget KEY</code>.
      </p>
    </div>
  );
}

export function Compact({ onClose }: { onClose: () => void }) {
  const keep = useSignal("1000");
  const isBusy = useSignal(false);
  const problem = useSignal("");
  const compact = async (): Promise<void> => {
    isBusy.value = true;
    try {
      await json("POST", "compact", { body: JSON.stringify({ keepRevisions: Number(keep.value) }) });
      onClose();
    } catch (error) {
      problem.value = failure(error);
    }
    isBusy.value = false;
  };
  return (
    <FormDialog
      title="Compact history"
      button="Compact"
      isBusy={isBusy.value}
      problem={problem.value}
      onClose={onClose}
      onSubmit={() => void compact()}
    >
      <label class="field">
        Past revisions to keep
        <input
          type="number"
          min="0"
          required
          value={keep.value}
          onInput={(event) => (keep.value = event.currentTarget.value)}
        />
      </label>
      <p>Current keys and values are kept. Older revisions are deleted from the store's history on all nodes.</p>
      <RetainedNote />
    </FormDialog>
  );
}
