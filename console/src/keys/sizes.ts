/** The sizes of a folder and its subfolders. They take a scan, so they are shown with their time. */

import { signal } from "@preact/signals";

import { json } from "../api.ts";
import { bytes } from "../format.ts";
import { cluster, consistency, type Quota } from "../status.ts";
import { failure } from "../texts.ts";

/** A folder with more keys is measured only on request. */
export const AUTOMATIC_KEYS_MAX = 20_000;
const ROWS = 1000;
const TIMEOUT_MS = 300_000;
/** The pause between automatic scans is at least this long, and this many times as long as a scan. */
const PAUSE_MS = 2000;
const PAUSE_FACTOR = 10;

export interface Usage {
  name: string;
  keys: number;
  sizeBytes: number;
  historyBytes: number;
  /** The folder's own quota, if it has one. */
  quotaBytes: number | null;
  /** The history has all changes after this revision. */
  oldestRevision: number;
  oldestTimeMs: number | null;
}

export const sizeText = ({ sizeBytes, quotaBytes }: Usage): string =>
  quotaBytes ? `${bytes(sizeBytes)} of ${bytes(quotaBytes)}` : bytes(sizeBytes);

export const usageText = (usage: Usage): string => `${sizeText(usage)}, history ${bytes(usage.historyBytes)}`;

/** Return the quota with the least room among those that limit a folder or key. */
export function limitingQuota(name: string): Quota | undefined {
  const room = ({ bytesMax, sizeBytes }: Quota): number => bytesMax - sizeBytes;
  return cluster.value?.quotas?.filter(({ prefix }) => name.startsWith(prefix)).sort((a, b) => room(a) - room(b))[0];
}

interface Measurement {
  total: Usage;
  /** Ordered by stored size, largest first. */
  byName: Map<string, Usage>;
  more: boolean;
  /** When the scan started, and the revision up to which it includes all changes. */
  at: number;
  revision: number;
}

export class Sizes {
  readonly found = signal<Measurement | null>(null);
  readonly isMeasuring = signal(false);
  readonly problem = signal("");
  readonly prefix: string;
  private readonly listedRevision: () => number;
  private pausedUntil = 0;

  /** `listedRevision` returns the revision of the folder's listing. */
  constructor(prefix: string, listedRevision: () => number) {
    this.prefix = prefix;
    this.listedRevision = listedRevision;
  }

  /** Whether the listing is newer than the sizes, or there are none. */
  get isOutdated(): boolean {
    return (this.found.value?.revision ?? -1) < this.listedRevision();
  }

  /** Measure once the pause after the last scan has ended. Return a function that cancels this. */
  schedule(): () => void {
    const timer = setTimeout(() => void this.measure(), Math.max(0, this.pausedUntil - Date.now()));
    return () => clearTimeout(timer);
  }

  async measure(): Promise<void> {
    if (this.isMeasuring.peek()) return;
    this.isMeasuring.value = true;
    const at = Date.now();
    const revision = this.listedRevision();
    try {
      const query = { prefix: this.prefix, limit: ROWS, ...consistency() };
      const { total, items, more } = await json<{ total: Usage; items: Usage[]; more: boolean }>("GET", "usage", { query, timeoutMs: TIMEOUT_MS });
      items.sort((a, b) => b.sizeBytes - a.sizeBytes);
      this.found.value = { total, byName: new Map(items.map((item) => [item.name, item])), more, at, revision };
      this.problem.value = "";
    } catch (error) {
      this.problem.value = `Sizes were not measured. ${failure(error)}`;
    } finally {
      this.pausedUntil = Date.now() + Math.max(PAUSE_MS, PAUSE_FACTOR * (Date.now() - at));
      this.isMeasuring.value = false;
    }
  }
}
