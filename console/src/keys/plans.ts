/** Reads the keys that a plan depends on, and sends its transactions. */

import { HttpError, text as ask } from "../api.ts";
import { count, visible } from "../format.ts";
import { child, parse } from "../json_text.ts";
import { may, single } from "../session.ts";
import {
  bodyOf,
  type FolderState,
  type KeyChange,
  laterWritesNotes,
  type Plan,
  PlanError,
  rollbackPlan,
  tooLarge,
  TXN_OPERATIONS_MAX,
  type Wanted,
  writesPlan,
} from "./change_set.ts";
import { countBelow, elementsOf, fieldOf, type Item, itemOf } from "./item.ts";
import type { Once } from "./once.ts";
import type { Recording } from "./recording.ts";
import { recordWrite } from "./verdicts.ts";

const PAGE = 1000;
/** The most keys that a transaction can compare by prefix. */
const FOLDER_KEYS_MAX = 10_000;

/** A function that makes a plan, and reports how many keys it has read. */
export type Planner = (signal: AbortSignal, onRead: (keys: number) => void) => Promise<Plan>;

/** Read those of `keys` that exist. */
async function readKeys(keys: string[], signal: AbortSignal): Promise<FolderState> {
  const body = JSON.stringify({ then: keys.map((key) => ({ get: { key } })) });
  const source = await ask("POST", "txn", { body, signal });
  const response = parse(source);
  const results = elementsOf(response, "results");
  if (!results.length && keys.length > 1) { // the values are too large for one response
    const half = Math.ceil(keys.length / 2);
    const first = await readKeys(keys.slice(0, half), signal);
    const second = await readKeys(keys.slice(half), signal);
    return { items: [...first.items, ...second.items], revision: second.revision };
  }
  const items = results.flatMap((result) => elementsOf(child(result, "get"), "items")).map((node) => itemOf(node, source));
  return { items, revision: fieldOf(response, "revision")! };
}

export function writesPlanner(wanted: Wanted): Planner {
  return async (signal, onRead) => {
    const keys = [...wanted.keys()];
    const denied = keys.find((key) => !may("both", single(key)));
    if (denied !== undefined) throw new PlanError(`You need permission to read and write ${visible(denied)}. Nothing was changed.`);
    const stored: FolderState = { items: [], revision: 0 };
    for (let at = 0; at < keys.length; at += TXN_OPERATIONS_MAX) {
      const some = keys.slice(at, at + TXN_OPERATIONS_MAX);
      const read = await readKeys(some, signal);
      stored.items.push(...read.items);
      stored.revision = read.revision;
      onRead(some.length);
    }
    return writesPlan(wanted, stored);
  };
}

/** Plan the writes that give the keys of `done` the values that they had before. */
export function undoPlanner(done: KeyChange[]): Planner {
  const planner = writesPlanner(new Map(done.map(({ key, before }) => [key, before])));
  return async (signal, onRead) => {
    const plan = await planner(signal, onRead);
    return { ...plan, notes: [...laterWritesNotes(plan, done), ...plan.notes] };
  };
}

/** Plan the rollback of a folder, or of `only` some of its keys. */
export function rollbackPlanner(prefix: string, revision: number, only?: string[]): Planner {
  return async (signal, onRead) => {
    const readFolder = async (at?: number): Promise<FolderState> => {
      const items: Item[] = [];
      for (let range: object = { prefix, revision: at }; ; ) {
        const options = { query: { ...range, limit: PAGE }, signal };
        const source = await ask("GET", at ? "history/keys" : "keys", options);
        const response = parse(source);
        const page = elementsOf(response, "items");
        items.push(...page.map((node) => itemOf(node, source)));
        onRead(page.length);
        if (items.length > FOLDER_KEYS_MAX) throw tooLarge(`it covers more than ${count(FOLDER_KEYS_MAX)} keys`);
        const cursor = fieldOf<string>(response, "cursor");
        if (!cursor) return { items, revision: fieldOf(response, "revision")! };
        range = at ? { prefix, revision: at, cursor } : { cursor };
      }
    };
    try {
      const then = revision ? (await readFolder(revision)).items : []; // to the API, 0 means "now"
      const now = await readFolder();
      const isSelected = ({ key }: Item): boolean => only?.includes(key) ?? true;
      return rollbackPlan(prefix, now, [...then.filter(isSelected), ...now.items.filter((item) => !isSelected(item))]);
    } catch (error) {
      if (!(error instanceof HttpError && error.isRevisionUnavailable)) throw error;
      throw new PlanError(`Revision ${count(revision)} is no longer in the history. To take it from a backup, use "kvorum rollback --from".`);
    }
  };
}

export interface Result {
  /** After "stopped", the `note` of the {@link Once} has the reason, unless the user asked for it. */
  end: "done" | "conflict" | "stopped";
  /** The changes of a transaction that may have been applied. */
  unconfirmed: KeyChange[];
}

interface TxnResponse {
  succeeded: boolean;
  revision: number;
}

/** Send a plan's transactions in order, and stop at the first that does not succeed. */
export async function apply(
  plan: Plan,
  once: Once,
  recording: Recording,
  onApplied: (changes: KeyChange[], revision: number) => void,
): Promise<Result> {
  const { expected } = plan;
  if (expected) {
    const keys = await once.until(() => countBelow(expected.prefix));
    if (keys !== expected.keys) return { end: keys === null ? "stopped" : "conflict", unconfirmed: [] };
  }
  const keys: string[] = [];
  let revision = 0;
  try {
    for (const transaction of plan.transactions) {
      const request = { body: bodyOf(transaction) };
      const response = await recording.write<TxnResponse>(once, "POST", "txn", request, ({ succeeded }) => succeeded);
      if (!response) return { end: "stopped", unconfirmed: once.isUnconfirmed ? transaction.changes : [] };
      if (!response.succeeded) return { end: "conflict", unconfirmed: [] };
      keys.push(...transaction.changes.map(({ key }) => key));
      revision = response.revision;
      onApplied(transaction.changes, revision);
    }
    return { end: "done", unconfirmed: [] };
  } finally {
    if (keys.length) recordWrite(keys, revision);
  }
}
