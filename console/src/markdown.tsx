/**
 * Renders the subset of Markdown that the manual uses. It builds elements and never injects HTML.
 */

import type { ComponentChildren } from "preact";

export type Block =
  | { kind: "heading"; level: number; text: string }
  | { kind: "paragraph"; text: string }
  | { kind: "code"; text: string }
  | { kind: "list"; isOrdered: boolean; items: Block[][] }
  | { kind: "table"; rows: string[][] };

const ITEM = /^(?:(\d+)\.|-)\s+/;
const COMMENT = /^<!--.*-->$/;

function cells(line: string): string[] {
  return line.split(/(?<!\\)\|/).slice(1, -1).map((cell) => cell.trim().replaceAll("\\|", "|"));
}

/** Split the lines of a list into the Markdown of each item, without its marker and indentation. */
function items(lines: string[]): string[] {
  const found: string[] = [];
  let indentation = /^/;
  for (const line of lines) {
    const marker = ITEM.exec(line)?.[0];
    if (marker) {
      indentation = new RegExp(`^ {1,${marker.length}}`);
      found.push(line.slice(marker.length));
    } else found[found.length - 1] += `\n${line.replace(indentation, "")}`;
  }
  return found;
}

export function blocks(source: string): Block[] {
  const found: Block[] = [];
  const lines = source.split("\n");
  let at = 0;
  const takeWhile = (fits: (line: string) => boolean): string[] => {
    const start = at;
    while (at < lines.length && fits(lines[at]!)) at += 1;
    return lines.slice(start, at);
  };
  while (at < lines.length) {
    const line = lines[at]!;
    const heading = /^(#+)\s+(.*)/.exec(line);
    if (line.trim() === "" || COMMENT.test(line)) at += 1;
    else if (heading) {
      found.push({ kind: "heading", level: heading[1]!.length, text: heading[2]! });
      at += 1;
    } else if (line.startsWith("```")) {
      at += 1;
      found.push({ kind: "code", text: takeWhile((one) => !one.startsWith("```")).join("\n") });
      at += 1;
    } else if (line.startsWith("|")) {
      const rows = takeWhile((one) => one.startsWith("|")).map(cells);
      found.push({ kind: "table", rows: rows.filter((row) => !row.every((cell) => /^:?-+:?$/.test(cell))) });
    } else if (ITEM.test(line)) {
      const isOrdered = /^\d/.test(line);
      const list = takeWhile((one) => (ITEM.test(one) ? /^\d/.test(one) === isOrdered : /^(\s|$)/.test(one)));
      found.push({ kind: "list", isOrdered, items: items(list).map(blocks) });
    } else {
      const text = takeWhile((one) => one.trim() !== "" && !/^(#+\s|```|\|)/.test(one) && !ITEM.test(one));
      found.push({ kind: "paragraph", text: text.filter((one) => !COMMENT.test(one)).join(" ") });
    }
  }
  return found;
}

/** Return a heading's anchor, as GitHub and the site derive it. */
export function anchorOf(heading: string): string {
  const plain = heading.replace(/\[([^\]]*)\]\([^)]*\)/g, "$1").toLowerCase();
  return plain.replace(/[^\p{L}\p{N}_ -]/gu, "").replaceAll(" ", "-");
}

/** Maps a link target to a URL, or to null to show the label as plain text. */
type Link = (target: string) => string | null;

const INLINE = /`([^`]+)`|\\([*_[\]])|\*\*(.+?)\*\*|\*([^*]+)\*|!?\[((?:[^[\]`]|`[^`]*`)+)\]\(([^)]+)\)|<br>|&lt;/g;

function Inline({ text, link }: { text: string; link: Link }) {
  const parts: ComponentChildren[] = [];
  let at = 0;
  for (const match of text.matchAll(INLINE)) {
    parts.push(text.slice(at, match.index));
    at = match.index + match[0].length;
    const [whole, code, escaped, bold, italic, label, target] = match;
    if (code !== undefined) parts.push(<code>{code}</code>);
    else if (escaped !== undefined) parts.push(escaped);
    else if (bold !== undefined) parts.push(<strong>{<Inline text={bold} link={link} />}</strong>);
    else if (italic !== undefined) parts.push(<em>{<Inline text={italic} link={link} />}</em>);
    else if (whole.startsWith("!")) continue; // Nodes do not serve the manual's screenshots.
    else if (label !== undefined && target !== undefined) {
      const address = link(target);
      const inside = <Inline text={label} link={link} />;
      parts.push(address ? <a href={address}>{inside}</a> : inside);
    } else parts.push(whole === "<br>" ? <br /> : "<");
  }
  return (
    <>
      {parts}
      {text.slice(at)}
    </>
  );
}

function element(block: Block, link: Link): ComponentChildren {
  const inline = (text: string) => <Inline text={text} link={link} />;
  switch (block.kind) {
    case "heading":
      return (
        <h3 data-anchor={anchorOf(block.text)} tabIndex={-1}>
          {inline(block.text)}
        </h3>
      );
    case "paragraph":
      return <p>{inline(block.text)}</p>;
    case "code":
      return <pre tabIndex={0}>{block.text}</pre>;
    case "list": {
      const children = block.items.map((item) => <li>{item.map((inner) => element(inner, link))}</li>);
      return block.isOrdered ? <ol>{children}</ol> : <ul>{children}</ul>;
    }
    case "table":
      return (
        <table>
          {block.rows.map((row, index) => (
            <tr>{row.map((cell) => (index ? <td>{inline(cell)}</td> : <th scope="col">{inline(cell)}</th>))}</tr>
          ))}
        </table>
      );
  }
}

export function Markdown({ source, link }: { source: string; link: Link }) {
  return <div class="markdown">{blocks(source).map((block) => element(block, link))}</div>;
}
