/** Shows how a value changed, field by field: "burst 250 → 400". */

import { useSignal } from "@preact/signals";
import { useMemo } from "preact/hooks";

import { type Difference, differences, lineDifferences, wordDifferences } from "./compare.ts";
import { count, visible, visibleLines } from "./format.ts";
import { parseOrNull, stringOf } from "./json_text.ts";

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
    return old === undefined || now === undefined ? wordDifferences("", old, now) : lineDifferences(old, now);
  }
  if (nodes.includes(null)) return wordDifferences("", before, after);
  return differences(nodes[0] ?? undefined, nodes[1] ?? undefined);
}

const SHOWN_FIRST = 12;
const SHOWN_MORE = 500;

export function Differences({ before, after }: { before: Text; after: Text }) {
  const all = useMemo(() => changesOf(before, after), [before, after]);
  const shown = useSignal(SHOWN_FIRST);
  if (!all) return <span class="muted">value changed (binary, or too large to compare)</span>;
  if (!all.length) return <span class="muted">value unchanged</span>;
  return (
    <ul class="differences">
      {all.slice(0, shown.value).map((one, index) => (
        <li key={index}>
          {one.path && <bdi class="path">{visible(one.path)}</bdi>}{" "}
          {one.before !== undefined && (
            <del>
              <bdi>{visibleLines(one.before)}</bdi>
            </del>
          )}{" "}
          {one.after !== undefined && (
            <ins>
              <bdi>{visibleLines(one.after)}</bdi>
            </ins>
          )}
        </li>
      ))}
      {all.length > shown.value && (
        <li>
          <button type="button" class="link" onClick={() => (shown.value += SHOWN_MORE)}>
            and {count(all.length - shown.value)} more
          </button>
        </li>
      )}
    </ul>
  );
}
