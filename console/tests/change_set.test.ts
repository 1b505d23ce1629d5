import { deepEqual, equal, ok, throws } from "node:assert/strict";
import { test } from "node:test";

import { parse } from "../src/json_text.ts";
import { bodyOf, type Plan, rollbackPlan, summary, writesPlan } from "../src/keys/change_set.ts";
import { destinations } from "../src/keys/destinations.ts";
import { elementsOf, type Item, itemOf } from "../src/keys/item.ts";

function item(key: string, fields = '"value":1'): Item {
  const source = `{"key":${JSON.stringify(key)},${fields},"modRevision":3}`;
  return itemOf(parse(source), source);
}

const many = (length: number, fields?: string): Item[] => Array.from({ length }, (_, at) => item(`a/${at}`, fields));
const rollback = (now: Item[], then: Item[]): Plan => rollbackPlan("", { items: now, revision: 9 }, then);
const writes = (wanted: Item[], stored: Item[] = []): Plan =>
  writesPlan(new Map(wanted.map((one) => [one.key, one])), { items: stored, revision: 9 });

const VALUES = [
  null,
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

test("a rollback from any value to any other writes exactly the old one", () => {
  for (const now of VALUES) {
    for (const then of VALUES) {
      const { transactions } = rollback(now ? [item("k", now)] : [], then ? [item("k", then)] : []);
      const sent = transactions.map(bodyOf).flatMap((body) => elementsOf(parse(body), "then").map(({ start, end }) => body.slice(start, end)));
      deepEqual(sent, now === then ? [] : [then ? `{"put":{"key":"k",${then}}}` : '{"delete":{"key":"k"}}']);
    }
  }
});

test("a rollback leaves leased and internal keys alone", () => {
  const leased = '"value":2,"lease":"l"';
  const plan = rollback([item("a", leased), item("b"), item("_backups/last")], [item("a"), item("b", leased), item("c", leased)]);
  deepEqual(plan, { transactions: [], revision: 9, notes: ["3 keys with a lease are left alone."] });
});

test("a rollback that one transaction cannot make is rejected", () => {
  equal(summary(rollback(many(511), []).transactions[0]!.changes), "511 keys deleted");
  throws(() => rollback(many(512), []), /does not fit one transaction/);
  const binary = item("\\xe9", '"keyBase64":"6Q==","value":1');
  throws(() => rollback([item("\\xe9")], [binary]), /not UTF-8/);
  equal(rollback([binary, item("a")], [binary]).transactions.length, 1);
});

test("a rollback of a large folder guards the changed keys, and counts the others", () => {
  const { transactions, expected } = rollback([...many(600), item("z")], many(600));
  equal(transactions[0]!.compare.length, 512);
  ok(bodyOf(transactions[0]!).includes('{"key":"z","target":"exists"'));
  deepEqual(expected, { prefix: "", keys: 601 });
});

test("an import writes only the keys that differ, and guards each", () => {
  const { transactions, notes } = writes([item("same"), item("new"), item("other")], [item("same"), item("other", '"value":2')]);
  deepEqual(notes, ["1 key is already up to date."]);
  deepEqual(transactions[0]!.compare, [
    { key: "new", target: "modRevision", value: 0 },
    { key: "other", target: "modRevision", value: 3 },
  ]);
});

test("an import's transactions have at most 512 keys and a megabyte", () => {
  const sizes = (items: Item[]): number[] => writes(items).transactions.map(({ changes }) => changes.length);
  deepEqual(sizes(many(1025)), [512, 512, 1]);
  deepEqual(sizes(many(2, `"value":"${"x".repeat(900_000)}"`)), [1, 1]);
  deepEqual(sizes([]), []);
});

test("only the last destination of an import is outside the folder", () => {
  const targets = (...keys: string[]): unknown => destinations(keys, "dev/").map(({ keyFor }) => keyFor(keys[0]!));
  deepEqual(targets("dev/a"), ["dev/a"]);
  deepEqual(targets("prod/db/a", "prod/db/b"), [null, "dev/db/a", "dev/prod/db/a", "prod/db/a"]);
  deepEqual(targets("device", "db/port"), [null, "dev/device", "device"]);
  deepEqual(targets("a", "dev/a"), [null, "a"]);
});
