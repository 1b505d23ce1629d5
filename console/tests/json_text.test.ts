import { deepEqual, equal } from "node:assert/strict";
import { test } from "node:test";

import { differences, lineDifferences } from "../src/compare.ts";
import { indented, layoutOf, merge, parse, shown, stored } from "../src/json_text.ts";

const EXACT = '{"id":12345678901234567890,"price":2.50,"name":"\\u00e9\\"}","none":[],"deep":{"a":[1,{"b":-0e1}]}}';

test("displaying and saving a value preserves it", () => {
  for (const text of [EXACT, '{"a": 1, "b": [1, 2]}', '{\n "a" :1}', "12345678901234567890", '""', "[]", "{}", " 1 "]) {
    const layout = layoutOf(text);
    equal(stored(shown(text, layout), layout), text);
  }
});

test("the parser accepts the same texts as JSON.parse", () => {
  const accepts = (read: (text: string) => unknown, text: string): boolean => {
    try {
      read(text);
      return true;
    } catch (error) {
      if (!(error instanceof SyntaxError)) throw error;
      return false;
    }
  };
  for (let at = 0; at <= EXACT.length; at += 1) {
    for (const put of ["", "null", ...' \n\t\0\u00a0\u2028,:"\\{}[]0-+.eux/']) {
      for (const rest of [EXACT.slice(at), EXACT.slice(at + 1), ""]) {
        const text = EXACT.slice(0, at) + put + rest;
        equal(accepts(parse, text), accepts(JSON.parse, text), text);
      }
    }
  }
  const large = JSON.stringify("a\n".repeat(700_000));
  deepEqual([accepts(parse, large), accepts(parse, large.slice(0, -1))], [true, false]);
});

test("indenting preserves every token", () => {
  equal(indented(parse('{"a":[1,2.50],"b":{}}')), '{\n  "a": [\n    1,\n    2.50\n  ],\n  "b": {}\n}');
});

test("differences are reported by member", () => {
  const diff = (a: string, b: string): unknown[] =>
    differences(parse(a), parse(b)).map(({ path, before, after }) => [path, before, after]);
  deepEqual(diff('{"a":{"b":1,"c":2},"d":[1]}', '{"d":[1,2],"a":{"b":1,"c":3},"e":null}'), [
    ["a.c", "2", "3"],
    ["d", "[1]", "[1,2]"],
    ["e", undefined, "null"],
  ]);
  deepEqual(diff('{"n":12345678901234567890}', '{"n":12345678901234567891}'), [
    ["n", "12345678901234567890", "12345678901234567891"],
  ]);
  deepEqual(diff("1", "[2]"), [["", "1", "[2]"]]);
  deepEqual(diff('{"a":1,"b":2}', '{"b":2,"a":1}'), [["", '{"a":1,"b":2}', '{"b":2,"a":1}']]);
});

test("changes to different members are merged", () => {
  const base = '{"rate":100,"burst":250,"old":1,"deep":{"x":1,"y":1}}';
  const mine = '{"rate":100,"burst":400,"old":1,"deep":{"x":2,"y":1},"mine":true}';
  const theirs = '{"rate":124,"burst":250,"deep":{"x":1,"y":3},"theirs":1.0}';
  deepEqual(merge(base, mine, theirs), {
    text: '{"rate":124,"burst":400,"deep":{"x":2,"y":3},"mine":true,"theirs":1.0}',
    conflicts: [],
  });
});

test("merging indented values keeps the indentation", () => {
  const text = (rate: number, burst: number): string => `{\n  "rate": ${rate},\n  "burst": ${burst}\n}`;
  equal(merge(text(1, 2), text(1, 3), text(4, 2)).text, text(4, 3));
});

test("conflicting changes are reported and not merged", () => {
  deepEqual(merge('{"a":1,"b":[1]}', '{"a":2,"b":[1,2]}', '{"a":3,"b":[0,1]}'), { text: undefined, conflicts: ["a", "b"] });
  deepEqual(merge('{"a":1}', '{"a":2}', "{}").conflicts, ["a"]);
  deepEqual(merge('{"a":1}', '{"a":2}', '{"a":2}'), { text: '{"a":2}', conflicts: [] });
  deepEqual(merge('{"a":1,"a":2}', '{"a":1,"a":3}', '{"a":9,"a":2}').conflicts, [""], "a duplicate member");
});

test("texts are compared line by line", () => {
  deepEqual(lineDifferences("a\nb\nc\nd\ne", "a\nB\nc\ne\nf"), [
    { path: "line 2", before: "b", after: "B" },
    { path: "line 4", before: "d", after: undefined },
    { path: "line 5", before: undefined, after: "f" },
  ]);
});

test("each changed line of a long run is reported", () => {
  const lines = (value: string): string => Array.from({ length: 300 }, (_, index) => `key${index}: ${value}`).join("\n");
  const found = lineDifferences(lines("old"), lines("new"));
  deepEqual([found.length, found.at(-1)], [300, { path: "line 300", before: "key299: old", after: "key299: new" }]);
});

test("a long array or string shows each place that differs", () => {
  const padding = "option=1&".repeat(50);
  const value = (word: string): string => JSON.stringify({ list: [padding, word], url: `${word}?${padding}mode=${word}`, text: `a\n${word}` });
  const found = differences(parse(value("live")), parse(value("retired")));
  deepEqual(found.map(({ path }) => path), ["list[1]", "url", "url", "text, line 2"]);
  equal(found.every(({ before, after }) => before!.includes("live") && after!.includes("retired")), true);
});

test("a comparison reads each member's name a few times", () => {
  const flags = (first: number): string => JSON.stringify({ ...Array(2000).fill(1), 0: first });
  const [before, after] = [parse(flags(1)), parse(flags(2))];
  let reads = 0;
  for (const member of before.kind === "object" ? before.members : []) {
    const { name } = member;
    Object.defineProperty(member, "name", { get: () => ((reads += 1), name) });
  }
  deepEqual(differences(before, after), [{ path: "0", before: "1", after: "2" }]);
  equal(reads < 20_000, true);
});
