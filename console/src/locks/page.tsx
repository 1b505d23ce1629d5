/** The Locks page: holders, waiters and leases. */

import { signal, useSignal } from "@preact/signals";
import { useEffect, useMemo } from "preact/hooks";

import { json, messageHeader } from "../api.ts";
import { FormDialog } from "../dialog.tsx";
import { count, duration, plural, visible, visibleValue } from "../format.ts";
import { Icon } from "../icons.tsx";
import { read } from "../keys/item.ts";
import { MessageField } from "../message.tsx";
import { Problem } from "../problem.tsx";
import { below, may, single } from "../session.ts";
import { consistency, isLeaderless, isLive, now } from "../status.ts";
import { follow } from "../stream.ts";
import { failure } from "../texts.ts";
import { type Claim, type Claimed, claimed, type ClaimKey, claimKey, claimKeys } from "./claims.ts";

interface Lease {
  id: string;
  ttlSeconds: number;
  remainingSeconds: number;
  keyCount: number;
  /** The user that granted it, if that is known. */
  owner?: string;
}

interface Revocation {
  lease: string;
  /** The lock or election that the lease holds, if the user started from its row. */
  held?: Claimed;
}

interface Attached {
  keys: string[];
  keyCount: number;
}

const KEYS_SHOWN = 20;
const PERIOD_MS = 5000;
const LIMIT = 1000;
const mayRead = (): boolean => may("read", below(""));
/** Used when leases cannot be listed. Only the leader knows their remaining time. */
const UNKNOWN: { leases: Lease[] | null; more: boolean } = { leases: null, more: false };

class Coordination {
  readonly claims = signal<Claimed[] | null>(null);
  readonly leases = signal<Lease[] | null>(null);
  readonly hasMore = signal(false);
  readonly readAt = signal(0);
  readonly problem = signal("");
  /** The lease that the user is about to revoke. */
  readonly revoking = signal<Revocation | null>(null);
  private isReading = false;

  async refresh(): Promise<void> {
    if (this.isReading || document.hidden) return;
    this.isReading = true;
    try {
      const [leases, ...keys] = await Promise.all([
        isLeaderless.peek() || !mayRead() ? UNKNOWN : json<typeof UNKNOWN>("GET", "leases", { query: { limit: LIMIT } }),
        ...claimKeys().map((range) =>
          json<{ items: ClaimKey[]; more: boolean }>("GET", "keys", {
            query: { ...range, limit: LIMIT, preview: 200, ...consistency() },
          }),
        ),
      ]);
      this.claims.value = claimed(keys.flatMap((part) => part.items));
      this.leases.value = leases.leases;
      this.hasMore.value = leases.more || keys.some((part) => part.more);
      this.readAt.value = Date.now();
      this.problem.value = "";
    } catch (error) {
      this.problem.value = failure(error);
    }
    this.isReading = false;
  }

  /** Return the milliseconds until a lease expires, unless it is renewed. */
  left(id: string): number | null {
    const lease = this.leases.value?.find((one) => one.id === id);
    return lease ? Math.max(0, lease.remainingSeconds * 1000 - (now.value - this.readAt.value)) : null;
  }
}

function Left({ all, lease }: { all: Coordination; lease: string }) {
  const left = all.left(lease);
  return <span class="left">{left === null ? "" : `${duration(left)} left`}</span>;
}

const waiters = (one: Claimed): Claim[] => one.claims.filter((claim) => !claim.isHeld);

function ClaimLine({ all, one, claim, place }: { all: Coordination; one: Claimed; claim: Claim; place: number }) {
  const role = one.kind === "election" ? "leader" : "holder";
  return (
    <li class={claim.isHeld ? "holder" : ""}>
      <span>{claim.isHeld ? role : `waiter ${place + 1 - one.claims.length + waiters(one).length}`}</span>
      <bdi class="mono">{identity(claim)}</bdi>
      <span class="muted">token {count(claim.token)}</span>
      <Left all={all} lease={claim.lease} />
      {claim.isHeld && may("write", single(claimKey(one, claim))) && (
        <button type="button" disabled={!isLive.value} onClick={() => (all.revoking.value = { lease: claim.lease, held: one })}>
          Release…
        </button>
      )}
    </li>
  );
}

/** Identify a holder or waiter by its value, or by its lease if it gave none. */
const identity = ({ value, lease }: Claim): string => (value === "null" ? `lease ${lease}` : visibleValue(value));

function ClaimedCard({ all, one }: { all: Coordination; one: Claimed }) {
  return (
    <li>
      <h3>
        <Icon name={one.kind === "election" ? "crown" : "lock"} size={16} />
        <bdi class="mono">{visible(one.name)}</bdi>
        <span class="muted">
          {one.kind}
          {waiters(one).length > 0 && `, ${count(waiters(one).length)} waiting`}
        </span>
      </h3>
      <ol>
        {one.claims.slice(0, 20).map((claim, place) => (
          <ClaimLine key={claim.token} all={all} one={one} claim={claim} place={place} />
        ))}
      </ol>
    </li>
  );
}

/**
 * A lock is released by revoking its holder's lease. Deleting only the lock's key would leave a
 * running holder unaware, because its renewals would still succeed. The dialog may be open for long,
 * so what it shows is checked again just before the revocation.
 */
