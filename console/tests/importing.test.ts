import { deepEqual, equal } from "node:assert/strict";
import { test } from "node:test";

import { parse } from "../src/json_text.ts";
import { isEffective, type KeyChange } from "../src/keys/changes.ts";
import { destinations } from "../src/keys/destinations.ts";
import { batchesOf, transactionOf } from "../src/keys/importing.ts";
import { elementsOf, type Item, itemOf } from "../src/keys/item.ts";

function item(key: string, fields = '"value":1'): Item {
  const source = `{"key":${JSON.stringify(key)},${fields},"modRevision":3}`;
  return itemOf(parse(source), source);
}

const many = (length: number, fields?: string): Item[] => Array.from({ length }, (_, at) => item(`a/${at}`, fields));
const change = (after: Item, before: Item | null = null): KeyChange => ({ key: after.key, before, after });

const VALUES = [
  '"value":12345678901234567890',
  '"value":12345678901234567891',
  '"value":[1,\n 2.50]',
  '"value":[1,2.50]',
  '"value":1',
  '"valueBase64":"MQ==","contentType":"text/plain"',
  '"valueBase64":"MQ==","contentType":"image/png"',
  '"valueBase64":"/w==","contentType":"image/png"',
  '"valueBase64":"/g==","contentType":"image/png"',
  '"valueBase64":"","contentType":"image/png"',
];

test("an import writes a value exactly, and only if it differs", () => {
  for (const wanted of VALUES) {
    for (const stored of VALUES) equal(isEffective(change(item("k", wanted), item("k", stored))), wanted !== stored);
    const body = transactionOf([change(item("k", wanted))]);
    deepEqual(elementsOf(parse(body), "then").map(({ start, end }) => body.slice(start, end)), [`{"put":{"key":"k",${wanted}}}`]);
  }
});

test("an import guards each key", () => {
  deepEqual(JSON.parse(transactionOf([change(item("new")), change(item("other"), item("other"))])).compare, [
    { key: "new", target: "modRevision", value: 0 },
    { key: "other", target: "modRevision", value: 3 },
  ]);
});

test("an import's transactions have at most 512 keys and a megabyte", () => {
  const sizes = (items: Item[]): number[] => batchesOf(items.map((one) => change(one))).map((batch) => batch.length);
  deepEqual(sizes(many(1025)), [512, 512, 1]);
  deepEqual(sizes(many(2, `"value":"${"x".repeat(900_000)}"`)), [1, 1]);
  deepEqual(sizes([]), []);
});

test("only the last destination of an import is outside the folder", () => {
  const targets = (...keys: string[]): unknown => destinations(keys, "dev/").map(({ keyFor }) => keyFor(keys[0]!));
  deepEqual(targets("dev/a"), ["dev/a"]);
  deepEqual(targets("prod/db/a", "prod/db/b"), ["dev/prod/db/a", "dev/db/a", "prod/db/a"]);
  deepEqual(targets("device", "db/port"), ["dev/device", "device"]);
  deepEqual(targets("a", "dev/a"), [null, "a"]);
});
