/** The Live page: changes to keys as they happen. */

import { signal, useSignal } from "@preact/signals";
import { useEffect, useMemo } from "preact/hooks";

import { CloseRow, Dialog } from "../dialog.tsx";
import { Differences, type Text } from "../differences.tsx";
import { clock, commonPrefix, count, plural, stampTime, visible } from "../format.ts";
import { folderOf } from "../keys/create.tsx";
import { FolderHistory } from "../keys/folder_history.tsx";
import { PastChanges } from "../keys/past_changes.tsx";
import { inLive, Places } from "../places.tsx";
import { go, route, to } from "../route.ts";
import { below, may } from "../session.ts";
import { cluster } from "../status.ts";
import { type Change, follow, isActiveTab, type Shown } from "../stream.ts";
import { PATTERN_PROBLEM } from "../texts.ts";
import { type Entry, type Gap, gather, KEPT, KEYS_MAX, matches, type Several } from "./entries.ts";
import { PastTimes } from "./times.ts";

const PREVIEW = 1000;
const SHOWN = 200;
/** How many past revisions are shown when the page opens. */
const EARLIER = 20;
const TYPES = ["put", "delete"] as const;

class Changes {
  /** Newest first. */
  readonly entries = signal<Entry[]>([]);
  readonly pausedAt = signal(0);
  readonly waiting = signal(0);
  /** The revision after which the list starts, or null until the node has responded. */
  readonly since = signal<number | null>(null);
  readonly times: PastTimes;
  private kept: Entry[] = [];

  constructor(prefix: string) {
    this.times = new PastTimes(prefix);
  }

  start(revision: number, lostAfter: number | null): void {
    this.since.value ??= revision;
    if (lostAfter === null) return;
    const at = Date.now();
    this.kept = [{ id: `gap ${at}`, at, lostAfter, revision }, ...this.kept].slice(0, KEPT);
    if (!this.pausedAt.peek()) this.entries.value = this.kept;
  }

  add(changes: Change[], startRevision: number): void {
    const known = changes.filter((change) => change.revision <= startRevision);
    void this.times.read(known);
    this.kept = gather(this.kept, known, 0);
    this.kept = gather(this.kept, changes.slice(known.length), Date.now());
    if (this.pausedAt.peek()) this.waiting.value += changes.length;
    else this.entries.value = this.kept;
  }

  pause(): void {
    this.pausedAt.value = Date.now();
  }

  resume(): void {
    this.pausedAt.value = this.waiting.value = 0;
    this.entries.value = this.kept;
  }
}

function earlier(): { fromRevision?: number } {
  const store = cluster.peek()?.store;
  const from = store && Math.max(store.compactedRevision + 1, store.revision + 1 - EARLIER);
  return from ? { fromRevision: from } : {};
}

/** Return whether the stream has only the start of a value. */
const isCut = (shown: Shown | null | undefined): boolean => (shown?.preview?.length ?? 0) >= PREVIEW;

const textOf = (shown: Shown | null | undefined): Text => (shown ? (shown.preview ?? null) : undefined);

/** Show the time of day, or the month and day of an earlier date. */
function Time({ at }: { at: number }) {
  if (!at) return <time>earlier</time>;
  const date = new Date(at);
  const isToday = date.toDateString() === new Date().toDateString();
  return <time title={stampTime(at)}>{isToday ? clock(at) : date.toLocaleDateString("en", { month: "short", day: "numeric" })}</time>;
}

function One({ change, at }: { change: Change; at: number }) {
  const isPut = change.type === "put";
  return (
    <li>
      <Time at={at} />
      <span class="revision">{change.revision}</span>
      <span class={isPut ? "kind" : "kind gone"}>{isPut ? (change.previous ? "put" : "new") : "delete"}</span>
      <a href={to("keys", folderOf(change.key), { key: change.key })}>
        <bdi>{visible(change.key)}</bdi>
      </a>
      <div>
        {isPut &&
          (isCut(change) || isCut(change.previous) ? (
            <a href={to("keys", folderOf(change.key), { key: change.key, tab: "history" })}>Compare in the key's history</a>
          ) : (
            <Differences before={textOf(change.previous)} after={textOf(change)} />
          ))}
      </div>
    </li>
  );
}

/** Return the narrowest folder that has all changes of a summary, and lies within the watched prefix. */
function scopeOf({ keys }: Several): string {
  const { prefix = "" } = route.value.query;
  const folder = keys.size < KEYS_MAX ? folderOf(commonPrefix([...keys.keys()])) : "";
  return folder.startsWith(prefix) ? folder : prefix;
}

type OnOpen = (entry: Several) => void;

/** The changes of a summary as it was when it was opened, and the way to their changesets. */
function Opened({ entry, onClose }: { entry: Several; onClose: () => void }) {
  const { firstRevision, revision } = entry;
  const prefix = scopeOf(entry);
  const isHistory = useSignal(false);
  if (isHistory.value) return <FolderHistory prefix={prefix} onClose={onClose} />;
  const revisions = firstRevision < revision ? `revisions ${firstRevision} to` : "revision";
  return (
    <Dialog title={`Changes of ${revisions} ${revision}`} isWide onClose={onClose}>
      <PastChanges selection={{ prefix }} firstRevision={firstRevision} lastRevision={revision} />
      <CloseRow isPinned onClose={onClose}>
        <button type="button" onClick={() => (isHistory.value = true)}>
          History…
        </button>
      </CloseRow>
    </Dialog>
  );
}

