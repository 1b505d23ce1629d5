import { deepEqual, equal, throws } from "node:assert/strict";
import { test } from "node:test";

import { parse } from "../src/json_text.ts";
import { decoded, exported, imported, importFile } from "../src/keys/entries.ts";

const LINES = '{"key":"a","value":12345678901234567890}\n{"key":"b","valueBase64":"AA==","contentType":"image/png"}\n';

test("export and import preserve values exactly", () => {
  const response = `{"items":[{"key":"a","value":12345678901234567890,"version":1},{"key":"b","valueBase64":"AA==","contentType":"image/png"},{"key":"c","value":1,"lease":"l"}]}`;
  const { lines, binaryKeys, leasedKeys } = exported(parse(response), response);
  deepEqual([binaryKeys, leasedKeys], [0, 1]);
  equal(lines.join(""), LINES);
  deepEqual(imported(LINES).puts, lines.map((line) => line.trim()));
});

test("a multi-line value is exported on one line, and imported with its layout", () => {
  const response = '{"items":[{"key":"a","value":{\r\n  "x": [1,\n2]}},{"key":"b","value":1}]}';
  const text = exported(parse(response), response).lines.join("");
  deepEqual(imported(text).puts, ['{"key":"a","value":{\r\n  "x": [1,\n2]}}', '{"key":"b","value":1}']);
  equal(imported(text.replace("[1,2]", "[3]")).puts[0], '{"key":"a","value":{"x":[3]}}');
});

test("an object of keys, an array of entries and a single entry can be imported", () => {
  deepEqual(imported('{"a": {"x": 2.50}, "b": [1]}').puts, ['{"key":"a","value":{"x": 2.50}}', '{"key":"b","value":[1]}']);
  deepEqual(imported('[{"key":"a","value": 1, "version": 3}]').puts, ['{"key":"a","value":1}']);
  deepEqual(imported('{"key":"a","value":1}').puts, ['{"key":"a","value":1}']);
  deepEqual(imported("").puts, []);
});

test("an object may have keys named like the fields of an entry", () => {
  const keys = (text: string): string[] => imported(text).puts.map((put) => (JSON.parse(put) as { key: string }).key);
  deepEqual(keys('{"key":"ABC-123","value":"gold","version":"2"}'), ["key", "value", "version"]);
  deepEqual(keys('{"key":"ABC-123","value":"gold","colour":"red"}'), ["key", "value", "colour"]);
  deepEqual(keys('{"key":5,"value":"gold"}'), ["key", "value"]);
  deepEqual(keys('{"key":"a","value":1,"createRevision":1,"modRevision":1,"version":1}'), ["a"]);
  deepEqual(keys('{"key":"a","valueBase64":"AA==","contentType":"image/png"}'), ["a"]);
});

test("the last line of a key wins in JSON Lines", () => {
  const last = ['{"key":"\\u0061","value":3}', '{"key":"b","value":2}'];
  deepEqual(imported(`{"key":"a","value":1}\n${last[1]}\n${last[0]}`).puts, last);
});

test("a JSON document that repeats a key is rejected", () => {
  throws(() => imported('{"a":1,"b":2,"\\u0061":3}'), /the key a twice/);
  throws(() => imported('[{"key":"a","value":1},{"key":"a","value":2}]'), /the key a twice/);
});

test("parse errors include the line number", () => {
  const errorOf = (text: string): string => {
    try {
      return String(imported(text));
    } catch (error) {
      return (error as Error).message;
    }
  };
  equal(errorOf('{"key":"a","value":1}\nhello'), "Line 2 is not valid JSON.");
  equal(errorOf('\n\n{"key":"a","value":1}\nhello'), "Line 4 is not valid JSON.");
  equal(errorOf('{\n  "a": 1,\n  "b": 2,\n  "c": 3,\n}'), "Line 4 is not valid JSON.");
  equal(errorOf('[\n  {"key": "a", "value": 1},\n  {"key": "b", "value": yes}\n]'), "Line 3 is not valid JSON.");
  equal(errorOf('{"key":"a","value":1}\n{"key":"b"}'), "Expected a key and a value in line 2.");
});

