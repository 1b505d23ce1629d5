/** The lists of keys in previews and in a folder's history. */

import { useSignal } from "@preact/signals";
import type { ComponentChildren } from "preact";
import { useMemo } from "preact/hooks";

import { changesOf, Differences } from "../differences.tsx";
import { bytes, count, plural, visible } from "../format.ts";
import { isEffective, type KeyChange, kindOf, typeOf } from "./changes.ts";
import type { Entry } from "./item.ts";
import type { Kept } from "./preview.ts";

const SHOWN_FIRST = 20;
const SHOWN_MORE = 500;

const isComparable = (entry: Entry | null): boolean => !entry || entry.text !== undefined;

function described(entry: Entry): string {
  const content = entry.bytes ?? new TextEncoder().encode(entry.text);
  return `${visible(typeOf(entry))}, ${bytes(content.length)}${entry.lease ? ", with a lease" : ""}`;
}

/** Show the values. Add types and sizes where the values do not show the whole change. */
function Values({ before, after }: Omit<KeyChange, "key">) {
  const hasDifferences = useMemo(
    () => isComparable(before) && isComparable(after) && changesOf(before?.text, after?.text)!.length > 0,
    [before, after],
  );
  const sides = [before, after].flatMap((entry) => entry ?? []);
  const hasDetails = !hasDifferences || sides.some((entry) => entry.lease || typeOf(entry) !== typeOf(sides[0]!));
  return (
    <div>
      {hasDifferences && <Differences before={before?.text} after={after?.text} />}
      {hasDetails && <p class="muted">{sides.map(described).join(" → ")}</p>}
    </div>
  );
}

interface ListProperties<T> {
  items: T[];
  /** The number of further keys, which were only counted. */
  unlisted?: number;
  /** Show all items, because the caller loads them in pages. */
  isPaged?: boolean;
  children: (item: T) => ComponentChildren;
}

function List<T>({ items, unlisted = 0, isPaged = false, children }: ListProperties<T>) {
  const shown = useSignal(isPaged ? Infinity : SHOWN_FIRST);
  const hidden = items.length - shown.value;
  return (
    <div>
      <ul class="change-set">
        {items.slice(0, shown.value).map((item, index) => (
          <li key={index}>{children(item)}</li>
        ))}
      </ul>
      {hidden > 0 && (
        <button type="button" class="link" onClick={() => (shown.value += SHOWN_MORE)}>
          Show {count(Math.min(hidden, SHOWN_MORE))} more
        </button>
      )}
      {hidden <= 0 && unlisted > 0 && <p class="muted">{plural(unlisted, "more key is", "more keys are")} not listed.</p>}
    </div>
  );
}

export function ChangeList({ changes, unlisted = 0, isPaged = false }: { changes: KeyChange[]; unlisted?: number; isPaged?: boolean }) {
  return (
    <List items={changes} unlisted={unlisted} isPaged={isPaged}>
      {(change) => (
        <>
          {isEffective(change) ? <span class={`is-${kindOf(change)}`}>{kindOf(change)}</span> : <span class="muted">unchanged</span>}
          <bdi class="mono">{visible(change.key)}</bdi>
          {isEffective(change) && <Values before={change.before} after={change.after} />}
        </>
      )}
    </List>
  );
}

export function KeptList({ kept }: { kept: Kept[] }) {
  if (!kept.length) return null;
  return (
    <div class="note kept">
      <p>{plural(kept.length, "key is", "keys are")} not reverted:</p>
      <List items={kept}>
        {({ key, reason, isLost }) => (
          <>
            <span>{isLost ? "lost" : "kept"}</span>
            <bdi class="mono">{visible(key)}</bdi>
            <div>{reason}</div>
          </>
        )}
      </List>
    </div>
  );
}
