/**
 * The contents of a folder: its subfolders and its direct keys, addressed by index. Only the pages
 * near the visible rows are kept in memory, so a folder can have 100,000 keys.
 */

import { batch, signal } from "@preact/signals";

import { json } from "../api.ts";
import { consistency } from "../status.ts";
import type { Change } from "../stream.ts";
import { failure } from "../texts.ts";

export interface SubFolder {
  prefix: string;
  keys: number;
  /** The position of its first key among all keys under the parent folder. */
  offset: number;
}

export interface Row {
  key: string;
  /** Set if the key is not UTF-8. `key` is then an escaped form that could name a different key. */
  keyBase64?: string;
  preview?: string;
  sizeBytes: number;
  contentType?: string;
  modRevision: number;
  version: number;
  /** Whether the key changed while the folder was open. */
  isChanged?: boolean;
}

interface Listing {
  items: Row[];
  folders?: SubFolder[];
  count?: number;
  cursor?: string;
  more: boolean;
  revision: number;
}

const PAGE = 200;
const PAGES_KEPT = 40;
const PREVIEW = 160;
/**
 * Reading through a subfolder of up to this many keys is cheaper than another request to skip it.
 */
const GAP = 100;
/** The most keys to read per request. Nodes reject limits above 10,000. */
const RUN = 1000;
/** The most changed rows to remember while pages are loading. Above this, all rows are reloaded. */
const NEWER = 10_000;
const REFRESH_MS = 1000;
/** The pause between two listings of a folder, per request that the last listing needed. */
const PAUSE_MS = 300;

export interface Run {
  offset: number;
  limit: number;
}

/** Map the direct keys with indexes `from` to `to` to ranges among all keys under the folder. */
export function runs(folders: SubFolder[], from: number, to: number): Run[] {
  const found: Run[] = [];
  let level = 0; // the number of direct keys before `rank`
  let rank = 0;
  const add = (offset: number, end: number): void => {
    const last = found.at(-1);
    const isNear = last && offset - (last.offset + last.limit) <= GAP && end - last.offset <= RUN;
    if (isNear) last.limit = end - last.offset;
    else found.push({ offset, limit: end - offset });
  };
  for (const folder of [...folders, { offset: Infinity, keys: 0 }]) {
    const length = folder.offset - rank;
    const first = Math.max(from - level, 0);
    const last = Math.min(to - level, length);
    if (first < last) add(rank + first, rank + last);
    level += length;
    rank = folder.offset + folder.keys;
    if (level >= to) break;
  }
  return found;
}

/** Convert a position among all keys under the folder to an index among its direct keys. */
export function levelIndex(folders: SubFolder[], rank: number): number {
  const before = folders.filter((folder) => folder.offset < rank);
  return rank - before.reduce((sum, folder) => sum + folder.keys, 0);
}

export class Folder {
  readonly prefix: string;
  readonly folders = signal<SubFolder[]>([]);
  /** The number of direct keys, or null until it is known. */
  readonly keys = signal<number | null>(null);
  readonly revision = signal(0);
  readonly problem = signal("");
  /** Incremented when rows arrive, to trigger a render. */
  readonly drawn = signal(0);

  private pages = new Map<number, (Row | undefined)[]>();
  private stale = new Set<number>();
  private readonly loading = new Set<number>();
  /** Rows that changed while pages were loading, by key. Those pages may contain older versions. */
  private readonly newer = new Map<string, Row>();
  private refreshing: Promise<void> | null = null;
  private isAgain = false;
  /** The number of requests that the last listing needed. */
  private requests = 0;
  private seen: [number, number] = [0, 1];

  constructor(prefix: string) {
    this.prefix = prefix;
  }

  private isHere(key: string): boolean {
    return key.startsWith(this.prefix) && !key.includes("/", this.prefix.length);
  }

  row(index: number): Row | undefined {
    return this.pages.get(Math.floor(index / PAGE))?.[index % PAGE];
  }

  /** Return the index of a key, if its page is loaded. */
  indexOf(key: string): number | undefined {
    for (const [page, rows] of this.pages) {
      const at = rows.findIndex((row) => row?.key === key);
      if (at >= 0) return page * PAGE + at;
    }
    return undefined;
  }

  private list(query: Record<string, string | number | boolean>): Promise<Listing> {
    return json("GET", "keys", { query: { prefix: this.prefix, ...query, ...consistency() } });
  }

  /**
   * Read a range of rows. The node truncates large responses, so this may take several requests.
   */
  private async read({ offset, limit }: Run): Promise<Row[]> {
    const { items, more } = await this.list({ offset, limit, preview: PREVIEW });
    const rest = limit - items.length;
    if (!more || !items.length || rest <= 0) return items;
    return [...items, ...(await this.read({ offset: offset + items.length, limit: rest }))];
  }

