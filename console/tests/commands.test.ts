import { equal } from "node:assert/strict";
import { test } from "node:test";

import { commandLine, rollbackWords, shellWord } from "../src/keys/commands.ts";

test("a word is quoted so that it can be copied from a page", () => {
  equal(shellWord("app/a-1"), "app/a-1");
  equal(shellWord("it's $HOME"), "'it'\\''s $HOME'");
  equal(shellWord("a\n'ü"), `"$(printf 'a\\012\\047\\303\\274')"`);
});

test("an undo names its changeset, its endpoint and its cluster", () => {
  equal(commandLine("revert", ["7"], "http://a:1", "c41d"), "kvorum revert 7 --endpoint http://a:1 --cluster-uid c41d");
  equal(commandLine("revert", ["7"], "http://[::1]:1", ""), "kvorum revert 7 --endpoint 'http://[::1]:1'");
});

test("a rollback selects exactly its keys, or there is no command", () => {
  const line = (prefix: string): string => commandLine("rollback", rollbackWords(prefix, 7), "e", "");
  equal(line(""), "kvorum rollback --all --to 7 --endpoint e");
  equal(line("-a/"), "kvorum rollback '--prefix=-a/' --to 7 --endpoint e");
  equal(line("app"), "kvorum rollback --start app --end apq --to 7 --endpoint e");
  equal(line("a\0b/"), "");
});
