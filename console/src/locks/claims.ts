/**
 * Derives locks, semaphores and elections from their keys. The oldest keys are the holders, and the
 * others wait in order.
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
  isHeld: boolean;
}

export interface Claimed {
  kind: "lock" | "semaphore" | "election";
  name: string;
  /** The holders, followed by the waiters. */
  claims: Claim[];
}

const KEY = /^_(lock|election)s\/(.+?)(:semaphore)?\/([^/]+)$/;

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

/** Return the key of a holder or waiter. */
export const claimKey = ({ kind, name }: Claimed, { lease }: Claim): string =>
  `_${kind === "election" ? kind : "lock"}s/${encodedName(name)}${kind === "semaphore" ? ":semaphore" : ""}/${lease}`;

/** Read a semaphore's entry. One without a limit counts as held. */
function permit(claim: Claim, place: number): Claim {
  try {
    const { holder, limit } = JSON.parse(claim.value) as { holder: unknown; limit: number };
    return { ...claim, value: JSON.stringify(holder ?? null), isHeld: !(place >= limit) };
  } catch {
    return { ...claim, isHeld: true };
  }
}

/**
 * Group keys into locks and elections. Keys that are not attached to the lease in their name are
 * skipped.
 */
export function claimed(items: ClaimKey[]): Claimed[] {
  const found = new Map<string, Claimed>();
  for (const item of items) {
    const [, family, quoted, suffix, lease] = KEY.exec(item.key) ?? [];
    const kind = suffix ? family === "lock" && "semaphore" : family;
    const name = quoted ? unquoted(quoted) : null;
    if (!kind || !name || !lease || item.lease !== lease) continue;
    const id = `${kind} ${name}`;
    const one = found.get(id) ?? { kind: kind as Claimed["kind"], name, claims: [] };
    one.claims.push({ lease, token: item.createRevision, value: item.preview ?? "", isHeld: false });
    found.set(id, one);
  }
  for (const one of found.values()) {
    one.claims = one.claims
      .sort((a, b) => a.token - b.token)
      .map((claim, place) => (one.kind === "semaphore" ? permit(claim, place) : { ...claim, isHeld: !place }));
  }
  return [...found.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
}
