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
  const found: Destination[] = [{ label: "Skip them", keyFor: (key) => (isInside(key) ? key : null) }];
  if (keys.every(isInside)) return found;
  if (!keys.some(isInside)) { // otherwise, a renamed key could collide with another key of the file
    const depth = prefix.split("/").length - 1;
    const folders = commonPrefix(keys).split("/").slice(0, -1).slice(0, depth);
    const origin = folders.map((name) => `${name}/`).join("");
    if (origin) {
      const label = `Change their prefix from ${visible(origin)} to ${visible(prefix)}`;
      found.push({ label, keyFor: (key) => prefix + key.slice(origin.length) });
    }
    found.push({ label: `Add the prefix ${visible(prefix)}`, keyFor: (key) => prefix + key });
  }
  return [...found, { label: "Write them outside this folder", keyFor: (key) => key }];
}

/** Return the entries that a choice writes, under their new keys. */
export function entriesAt({ keyFor }: Destination, entries: Entry[]): Entry[] {
  return entries.flatMap((entry) => {
    const key = keyFor(entry.key);
    return key === null || isInternal(key) ? [] : [{ ...entry, key }];
  });
}
