/** The ways to import a file whose keys are not all in the open folder. */

import { commonPrefix, visible } from "../format.ts";
import { isInternal } from "./internal.ts";
import type { Entry } from "./item.ts";

export interface Destination {
  label: string;
  /** Return the key to write for a key of the file, or null to skip it. */
  keyFor: (key: string) => string | null;
}

/** Return the choices for a file's keys. The first is the default, and only the last leaves the folder. */
export function destinations(keys: string[], prefix: string): Destination[] {
  const isInside = (key: string): boolean => key.startsWith(prefix);
  const skip = { label: "Skip them", keyFor: (key: string) => (isInside(key) ? key : null) };
  const outside = { label: "Write them outside this folder", keyFor: (key: string) => key };
  if (keys.every(isInside)) return [skip];
  if (keys.some(isInside)) return [skip, outside]; // a renamed key could collide with another key of the file
  const add = { label: `Add the prefix ${visible(prefix)}`, keyFor: (key: string) => prefix + key };
  const depth = prefix.split("/").length - 1;
  const folders = commonPrefix(keys).split("/").slice(0, -1).slice(0, depth);
  const origin = folders.map((name) => `${name}/`).join("");
  const label = `Change their prefix from ${visible(origin)} to ${visible(prefix)}`;
  return origin ? [add, { label, keyFor: (key) => prefix + key.slice(origin.length) }, outside] : [add, outside];
}

/** Return the entries that a choice writes, under their new keys. */
export function entriesAt({ keyFor }: Destination, entries: Entry[]): Entry[] {
  return entries.flatMap((entry) => {
    const key = keyFor(entry.key);
    return key === null || isInternal(key) ? [] : [{ ...entry, key }];
  });
}
