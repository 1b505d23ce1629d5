/** Jumps to a key by name, or searches the key names under a folder. */

import { signal, useSignal } from "@preact/signals";
import { useEffect } from "preact/hooks";

import { json } from "../api.ts";
import { clock, count, plural, visible } from "../format.ts";
import { Icon } from "../icons.tsx";
import { Problem } from "../problem.tsx";
import { go, to } from "../route.ts";
import { below, type Keys, may, single } from "../session.ts";
import { consistency } from "../status.ts";
import { failure } from "../texts.ts";
import { folderOf } from "./create.tsx";

const SCANNED_PER_REQUEST = 10_000;
const SHOWN_MAX = 1000;

/** The number of submitted searches. Repeating one leaves the URL unchanged, but must search again. */
export const searches = signal(0);

/**
 * Return whether the range contains a key. Return false, without a request, if the user may not
 * read it.
 */
async function isAny(keys: Keys, where: { key: string } | { prefix: string }): Promise<boolean> {
  if (!may("read", keys)) return false;
  const query = { ...where, limit: 1, keysOnly: true, ...consistency() };
  return (await json<{ items: unknown[] }>("GET", "keys", { query })).items.length > 0;
}

/** Return the link to the key with this name, or null if it does not exist. */
async function placeOfKey(key: string): Promise<string | null> {
  return (await isAny(single(key), { key })) ? to("keys", folderOf(key), { key }) : null;
}

/** Return the link to the key or folder with this name, or null if neither exists. */
export async function place(name: string): Promise<string | null> {
  const link = await placeOfKey(name);
  if (link) return link;
  const folder = name.endsWith("/") ? name : `${name}/`;
  return (await isAny(below(folder), { prefix: folder })) ? to("keys", folder) : null;
}

/** Return the link to what a text names, as seen from a folder, or null if it is a text to search for. */
async function placeFrom(prefix: string, text: string): Promise<string | null> {
  if (!prefix) return place(text);
  // Only a path opens another folder. A single word can also be a part of other names in this one.
  if (!text.includes("/")) return placeOfKey(prefix + text);
  return (await place(prefix + text)) ?? place(text);
}

export function SearchField({ prefix }: { prefix: string }) {
  const text = useSignal("");
  const problem = useSignal("");
  const find = async (event: Event): Promise<void> => {
    event.preventDefault();
    const wanted = text.value;
    if (!wanted) return;
    try {
      const found = await placeFrom(prefix, wanted);
      searches.value += 1;
      go(found ?? to("keys", prefix, { search: wanted }));
      text.value = problem.value = "";
    } catch (error) {
      problem.value = failure(error);
    }
  };
  return (
    <form class="search" role="search" onSubmit={(event) => void find(event)}>
      <input
        data-search
        type="text"
        aria-label="Go to a key, or search this folder"
        placeholder="Go to a key, or search"
        autocomplete="off"
        autocapitalize="off"
        value={text.value}
        onInput={(event) => (text.value = event.currentTarget.value)}
        onKeyDown={(event) => event.key === "Escape" && event.currentTarget.blur()}
      />
      <Problem text={problem.value} />
    </form>
  );
}

/**
 * A search result. If `keyBase64` is set, the key is not UTF-8 and `key` could name a different
 * key.
 */
interface Hit {
  key: string;
  keyBase64?: string;
}

interface SearchResponse {
  items: Hit[];
  cursor?: string;
}

export function Search({ prefix, text }: { prefix: string; text: string }) {
  const found = useSignal<Hit[]>([]);
  const scanned = useSignal(0);
  const isOver = useSignal(false);
  const isComplete = useSignal(false);
  const problem = useSignal("");
  const total = useSignal<number | null>(null);
  const startedAt = useSignal(Date.now());

  useEffect(() => {
    void (async () => {
      try {
        const query = { prefix, countOnly: true, ...consistency() };
        total.value = (await json<{ count: number }>("GET", "keys", { query })).count;
        let cursor: string | undefined;
        do {
          const asked = cursor === undefined ? { prefix } : { cursor };
          const response: SearchResponse = await json<SearchResponse>("GET", "keys", {
            query: { ...asked, contains: text, ignoreCase: true, keysOnly: true, limit: SHOWN_MAX, ...consistency() },
          });
          found.value = [...found.value, ...response.items];
          cursor = response.cursor;
          isComplete.value = cursor === undefined;
          scanned.value = cursor === undefined ? total.value : Math.min(total.value, scanned.value + SCANNED_PER_REQUEST);
        } while (cursor !== undefined && !isOver.value && found.value.length < SHOWN_MAX);
      } catch (error) {
        problem.value = failure(error);
      }
      isOver.value = true;
    })();
    return () => (isOver.value = true);
  }, []);

  const where = prefix ? `under ${visible(prefix)}` : "in the store";
  const isFruitless = isComplete.value && !found.value.length;
  const name = text.startsWith(prefix) ? text : prefix + text;
  const folder = name.endsWith("/") ? name : `${name}/`;
  const status = (): string => {
    const matches = `${plural(found.value.length, "match", "matches")} for "${visible(text)}" ${where}`;
    if (isFruitless) return `No key ${where} contains "${visible(text)}" (${count(scanned.value)} searched).`;
    if (!isComplete.value && found.value.length >= SHOWN_MAX) return `The first ${matches}. To see others, search for a longer text or in a subfolder.`;
    return `${matches} (${count(scanned.value)} of ${count(total.value ?? 0)} keys searched).`;
  };
  return (
    <>
      <p class="found" role="status">
        {status()} As of {clock(startedAt.value)}.{" "}
        {isOver.value ? (
          <a href={to("keys", prefix)}>Back to the folder</a>
        ) : (
          <button type="button" class="link" onClick={() => (isOver.value = true)}>
            Stop
          </button>
        )}
      </p>
      {isFruitless && (
        <p class="found">
          If <bdi>{visible(folder)}</bdi> was deleted, <a href={to("keys", folder)}>open it</a> and choose History…
        </p>
      )}
      <Problem text={problem.value} />
      <ul class="hits">
        {found.value.map(({ key, keyBase64 }) => (
          <li key={keyBase64 ?? key}>
            <a {...(keyBase64 ? {} : { href: to("keys", folderOf(key), { key }) })}>
              <Icon name="file" size={16} />
              <bdi>{visible(key)}</bdi>
              {keyBase64 && <span class="muted">not UTF-8</span>}
            </a>
          </li>
        ))}
      </ul>
    </>
  );
}
