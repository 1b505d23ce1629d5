/** The check of a write: the node asks the running applications before it stores a change. */

import { HttpError, type Options } from "../api.ts";

/** How long a node waits for a check that has started. */
export const CHECK_S_MAX = 90;
const TIMEOUT_MS = (CHECK_S_MAX + 20) * 1000;

/** Wait for a check that has started, or store the change without asking. */
export type CheckMode = "wait" | "skip";

/** If the writes of a change differ, the first of these states counts. */
const STATES = ["refused", "invalid", "unchecked", "accepted", "skipped"] as const;
export type CheckState = (typeof STATES)[number];

/** What is wrong with a key, or with a whole prefix. */
export interface Remark {
  key: string;
  text: string;
}

export interface ApplicationResult {
  state: CheckState;
  name: string;
  host?: string;
  problems?: Remark[];
  warnings?: Remark[];
}

export interface CheckReport {
  state: CheckState;
  applications?: ApplicationResult[];
}

/** Return the options of a request that may wait for a check. */
export function checkOptions(mode: CheckMode, headers: Record<string, string> = {}): Options {
  return { headers: { ...headers, "X-Kvorum-Check": mode }, ...(mode === "wait" && { timeoutMs: TIMEOUT_MS }) };
}

/** Return the report of an error that is an application's refusal. */
export function refusalOf(error: unknown): CheckReport | null {
  return error instanceof HttpError && error.kind === "settings-rejected" ? (error.body.check as CheckReport) : null;
}

/** What the responses say about the writes of one change. */
export interface Receipt {
  state: CheckState;
  /** Identifies the mirrors that follow its keys. */
  followers: string[];
  revision: number;
}

export const NO_WRITES: Receipt = { state: "skipped", followers: [], revision: 0 };

export function withState(receipt: Receipt, state: string | null): Receipt {
  return { ...receipt, state: STATES.find((one) => one === receipt.state || one === state)! };
}

/** Add a write, given the headers and the revision of its response. */
export function withWrite(receipt: Receipt, headers: Headers, revision: number): Receipt {
  const followers = headers.get("Kvorum-Followers")?.split(",") ?? [];
  const { state } = withState(receipt, headers.get("Kvorum-Check"));
  return { state, followers: [...new Set([...receipt.followers, ...followers])], revision };
}
