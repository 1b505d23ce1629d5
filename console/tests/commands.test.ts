import { deepEqual, equal } from "node:assert/strict";
import { test } from "node:test";

import { type Selection, shellWord, undoCommand } from "../src/keys/commands.ts";
import { destinations } from "../src/keys/destinations.ts";
import { importFile } from "../src/keys/entries.ts";

const undo = (selection: Selection, uid = ""): string | null => undoCommand(selection, 7, { endpoint: "http://a:1", uid });

test("a word is quoted so that it can be copied from a page", () => {
  equal(shellWord("app/a-1"), "app/a-1");
  equal(shellWord("it's $HOME"), "'it'\\''s $HOME'");
  equal(shellWord("a\n'ü"), "$'a\\x0a\\x27\\xc3\\xbc'");
});

test("an undo selects what its change selected, in the same cluster", () => {
  equal(
    undo({ file: "my app.json", format: "json", only: "app/" }, "c41d"),
    "kvorum import --endpoint http://a:1 'my app.json' --format json --only app/ --undo 7 --cluster-uid c41d",
  );
  equal(undo({ folder: "app/" }, "c41d"), "kvorum rollback --endpoint http://a:1 --prefix app/ --cluster-uid c41d --to 7 --batched");
  equal(undo({ keys: ["log", "app/a"] }, "c41d"), "kvorum rollback --endpoint http://a:1 log app/a --cluster-uid c41d --to 7 --batched");
});

test("a name is not taken for an option", () => {
  equal(undo({ folder: "-x/" }), "kvorum rollback --endpoint http://a:1 '--prefix=-x/' --to 7 --batched");
  equal(undo({ keys: ["a", "-b"] }), "kvorum rollback --endpoint http://a:1 --to 7 --batched -- a -b");
  equal(undo({ file: "-", format: "jsonl", prefix: "-x/" }), "kvorum import --endpoint http://a:1 ./- --format jsonl '--prefix=-x/' --undo 7");
});

test("there is no undo if a shell could not pass its names", () => {
  equal(undo({ folder: "a\0b/" }), null);
  equal(undo({ keys: ["a", "b\0"] }), null);
  equal(undo({ keys: Array.from({ length: 20_000 }, (_, number) => `app/${number}`) }), null);
});

test("each destination has the options of its import, unless it replaces a prefix", () => {
  const optionsOf = (keys: string[]) => destinations(keys, "staging/").map(({ importOptions }) => importOptions);
  deepEqual(optionsOf(["staging/a"]), [{}]);
  deepEqual(optionsOf(["prod/a"]), [{ only: "staging/" }, null, { prefix: "staging/" }, {}]);
});

test("a file's format follows from its content", () => {
  const formatOf = (text: string): string => importFile("keys.txt", new TextEncoder().encode(text)).format;
  const entry = '{"key":"a","value":1}';
  deepEqual(['{"a":1}', entry, `${entry}\n${entry}`, `[${entry}]`].map(formatOf), ["json", "jsonl", "jsonl", "jsonl"]);
});
