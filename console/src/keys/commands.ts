/** The `kvorum` commands that the console offers for copying into a shell. */

import { visible } from "../format.ts";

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

/** The longest command to offer. Linux limits one argument, such as that of `sh -c`, to 128 KiB. */
const COMMAND_BYTES_MAX = 100_000;

/** A file, and the options with which `kvorum import` writes the same keys as the console. */
export interface ImportSelection {
  file: string;
  format: "json" | "jsonl";
  only?: string;
  prefix?: string;
}

/** The keys that a change has selected. */
export type Selection = ImportSelection | { keys: string[] } | { folder: string };

export interface Cluster {
  endpoint: string;
  /** Empty if the cluster has none. */
  uid: string;
}

/** Return an option and its value in a form that the parser accepts, or nothing for an empty value. */
function option(name: string, value = ""): string[] {
  if (!value) return [];
  return value.startsWith("-") ? [`${name}=${value}`] : [name, value];
}

function undoWords(selection: Selection, revision: number, { endpoint, uid }: Cluster): string[] {
  const connection = option("--endpoint", endpoint);
  const pinning = option("--cluster-uid", uid);
  if ("file" in selection) {
    const { file, format, only, prefix } = selection;
    const reading = ["--format", format, ...option("--only", only), ...option("--prefix", prefix)];
    return ["import", ...connection, file.startsWith("-") ? `./${file}` : file, ...reading, "--undo", String(revision), ...pinning];
  }
  const options = [...pinning, "--to", String(revision), "--batched"];
  if ("folder" in selection) {
    return ["rollback", ...connection, ...(selection.folder ? option("--prefix", selection.folder) : ["--all"]), ...options];
  }
  const { keys } = selection;
  return ["rollback", ...connection, ...(keys.some((key) => key.startsWith("-")) ? [...options, "--", ...keys] : [...keys, ...options])];
}

/**
 * Return the command that returns exactly the selected keys to a revision. The result is null if
 * it is too long, or if a name has a NUL: an argument ends there, so it would select other keys.
 */
export function undoCommand(selection: Selection, revision: number, cluster: Cluster): string | null {
  const words = undoWords(selection, revision, cluster);
  if (words.some((word) => word.includes("\0"))) return null;
  const command = `kvorum ${words.map(shellWord).join(" ")}`;
  return new TextEncoder().encode(command).length > COMMAND_BYTES_MAX ? null : command;
}
