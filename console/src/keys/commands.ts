/** The `kvorum` commands that the console offers for copying into a shell. */

import { visible } from "../format.ts";
import { below } from "../session.ts";

/** Quote a word for a shell. Characters that a page would not show as they are become escapes. */
export function shellWord(word: string): string {
  return visible(word) === word ? quoted(word) : printed(word);
}

/** Return a word that expands to `text` in any POSIX shell, except for final line breaks. */
function printed(text: string): string {
  const escaped = [...new TextEncoder().encode(text)].map((byte, index) => {
    const character = String.fromCharCode(byte);
    const isPlain = /[\w./:@ ]/.test(character) || (character === "-" && index > 0);
    return isPlain ? character : `\\${byte.toString(8).padStart(3, "0")}`;
  });
  return `"$(printf '${escaped.join("")}')"`;
}

const quoted = (word: string): string => (/^[\w./:@-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`);

/**
 * Return a command that works only on one cluster. `endpoint` or `uid` may be empty. The result
 * is "" if both are, or if a shell would change a word, so that the command would select other keys.
 */
export function commandLine(name: string, words: string[], endpoint: string, uid: string): string {
  if (!(endpoint || uid) || words.some((word) => /\0|\n$/.test(word))) return "";
  const connection = [...(endpoint ? ["--endpoint", endpoint] : []), ...(uid ? ["--cluster-uid", uid] : [])];
  const end = words.includes("--") ? words.indexOf("--") : words.length;
  return ["kvorum", name, ...words.slice(0, end), ...connection, ...words.slice(end)].map(shellWord).join(" ");
}

const option = (name: string, value: string): string[] => (value.startsWith("-") ? [`${name}=${value}`] : [name, value]);

/** Return the arguments of `kvorum rollback` for some keys, or else for a prefix. */
export function rollbackWords(prefix: string, revision: number): string[] {
  const to = ["--to", String(revision)];
  if (!prefix) return ["--all", ...to];
  if (prefix.endsWith("/") && !prefix.includes("*")) return [...option("--prefix", prefix), ...to];
  return [...option("--start", prefix), ...option("--end", below(prefix).end!), ...to];
}
