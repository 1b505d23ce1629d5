/** The Log tab: the applied entries of this node's Raft log, which never change. */

import { signal } from "@preact/signals";
import { useEffect, useMemo } from "preact/hooks";

import { text as ask } from "../api.ts";
import { count, visible, visibleValue } from "../format.ts";
import { child, joined, type Node, parse } from "../json_text.ts";
import { Problem } from "../problem.tsx";
import { own } from "../status.ts";
import { failure } from "../texts.ts";

const LIMIT = 100;
const LONG = 120;

/**
 * The type of entries that change no key: the first entry of a term, or a clock tick for leases.
 */
const INTERNAL = "internal";

interface Line {
  index: number;
  /** The last index of the line. Consecutive internal entries share one line. */
  until: number;
  term: number;
  type: string;
  key: string;
  value: string;
}

const raw = (node: Node | undefined, name: string): string => {
  const found = child(node, name);
  return found ? joined(found) : "null";
};

function lineOf(node: Node): Line {
  const command = child(node, "command");
  const membership = child(node, "membership");
  const isChange = command?.kind === "object";
  const value = membership ? joined(membership) : raw(command, "newValue");
  return {
    index: Number(raw(node, "index")),
    until: Number(raw(node, "index")),
    term: Number(raw(node, "term")),
    type: isChange ? (JSON.parse(raw(command, "type")) as string) : membership ? "members" : INTERNAL,
    key: isChange ? (JSON.parse(raw(command, "key")) as string) : "",
    value: value === "null" ? "" : value.length > LONG ? `${value.slice(0, LONG)}…` : value,
  };
}

/** Merge consecutive internal entries. The lines are ordered newest first. */
export function folded(lines: Line[]): Line[] {
  const found: Line[] = [];
  for (const line of lines) {
    const last = found.at(-1);
    const joins = last?.type === INTERNAL && line.type === INTERNAL && last.term === line.term;
    if (joins) last.index = line.index;
    else found.push({ ...line });
  }
  return found;
}

/**
 * Read a page that reaches index `end` (exclusive). The node ends a large page early, which would
 * omit the newest entries, so the start moves forward until the page fits.
 */
async function pageBefore(end: number): Promise<Node> {
  let from = Math.max(1, end - LIMIT);
  for (;;) {
    const response = parse(await ask("GET", "cluster/log", { query: { from, limit: Math.max(1, end - from) } }));
    const next = JSON.parse(raw(response, "nextFrom")) as number | null;
    if (next === null || next >= end) return response;
    from = Math.max(next, end - (next - from));
  }
}

class Pages {
  readonly lines = signal<Line[] | null>(null);
  readonly firstIndex = signal(1);
  readonly problem = signal("");

  /** Load the page of entries that precedes index `end`. */
  async load(end: number): Promise<void> {
    try {
      const response = await pageBefore(end);
      const entries = child(response, "entries");
      const lines = entries?.kind === "array" ? entries.items.map(lineOf) : [];
      this.firstIndex.value = Number(raw(response, "firstIndex"));
      const known = (this.lines.peek() ?? []).filter((line) => line.index >= end);
      this.lines.value = [...known, ...lines.filter((line) => line.index < end).reverse()];
      this.problem.value = "";
    } catch (error) {
      this.problem.value = failure(error);
    }
  }
}

export function Log() {
  const pages = useMemo(() => new Pages(), []);
  const last = own.value?.lastIndex ?? 0;
  const refresh = (): void => {
    pages.lines.value = null;
    void pages.load(last + 1);
  };
  useEffect(refresh, []);
  const lines = pages.lines.value;
  if (!lines) return <p class="empty">{pages.problem.value || "Loading…"}</p>;
  const newer = last - (lines[0]?.index ?? 0);
  const oldest = lines.at(-1)?.index ?? 1;
  return (
    <>
      {newer > 0 && (
        <p class="more">
          <button type="button" onClick={refresh}>
            Show {count(newer)} newer
          </button>
        </p>
      )}
      <div class="log" tabIndex={0} role="region" aria-label="Entries, newest first">
        <table>
          <thead>
            <tr>
              {["index", "term", "type", "key", "value"].map((title) => (
                <th key={title} scope="col">
                  {title}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {folded(lines).map((line, at) => (
              <tr key={`${line.index} ${at}`}>
                <td>{line.until > line.index ? `${line.index}–${line.until}` : line.index}</td>
                <td>{line.term}</td>
                <td>{line.type}</td>
                <td>
                  <bdi>{visible(line.key)}</bdi>
                </td>
                <td>
                  <bdi>{visibleValue(line.value)}</bdi>
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      <Problem text={pages.problem.value} />
      {oldest > pages.firstIndex.value ? (
        <p class="more">
          <button type="button" onClick={() => void pages.load(oldest)}>
            Show older entries
          </button>
        </p>
      ) : (
        oldest > 1 && <p class="more muted">Earlier entries have been compacted into a snapshot.</p>
      )}
    </>
  );
}
