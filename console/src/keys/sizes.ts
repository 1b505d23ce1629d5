/** The sizes of a folder and its subfolders. They take a scan, so they are not kept up to date. */

import { signal } from "@preact/signals";

import { json } from "../api.ts";
import { bytes } from "../format.ts";
import { consistency } from "../status.ts";
import { failure } from "../texts.ts";

/** A folder with more keys is measured only on request. */
export const AUTOMATIC_KEYS_MAX = 20_000;
const ROWS = 1000;
const TIMEOUT_MS = 300_000;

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

export class Sizes {
  readonly found = signal<{ total: Usage; byName: Map<string, Usage>; more: boolean } | null>(null);
  readonly isMeasuring = signal(false);
  readonly problem = signal("");
  readonly prefix: string;

  constructor(prefix: string) {
    this.prefix = prefix;
  }

  async measure(): Promise<void> {
    if (this.isMeasuring.peek()) return;
    this.isMeasuring.value = true;
    try {
      const query = { prefix: this.prefix, limit: ROWS, ...consistency() };
      const { total, items, more } = await json<{ total: Usage; items: Usage[]; more: boolean }>("GET", "usage", { query, timeoutMs: TIMEOUT_MS });
      this.found.value = { total, byName: new Map(items.map((item) => [item.name, item])), more };
      this.problem.value = "";
    } catch (error) {
      this.problem.value = `Sizes were not measured. ${failure(error)}`;
    } finally {
      this.isMeasuring.value = false;
    }
  }
}
