/** What the history's responses say about when a change was made, by whom, and how far back they reach. */

import { duration, stampTime, visible } from "../format.ts";
import { shellWord } from "./commands.ts";
import { isInternal } from "./internal.ts";

/** The leader's record of a change. It is missing below format level 10. */
export interface Stamp {
  timeMs?: number | null;
  author?: "user" | "admin" | "anonymous" | "expiry" | null;
  user?: string | null;
}

const AUTHORS = { admin: "through the admin socket", anonymous: "by an anonymous client", expiry: "by the expiry of a lease" };

/** Return the author of a change as a phrase, such as "by ann", or "" if it is unknown. */
export function authorOf({ author, user }: Stamp): string {
  if (author === "user") return `by ${visible(user ?? "")}`;
  return author ? AUTHORS[author] : "";
}

/** Return the time and the author of a change, or "" if they are unknown. */
export const originOf = (stamp: Stamp): string => (stamp.timeMs ? `${stampTime(stamp.timeMs)} ${authorOf(stamp)}` : "");

/** The kinds of authors that are not users, by the names that the rows give them. */
export const AUTHOR_KINDS = new Map(Object.entries(AUTHORS).map(([kind, phrase]) => [phrase.slice(phrase.indexOf(" ") + 1), kind]));

/** The same kinds, by the names that `kvorum history` gives them. */
const COMMAND_LINE_KINDS = new Map([
  ["(anonymous)", "anonymous"],
  ["(admin socket)", "admin"],
  ["(expired)", "expiry"],
]);

/** The texts of the fields that filter a history. Times are local, as in "2026-11-23T14:30". */
export type FilterFields = Partial<Record<"message" | "author" | "changeset" | "since" | "until", string>>;

const SECOND_MS = 1000;
const MINUTE_MS = 60_000;

/**
 * Convert the fields to query parameters. The period includes all of its last minute, and applies to
 * the times as they are shown, which are rounded up to a second.
 */
export function filterQuery({ message, author = "", changeset, since, until }: FilterFields) {
  const kind = AUTHOR_KINDS.get(author.trim().replace(/^(by|through) /, "")) ?? COMMAND_LINE_KINDS.get(author.trim());
  const unixMs = (time: string, offsetMs: number): number => Math.max(0, new Date(time).getTime() + offsetMs);
  return {
    message: message?.trim() || undefined,
    author: kind,
    user: (!kind && author.trim()) || undefined,
    changeset: changeset?.trim() || undefined,
    sinceMs: since ? unixMs(since, 1 - SECOND_MS) : undefined,
    untilMs: until ? unixMs(until, MINUTE_MS - SECOND_MS) : undefined,
  };
}

/** The start of a history. */
export interface Reach {
  oldestRevision: number;
  oldestTimeMs: number | null;
  /** Only the history of a folder has it. */
  oldestAgeMs?: number;
  retention: { prefix: string } | null;
  retainedPrefixes: string[];
}

export function reachText({ oldestRevision, oldestTimeMs, oldestAgeMs }: Reach): string {
  if (!oldestRevision) return "The history reaches back to the cluster's first write.";
  const start = `The history reaches back to revision ${oldestRevision}`;
  if (oldestTimeMs) return `${start} (${stampTime(oldestTimeMs)}).`;
  return oldestAgeMs === undefined ? `${start}.` : `${start}, at least ${duration(oldestAgeMs)} ago.`;
}

/** Return the command that makes a compacted folder keep its history, or "" if there is none. */
export function retentionCommand(folder: string, { oldestRevision, retention, retainedPrefixes }: Reach): string {
  if (!oldestRevision || retention || retainedPrefixes.length) return "";
  if (folder.includes("*")) return ""; // The command rejects what looks like a pattern.
  // A name that is not shown as it is could not be copied.
  if (!folder || isInternal(folder) || visible(folder) !== folder) return "";
  const word = shellWord(folder);
  const limits = "--age 365d --bytes 16MiB";
  return `kvorum retention set ${folder.startsWith("-") ? `${limits} -- ${word}` : `${word} ${limits}`}`;
}
