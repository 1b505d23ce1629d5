/** The `kvorum` commands that the console offers for copying into a shell. */

import { visible } from "../format.ts";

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

/** Return the command that undoes a changeset. `uid` is empty if the cluster has none. */
export function undoCommand(changeset: number, endpoint: string, uid: string): string {
  const pinning = uid ? ["--cluster-uid", uid] : [];
  return ["kvorum", "revert", String(changeset), "--endpoint", endpoint, ...pinning].map(shellWord).join(" ");
}
