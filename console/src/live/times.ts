/** The times of changes that were made before the watch opened. A watch does not report them, but the history does. */

import { signal } from "@preact/signals";

import { json } from "../api.ts";
import type { Stamp } from "../keys/past.ts";
import { consistency } from "../status.ts";
import type { Change } from "../stream.ts";
import { KEPT, PAST_LISTED_MAX } from "./entries.ts";

/** The history is read newest first, so a page has room for this many later changes. */
const NEWER = 100;
const PAGES_MAX = 5;

interface Page {
  items: (Stamp & { revision: number })[];
  cursor?: string;
}

export class PastTimes {
  /** Unix times in milliseconds. */
  readonly byRevision = signal(new Map<number, number>());
  private readonly prefix: string;

  constructor(prefix: string) {
    this.prefix = prefix;
  }

  /** Read the times of `changes`, which are ordered oldest first. Rows without one say "earlier". */
  async read(changes: Change[]): Promise<void> {
    const oldest = changes.length > PAST_LISTED_MAX ? changes.at(-1) : changes[0]; // A summary has the time of its end.
    if (!oldest) return;
    const limit = Math.min(changes.length, PAST_LISTED_MAX) + NEWER;
    let cursor: string | undefined;
    for (let pages = 0; pages < PAGES_MAX; pages += 1) {
      const query = { prefix: this.prefix, cursor, limit, preview: 1, ...consistency() };
      const page: Page | null = await json<Page>("GET", "history/changes", { query }).catch(() => null);
      if (!page) return;
      const found = page.items.flatMap(({ revision, timeMs }): [number, number][] => (timeMs ? [[revision, timeMs]] : []));
      this.byRevision.value = new Map([...this.byRevision.peek(), ...found].slice(-KEPT));
      cursor = page.cursor;
      if (!cursor || page.items.some(({ revision }) => revision <= oldest.revision)) return;
    }
  }
}
