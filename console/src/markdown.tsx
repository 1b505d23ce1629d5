/**
 * Renders the subset of Markdown that the runbooks use. It builds elements and never injects HTML.
 */

import type { ComponentChildren } from "preact";

export type Block =
  | { kind: "heading"; level: number; text: string }
  | { kind: "paragraph"; text: string }
  | { kind: "code"; text: string }
  | { kind: "list"; isOrdered: boolean; items: string[] }
  | { kind: "table"; rows: string[][] };

const ITEM = /^(?:(\d+)\.|-)\s+/;
const cells = (line: string): string[] => line.split(/(?<!\\)\|/).slice(1, -1).map((cell) => cell.trim());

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
    if (line.trim() === "") at += 1;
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
      const items: string[] = [];
      for (const one of takeWhile((next) => ITEM.test(next) || /^\s+\S/.test(next))) {
        if (ITEM.test(one)) items.push(one.replace(ITEM, ""));
        else items[items.length - 1] += ` ${one.trim()}`;
      }
      found.push({ kind: "list", isOrdered: /^\d/.test(line), items });
    } else {
      const text = takeWhile((one) => one.trim() !== "" && !/^(#|```|\|)/.test(one) && !ITEM.test(one));
      found.push({ kind: "paragraph", text: text.join(" ") });
    }
  }
  return found;
}

const INLINE = /`([^`]+)`|\*\*([^*]+)\*\*|\*([^*]+)\*|\[((?:[^\]`]|`[^`]*`)+)\]\(([^)]+)\)/g;

function Inline({ text, link }: { text: string; link: (target: string) => string | null }) {
  const parts: ComponentChildren[] = [];
  let at = 0;
  for (const match of text.matchAll(INLINE)) {
    parts.push(text.slice(at, match.index));
    at = match.index + match[0].length;
    const [, code, bold, italic, label, target] = match;
    if (code !== undefined) parts.push(<code>{code}</code>);
    else if (bold !== undefined) parts.push(<strong>{<Inline text={bold} link={link} />}</strong>);
    else if (italic !== undefined) parts.push(<em>{italic}</em>);
    else if (label !== undefined && target !== undefined) {
      const address = link(target);
      const inside = <Inline text={label} link={link} />;
      parts.push(address ? <a href={address}>{inside}</a> : inside);
    }
  }
  return (
    <>
      {parts}
      {text.slice(at)}
    </>
  );
}

/**
 * Render Markdown. `link` maps a link target to a URL, or to null to show the label as plain text.
 */
export function Markdown({ source, link }: { source: string; link: (target: string) => string | null }) {
  const inline = (text: string) => <Inline text={text} link={link} />;
  return (
    <div class="markdown">
      {blocks(source).map((block) => {
        switch (block.kind) {
          case "heading":
            return <h3>{inline(block.text)}</h3>;
          case "paragraph":
            return <p>{inline(block.text)}</p>;
          case "code":
            return <pre tabIndex={0}>{block.text}</pre>;
          case "list": {
            const items = block.items.map((item) => <li>{inline(item)}</li>);
            return block.isOrdered ? <ol>{items}</ol> : <ul>{items}</ul>;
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
      })}
    </div>
  );
}
