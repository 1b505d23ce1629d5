/** Reads and writes the file format of `kvorum export` and `kvorum import`. */

import { visible } from "../format.ts";
import { child, type Dictionary, joined, JsonError, type Node, parse, parseOrNull, stringOf } from "../json_text.ts";
import { isInternal } from "./internal.ts";
import { type Entry, entryOf } from "./item.ts";

const VALUES = ["value", "valueBase64", "contentType"];

/** Return the source text of an entry's field. `valueText` has the layout of an unedited `value`. */
function textOf(node: Node, name: string, source: string): string | undefined {
  const [one, layout] = [child(node, name), child(node, "valueText")];
  const exact = name === "value" && layout ? stringOf(joined(layout)) : undefined;
  const original = exact === undefined ? null : parseOrNull(exact);
  return one && (original && joined(original) === joined(one) ? exact : source.slice(one.start, one.end));
}

/** Return the fields of a `put` operation, preserving their source text. */
function fieldsOf(node: Node, source: string): string {
  const found = ["key", ...VALUES].flatMap((name) => {
    const text = textOf(node, name, source);
    return text === undefined ? [] : [`"${name}":${text}`];
  });
  return `{${found.join()}}`;
}

/** Write a `put` as one line. The layout of a multi-line value moves to `valueText`. */
function lineOf(put: string): string {
  if (!/[\r\n]/.test(put)) return `${put}\n`;
  const node = parse(put);
  return `${joined(node).slice(0, -1)},"valueText":${JSON.stringify(textOf(node, "value", put))}}\n`;
}

const keyOf = (put: string): string => (JSON.parse(put) as { key: string }).key;

/**
 * Check that an entry may be exported or imported. Null stands for an entry that was already
 * skipped.
 */
const isPortable = (put: string | null): put is string => put !== null && !isInternal(keyOf(put));

/**
 * Check for a key that is not UTF-8. Its `key` field is an escaped form that could name a different
 * key.
 */
const hasBinaryKey = (item: Node): boolean => child(item, "keyBase64") !== undefined;

export interface Exported {
  /** One line of the file per key. */
  lines: string[];
  /** The number of keys skipped because they are not UTF-8. */
  binaryKeys: number;
  /** The number of keys skipped because they have a lease. */
  leasedKeys: number;
}

/**
 * Convert a list response to lines of an export file. Keys with a lease are skipped: they would
 * never expire after an import.
 */
export function exported(response: Node, source: string): Exported {
  const items = child(response, "items");
  const all = items?.kind === "array" ? items.items : [];
  const lasting = all.filter((item) => !child(item, "lease"));
  const puts = (some: Node[]): string[] => some.map((item) => fieldsOf(item, source)).filter(isPortable);
  return {
    lines: puts(lasting.filter((item) => !hasBinaryKey(item))).map(lineOf),
    binaryKeys: puts(lasting.filter(hasBinaryKey)).length,
    leasedKeys: all.length - lasting.length,
  };
}

const isEntry = (node: Node): boolean =>
  child(node, "key")?.kind === "scalar" && VALUES.some((name) => child(node, name) !== undefined);

const ONLY_PRINTED = ["createRevision", "valueBase64", "valueText", "keyBase64", "mod_revision"];
const PRINTED = [...ONLY_PRINTED, "key", "value", "contentType", "modRevision", "version", "lease", "create_revision"];

/**
 * Return whether an object is a single entry rather than a map of keys. `kvorum import` uses the
 * same rule.
 */
function isPrinted(node: Dictionary): boolean {
  const names = new Set(node.members.map((member) => member.name));
  const key = child(node, "key");
  return (
    key?.kind === "scalar" &&
    key.raw.startsWith('"') &&
    names.has("value") !== names.has("valueBase64") &&
    [...names].every((name) => PRINTED.includes(name)) &&
    (names.size === 2 || ONLY_PRINTED.some((name) => names.has(name)))
  );
}

const isGiven = (node: Node | undefined): boolean => node !== undefined && joined(node) !== "null";

/**
 * Reject etcd and Consul exports, whose values are in Base64, and keys with a TTL. Only `kvorum
 * import` handles them.
 */
function rejectUnsupported(node: Node): void {
  const isOfEtcd = ["cluster_id", "revision"].every((name) => isGiven(child(child(node, "header"), name)));
  const others = ["mod_revision", "flags", "ttl", "ttlSeconds"];
  if (isOfEtcd || (isEntry(node) && others.some((name) => isGiven(child(node, name))))) {
    throw new Error('The console cannot import this format. Use "kvorum import".');
  }
}

export interface Imported {
  /** One `put` operation per key, as JSON text. */
  puts: string[];
  /**
   * The number of skipped keys: those with a lease, internal keys, and those that are not UTF-8.
   */
  leftOut: number;
}

