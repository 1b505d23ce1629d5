import { deepEqual, equal } from "node:assert/strict";
import { test } from "node:test";

import { bytes, commonPrefix, count, duration, oneLine, secondsOf, stampTime, timeOfAge, visible, visibleLines, visibleValue } from "../src/format.ts";

test("numbers are grouped and have units", () => {
  equal(count(100037), "100\u202f037");
  equal(count(999), "999");
  equal(bytes(0), "0\u00a0bytes");
  equal(bytes(1700), "1.7\u00a0KiB");
  equal(bytes(999_900), "976\u00a0KiB");
  equal(bytes(33_000_000), "31\u00a0MiB");
  equal(bytes(2 ** 31), "2.0\u00a0GiB");
  equal(duration(9400), "9\u00a0s");
  equal(duration(180_000), "3\u00a0min");
  equal(duration(3 * 86_400_000), "3\u00a0days");
});

test("invisible and bidirectional characters are shown as code points", () => {
  equal(visible("a\u202egnp.exe"), "a⟨202E⟩gnp.exe");
  equal(visible("a\nb\u200b"), "a⟨000A⟩b⟨200B⟩");
  equal(visibleLines("a\n\tb\u0007"), "a\n\tb⟨0007⟩");
  equal(visible("Ключ 🗝"), "Ключ 🗝");
});

test("names that differ only in spaces look different", () => {
  const names = ["a b", "a  b", " a b", "a b ", "a\u00a0b", "a\u2003b", "a\u3000b", "a␣␣b", " ", ""];
  equal(new Set(names.map((name) => visible(name).replace(/ +/g, " ").trim())).size, names.length);
  equal(visible("a  b "), "a␣␣b␣");
  equal(visible("a\u00a0b"), "a⟨00A0⟩b");
  equal(visibleValue("a  b\u00a0c\u200b"), "a  b\u00a0c⟨200B⟩");
});

test("durations are parsed with their units", () => {
  deepEqual(["1h30m", "1h 30min", "1500ms", "1w", "1h30", "1.2.3", "h"].map(secondsOf), [5400, 5400, 1.5, 604_800, null, null, null]);
  deepEqual(["30", "1.5 h", "90d", "0", "-1", "soon", ""].map(secondsOf), [30, 5400, 7_776_000, null, null, null, null]);
});

test("a preview marks the line breaks of a string", () => {
  deepEqual([oneLine('"a\\nb\\\\n"', true), oneLine("a\nb", false)], ['"a ↵ b\\n"', "a ↵ b"]);
});

test("an uncertain time is shown with its bounds", () => {
  const now = new Date(2030, 0, 2, 12, 0, 0).getTime();
  equal(timeOfAge(now, 60_000, 60_100), "2030-01-02 11:59:00");
  equal(timeOfAge(now, 60_000, null), "2030-01-02 11:59:00 or earlier");
  equal(timeOfAge(now, 0, 86_400_000), "between 2030-01-01 12:00:00 and 2030-01-02 12:00:00");
});

test("a common prefix ends at a whole character", () => {
  equal(commonPrefix(["a/😀", "a/😁"]), "a/");
  equal(commonPrefix(["a", "b"]), "");
});

test("a time that occurs twice has its offset", () => {
  const zone = process.env.TZ;
  process.env.TZ = "America/New_York";
  const times = [4, 5, 6, 7].map((hour) => stampTime(Date.UTC(2026, 10, 1, hour, 30)).slice(11));
  if (zone === undefined) delete process.env.TZ;
  else process.env.TZ = zone;
  deepEqual(times, ["00:30:00", "01:30:00-04:00", "01:30:00-05:00", "02:30:00"]);
});
