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
const SCALAR = /"(?:[^"\\]+|\\.)*"|[^\s,:\]}"]+/y;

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

  private token(): string {
    SCALAR.lastIndex = this.at;
    const [raw] = SCALAR.exec(this.text)!;
    this.at += raw.length;
    return raw;
  }

  node(): Node {
    const first = this.skip();
    const start = this.at;
    if (first === "{") return { kind: "object", members: this.several("}", () => this.member()), start, end: this.at };
    if (first === "[") return { kind: "array", items: this.several("]", () => this.node()), start, end: this.at };
    return { kind: "scalar", raw: this.token(), start, end: this.at };
  }

  private member(): Member {
    this.skip();
    const rawName = this.token();
    this.skip();
    this.at += 1; // the colon
    return { name: JSON.parse(rawName) as string, rawName, node: this.node() };
  }

  private several<T>(close: string, one: () => T): T[] {
    const found: T[] = [];
    this.at += 1;
    while (this.skip() !== close) {
      found.push(one());
      if (this.skip() === ",") this.at += 1;
    }
    this.at += 1;
    return found;
  }
}

/** Parse JSON. Throws `SyntaxError`, with the position, if the text is invalid. */
export function parse(text: string): Node {
  JSON.parse(text);
  return new Reader(text).node();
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
