/** The Locks page: holders, waiters and leases. */

import { signal, useSignal } from "@preact/signals";
import { useEffect, useMemo } from "preact/hooks";

import { json } from "../api.ts";
import { Dialog } from "../dialog.tsx";
import { count, duration, plural, visible, visibleValue } from "../format.ts";
import { Icon } from "../icons.tsx";
import { Problem } from "../problem.tsx";
import { below, may } from "../session.ts";
import { consistency, isLeaderless, isLive, now } from "../status.ts";
import { follow } from "../stream.ts";
import { failure } from "../texts.ts";
import { type Claim, type Claimed, claimed, type ClaimKey, claimKeys } from "./claims.ts";

interface Lease {
  id: string;
  ttlSeconds: number;
  remainingSeconds: number;
  keyCount: number;
}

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

interface LineProperties {
  all: Coordination;
  claim: Claim;
  place: number;
  holds: string;
}

function ClaimLine({ all, claim, place, holds }: LineProperties) {
  return (
    <li class={place ? "" : "holder"}>
      <span>{place ? `waiter ${place}` : holds}</span>
      <bdi class="mono">{visibleValue(claim.value)}</bdi>
      <span class="muted">token {count(claim.token)}</span>
      <Left all={all} lease={claim.lease} />
    </li>
  );
}

function ClaimedCard({ all, one }: { all: Coordination; one: Claimed }) {
  return (
    <li>
      <h3>
        <Icon name={one.kind === "lock" ? "lock" : "crown"} size={16} />
        <bdi class="mono">{visible(one.name)}</bdi>
        <span class="muted">
          {one.kind}
          {one.claims.length > 1 && `, ${count(one.claims.length - 1)} waiting`}
        </span>
      </h3>
      <ol>
        {one.claims.slice(0, 20).map((claim, place) => (
          <ClaimLine key={claim.token} all={all} claim={claim} place={place} holds={one.kind === "lock" ? "holder" : "leader"} />
        ))}
      </ol>
    </li>
  );
}

function RevokeLease({ lease, onClose, onRevoked }: { lease: Lease; onClose: () => void; onRevoked: () => void }) {
  const problem = useSignal("");
  const end = async (): Promise<void> => {
    try {
      await json("DELETE", `leases/${encodeURIComponent(lease.id)}`);
      onClose();
      onRevoked();
    } catch (error) {
      problem.value = failure(error);
    }
  };
  return (
    <Dialog title="Revoke this lease?" onClose={onClose}>
      <p>
        <bdi class="mono">{visible(lease.id)}</bdi>: {plural(lease.keyCount, "key is", "keys are")} deleted immediately. A lock
        held with this lease passes to the next waiter, even if the holder is still running.
      </p>
      <Problem text={problem.value} />
      <div class="buttons">
        <button type="button" class="danger" disabled={!isLive.value} onClick={() => void end()}>
          Revoke
        </button>
        <button type="button" onClick={onClose}>
          Cancel
        </button>
      </div>
    </Dialog>
  );
}

function Leases({ all }: { all: Coordination }) {
  const ending = useSignal<Lease | null>(null);
  const leases = all.leases.value;
  return (
    <section class="card claims">
      <h2>Leases</h2>
      {!leases && <p class="muted">{isLeaderless.value ? "Leases cannot be listed without a leader." : "Loading…"}</p>}
      {leases?.length === 0 && <p class="muted">No active leases.</p>}
      <ul class="leases">
        {leases?.map((lease) => (
          <li key={lease.id}>
            <bdi class="mono">{visible(lease.id)}</bdi>
            <span class="left">
              {duration(all.left(lease.id) ?? 0)} of {duration(lease.ttlSeconds * 1000)}
            </span>
            <span class="muted">{plural(lease.keyCount, "key", "keys")}</span>
            {may("write", below("")) && (
              <button type="button" disabled={!isLive.value} onClick={() => (ending.value = lease)}>
                Revoke…
              </button>
            )}
          </li>
        ))}
      </ul>
      {ending.value && (
        <RevokeLease lease={ending.value} onClose={() => (ending.value = null)} onRevoked={() => void all.refresh()} />
      )}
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
      {all.hasMore.value && <p class="muted">Only the first {count(LIMIT)} are shown.</p>}
    </>
  );
}
