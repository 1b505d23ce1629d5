/**
 * Watches keys for changes. A browser allows six connections per node across all tabs, so only the
 * most recently used tab opens a watch stream. Other visible tabs poll.
 */

import { signal } from "@preact/signals";

import { open, type Options, recordError, HttpError } from "./api.ts";
import { type Message, messages } from "./sse.ts";

export interface Shown {
  key: string;
  preview?: string;
  sizeBytes?: number;
  contentType?: string;
  createRevision?: number;
  modRevision?: number;
  version?: number;
  lease?: string;
}

export interface Change extends Shown {
  type: "put" | "delete";
  revision: number;
  previous?: Shown | null;
}

export interface Listener {
  /**
   * Called about four times per second, or more often in a burst. Changes up to `startRevision` predate the
   * connection.
   */
  changed(changes: Change[], startRevision: number): void;
  /**
   * Called when changes were missed or are not being watched. The listener must reload its data.
   */
  missed?(): void;
  /**
   * Called when the watch starts after `revision`. If it had to start again, `lostAfter` is the last
   * revision that it had reached, and the changes between the two are never reported.
   */
  started?(revision: number, lostAfter: number | null): void;
}

const IDLE_TIMEOUT_MS = 12_000;
const DRAW_MS = 250;
const WAITING_MAX = 10_000;
const RETRY_MS = 1000;
const POLL_MS = 5000;

const channel = new BroadcastChannel("kvorum-stream");
/** Whether this is the most recently used tab. */
export const isActiveTab = signal(false);

channel.onmessage = () => {
  isActiveTab.value = false;
};

function claim(): void {
  if (document.hidden || isActiveTab.value) return;
  isActiveTab.value = true;
  channel.postMessage("mine");
}

claim(); // does nothing if the tab opened in the background
for (const event of ["focus", "pointerdown", "keydown"]) addEventListener(event, claim, { passive: true });
document.addEventListener("visibilitychange", claim);

/** Watch the keys that `query` selects. Return a function that stops the watch. */
export function follow(query: NonNullable<Options["query"]>, listener: Listener): () => void {
  const watcher = new Watcher(query, listener);
  return () => watcher.stop();
}

class Watcher {
  private readonly query: NonNullable<Options["query"]>;
  private readonly listener: Listener;
  private readonly life = new AbortController();
  private connection: AbortController | null = null;
  private lastId = "";
  private lostAfter: number | null = null;
  private startRevision = 0;
  private waiting: Change[] = [];
  private readonly timers: number[];
  private readonly unsubscribe: () => void;

  constructor(query: NonNullable<Options["query"]>, listener: Listener) {
    this.query = { bookmarks: true, heartbeatSeconds: 5, ...query };
    this.listener = listener;
    this.timers = [
      window.setInterval(() => this.draw(), DRAW_MS),
      window.setInterval(() => {
        if (!isActiveTab.value && !document.hidden) listener.missed?.();
      }, POLL_MS),
    ];
    this.unsubscribe = isActiveTab.subscribe(() => this.check());
    document.addEventListener("visibilitychange", this.check);
  }

  stop(): void {
    this.life.abort();
    this.connection?.abort();
    this.timers.forEach(clearInterval);
    this.unsubscribe();
    document.removeEventListener("visibilitychange", this.check);
  }

  private readonly check = (): void => {
    const isWanted = isActiveTab.value && !document.hidden && !this.life.signal.aborted;
    if (isWanted && !this.connection) void this.connect();
    else if (!isWanted) this.connection?.abort();
  };

  private async connect(): Promise<void> {
    const connection = (this.connection = new AbortController());
    let pause = RETRY_MS;
    try {
      await this.read(connection);
    } catch (error) {
      if (error instanceof HttpError && error.isRevisionUnavailable) this.restart();
      else if (error instanceof HttpError && error.status < 500) pause = 5 * RETRY_MS;
    }
    window.setTimeout(
      () => {
        this.connection = null;
        this.check();
      },
      connection.signal.aborted ? 0 : pause,
    );
  }

  /** Restart the watch at the current revision, and make the listener reload. */
  private restart(): void {
    this.draw();
    if (this.lastId) this.lostAfter = Number(this.lastId);
    this.lastId = "";
    delete this.query.fromRevision;
    this.listener.missed?.();
  }

  private async read(connection: AbortController): Promise<void> {
    const headers: Record<string, string> = this.lastId ? { "Last-Event-ID": this.lastId } : {};
    const response = await open("GET", "watch", { query: this.query, headers, signal: connection.signal });
    if (!response.ok || !response.body) throw await recordError(response);
    if (!this.lastId) this.listener.missed?.(); // keys may have changed since the last read
    const take = messages((message) => this.take(message));
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    for (;;) {
      const silence = window.setTimeout(() => connection.abort(), IDLE_TIMEOUT_MS);
      const { done, value } = await reader.read().finally(() => clearTimeout(silence));
      if (done) return;
      take(value);
    }
  }

  private take({ event, id, data }: Message): void {
    if (event === "opened" && !this.lastId) this.listener.started?.(Number(id), this.lostAfter);
    if (id) this.lastId = id;
    if (event === "cancelled") {
      const { reason } = JSON.parse(data) as { reason: string };
      if (reason === "compacted") this.restart();
    }
    if (event === "opened") {
      this.draw(); // flush the changes from the previous connection
      this.startRevision = (JSON.parse(data) as { revision: number }).revision;
    }
    if (event !== "change") return;
    const { revision, events } = JSON.parse(data) as { revision: number; events: Change[] };
    for (const change of events) this.waiting.push({ ...change, revision });
    if (this.waiting.length > WAITING_MAX) this.draw();
  }

  private draw(): void {
    if (!this.waiting.length) return;
    const changes = this.waiting;
    this.waiting = [];
    this.listener.changed(changes, this.startRevision);
  }
}
