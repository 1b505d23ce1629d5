import { deepEqual, equal } from "node:assert/strict";
import { test } from "node:test";

import { Draft } from "../src/keys/draft.ts";
import { isEditable, type Item } from "../src/keys/item.ts";

const base: Item = {
  key: "k",
  text: "1",
  bytes: undefined,
  contentType: undefined,
  lease: "mine",
  modRevision: 4,
  createRevision: 4,
  version: 1,
};

/** Mock `fetch` so that all writes succeed, and return the list that collects their bodies. */
function changes(): string[] {
  const sent: string[] = [];
  const mockFetch = (_: URL, { body }: { body: string }): Promise<Response> => {
    sent.push(body);
    return Promise.resolve(new Response('{"succeeded":true,"revision":9}'));
  };
  Object.assign(globalThis, { document: { baseURI: "http://node/console/" }, fetch: mockFetch });
  return sent;
}

const textItem = (text: string): Item => ({
  ...base,
  text,
  bytes: new TextEncoder().encode(text),
  contentType: "text/plain",
});

test("a value is saved with the lease of the value that it replaces", async () => {
  const sent = changes();
  const draft = new Draft(base, () => undefined);
  draft.text.value = "2";
  await draft.save();
  draft.theirs.value = { ...base, lease: "theirs", modRevision: 7 };
  await draft.saveOver();
  draft.theirs.value = null;
  await draft.saveOver();
  deepEqual(sent.map((body) => JSON.parse(body).then[0].put.lease), ["mine", "theirs", undefined]);
});

test("a merge keeps a time to live that the other client has added, and an overwrite does not", async () => {
  const sent = changes();
  for (const item of [base, textItem("1")]) {
    const draft = new Draft({ ...item, lease: undefined }, () => undefined);
    draft.text.value = "2";
    draft.theirs.value = { ...item, lease: "theirs", modRevision: 7 };
    await draft.saveMerged();
    await draft.saveOver();
    draft.chosenExpiry.value = "never";
    equal(draft.mergedExpiry.value, null);
  }
  deepEqual(sent.map((body) => JSON.parse(body).then[0].put.lease), ["theirs", undefined, "theirs", undefined]);
});

test("an earlier value is restored exactly, whatever the current type is", async () => {
  const sent = changes();
  const restored = async (now: Item, past: Item): Promise<string> => {
    const draft = new Draft({ ...now, modRevision: 7 }, () => undefined, { ...past, lease: "ended" });
    equal(draft.isDirty.value, true);
    await draft.save();
    return sent.pop()!;
  };
  const put = (value: string): string =>
    `{"compare":[{"key":"k","target":"modRevision","value":7}],"then":[{"put":{"key":"k",${value},"lease":"mine"}}],"else":[{"get":{"key":"k"}}]}`;
  const json = { ...base, text: '{"a": 1, "b": [2.50]}' };
  const bytes = { ...textItem(""), text: undefined, bytes: new Uint8Array([0]), contentType: "image/png" };
  for (const now of [json, textItem("x"), bytes]) {
    equal(await restored(now, json), put(`"value":${json.text}`));
    equal(await restored(now, textItem("[1]")), put('"valueBase64":"WzFd","contentType":"text/plain"'));
  }
});

test("line endings are preserved, although text areas normalize them", async () => {
  const sent = changes();
  const saved = async (item: Item, from: string, to: string): Promise<string> => {
    const draft = new Draft(item, () => undefined);
    equal(draft.text.value.includes("\r"), false);
    equal(draft.isDirty.value, false);
    draft.text.value = draft.text.value.replace(from, to);
    await draft.save();
    return sent.pop()!;
  };
  for (const [before, after] of [
    ["a=1\r\nb=2\r\n", "a=1\r\nb=3\r\n"],
    ["a=1\nb=2", "a=1\nb=3"],
  ]) {
    const { put } = JSON.parse(await saved(textItem(before!), "2", "3")).then[0];
    equal(atob(put.valueBase64), after);
  }
  const json = { ...base, text: '{\r\n  "a": 1.0\r\n}' };
  equal((await saved(json, "1.0", "2.0")).includes('"value":{\r\n  "a": 2.0\r\n}'), true);
  for (const mixed of ["a\r\nb\n", "a\rb", "a\r\r\n"]) equal(isEditable(textItem(mixed)), false);
});

test("a discarded edit is not retried, and its late response is ignored", async () => {
  const saved: number[] = [];
  const draft = new Draft(base, (revision) => saved.push(revision));
  const sent = changes();
  const { fetch } = globalThis;
  const original = setTimeout;
  Object.assign(globalThis, {
    fetch: () => Promise.reject(new TypeError("no connection")),
    setTimeout: (again: () => void) => {
      draft.once.end();
      Object.assign(globalThis, { fetch, setTimeout: original });
      again();
    },
  });
  await draft.save();
  deepEqual([sent, draft.once.isUnconfirmed], [[], true]);

  const late = new Draft(base, (revision) => saved.push(revision));
  const saving = late.save();
  late.once.end();
  await saving;
  deepEqual([sent.length, saved], [1, []]);
});

test("a string is edited as text, and keeps its line endings", async () => {
  const sent = changes();
  const draft = new Draft({ ...base, text: '"a\\r\\n\\"b\\""' }, () => undefined);
  equal(draft.text.value, 'a\n"b"');
  draft.text.value = "1\n2";
  await draft.save();
  draft.source.kind.value = "json";
  draft.text.value = "3";
  await draft.save();
  deepEqual(sent.map((body) => JSON.parse(body).then[0].put.value), ["1\r\n2", 3]);
});

test("a string that a text area would corrupt is edited as JSON", () => {
  for (const text of ['"a\\rb"', '"\\u0000"', '"\\ud800"']) equal(new Draft({ ...base, text }, () => undefined).text.value, text);
});
