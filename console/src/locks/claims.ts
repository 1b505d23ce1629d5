/** Locks, semaphores and elections as the node lists them, and the keys that permissions name. */

import { below, type Keys, may, readableOf } from "../session.ts";

/** The key range that covers all elections and locks. */
const ALL = { start: "_elections/", end: "_locks0" };

/** Return the ranges of lock and election keys that the user may read. */
export const claimKeys = (): Keys[] =>
  may("read", ALL) ? [ALL] : [below("_elections/"), below("_locks/")].flatMap(readableOf);

export interface Claim {
  lease: string;
  /** The fencing token. It increases with each holder, so a resource can reject earlier holders. */
  token: number;
  /** The start of its value, as JSON text. */
  preview: string;
}

export interface Claimed {
  kind: "lock" | "semaphore" | "election";
  name: string;
  holders: Claim[];
  /** The first of the waiters. */
  waiters: Claim[];
  waiting: number;
}

/** Encode the name of a lock or election as nodes do in its keys. */
const encodedName = (name: string): string =>
  encodeURIComponent(name).replace(/[!'()*]/g, (one) => `%${one.charCodeAt(0).toString(16).toUpperCase()}`);

/** Return the key prefixes of the locks and of the elections whose names have this start. */
export const lockPrefixes = (start: string): string[] => ["_locks/", "_elections/"].map((folder) => folder + encodedName(start));

/** Return the key of a holder or waiter. */
export const claimKey = ({ kind, name }: Claimed, { lease }: Claim): string =>
  `_${kind === "election" ? kind : "lock"}s/${encodedName(name)}${kind === "semaphore" ? ":semaphore" : ""}/${lease}`;
