/** The responses of `GET /cluster/load` from the last minutes. Nodes keep no history of their own. */

export const POLL_MS = 2000;
export const HISTORY_MS = 180_000;
/** A line is broken where samples are further apart, for example while the tab was hidden. */
const GAP_MS = 4 * POLL_MS;

export interface Rates {
  requestsPerSecond: number;
  writesPerSecond: number;
  receivedBytesPerSecond: number;
  sentBytesPerSecond: number;
  secondsPerSecond: number;
  errorsPerSecond: number;
  watches: number;
  leases: number;
  /** The row's heaviest kind of load. */
  shareOf: Resource;
  isEstimate: boolean;
}

/** `prefix` and `key` are null if the user may not read them. */
export interface Item extends Rates {
  user: string;
  address: string;
  prefix: string | null;
  key: string | null;
}

export const RESOURCES = {
  requestsPerSecond: "requests",
  writesPerSecond: "writes",
  receivedBytesPerSecond: "bytes in",
  sentBytesPerSecond: "bytes out",
  secondsPerSecond: "time",
  watches: "watches",
  leases: "leases",
};

export type Resource = keyof typeof RESOURCES;

/** Return a row's part of the total use of a resource, from 0 to 1. */
export function shareOf(row: Rates, total: Rates, resource: Resource): number {
  return total[resource] && Math.min(1, row[resource] / total[resource]);
}

export type List = "clients" | "prefixes" | "keys";

export interface Load extends Record<List, Item[]> {
  members: { name: string; reports: boolean }[];
  total: Rates;
}

export interface Sample {
  at: number;
  load: Load;
}

export function withSample(samples: Sample[], sample: Sample): Sample[] {
  return [...samples.filter((one) => one.at >= sample.at - HISTORY_MS && one.at < sample.at), sample];
}

/** Return what identifies a row from one sample to the next, or null if its name is hidden. */
export function identity(list: List, item: Item): string | null {
  return { clients: `${item.user} ${item.address}`, prefixes: item.prefix, keys: item.key }[list];
}

/** Return an SVG path in a 100 × 100 box, with the newest sample at the right and `peak` at the top. */
export function path(samples: Sample[], values: (number | undefined)[], peak: number): string {
  const newest = samples.at(-1)?.at ?? 0;
  const points = samples.map(({ at }, index) => {
    const value = values[index];
    if (value === undefined) return "";
    const isJoined = values[index - 1] !== undefined && at - samples[index - 1]!.at <= GAP_MS;
    const point = `${(100 - (100 * (newest - at)) / HISTORY_MS).toFixed(1)} ${(100 - (100 * value) / (peak || 1)).toFixed(1)}`;
    return isJoined ? `L${point}` : `M${point}h0`;
  });
  return points.join("");
}