/**
 * Decode a file as UTF-8, or as the UTF-16 that Windows writes. Throws `Error` for other encodings.
 */
export function decoded(raw: Uint8Array): string {
  const encoding = raw[0] === 0xff && raw[1] === 0xfe ? "utf-16le" : "utf-8";
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(raw);
  } catch {
    throw new Error("This file is not valid UTF-8. Save it as UTF-8 and try again.");
  }
}

/** Return whether a whole file is one object that maps keys to values. */
const isMap = (whole: Node | null): whole is Dictionary => whole?.kind === "object" && !isPrinted(whole);

/** Parse a file that is one JSON document. Return null if it is JSON Lines: empty, or with a document in its first line. */
function wholeOf(source: string): Node | null {
  try {
    return parse(source);
  } catch (error) {
    const [firstLine] = /\S[^\n]*/.exec(source) ?? [];
    if (firstLine === undefined || parseOrNull(firstLine)) return null;
    throw error instanceof JsonError ? new Error(`Line ${error.line} is not valid JSON.`) : error;
  }
}

/** Parse an import file. Throws `Error` if the format is invalid. */
export function imported(text: string): Imported {
  const source = text.replace(/^\ufeff/, "");
  const whole = wholeOf(source);
  if (isMap(whole)) {
    if (child(whole, "isLeader") && child(whole, "leaderId")) {
      throw new Error("This file is an API response, not an export. Create a file with Export or kvorum export.");
    }
    rejectUnsupported(whole);
    const puts = whole.members.map((one) => `{"key":${one.rawName},"value":${source.slice(one.node.start, one.node.end)}}`);
    return sorted(withoutRepeats(puts));
  }
  return sorted(whole?.kind === "array" ? withoutRepeats(ofArray(whole.items, source)) : ofLines(source));
}

/** Return the entries of one JSON document. Throws `Error` if it repeats a key, as `kvorum import` does. */
function withoutRepeats(found: (string | null)[]): (string | null)[] {
  const seen = new Set<string>();
  for (const key of found.filter(isPortable).map(keyOf)) {
    if (seen.has(key)) throw new Error(`The file has the key ${visible(key)} twice. Keep one.`);
    seen.add(key);
  }
  return found;
}

/**
 * Drop skipped entries. In JSON Lines, the last line of a key wins, because a transaction cannot
 * write a key twice.
 */
function sorted(found: (string | null)[]): Imported {
  const free = found.filter(isPortable);
  const puts = new Map(free.map((put) => [keyOf(put), put]));
  return { puts: [...puts.values()], leftOut: found.length - free.length };
}

const ofArray = (items: Node[], source: string): (string | null)[] =>
  items.map((item, at) => entry(item, source, `item ${at + 1}`));

const ofLines = (source: string): (string | null)[] =>
  source.split("\n").flatMap((line, at) => {
    if (!line.trim()) return [];
    try {
      return [entry(parse(line), line, `line ${at + 1}`)];
    } catch (error) {
      throw error instanceof SyntaxError ? new Error(`Line ${at + 1} is not valid JSON.`) : error;
    }
  });

/** Convert an entry to a `put`. Return null if it has a lease or its key is not UTF-8. */
function entry(node: Node, source: string, place: string): string | null {
  rejectUnsupported(node);
  if (!isEntry(node)) throw new Error(`Expected a key and a value in ${place}.`);
  return child(node, "lease") || hasBinaryKey(node) ? null : fieldsOf(node, source);
}

export interface ImportFile {
  name: string;
  entries: Entry[];
  leftOut: number;
  /** Whether the file maps names to values. The entries of an export state their encoding. */
  isSettings: boolean;
}

/** Decode a `put`. Throws `Error` if its fields do not describe one key and one value. */
function checkedEntry(put: string): Entry {
  const { key, value, valueBase64, contentType } = JSON.parse(put) as Record<string, unknown>;
  if (typeof key !== "string" || !key) throw new Error(`A key must be a non-empty string, but the file has ${JSON.stringify(key)}.`);
  const isJson = value !== undefined && valueBase64 === undefined && contentType === undefined;
  const isBytes = value === undefined && typeof valueBase64 === "string" && typeof (contentType ?? "") === "string";
  if (!isJson && !isBytes) throw new Error(`${visible(key)} needs either "value", or "valueBase64" with an optional "contentType".`);
  try {
    return entryOf(parse(put), put);
  } catch {
    throw new Error(`The value of ${visible(key)} is not valid Base64.`);
  }
}

/** Decode and check a whole file. Throws `Error` if any part of it is invalid. */
export function importFile(name: string, raw: Uint8Array): ImportFile {
  const text = decoded(raw);
  const { puts, leftOut } = imported(text);
  return { name, entries: puts.map(checkedEntry), leftOut, isSettings: isMap(wholeOf(text)) };
}
