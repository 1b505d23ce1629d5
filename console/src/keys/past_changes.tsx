/** The changes of one changeset, or of a span of revisions. They are read as the user asks for them. */

import { useEffect, useMemo } from "preact/hooks";

import { Problem } from "../problem.tsx";
import { ChangeList } from "./change_list.tsx";
import { changeOf, type KeyChange } from "./changes.ts";
import { isInternal } from "./internal.ts";
import { PastPages } from "./past_pages.ts";

const SHOWN_FIRST = 20;
const SHOWN_MORE = 200;

interface Properties {
  selection: { prefix: string; changeset?: number };
  firstRevision: number;
  lastRevision?: number;
}

export function PastChanges({ selection, firstRevision, lastRevision }: Properties) {
  const pages = useMemo(() => {
    // The totals of a changeset omit internal keys, and those of the Live page count them.
    const hasInternal = !selection.changeset || isInternal(selection.prefix);
    return new PastPages<{ key: string; revision: number }, KeyChange>(
      "history/changes",
      { ...selection, cursor: lastRevision && `${lastRevision}.0` },
      ({ key, revision }, node, source) => (revision >= firstRevision && (hasInternal || !isInternal(key)) ? changeOf(node, source) : null),
      firstRevision,
    );
  }, []);
  useEffect(() => {
    void pages.load(SHOWN_FIRST);
    return () => pages.stop();
  }, []);
  const page = pages.page.value;
  const isComplete = !page || (page.complete ?? page.oldestRevision < firstRevision);
  return (
    <div>
      <ChangeList changes={pages.items.value} isPaged />
      {pages.isLoading.value && <p role="status">Loading…</p>}
      {!pages.isLoading.value && pages.nextRevision > 0 && (
        <button type="button" class="link" onClick={() => void pages.load(SHOWN_MORE)}>
          Show more changes
        </button>
      )}
      {!isComplete && <p class="muted">The history may no longer have all of these changes.</p>}
      <Problem text={pages.problem.value} />
    </div>
  );
}
