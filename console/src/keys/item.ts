/** Reads a key exactly as it is stored, and writes it with compare-and-swap. */

import { messageHeader, newId, text as ask } from "../api.ts";
import { child, joined, type Node, parse, stringOf } from "../json_text.ts";
import { consistency } from "../status.ts";
import { type CheckMode, checkOptions, NO_WRITES, type Receipt, withWrite } from "./checks.ts";
import { checkersOf } from "./mirrors.ts";

/** A key with its value, from the store or from a file. */
export interface Entry {
  key: string;
  /** Set if the key is not UTF-8. `key` is then an escaped form that could name a different key. */
  keyBase64?: string | undefined;
  /** The exact text of a JSON or text value. Undefined for binary data. */
  text: string | undefined;
  /** The raw bytes. Undefined for JSON values. */
  bytes: Uint8Array<ArrayBuffer> | undefined;
  contentType: string | undefined;
  lease: string | undefined;
}

export interface Item extends Entry {
  modRevision: number;
  createRevision: number;
  version: number;
}

const CONTROLS = /[\u0000-\u0008\u000b\u000c\u000e-\u001f]/;

function fromBase64(text: string): Uint8Array<ArrayBuffer> {
  return Uint8Array.from(atob(text), (character) => character.charCodeAt(0));
}

export function toBase64(bytes: Uint8Array): string {
  let text = "";
  for (let at = 0; at < bytes.length; at += 32_768) text += String.fromCharCode(...bytes.subarray(at, at + 32_768));
  return btoa(text);
}

/** Decode bytes as UTF-8. Return undefined if they are not printable text. */
function asText(bytes: Uint8Array): string | undefined {
  try {
    const text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
    return CONTROLS.test(text) ? undefined : text;
  } catch {
    return undefined;
  }
}

/**
 * Return the line ending that a text uses. Text areas normalize line endings to "\n", so return
 * undefined if the original endings could not be restored.
 */
export function lineEnd(text: string): string | undefined {
  if (!text.includes("\r")) return "\n";
  return /[\r\n]/.test(text.replaceAll("\r\n", "")) ? undefined : "\r\n";
}

/** Return whether a value can be edited in a text area without corrupting it. */
export const isEditable = ({ text }: Item): boolean => text !== undefined && lineEnd(text) !== undefined;

/** Return the text of a JSON string, unless it is none or a text area would corrupt it. */
export function editableString({ bytes, text }: Item): string | undefined {
  const found = bytes ? undefined : stringOf(text!);
  return found === undefined || CONTROLS.test(found) || /\p{Cs}/u.test(found) || !lineEnd(found) ? undefined : found;
}

/** Decode a field of an object. Do not use this for stored values: it rounds large numbers. */
export function fieldOf<T>(node: Node, name: string): T | undefined {
  const found = child(node, name);
  return found && (JSON.parse(joined(found)) as T);
}

/** Return the elements of an array field, or none if the field is missing. */
export function elementsOf(node: Node | undefined, name: string): Node[] {
  const found = child(node, name);
  return found?.kind === "array" ? found.items : [];
}

/** Build an entry from its JSON text, without converting the numbers in its value. */
export function entryOf(node: Node, source: string): Entry {
  const value = child(node, "value");
  const base64 = fieldOf<string>(node, "valueBase64");
  const bytes = base64 === undefined ? undefined : fromBase64(base64);
  return {
    key: fieldOf(node, "key")!,
    keyBase64: fieldOf(node, "keyBase64"),
    text: bytes ? asText(bytes) : source.slice(value!.start, value!.end),
    bytes,
    contentType: fieldOf(node, "contentType"),
    lease: fieldOf(node, "lease"),
  };
}

export function itemOf(node: Node, source: string): Item {
  return {
    ...entryOf(node, source),
    modRevision: fieldOf(node, "modRevision")!,
    createRevision: fieldOf(node, "createRevision")!,
    version: fieldOf(node, "version")!,
  };
}

function firstItem(items: Node | undefined, source: string): Item | null {
  const first = items?.kind === "array" ? items.items[0] : undefined;
  return first ? itemOf(first, source) : null;
}

/** Read a key, optionally at a past revision. Return null if it does not exist. */
export async function read(key: string, revision?: number): Promise<Item | null> {
  const options = { query: { key, revision, ...consistency() } };
  const source = await ask("GET", revision ? "history/keys" : "keys", options);
  return firstItem(child(parse(source), "items"), source);
}

export interface NewValue {
  /** The exact JSON text to store. Other values use `bytes` and `contentType`. */
  json?: string;
  bytes?: Uint8Array;
  contentType?: string | undefined;
  lease?: string | undefined;
  ttlSeconds?: number | undefined;
}

export type Outcome = { isDone: true; receipt: Receipt } | { isDone: false; theirs: Item | null };

/** A write to one key. Its idempotency key, `id`, makes it safe to retry. */
export interface Write {
  id: string;
  key: string;
  value: NewValue | null;
  seen: number;
  message: string;
  mode: CheckMode;
  /** The applications that were known to check its key when it was prepared. */
  checkers: string[];
}

export interface TxnResponse {
  succeeded: boolean;
  revision: number;
}

/** Return a transaction's put, or its delete if `value` is null, as JSON text. */
export function operationOf(key: string, value: NewValue | null): string {
  const fields = [`"key":${JSON.stringify(key)}`];
  if (value?.json !== undefined) fields.push(`"value":${value.json}`);
  if (value?.bytes) fields.push(`"valueBase64":"${toBase64(value.bytes)}"`);
  if (value?.contentType) fields.push(`"contentType":${JSON.stringify(value.contentType)}`);
  if (value?.lease) fields.push(`"lease":${JSON.stringify(value.lease)}`);
  if (value?.ttlSeconds) fields.push(`"ttlSeconds":${value.ttlSeconds}`);
  return `{"${value ? "put" : "delete"}":{${fields.join()}}}`;
}

/**
 * Build a conditional write. `seen` is the expected `modRevision`, or 0 for a new key. A null
 * `value` deletes the key.
 */
export function prepare(key: string, value: NewValue | null, seen: number, message: string, mode: CheckMode): Write {
  return { id: newId(), key, value, seen, message, mode, checkers: checkersOf(key) };
}

/**
 * Send a write. If the key has changed, nothing is written and the outcome contains its current
 * state.
 */
export async function write({ id, key, value, seen, message, mode }: Write): Promise<Outcome> {
  const name = JSON.stringify(key);
  const compare = `[{"key":${name},"target":"modRevision","value":${seen}}]`;
  const body = `{"compare":${compare},"then":[${operationOf(key, value)}],"else":[{"get":{"key":${name}}}]}`;
  const options = checkOptions(mode, { "Idempotency-Key": id, ...messageHeader(message) });
  let headers = new Headers();
  const source = await ask("POST", "txn", { body, ...options, onHeaders: (received) => (headers = received) });
  const response = parse(source);
  if (fieldOf(response, "succeeded")) return { isDone: true, receipt: withWrite(NO_WRITES, headers, fieldOf(response, "revision")!) };
  const results = child(response, "results");
  if (results?.kind !== "array") return { isDone: false, theirs: await read(key) };
  return { isDone: false, theirs: firstItem(child(child(results.items[0], "get"), "items"), source) };
}
