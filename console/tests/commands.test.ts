import { deepEqual, equal } from "node:assert/strict";
import { test } from "node:test";

import { coveringPrefixes, rollbackCommand, shellWord } from "../src/keys/commands.ts";

test("a word is quoted so that it can be copied from a page", () => {
  equal(shellWord("app/a-1"), "app/a-1");
  equal(shellWord("it's $HOME"), "'it'\\''s $HOME'");
  equal(shellWord("a\n'ü"), "$'a\\x0a\\x27\\xc3\\xbc'");
});

test("an undo covers no more keys than necessary", () => {
  deepEqual(coveringPrefixes(["app/db/host", "app/db/port"]), ["app/db/"]);
  deepEqual(coveringPrefixes(["web/a", "app/a", "web/b"]), ["app/a", "web/"]);
  deepEqual(coveringPrefixes(["😀a", "😁b"]), ["😀a", "😁b"]);
  deepEqual(coveringPrefixes(["a\0b", "\0"]), ["a"]);
});

test("a prefix is not taken for an option", () => {
  equal(rollbackCommand("http://a:1", "-x/", 7), "kvorum rollback --endpoint http://a:1 --prefix=-x/ --to 7 --batched");
});