test("formats that only the command line supports are rejected", () => {
  const consul = '{"key":"a","flags":0,"value":"aGVsbG8="}';
  const etcd = '{"key":"YQ==","create_revision":2,"mod_revision":2,"version":1,"value":"aGVsbG8="}';
  const response = `{"header":{"cluster_id":1,"revision":5},"kvs":[${etcd}],"count":1}`;
  const expiring = '{"key":"a","value":1,"ttl":30}';
  for (const text of [`[${consul}]`, consul, etcd, response, `${response}\n${response}`, expiring, `${expiring}\n${expiring}`]) {
    throws(() => imported(text), /Use "kvorum import"/);
  }
  deepEqual(imported('{"key":"a","value":1,"ttl":null}\n{"key":"b","value":2}').puts.length, 2);
  deepEqual(imported('{"key":"server.pem","ttl":30,"flags":[]}').puts.length, 3);
});

test("files are decoded as UTF-8 or UTF-16", () => {
  const bytes = (...parts: number[]): Uint8Array => new Uint8Array(parts);
  equal(decoded(bytes(0xef, 0xbb, 0xbf, 0x4d, 0xc3, 0xbc)), "Mü");
  equal(decoded(bytes(0xff, 0xfe, 0x4d, 0, 0xfc, 0)), "Mü");
  throws(() => decoded(bytes(0x4d, 0xfc)), /not valid UTF-8/);
});

test("keys with a lease and internal keys are skipped", () => {
  const { puts, leftOut } = imported('{"key":"a","value":1,"lease":"l"}\n{"key":"b","value":2}\n{"key": "_locks/x","value":1}');
  deepEqual([puts, leftOut], [['{"key":"b","value":2}'], 2]);
  deepEqual(imported('{"_elections/x": 1}'), { puts: [], leftOut: 1 });
  const response = '{"items":[{"key":"_backups/last","value":1},{"key":"a","value":1}]}';
  deepEqual(exported(parse(response), response).lines, ['{"key":"a","value":1}\n']);
  throws(() => imported('{"isLeader":true,"leaderId":"Node-1","items":[]}'), /an API response/);
});

test("a key that is not UTF-8 is not confused with its escaped name", () => {
  const shown = '{"key":"caf\\\\xe9","keyBase64":"Y2Fm6Q==","value":1}';
  const response = `{"items":[${shown},{"key":"caf\\\\xe9","value":2}]}`;
  deepEqual(exported(parse(response), response), { lines: ['{"key":"caf\\\\xe9","value":2}\n'], binaryKeys: 1, leasedKeys: 0 });
  deepEqual(imported(`${shown}\n{"key":"b","value":2}`), { puts: ['{"key":"b","value":2}'], leftOut: 1 });
  deepEqual(imported(shown), { puts: [], leftOut: 1 });
});

test("the records of mirrors are skipped, however their keys are spelled", () => {
  deepEqual(imported('{"_mirrors/a": 1, "_mirrors\\/b": 2}'), { puts: [], leftOut: 2 });
});

test("one invalid entry rejects the whole file", () => {
  const read = (line: string) => () => importFile("f", new TextEncoder().encode(LINES + line));
  equal(read("")().entries.length, 2);
  throws(read('{"key":5,"value":1}'), /non-empty string/);
  throws(read('{"key":"","value":1}'), /non-empty string/);
  throws(read('{"key":"c","valueBase64":"*"}'), /c is not valid Base64/);
  for (const fields of ['"contentType":"a/b"', '"valueBase64":null', '"value":1,"valueBase64":""', '"value":1,"contentType":"a/b"']) {
    throws(read(`{"key":"c",${fields}}`), /c needs either/);
  }
});
