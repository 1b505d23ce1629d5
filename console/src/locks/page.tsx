/** The Locks page: holders, waiters and leases. */

import { signal } from "@preact/signals";
import { useEffect, useMemo } from "preact/hooks";

import { json } from "../api.ts";
import { count, duration, plural, visible } from "../format.ts";
import { Icon } from "../icons.tsx";
import { Problem } from "../problem.tsx";
import { below, may, single } from "../session.ts";
import { consistency, isLeaderless, isLive, now } from "../status.ts";
import { follow } from "../stream.ts";
import { failure, PATTERN_PROBLEM } from "../texts.ts";
import { type Claim, type Claimed, claimKey, claimKeys } from "./claims.ts";
import { type Held, identity, Release, RevokeLease } from "./release.tsx";

interface Lease {
  id: string;
  ttlSeconds: number;
  remainingSeconds: number;
  keyCount: number;
  /** The user that granted it, if that is known. */
  owner?: string;
}

/** A page to ask for. `cursors` has one for each earlier page. */
interface Wanted {
  prefix: string;
  cursors: string[];
}

interface Listing {
  items: Claimed[];
  cursor: string | null;
}

const PERIOD_MS = 5000;
const PAGE = 100;
const LEASES_MAX = 1000;
const mayRead = (): boolean => may("read", below(""));
/** Used when leases cannot be listed. Only the leader knows their remaining time. */
const UNKNOWN: { leases: Lease[] | null; more: boolean } = { leases: null, more: false };

class Coordination {
  readonly page = signal<(Wanted & Listing) | null>(null);
  readonly leases = signal<Lease[] | null>(null);
  readonly hasMoreLeases = signal(false);
  readonly readAt = signal(0);
  readonly problem = signal("");
  /** The acquisition that the user is about to release. */
  readonly releasing = signal<Held | null>(null);
  /** The lease that the user is about to revoke. */
  readonly revoking = signal<string | null>(null);
  private wanted: Wanted = { prefix: "", cursors: [] };
  private isReading = false;
  /** Whether a refresh was requested after the current read started, so that its response may be old. */
  private isOutdated = false;

  show(wanted: Wanted): void {
    this.wanted = wanted;
    void this.refresh();
  }

  async refresh(): Promise<void> {
    this.isOutdated = true;
    if (this.isReading || document.hidden) return;
    this.isReading = true;
    this.isOutdated = false;
    const { wanted } = this;
    const query = { prefix: wanted.prefix || undefined, cursor: wanted.cursors.at(-1), limit: PAGE, ...consistency() };
    try {
      const [leases, listing] = await Promise.all([
        isLeaderless.peek() || !mayRead() ? UNKNOWN : json<typeof UNKNOWN>("GET", "leases", { query: { limit: LEASES_MAX } }),
        json<Listing>("GET", "holders", { query }),
      ]);
      this.page.value = { ...wanted, ...listing };
      this.leases.value = leases.leases;
      this.hasMoreLeases.value = leases.more;
      this.readAt.value = Date.now();
      this.problem.value = "";
    } catch (error) {
      this.problem.value = failure(error);
    }
    this.isReading = false;
    if (this.isOutdated) void this.refresh();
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

function ClaimFacts({ all, claim }: { all: Coordination; claim: Claim }) {
  return (
    <>
      <bdi class="mono">{identity(claim)}</bdi>
      <span class="muted">token {claim.token}</span>
      <Left all={all} lease={claim.lease} />
    </>
  );
}

function ClaimedCard({ all, one }: { all: Coordination; one: Claimed }) {
  return (
    <li>
      <h3>
        <Icon name={one.kind === "election" ? "crown" : "lock"} size={16} />
        <bdi class="mono">{visible(one.name)}</bdi>
        <span class="muted">
          {one.kind}
          {one.waiting > 0 && `, ${count(one.waiting)} waiting`}
        </span>
      </h3>
      <ol>
        {one.holders.map((holder) => (
          <li key={holder.lease} class="holder">
            <span>{one.kind === "election" ? "leader" : "holder"}</span>
            <ClaimFacts all={all} claim={holder} />
            {may("both", single(claimKey(one, holder))) && (
              <button type="button" disabled={!isLive.value} onClick={() => (all.releasing.value = { one, holder })}>
                Release…
              </button>
            )}
          </li>
        ))}
        {one.waiters.map((waiter, place) => (
          <li key={waiter.lease}>
            <span>waiter {place + 1}</span>
            <ClaimFacts all={all} claim={waiter} />
          </li>
        ))}
      </ol>
    </li>
  );
}

function Claims({ all, page: { prefix, cursors, items, cursor } }: { all: Coordination; page: Wanted & Listing }) {
  return (
    <section class="card claims">
      <header>
        <h2>Locks and elections</h2>
        <input
          name="prefix"
          type="text"
          aria-label="Show the names that start with"
          placeholder="Names that start with"
          autocomplete="off"
          autocapitalize="off"
          onInput={(event) => all.show({ prefix: event.currentTarget.value, cursors: [] })}
        />
      </header>
      {items.length === 0 && (
        <p class="muted">
          No {cursors.length > 0 && "further "}active locks or elections{prefix && ` start with "${visible(prefix)}"`}.
          {prefix.includes("*") && ` ${PATTERN_PROBLEM}`}
        </p>
      )}
      <ul class="claimed">
        {items.map((one) => (
          <ClaimedCard key={`${one.kind} ${one.name}`} all={all} one={one} />
        ))}
      </ul>
      {(cursor || cursors.length > 0) && (
        <div class="buttons">
          <button type="button" disabled={!cursors.length} onClick={() => all.show({ prefix, cursors: cursors.slice(0, -1) })}>
            Previous page
          </button>
          <button type="button" disabled={!cursor} onClick={() => all.show({ prefix, cursors: [...cursors, cursor!] })}>
            Next page
          </button>
        </div>
      )}
    </section>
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
              <button type="button" disabled={!isLive.value} onClick={() => (all.revoking.value = lease.id)}>
                Revoke…
              </button>
            )}
          </li>
        ))}
      </ul>
      {all.hasMoreLeases.value && <p class="muted">Only the first {count(LEASES_MAX)} leases are shown.</p>}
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
  const page = all.page.value;
  if (!page) return <p class="empty">{all.problem.value || "Loading…"}</p>;
  const close = (): void => {
    all.releasing.value = all.revoking.value = null;
    void all.refresh();
  };
  const releasing = all.releasing.value;
  const listed = releasing && page.items.find(({ kind, name }) => kind === releasing.one.kind && name === releasing.one.name);
  return (
    <>
      <Problem text={all.problem.value} />
      <Claims all={all} page={page} />
      {mayRead() && <Leases all={all} />}
      {releasing && <Release {...releasing} now={listed ?? (page.cursor ? undefined : null)} onClose={close} />}
      {all.revoking.value && <RevokeLease lease={all.revoking.value} onClose={close} />}
    </>
  );
}
