import { deepEqual, equal } from "node:assert/strict";
import { test } from "node:test";

import { effect } from "@preact/signals";

import { Folder, levelIndex, type Row, runs, type SubFolder } from "../src/keys/folder.ts";
import type { Change } from "../src/stream.ts";

// Ranks: 0-9 keys, 10-1009 a/, 1010-1019 keys, 1020-1021 b/, 1022… keys
const FOLDERS: SubFolder[] = [
  { prefix: "a/", offset: 10, keys: 1000 },
  { prefix: "b/", offset: 1020, keys: 2 },
];

test("direct keys are read by offset, including small subfolders between them", () => {
  deepEqual(runs([], 200, 400), [{ offset: 200, limit: 200 }]);
  deepEqual(runs(FOLDERS, 0, 10), [{ offset: 0, limit: 10 }]);
  deepEqual(runs(FOLDERS, 5, 25), [
    { offset: 5, limit: 5 },
    { offset: 1010, limit: 17 },
  ]);
  deepEqual(runs(FOLDERS, 20, 30), [{ offset: 1022, limit: 10 }]);
});

test("a key's rank converts to its index among the direct keys", () => {
  equal(levelIndex(FOLDERS, 3), 3);
  equal(levelIndex(FOLDERS, 1015), 15);
  equal(levelIndex(FOLDERS, 1022), 20);
});

test("keys between many small folders are read in bounded ranges", () => {
  const folders = Array.from({ length: 300 }, (_, at) => ({ prefix: `${at}/`, offset: 1 + at * 61, keys: 60 }));
  const found = runs(folders, 0, 200);
  const isRequested = (rank: number): boolean => found.some((run) => run.offset <= rank && rank < run.offset + run.limit);
  equal(found.every((run) => run.limit <= 1000), true);
  equal(Array.from({ length: 200 }, (_, at) => at * 61).every(isRequested), true);
});

test("the pause between listings grows with the number of requests", async () => {
  const pauses: number[] = [];
  let left = 0;
  const mockFetch = (): Promise<Response> => {
    const part = { items: [], folders: [], count: 0, more: left > 1, ...(left > 1 && { cursor: "c" }) };
    left -= 1;
    return Promise.resolve(new Response(JSON.stringify(part)));
  };
  Object.assign(globalThis, {
    document: { baseURI: "http://node/console/" },
    fetch: mockFetch,
    window: { setTimeout: (_: () => void, pause: number) => pauses.push(pause) },
  });
  for (const requests of [1, 100]) {
    left = requests;
    await new Folder("").refresh();
  }
  deepEqual(pauses, [1000, 30_000]);
});

/** Mock a node that returns at most five rows per response. */
function serve(keys: string[], folders: SubFolder[]): void {
  const mockFetch = ({ searchParams }: URL): Promise<Response> => {
    const offset = Number(searchParams.get("offset"));
    const items = keys.slice(offset, offset + Math.min(5, Number(searchParams.get("limit")))).map((key) => ({ key }));
    const more = offset + items.length < keys.length;
    const level = { items: [], folders, count: keys.length, more: false };
    return Promise.resolve(new Response(JSON.stringify(searchParams.has("countOnly") ? level : { items, more })));
  };
  Object.assign(globalThis, {
    document: { baseURI: "http://node/console/" },
    fetch: mockFetch,
    window: { setTimeout: () => 0 },
  });
}

test("a truncated response is continued by another request", async () => {
  const keys = Array.from({ length: 12 }, (_, at) => `a/${at + 10}`);
  serve(["a", ...keys, "b"], [{ prefix: "a/", offset: 1, keys: keys.length }]);
  const folder = new Folder("");
  await folder.refresh();
  const last = await new Promise<Row | undefined>((resolve) => {
    effect(() => void (folder.drawn.value && resolve(folder.row(1))));
  });
  equal(last?.key, "b");
});

