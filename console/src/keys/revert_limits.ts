/** Counts the keys that a revert could not bring back, for the preview of a delete or an import. */

import { plural } from "../format.ts";

export interface Leased {
  key: string;
  lease?: string | undefined;
}

const ETCD_LEASE = /^[0-9a-f]{16}$/;

/** Return whether a key holds or waits for a lock or an election. etcd's clients write its lease as a signed number. */
function isLockEntry({ key, lease }: Leased): boolean {
  if (!lease) return false;
  return key.endsWith(`/${lease}`) || (ETCD_LEASE.test(lease) && key.endsWith(`/${BigInt.asIntN(64, BigInt(`0x${lease}`)).toString(16)}`));
}

export class RevertLimits {
  private locks = 0;
  private leased = 0;

  /** Count stored keys that would be overwritten or deleted. A key's own time to live comes back with it. */
  add(items: Leased[]): this {
    for (const item of items) {
      if (isLockEntry(item)) this.locks += 1;
      else if (item.lease && !item.lease.startsWith("ttl-")) this.leased += 1;
    }
    return this;
  }

  get warning(): string {
    const sentences = [
      this.locks && `A revert cannot bring back ${plural(this.locks, "key", "keys")} of locks or elections.`,
      this.leased && `A revert cannot bring back ${plural(this.leased, "key", "keys")} with a lease once that ends.`,
    ];
    return sentences.filter(Boolean).join(" ");
  }
}
