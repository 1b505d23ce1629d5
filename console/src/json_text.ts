/**
 * A JSON parser that preserves the source text. Values are never converted to JavaScript numbers,
 * so `12345678901234567890`, `2.50` and `"\u00e9"` stay exactly as written.
 */

interface Place {
  /** Offsets in the source text. */
  start: number;
  end: number;
}

export interface Scalar extends Place {
  kind: "scalar";
  raw: string;
}

export interface List extends Place {
  kind: "array";
  items: Node[];
}

export interface Member {
  name: string;
  /** The name as written, with quotes and escapes. */
  rawName: string;
  node: Node;
}

export interface Dictionary extends Place {
  kind: "object";
  members: Member[];
}

export type Node = Scalar | List | Dictionary;

const SPACE = /[ \t\n\r]*/y;
const STRING = /"[^"\\\0-\x1f]*(?:\\(?:["\\/bfnrt]|u[\da-fA-F]{4})[^"\\\0-\x1f]*)*"/y;
const SCALAR = new RegExp(`${STRING.source}|${/-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?|true|false|null/.source}`, "y");

/** Invalid JSON. Unlike a browser's own error, it always has the position. */
export class JsonError extends SyntaxError {
  readonly line: number;

  constructor(text: string, at: number) {
    const lines = text.slice(0, at).split("\n");
    super(`${at < text.length ? "unexpected character" : "unexpected end"} in line ${lines.length}, column ${lines.at(-1)!.length + 1}`);
    this.line = lines.length;
  }
}

class Reader {
  private readonly text: string;
  private at = 0;

  constructor(text: string) {
    this.text = text;
  }

  private skip(): string {
    SPACE.lastIndex = this.at;
    SPACE.exec(this.text);
    this.at = SPACE.lastIndex;
    return this.text[this.at] ?? "";
  }

  private token(pattern: RegExp): string {
    pattern.lastIndex = this.at;
    const [raw] = pattern.exec(this.text) ?? [];
    if (raw === undefined) throw new JsonError(this.text, this.at);
    this.at += raw.length;
    return raw;
  }

  private expect(character: string): void {
    if (this.skip() !== character) throw new JsonError(this.text, this.at);
    this.at += 1;
  }

  document(): Node {
    const node = this.node();
    this.expect("");
    return node;
  }

  private node(): Node {
    const first = this.skip();
    const start = this.at;
    if (first === "{") return { kind: "object", members: this.several("}", () => this.member()), start, end: this.at };
    if (first === "[") return { kind: "array", items: this.several("]", () => this.node()), start, end: this.at };
    return { kind: "scalar", raw: this.token(SCALAR), start, end: this.at };
  }

  private member(): Member {
    this.skip();
    const rawName = this.token(STRING);
    this.expect(":");
    return { name: JSON.parse(rawName) as string, rawName, node: this.node() };
  }

  private several<T>(close: string, one: () => T): T[] {
    const found: T[] = [];
    this.at += 1;
    while (this.skip() !== close) {
      if (found.length) {
        const comma = this.at;
        this.expect(",");
        if (this.skip() === close) throw new JsonError(this.text, comma);
      }
      found.push(one());
    }
    this.at += 1;
    return found;
  }
}

/** Parse JSON. Throws {@link JsonError} if the text is invalid. */
export function parse(text: string): Node {
  return new Reader(text).document();
}

export function parseOrNull(text: string): Node | null {
  try {
    return parse(text);
  } catch {
    return null;
  }
}

/** Decode JSON text that is a string. Return undefined for any other text. */
export function stringOf(text: string): string | undefined {
  try {
    return text.startsWith('"') ? (JSON.parse(text) as string) : undefined;
  } catch {
    return undefined;
  }
}

export function child(node: Node | undefined, name: string): Node | undefined {
  return node?.kind === "object" ? node.members.find((member) => member.name === name)?.node : undefined;
}

/** Serialize on one line with the given separators. */
export function joined(node: Node, comma = ",", colon = ":"): string {
  const join = (one: Node): string => joined(one, comma, colon);
  switch (node.kind) {
    case "scalar":
      return node.raw;
    case "array":
      return `[${node.items.map(join).join(comma)}]`;
    case "object":
      return `{${node.members.map((member) => member.rawName + colon + join(member.node)).join(comma)}}`;
  }
}

/** Serialize with one member or item per line. */
export function indented(node: Node, before = ""): string {
  const inner = `${before}  `;
  const block = (open: string, lines: string[], close: string): string =>
    lines.length ? `${open}\n${lines.map((line) => inner + line).join(",\n")}\n${before}${close}` : open + close;
  switch (node.kind) {
    case "scalar":
      return node.raw;
    case "array":
      return block("[", node.items.map((item) => indented(item, inner)), "]");
    case "object":
      return block("{", node.members.map((one) => `${one.rawName}: ${indented(one.node, inner)}`), "}");
  }
}

/**
 * The formatting of a stored value. Single-line JSON is indented for editing and saved in its
 * original format.
 */
export type Layout = "compact" | "spaced" | "own";

export function layoutOf(text: string): Layout {
  const node = parseOrNull(text);
  if (node && text === joined(node)) return "compact";
  return node && text === joined(node, ", ", ": ") ? "spaced" : "own";
}

/** Format a stored value for display and editing. */
export function shown(text: string, layout: Layout): string {
  return layout === "own" ? text : indented(parse(text));
}

/** Convert edited text back to the stored format, reversing {@link shown}. Throws `SyntaxError`. */
export function stored(text: string, layout: Layout): string {
  const node = parse(text);
  if (layout === "own") return text;
  return layout === "compact" ? joined(node) : joined(node, ", ", ": ");
}

export const same = (a: Node | undefined, b: Node | undefined): boolean =>
  a === b || (a !== undefined && b !== undefined && joined(a) === joined(b));

/** Check for an object without duplicate member names. Only those can be compared by member. */
export function isDictionary(node: Node | undefined): node is Dictionary {
  return node?.kind === "object" && new Set(node.members.map((member) => member.name)).size === node.members.length;
}

/** Index the members by name, because {@link child} searches all of them. */
export const membersOf = (node: Dictionary): Map<string, Member> => new Map(node.members.map((member) => [member.name, member]));

export const below = (path: string, name: string): string => (path ? `${path}.${name}` : name);

export interface Merged {
  /** The merged text, or undefined if the changes conflict. */
  text: string | undefined;
  /** Paths that both sides changed to different values. */
  conflicts: string[];
}

/**
 * Merge the user's edit (`mine`) and a concurrent write (`theirs`) against their common `base`. The
 * result is indented if `mine` has several lines.
 */
export function merge(base: string, mine: string, theirs: string): Merged {
  const conflicts: string[] = [];
  const both = mergeNodes(parse(base), parse(mine), parse(theirs), "", conflicts);
  const lay = mine.includes("\n") ? indented : joined;
  return { text: conflicts.length || !both ? undefined : lay(both), conflicts };
}

function mergeNodes(
  base: Node | undefined,
  mine: Node | undefined,
  theirs: Node | undefined,
  path: string,
  conflicts: string[],
): Node | undefined {
  if (same(base, theirs) || same(mine, theirs)) return mine;
  if (same(base, mine)) return theirs;
  if (!isDictionary(base) || !isDictionary(mine) || !isDictionary(theirs)) {
    conflicts.push(path);
    return mine;
  }
  const inBase = membersOf(base);
  const inMine = membersOf(mine);
  const inTheirs = membersOf(theirs);
  const members = [...new Set([...inMine.keys(), ...inTheirs.keys()])].flatMap((name): Member[] => {
    const node = mergeNodes(inBase.get(name)?.node, inMine.get(name)?.node, inTheirs.get(name)?.node, below(path, name), conflicts);
    const written = inMine.get(name) ?? inTheirs.get(name)!;
    return node ? [{ name, rawName: written.rawName, node }] : [];
  });
  return { ...mine, members };
}