const item = (key: string, modRevision: number) => ({ key, modRevision, version: modRevision, sizeBytes: 1 });
const put = (key: string, revision: number): Change => ({ type: "put", revision, ...item(key, revision) });
const names = (n: number): string[] => Array.from({ length: n }, (_, at) => `k${1000 + at}`);

const until = (isSo: () => boolean): Promise<void> =>
  new Promise((resolve) => void effect(() => void (isSo() && resolve())));

/** A mock node that reads rows immediately but holds the response until `respond` is called. */
class SlowNode {
  items: Row[];
  levels = 0;
  private readonly waiting: (() => void)[] = [];
  private onRequest: () => void = () => undefined;

  constructor(items: Row[]) {
    this.items = items;
    const fetch = ({ searchParams }: URL): Promise<Response> => {
      const offset = Number(searchParams.get("offset"));
      const found = this.items.slice(offset, offset + Number(searchParams.get("limit")));
      const isLevel = searchParams.has("countOnly");
      const part = isLevel ? { folders: [], count: this.items.length, revision: 1 } : { items: found, more: false };
      const response = new Response(JSON.stringify(part));
      if (isLevel) {
        this.levels += 1;
        return Promise.resolve(response);
      }
      return new Promise((resolve) => {
        this.waiting.push(() => resolve(response));
        this.onRequest();
      });
    };
    const document = { baseURI: "http://node/console/" };
    Object.assign(globalThis, { document, fetch, window: { setTimeout: queueMicrotask } });
  }

  /**
   * Respond to the oldest request for rows, waiting for one if needed, and wait until it is
   * rendered.
   */
  async respond(folder: Folder): Promise<void> {
    if (!this.waiting.length) await new Promise<void>((resolve) => (this.onRequest = resolve));
    const before = folder.drawn.peek();
    this.waiting.shift()!();
    await until(() => folder.drawn.value > before);
  }
}

test("a late response does not overwrite a newer change", async () => {
  const node = new SlowNode([item("a", 5), item("b", 6)]);
  const folder = new Folder("");
  await folder.refresh();
  folder.apply([put("a", 7)]);
  await node.respond(folder);
  deepEqual([folder.row(0)?.modRevision, folder.row(1)?.modRevision], [7, 6]);
  node.items = [item("a", 9), item("b", 6)];
  await folder.refresh();
  folder.apply([put("a", 8), put("b", 10)]);
  await node.respond(folder);
  deepEqual([folder.row(0)?.modRevision, folder.row(1)?.modRevision], [9, 10]);
  equal(node.levels, 2, "updates do not list the folder again");
});

test("rows that were read before a deletion are reloaded", async () => {
  const node = new SlowNode([item("a", 5), item("b", 6)]);
  const folder = new Folder("");
  await folder.refresh();
  node.items = [item("b", 6)];
  folder.apply([{ type: "delete", key: "a", revision: 7 }]);
  await until(() => folder.keys.value === 1);
  await node.respond(folder);
  await node.respond(folder);
  equal(folder.row(0)?.key, "b");
});

test("too many changes trigger a reload", async () => {
  const node = new SlowNode(names(100).map((key) => item(key, 5)));
  const folder = new Folder("");
  await folder.refresh();
  folder.apply(Array.from({ length: 10_001 }, (_, at) => put(`x${at}`, 6 + at)));
  equal(node.levels, 2);
});

test("a key that moved to another page is updated there", async () => {
  const keys = names(401);
  const node = new SlowNode(keys.map((key) => item(key, 5)));
  const folder = new Folder("");
  await folder.refresh();
  folder.need(200, 401);
  for (let page = 0; page < 3; page += 1) await node.respond(folder);
  folder.need(0, 1);
  node.items = node.items.slice(1);
  folder.apply([{ type: "delete", key: keys[0]!, revision: 6 }]);
  await until(() => folder.keys.value === 400);
  for (let page = 0; page < 2; page += 1) await node.respond(folder);
  folder.apply([put(keys[400]!, 7)]);
  equal(folder.row(399)?.modRevision, 7);
});
