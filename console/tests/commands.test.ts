import { equal } from "node:assert/strict";
import { test } from "node:test";

import { shellWord, undoCommand } from "../src/keys/commands.ts";

test("a word is quoted so that it can be copied from a page", () => {
  equal(shellWord("app/a-1"), "app/a-1");
  equal(shellWord("it's $HOME"), "'it'\\''s $HOME'");
  equal(shellWord("a\n'ü"), `"$(printf 'a\\012\\047\\303\\274')"`);
});

test("an undo names its changeset, its endpoint and its cluster", () => {
  equal(undoCommand(7, "http://a:1", "c41d"), "kvorum revert 7 --endpoint http://a:1 --cluster-uid c41d");
  equal(undoCommand(7, "http://[::1]:1", ""), "kvorum revert 7 --endpoint 'http://[::1]:1'");
});
