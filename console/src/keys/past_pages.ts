/** Reads a list from the history, whose pages can be short or empty. */

import { signal } from "@preact/signals";

import { text as ask, HttpError, type Options } from "../api.ts";
import { type Node, parse } from "../json_text.ts";
import { consistency } from "../status.ts";
import { failure } from "../texts.ts";
import { elementsOf } from "./item.ts";
import type { Reach } from "./past.ts";

/** Convert an item, or return null to omit it. Stored values must be taken from `node`. */
type Convert<Listed, Item> = (listed: Listed, node: Node, source: string) => Item | null;

export interface Page extends Reach {
  revision: number;
  cursor?: string;
  complete?: boolean;
}

export class PastPages<Listed, Item> {
  readonly items = signal<Item[]>([]);
  /** The last response, without its items. */
  readonly page = signal<Page | null>(null);
  readonly isLoading = signal(false);
  readonly problem = signal("");
  /** The list has no changes from after this time. */
  readonly startedAt = Date.now();
  private running = new AbortController();
  private readonly path: string;
  private readonly query: Options["query"];
  private readonly convert: Convert<Listed, Item>;
  private readonly firstRevision: number;

  /** The list ends once it has passed `firstRevision`. */
  constructor(path: string, query: Options["query"], convert: Convert<Listed, Item>, firstRevision = 1) {
    this.path = path;
    this.query = query;
    this.convert = convert;
    this.firstRevision = firstRevision;
  }

  /** The revision at which the next page starts, or 0 if there is none. */
  get nextRevision(): number {
    const revision = Number.parseInt(this.page.value?.cursor ?? "0");
    return revision < this.firstRevision ? 0 : revision;
  }

  /** Read pages until they have added `count` items, or the list has ended. */
  async load(count: number): Promise<void> {
    const { signal } = (this.running = new AbortController());
    const wanted = this.items.value.length + count;
    this.isLoading.value = true;
    this.problem.value = "";
    try {
      do await this.loadPage(wanted - this.items.value.length, signal);
      while (this.nextRevision && this.items.value.length < wanted);
    } catch (error) {
      if (signal.aborted) return;
      const isUnknown = error instanceof HttpError && error.kind === "unknown-route";
      this.problem.value = isUnknown ? "This node runs an older release. Upgrade all nodes, and try again." : failure(error);
    }
    this.isLoading.value = false;
  }

  stop(): void {
    this.running.abort();
    this.isLoading.value = false;
  }

  private async loadPage(limit: number, signal: AbortSignal): Promise<void> {
    const cursor = this.page.value?.cursor;
    const source = await ask("GET", this.path, { query: { ...this.query, limit, ...(cursor && { cursor }), ...consistency() }, signal });
    const { items, ...page } = JSON.parse(source) as Page & { items: Listed[] };
    const nodes = elementsOf(parse(source), "items");
    const added = items.flatMap((listed, index) => this.convert(listed, nodes[index]!, source) ?? []);
    this.items.value = [...this.items.value, ...added];
    this.page.value = page;
  }
}