function RevokeLease({ all, lease, held }: { all: Coordination } & Revocation) {
  const path = `leases/${encodeURIComponent(lease)}`;
  const attached = useSignal<Attached | null>(null);
  const isBusy = useSignal(false);
  const problem = useSignal("");
  const message = useSignal("");
  const report = (error: unknown): void => void (problem.value = failure(error));
  const readAttached = async (): Promise<Attached> => (attached.value = await json<Attached>("GET", path, { query: { keys: true } }));
  useEffect(() => void readAttached().catch(report), []);
  const close = (): void => {
    all.revoking.value = null;
    void all.refresh();
  };
  const holder = held?.claims.find((claim) => claim.lease === lease);
  const [next] = held ? waiters(held) : [];
  const { keys = [], keyCount = 0 } = attached.value ?? {};
  /** Return why the confirmation no longer applies, or "". */
  const objection = async (): Promise<string> => {
    if (held && (await read(claimKey(held, holder!)))?.createRevision !== holder!.token) {
      return `The acquisition with token ${count(holder!.token)} has already ended. Nothing was revoked.`;
    }
    const confirmed = new Set(keys);
    const current = await readAttached();
    const hasGrown = current.keyCount > keyCount || current.keys.some((key) => !confirmed.has(key));
    return hasGrown ? "More keys were attached to the lease. Check the list, and confirm again." : "";
  };
  const revoke = async (): Promise<void> => {
    isBusy.value = true;
    problem.value = await objection();
    if (problem.value) return;
    await json("DELETE", path, { headers: messageHeader(message.value) });
    close();
  };
  return (
    <FormDialog
      title={held ? `Release this ${held.kind}?` : "Revoke this lease?"}
      button={held ? "Release" : "Revoke"}
      isDanger
      isBusy={isBusy.value || (!attached.value && !problem.value)}
      problem={problem.value}
      onClose={close}
      onSubmit={() => void revoke().catch(report).finally(() => (isBusy.value = false))}
    >
      {held && (
        <p>
          <bdi class="mono">{visible(held.name)}</bdi> is held by <bdi class="mono">{identity(holder!)}</bdi> with token{" "}
          {count(holder!.token)}.{" "}
          {next ? <>It passes to <bdi class="mono">{identity(next)}</bdi>.</> : "No client is waiting for it."}
        </p>
      )}
      <p>
        The lease <bdi class="mono">{visible(lease)}</bdi> is revoked
        {attached.value && `, and ${plural(keyCount, "key is", "keys are")} deleted immediately`}
        {keys.length ? ":" : "."}
      </p>
      <ul class="attached">
        {keys.slice(0, KEYS_SHOWN).map((key) => (
          <li key={key}>
            <bdi class="mono">{visible(key)}</bdi>
          </li>
        ))}
        {keyCount > KEYS_SHOWN && <li class="muted">and {count(keyCount - KEYS_SHOWN)} more</li>}
      </ul>
      <p>If the holder of a lock is still running, it may overlap with the next one until it notices. Stop it first.</p>
      <MessageField message={message} />
    </FormDialog>
  );
}

function Leases({ all }: { all: Coordination }) {
  const leases = all.leases.value;
  return (
    <section class="card claims">
      <h2>Leases</h2>
      {!leases && <p class="muted">{isLeaderless.value ? "Leases cannot be listed without a leader." : "Loading…"}</p>}
      {leases?.length === 0 && <p class="muted">No active leases.</p>}
      <ul class="leases">
        {leases?.map((lease) => (
          <li key={lease.id}>
            <span>
              <bdi class="mono">{visible(lease.id)}</bdi>
              {lease.owner && <> of <bdi>{visible(lease.owner)}</bdi></>}
            </span>
            <span class="left">
              {duration(all.left(lease.id) ?? 0)} of {duration(lease.ttlSeconds * 1000)}
            </span>
            <span class="muted">{plural(lease.keyCount, "key", "keys")}</span>
            {may("write", below("")) && (
              <button type="button" disabled={!isLive.value} onClick={() => (all.revoking.value = { lease: lease.id })}>
                Revoke…
              </button>
            )}
          </li>
        ))}
      </ul>
    </section>
  );
}

export function LocksPage() {
  const all = useMemo(() => new Coordination(), []);
  useEffect(() => {
    const refresh = (): void => void all.refresh();
    const timer = setInterval(refresh, PERIOD_MS);
    // Watch only the first range. The others are covered by the periodic refresh.
    const stop = follow({ ...claimKeys()[0], preview: 1 }, { changed: refresh, missed: refresh });
    return () => {
      clearInterval(timer);
      stop();
    };
  }, []);
  useEffect(() => void all.refresh(), [isLeaderless.value]);
  const claims = all.claims.value;
  if (!claims) return <p class="empty">{all.problem.value || "Loading…"}</p>;
  return (
    <>
      <Problem text={all.problem.value} />
      <section class="card claims">
        <h2>Locks and elections</h2>
        {claims.length === 0 && <p class="muted">No active locks or elections.</p>}
        <ul class="claimed">
          {claims.map((one) => (
            <ClaimedCard key={`${one.kind} ${one.name}`} all={all} one={one} />
          ))}
        </ul>
      </section>
      {mayRead() && <Leases all={all} />}
      {all.revoking.value && <RevokeLease all={all} {...all.revoking.value} />}
      {all.hasMore.value && <p class="muted">Only the first {count(LIMIT)} are shown.</p>}
    </>
  );
}
