/** The `kvorum` commands that the console offers for copying into a shell. */

import { commonPrefix, visible } from "../format.ts";

/** Quote a word for a shell. Characters that a page would not show as they are become escapes. */
export function shellWord(word: string): string {
  if (/^[\w./:@-]+$/.test(word)) return word;
  if (visible(word) === word) return `'${word.replaceAll("'", `'\\''`)}'`;
  const escaped = [...new TextEncoder().encode(word)].map((byte) => {
    const character = String.fromCharCode(byte);
    return /[\w./:@-]/.test(character) ? character : `\\x${byte.toString(16).padStart(2, "0")}`;
  });
  return `$'${escaped.join("")}'`;
}

/**
 * Return the narrowest prefixes that cover `keys`. Keys without a common start get several, so that
 * a rollback does not cover the whole store. A prefix ends before a NUL, as an argument does.
 */
export function coveringPrefixes(keys: string[]): string[] {
  const groups = new Map<string, string>();
  for (const key of keys) {
    const [name = ""] = key.split("\0");
    const [first] = name;
    if (first !== undefined) groups.set(first, commonPrefix([groups.get(first) ?? name, name]));
  }
  return [...groups.values()].sort();
}

export function rollbackCommand(endpoint: string, prefix: string, revision: number): string {
  const selection = `--prefix${prefix.startsWith("-") ? "=" : " "}${shellWord(prefix)}`;
  return `kvorum rollback --endpoint ${shellWord(endpoint)} ${selection} --to ${revision} --batched`;
}