  /**
   * Reload the subfolders and counts, then the visible rows. Old rows are shown until the new ones
   * arrive.
   */
  refresh(): Promise<void> {
    if (this.refreshing) {
      this.isAgain = true;
      return this.refreshing;
    }
    this.refreshing = this.loadListing().finally(() => {
      window.setTimeout(() => {
        this.refreshing = null;
        if (this.isAgain) void this.refresh();
        this.isAgain = false;
      }, Math.max(REFRESH_MS, this.requests * PAUSE_MS));
    });
    return this.refreshing;
  }

  private async loadListing(): Promise<void> {
    const found: SubFolder[] = [];
    let cursor: string | undefined;
    let count = 0;
    let revision = 0;
    this.requests = 0;
    try {
      do {
        this.requests += 1;
        const part: Listing = await (cursor === undefined
          ? this.list({ delimiter: "/", countOnly: true })
          : json<Listing>("GET", "keys", { query: { cursor, countOnly: true, ...consistency() } }));
        found.push(...(part.folders ?? []));
        count = part.count ?? count;
        revision = part.revision;
        cursor = part.cursor;
      } while (cursor !== undefined);
    } catch (error) {
      this.problem.value = failure(error);
      return;
    }
    batch(() => {
      this.problem.value = "";
      this.folders.value = found;
      this.keys.value = count - found.reduce((sum, folder) => sum + folder.keys, 0);
      this.revision.value = revision;
      this.stale = new Set([...this.pages.keys(), ...this.loading]);
    });
    this.need(...this.seen);
  }

  /** Load the visible rows and one page on each side. */
  need(from: number, to: number): void {
    this.seen = [from, to];
    const count = this.keys.peek();
    if (!count) return;
    const last = Math.floor((count - 1) / PAGE);
    const first = Math.max(0, Math.floor(from / PAGE) - 1);
    for (let page = first; page <= Math.min(last, Math.floor(to / PAGE) + 1); page += 1) {
      if ((!this.pages.has(page) || this.stale.has(page)) && !this.loading.has(page)) void this.load(page, count);
    }
  }

  private async load(page: number, count: number): Promise<void> {
    this.loading.add(page);
    this.stale.delete(page);
    try {
      const wanted = runs(this.folders.peek(), page * PAGE, Math.min(count, (page + 1) * PAGE));
      const found = await Promise.all(wanted.map((run) => this.read(run)));
      const rows = found.flat().filter((row) => this.isHere(row.key)).map((row) => {
        const newer = this.newer.get(row.key);
        return newer && newer.modRevision > row.modRevision ? newer : row;
      });
      this.pages.delete(page); // reinsert, so that the map is ordered by load time
      this.pages.set(page, rows);
      this.evict(page);
    } catch (error) {
      this.problem.value = failure(error);
    } finally {
      this.loading.delete(page);
      if (!this.loading.size) this.newer.clear();
      this.drawn.value += 1;
      if (this.stale.has(page)) this.need(...this.seen); // the folder was listed again meanwhile
    }
  }

  private evict(near: number): void {
    for (const page of this.pages.keys()) {
      if (this.pages.size <= PAGES_KEPT) return;
      if (Math.abs(page - near) > 2) this.pages.delete(page);
    }
  }

  /**
   * Apply watch events. Updates replace rows in place. Creations and deletions shift rows, so they
   * trigger a reload.
   */
  apply(changes: Change[]): void {
    let isMoved = false;
    for (const change of changes) {
      const isUncertain = change.key.includes("\\x"); // events do not mark keys that are not UTF-8
      if (change.type === "delete" || change.version === 1 || isUncertain || this.newer.size >= NEWER) isMoved = true;
      else if (this.isHere(change.key)) {
        const row = { ...(change as Change & Row), isChanged: true };
        for (const rows of this.pages.values()) { // a key that moved may be in two pages
          const at = rows.findIndex((old) => old?.key === change.key);
          if (at >= 0) rows[at] = row;
        }
        if (this.loading.size) this.newer.set(change.key, row);
      }
      this.revision.value = Math.max(this.revision.peek(), change.revision);
    }
    this.drawn.value += 1;
    if (isMoved) void this.refresh();
  }

  /** Return the index that a key has, or would have, among the direct keys. */
  async find(key: string): Promise<number> {
    const query = { start: this.prefix, end: key, countOnly: true, ...consistency() };
    if (key <= this.prefix) return 0;
    const { count } = await json<{ count: number }>("GET", "keys", { query });
    return levelIndex(this.folders.peek(), count);
  }
}
