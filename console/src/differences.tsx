/** Shows how a value changed, field by field: "burst 250 → 400". */

import { visible, visibleLines } from "./format.ts";
import { type Difference, differences, lineDifferences, parseOrNull, stringOf } from "./json_text.ts";

const LONG = 200;

const cut = (text: string): string => visibleLines(text.length > LONG ? `${text.slice(0, LONG)}…` : text);

/**
 * The text of a value: undefined if the key did not exist, null if the full text is not available.
 */
export type Text = string | null | undefined;

export function changesOf(before: Text, after: Text): Difference[] | null {
  if (before === null || after === null) return null;
  const nodes = [before, after].map((text) => (text === undefined ? undefined : parseOrNull(text)));
  if (before === after) return [];
  const [old, now] = [before, after].map((text, at) => (nodes[at] ? stringOf(text!) : text));
  const areTexts = [old, now].every((text, at) => text !== undefined || !nodes[at]);
  if (areTexts && old !== now && `${old}${now}`.includes("\n")) {
    return old === undefined || now === undefined ? [{ path: "", before: old, after: now }] : lineDifferences(old, now);
  }
  if (nodes.includes(null)) return [{ path: "", before, after }];
  return differences(nodes[0] ?? undefined, nodes[1] ?? undefined);
}

const SHOWN = 12;

export function Differences({ before, after }: { before: Text; after: Text }) {
  const all = changesOf(before, after);
  if (!all) return <span class="muted">value changed (too large to compare)</span>;
  if (!all.length) return <span class="muted">value unchanged</span>;
  return (
    <ul class="differences">
      {all.slice(0, SHOWN).map((one) => (
        <li key={one.path}>
          {one.path && <bdi class="path">{visible(one.path)}</bdi>}{" "}
          {one.before !== undefined && (
            <del>
              <bdi>{cut(one.before)}</bdi>
            </del>
          )}{" "}
          {one.after !== undefined && (
            <ins>
              <bdi>{cut(one.after)}</bdi>
            </ins>
          )}
        </li>
      ))}
      {all.length > SHOWN && <li class="muted">and {all.length - SHOWN} more</li>}
    </ul>
  );
}
