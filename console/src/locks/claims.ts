/**
 * Derives locks and elections from their keys. The oldest key is the holder, and the others wait in
 * order.
 */

import { below, type Keys, may, readableOf } from "../session.ts";

/** The key range that covers all elections and locks. */
const ALL = { start: "_elections/", end: "_locks0" };

/** Return the ranges of lock and election keys that the user may read. */
export const claimKeys = (): Keys[] =>
  may("read", ALL) ? [ALL] : [below("_elections/"), below("_locks/")].flatMap(readableOf);

export interface ClaimKey {
  key: string;
  preview?: string;
  createRevision: number;
  lease?: string;
}

export interface Claim {
  lease: string;
  /** The fencing token. It increases with each holder, so a resource can reject earlier holders. */
  token: number;
  value: string;
}

export interface Claimed {
  kind: "lock" | "election";
  name: string;
  /** The holder, followed by the waiters. */
  claims: Claim[];
}

const KEY = /^_(lock|election)s\/(.+)\/([^/]+)$/;

/** Encode the name of a lock or election as nodes do in its keys. */
export const encodedName = (name: string): string =>
  encodeURIComponent(name).replace(/[!'()*]/g, (one) => `%${one.charCodeAt(0).toString(16).toUpperCase()}`);

/**
 * Decode a name. Return null if it is not encoded the way nodes encode it, and so is not a lock
 * key.
 */
function unquoted(quoted: string): string | null {
  try {
    const name = decodeURIComponent(quoted);
    return encodedName(name) === quoted ? name : null;
  } catch {
    return null;
  }
}

/**
 * Group keys into locks and elections. Keys that are not attached to the lease in their name are
 * skipped.
 */
export function claimed(items: ClaimKey[]): Claimed[] {
  const found = new Map<string, Claimed>();
  for (const item of items) {
    const [, kind, quoted, lease] = KEY.exec(item.key) ?? [];
    const name = quoted ? unquoted(quoted) : null;
    if (!kind || !name || !lease || item.lease !== lease) continue;
    const id = `${kind} ${name}`;
    const one = found.get(id) ?? { kind: kind as Claimed["kind"], name, claims: [] };
    one.claims.push({ lease, token: item.createRevision, value: item.preview ?? "" });
    found.set(id, one);
  }
  for (const one of found.values()) one.claims.sort((a, b) => a.token - b.token);
  return [...found.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
}
