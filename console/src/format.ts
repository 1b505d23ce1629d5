/** Formats numbers, times and names for display. */

const GROUPS = /\B(?=(\d{3})+(?!\d))/g;

/**
 * Group digits with narrow no-break spaces: 100037 → "100 037". This is for quantities. Revisions and
 * other numbers that name something are not grouped, so that they can be pasted into a command.
 */
export function count(value: number): string {
  return String(Math.round(value)).replace(GROUPS, "\u202f");
}

/** Format a size in the units of the command line, with at least two digits: 1.7 KiB, 33 MiB. */
export function bytes(value: number): string {
  const units = [value === 1 ? "byte" : "bytes", "KiB", "MiB", "GiB", "TiB"];
  let unit = 0;
  while (value >= 999.5 && unit < units.length - 1) {
    value /= 1024;
    unit += 1;
  }
  const digits = unit > 0 && value < 9.95 ? value.toFixed(1) : String(Math.round(value));
  return `${digits}\u00a0${units[unit]}`;
}

/** Format a duration in the largest suitable unit: 9 s, 3 min, 2 h, 5 days. */
export function duration(ms: number): string {
  const s = Math.max(0, Math.round(ms / 1000));
  if (s < 120) return `${s}\u00a0s`;
  const min = Math.round(s / 60);
  if (min < 120) return `${min}\u00a0min`;
  const h = Math.round(min / 60);
  return h < 48 ? `${h}\u00a0h` : `${Math.round(h / 24)}\u00a0days`;
}

const UNITS_S: Record<string, number> = { ms: 0.001, s: 1, m: 60, min: 60, h: 3600, d: 86_400, w: 7 * 86_400, y: 365 * 86_400 };
const DURATION_PART = /(\d{1,30}(?:\.\d{0,30})?|\.\d{1,30})\s*(ms|s|min|m|h|d|w|y)/g;

/** Parse a duration as the command line does, such as 30, 30s, 1h30m or 90d, to seconds. Return null unless it is positive. */
export function secondsOf(text: string): number | null {
  if (/^\s*[\d.]+\s*$/.test(text)) return Number(text) || null;
  if (text.replace(DURATION_PART, "").trim()) return null;
  return [...text.matchAll(DURATION_PART)].reduce((sum, [, number, unit]) => sum + Number(number) * UNITS_S[unit!]!, 0) || null;
}

export function milliseconds(ms: number): string {
  return `${ms < 9.95 ? ms.toFixed(1) : count(ms)}\u00a0ms`;
}

/** Format a timestamp as the local time of day. */
export function clock(at: number): string {
  const date = new Date(at);
  return [date.getHours(), date.getMinutes(), date.getSeconds()]
    .map((part) => String(part).padStart(2, "0"))
    .join(":");
}

/** The bounds of an age may differ by this much before its time counts as uncertain. */
const AGE_TOLERANCE_MS = 2000;

function dateAndTime(at: number): string {
  const date = new Date(at);
  const parts = [date.getFullYear(), date.getMonth() + 1, date.getDate()];
  return `${parts.map((part) => String(part).padStart(2, "0")).join("-")} ${clock(at)}`;
}

const DAY_MS = 86_400_000;

/**
 * Format the time of a change as `kvorum history` does, so that `kvorum rollback --to` accepts it:
 * rounded up to a second, and with its offset if that local time occurs twice.
 */
export function stampTime(timeMs: number): string {
  const at = Math.ceil(timeMs / 1000) * 1000;
  const westMin = (time: number): number => new Date(time).getTimezoneOffset();
  const twins = [at - DAY_MS, at + DAY_MS].map((near) => at + (westMin(near) - westMin(at)) * 60_000);
  if (!twins.some((twin) => twin !== at && dateAndTime(twin) === dateAndTime(at))) return dateAndTime(at);
  const offset = new Date(Math.abs(westMin(at)) * 60_000).toISOString().slice(11, 16);
  return `${dateAndTime(at)}${westMin(at) > 0 ? "-" : "+"}${offset}`;
}

/** Format the local time of an event whose age is between two bounds. Null means no upper bound. */
export function timeOfAge(now: number, minMs: number, maxMs: number | null): string {
  const latest = dateAndTime(now - minMs);
  if (maxMs === null) return `${latest} or earlier`;
  return maxMs - minMs <= AGE_TOLERANCE_MS ? latest : `between ${dateAndTime(now - maxMs)} and ${latest}`;
}

/** Return the longest prefix of all keys that does not split a character. */
export function commonPrefix(keys: string[]): string {
  let prefix = keys[0] ?? "";
  for (const key of keys) {
    while (!key.startsWith(prefix)) prefix = prefix.slice(0, -1);
  }
  return prefix.replace(/[\ud800-\udbff]$/, "");
}

/** Return whether two prefixes have keys in common. */
export const overlap = (one: string, other: string): boolean => one.startsWith(other) || other.startsWith(one);

export const folderName = (prefix: string): string => visible(prefix) || "all keys";

export function plural(n: number, one: string, many: string): string {
  return `${count(n)} ${n === 1 ? one : many}`;
}

// Control characters, bidirectional marks and zero-width characters.
const HIDDEN = /[\u0000-\u001f\u007f-\u009f\u00ad\u061c\u200b-\u200f\u2028-\u202e\u2060-\u206f\ufeff\ufff9-\ufffb]/g;
const HIDDEN_BUT_LINES = new RegExp(HIDDEN.source.replace("\\u0000-\\u001f", "\\u0000-\\u0008\\u000b-\\u001f"), "g");

// Browsers collapse repeated spaces and hide leading and trailing ones.
const LOST = /^ +| +$| {2,}/g;
// Characters that look like a space, or like the ␣ that replaces one.
const LIKE_SPACES = /[\u00a0\u1680\u2000-\u200a\u202f\u205f\u2423\u3000]/g;

const named = (character: string): string =>
  `⟨${character.charCodeAt(0).toString(16).toUpperCase().padStart(4, "0")}⟩`;

/** Replace invisible and bidirectional characters with their code points. */
export function visibleValue(text: string): string {
  return text.replace(HIDDEN, named);
}

/**
 * Like {@link visibleValue}, for names, which must look distinct. Spaces that a browser would hide
 * become ␣.
 */
export function visible(text: string): string {
  return visibleValue(text)
    .replace(LIKE_SPACES, named)
    .replace(LOST, (spaces) => "␣".repeat(spaces.length));
}

/** Like {@link visibleValue}, but keep line breaks and tabs. */
export function visibleLines(text: string): string {
  return text.replace(HIDDEN_BUT_LINES, named);
}

/** Format the start of a value for one row. Line breaks, also those in a JSON string, become ↵. */
export function oneLine(preview: string, isJson: boolean): string {
  const escapes: Record<string, string> = { n: "\n", r: "\r", t: " ", '"': '"', "\\": "\\" };
  const isString = isJson && preview.startsWith('"');
  const text = isString ? preview.replace(/\\(.)/g, (all, one: string) => escapes[one] ?? all) : preview;
  return visibleValue(text.replace(/\r?\n/g, isJson && !isString ? " " : " ↵ "));
}