function Many({ entry, at, onOpen }: { entry: Several; at: number; onOpen: OnOpen }) {
  const keys = [...entry.keys].sort((a, b) => b[1] - a[1]);
  const counts = TYPES.filter((type) => entry.counts[type]).map((type) => plural(entry.counts[type], type, `${type}s`));
  return (
    <li class="many">
      <Time at={at} />
      <span class="revision">{entry.revision}</span>
      <span class="kind">many</span>
      <div>
        {counts.join(" and ")} of {keys.length === KEYS_MAX && "at least "}
        {plural(keys.length, "key", "keys")}, too many to list:{" "}
        {keys.slice(0, 5).map(([key, times]) => (
          <span key={key} class="busy">
            <a href={to("keys", folderOf(key), { key })}>
              <bdi>{visible(key)}</bdi>
            </a>{" "}
            {count(times)}×{" "}
          </span>
        ))}
        <button type="button" class="link" onClick={() => onOpen(entry)}>
          Show the changes…
        </button>
      </div>
    </li>
  );
}

function Skipped({ gap }: { gap: Gap }) {
  return (
    <li class="many waiting">
      <time>{clock(gap.at)}</time>
      <span class="revision">{gap.revision}</span>
      <span class="kind">gap</span>
      <div>
        Any changes after revision {gap.lostAfter} were skipped, because the cluster's history no longer has them. The list
        continues after revision {gap.revision}.
      </div>
    </li>
  );
}

function Row({ entry, times, onOpen }: { entry: Entry; times: PastTimes; onOpen: OnOpen }) {
  const { revision } = "change" in entry ? entry.change : entry;
  const at = entry.at || (times.byRevision.value.get(revision) ?? 0);
  if ("change" in entry) return <One change={entry.change} at={at} />;
  return "keys" in entry ? <Many entry={entry} at={at} onOpen={onOpen} /> : <Skipped gap={entry} />;
}

function emptyText(changes: Changes, prefix: string): string {
  if (changes.since.value === null) return "Waiting for the node…";
  if (changes.entries.value.length) return "The filter hides all changes.";
  return `No changes${prefix && ` under ${visible(prefix)}`} since revision ${changes.since.value}. Changes appear here.`;
}

function Controls({ changes }: { changes: Changes }) {
  const { query } = route.value;
  const set = (part: Record<string, string | undefined>): void => {
    // An edited field also reports a change when it is removed, because the user has left the page.
    if (route.peek().page === "live") go(to("live", "", { ...query, ...part }), true);
  };
  return (
    <div class="controls">
      <label class="field">
        Key prefix
        <input
          data-search
          class="mono"
          placeholder="all keys"
          autocomplete="off"
          autocapitalize="off"
          value={query.prefix ?? ""}
          onInput={(event) => event.currentTarget.setCustomValidity(event.currentTarget.value.includes("*") ? PATTERN_PROBLEM : "")}
          onChange={(event) => event.currentTarget.reportValidity() && set({ prefix: event.currentTarget.value })}
        />
      </label>
      {TYPES.map((type) => (
        <label key={type} class="tick">
          <input
            type="checkbox"
            checked={query[type] !== "hidden"}
            onChange={(event) => set({ [type]: event.currentTarget.checked ? undefined : "hidden" })}
          />
          {type}s
        </label>
      ))}
      {changes.pausedAt.value ? (
        <button type="button" class="main" onClick={() => changes.resume()}>
          Resume
        </button>
      ) : (
        <button type="button" onClick={() => changes.pause()}>
          Pause
        </button>
      )}
    </div>
  );
}

export function LivePage() {
  if (may("read", below(route.value.query.prefix ?? ""))) return <Live />;
  return (
    <section class="card">
      <Places address={inLive} />
    </section>
  );
}

function Live() {
  const { query } = route.value;
  const { prefix = "" } = query;
  const changes = useMemo(() => new Changes(prefix), [prefix]);
  const isAll = useSignal(false);
  const opened = useSignal<Several | null>(null);
  useEffect(
    () =>
      follow(
        { prefix, previous: true, preview: PREVIEW, ...earlier() },
        {
          changed: (some, startRevision) => changes.add(some, startRevision),
          started: (revision, lostAfter) => changes.start(revision, lostAfter),
        },
      ),
    [changes],
  );
  const types = TYPES.filter((type) => query[type] !== "hidden");
  const entries = changes.entries.value.filter((entry) => matches(entry, types));
  const shown = isAll.value ? entries : entries.slice(0, SHOWN);
  return (
    <section class="card">
      <Controls changes={changes} />
      {!isActiveTab.value && <p class="waiting">Live updates are active in another tab. Click here to receive them in this one.</p>}
      {changes.pausedAt.value > 0 && (
        <p class="waiting" role="status">
          Paused: {count(changes.waiting.value)} more since {clock(changes.pausedAt.value)}.{" "}
          <button type="button" class="link" onClick={() => changes.resume()}>
            Show them
          </button>
        </p>
      )}
      {entries.length === 0 && <p class="empty">{emptyText(changes, prefix)}</p>}
      <ol class="changes">
        {shown.map((entry) => (
          <Row key={entry.id} entry={entry} times={changes.times} onOpen={(several) => (opened.value = several)} />
        ))}
      </ol>
      {opened.value && <Opened entry={opened.value} onClose={() => (opened.value = null)} />}
      {shown.length === entries.length && changes.entries.value.length === KEPT && (
        <p class="more muted">Only the newest {count(KEPT)} rows are kept.</p>
      )}
      {shown.length < entries.length && (
        <p class="more">
          <button type="button" onClick={() => (isAll.value = true)}>
            Show all {count(entries.length)} rows
          </button>
        </p>
      )}
    </section>
  );
}
