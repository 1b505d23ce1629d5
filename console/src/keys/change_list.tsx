/** Shows a change set. Imports, rollbacks and a folder's history all use this list. */

import { useSignal } from "@preact/signals";
import { useMemo } from "preact/hooks";

import { changesOf, Differences } from "../differences.tsx";
import { bytes, count, visible } from "../format.ts";
import { isEffective, type KeyChange, kindOf, typeOf } from "./change_set.ts";
import type { Entry } from "./item.ts";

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

export function ChangeList({ changes }: { changes: KeyChange[] }) {
  const shown = useSignal(SHOWN_FIRST);
  const hidden = changes.length - shown.value;
  return (
    <div>
      <ul class="change-set">
        {changes.slice(0, shown.value).map((change, index) => (
          <li key={index}>
            {isEffective(change) ? <span class={`is-${kindOf(change)}`}>{kindOf(change)}</span> : <span class="muted">unchanged</span>}
            <bdi class="mono">{visible(change.key)}</bdi>
            {isEffective(change) && <Values before={change.before} after={change.after} />}
          </li>
        ))}
      </ul>
      {hidden > 0 && (
        <button type="button" class="link" onClick={() => (shown.value += SHOWN_MORE)}>
          Show {count(Math.min(hidden, SHOWN_MORE))} more
        </button>
      )}
    </div>
  );
}
