import { deepEqual, equal } from "node:assert/strict";
import { test } from "node:test";

import { HttpError, text, url } from "../src/api.ts";

test("URLs are relative to the page, including behind a proxy that adds a path", () => {
  const from = (page: string): string => {
    Object.assign(globalThis, { document: { baseURI: page } });
    return url("keys", { prefix: "a b/", limit: 2, cursor: undefined }).href;
  };
  equal(from("http://10.0.0.5:8081/console/#/keys"), "http://10.0.0.5:8081/keys?prefix=a+b%2F&limit=2");
  equal(from("https://kv.example/team/one/console/"), "https://kv.example/team/one/keys?prefix=a+b%2F&limit=2");
});

test("only an error from kvorum itself proves that a write was not applied", () => {
  const isUncertain = (status: number, type?: string): boolean => new HttpError(status, type ? { type } : {}).isUncertain;
  equal(isUncertain(503, "urn:kvorum:problem:no-leader"), false);
  equal(isUncertain(503), true);
  equal(isUncertain(502), true);
  equal(isUncertain(504, "urn:kvorum:problem:outcome-unknown"), true);
  equal(isUncertain(409), false);
});

test("a watch restarts at the current revision if its revision is compacted or in the future", () => {
  equal(new HttpError(410, {}).isRevisionUnavailable, true);
  equal(new HttpError(400, { type: "urn:kvorum:problem:future-revision" }).isRevisionUnavailable, true);
  equal(new HttpError(400, { type: "urn:kvorum:problem:invalid-request" }).isRevisionUnavailable, false);
});

test("a read is retried after a 429, but a write is not", async () => {
  const statuses = [429, 429, 200];
  const asked: string[] = [];
  const mockFetch = (address: URL, { method }: { method: string }): Promise<Response> => {
    asked.push(`${method} ${address.search}`);
    return Promise.resolve(new Response("{}", { status: statuses.shift()! }));
  };
  const { setTimeout } = globalThis;
  Object.assign(globalThis, { fetch: mockFetch, setTimeout: queueMicrotask });
  try {
    equal(await text("GET", "keys", { query: { cursor: "c" } }), "{}");
    statuses.push(429);
    equal(await text("POST", "txn").catch((error: HttpError) => error.status), 429);
  } finally {
    Object.assign(globalThis, { setTimeout });
  }
  deepEqual(asked, ["GET ?cursor=c", "GET ?cursor=c", "GET ?cursor=c", "POST "]);
});
