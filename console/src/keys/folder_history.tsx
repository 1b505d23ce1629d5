/** The changesets of a folder and its subfolders, newest first. The node filters and counts them. */

import { useSignal } from "@preact/signals";
import { useEffect, useId, useMemo } from "preact/hooks";

import { CloseRow, Dialog } from "../dialog.tsx";
import { clock, folderName, plural, timeOfAge, visibleValue } from "../format.ts";
import { child, type Node } from "../json_text.ts";
import { Problem } from "../problem.tsx";
import { below, may, mayWriteBelow } from "../session.ts";
import { Revert, RevertButton } from "./bulk.tsx";
import { ChangeList } from "./change_list.tsx";
import { changeOf, type Counts, type KeyChange, summary, totalOf } from "./changes.ts";
import { Command } from "./command.tsx";
import { rollbackWords } from "./commands.ts";
import { AUTHOR_KINDS, type FilterFields, filterQuery, originOf, type Stamp } from "./past.ts";
import { PastChanges } from "./past_changes.tsx";
import { PastPages } from "./past_pages.ts";
import { ReachNote } from "./reach_note.tsx";

const PAGE = 20;

interface Listed extends Stamp, Counts {
  changeset: number;
  message: string | null;
  unchanged: number;
  complete: boolean;
  firstChange: { ageMs: number; ageMaxMs: number | null };
}

interface Changeset extends Listed {
  /** When it was made, and by whom if that is known. */
  origin: string;
  change: KeyChange;
}

function changesetOf(listed: Listed, node: Node, source: string): Changeset {
  const { ageMs, ageMaxMs } = listed.firstChange;
  const origin = originOf(listed) || timeOfAge(Date.now(), ageMs, ageMaxMs);
  return { ...listed, origin, change: changeOf(child(node, "firstChange")!, source) };
}

function Filters({ onSearch }: { onSearch: (fields: FilterFields) => void }) {
  const kinds = useId();
  return (
    <form
      class="history-filters"
      onSubmit={(event) => {
        event.preventDefault();
        onSearch(Object.fromEntries(new FormData(event.currentTarget)));
      }}
      onReset={() => onSearch({})}
    >
      <label class="field">
        Message
        <input name="message" maxLength={256} placeholder="any part of it" autocomplete="off" />
      </label>
      <label class="field">
        Author
        <input name="author" list={kinds} placeholder="user name" autocomplete="off" autocapitalize="off" />
      </label>
      <datalist id={kinds}>
        {[...AUTHOR_KINDS.keys()].map((name) => (
          <option key={name} value={name} />
        ))}
      </datalist>
      <label class="field">
        Changeset
        <input name="changeset" inputMode="numeric" pattern="\s*[1-9]\d*\s*" title="The number of a changeset" placeholder="number" autocomplete="off" />
      </label>
      <label class="field">
        From
        <input name="since" type="datetime-local" />
      </label>
      <label class="field">
        Until
        <input name="until" type="datetime-local" />
      </label>
      <div class="buttons">
        <button class="main">Search</button>
        <button type="reset">Clear</button>
      </div>
    </form>
  );
}

/** Show the only change of a changeset, or else its totals, which open its changes. */
function Changes({ prefix, item }: { prefix: string; item: Changeset }) {
  const isOpen = useSignal(false);
  if (totalOf(item) + item.unchanged === 1) return <ChangeList changes={[item.change]} />;
  const totals = [summary(item), item.unchanged && `${plural(item.unchanged, "key", "keys")} unchanged`];
  return (
    <div>
      {totals.filter(Boolean).join(", ")}.{" "}
      <button type="button" class="link" aria-expanded={isOpen.value} onClick={() => (isOpen.value = !isOpen.value)}>
        {isOpen.value ? "Hide" : "Show"} the changes
      </button>
      {isOpen.value && <PastChanges selection={{ prefix, changeset: item.changeset }} firstRevision={item.changeset} />}
    </div>
  );
}

function Row({ prefix, item, onRevert }: { prefix: string; item: Changeset; onRevert: () => void }) {
  const { changeset, message } = item;
  const hasRollback = useSignal(false);
  return (
    <div class="changeset">
      <h3>{`Changeset ${changeset}`}</h3>
      <span class="muted">{item.origin}</span>
      {!item.complete && <span class="muted">incomplete: its start is compacted</span>}
      {mayWriteBelow(prefix) && <RevertButton onClick={onRevert} />}
      {may("both", below(prefix)) && changeset > 1 && (
        <button type="button" class="link" aria-expanded={hasRollback.value} onClick={() => (hasRollback.value = !hasRollback.value)}>
          Roll back to before this…
        </button>
      )}
      {message && <bdi class="quoted">{visibleValue(message)}</bdi>}
      {hasRollback.value && (
        <Command name="rollback" words={rollbackWords(prefix, changeset - 1)}>
          This command also takes back all later changes to {folderName(prefix)}. It lists those of other users first, and asks.
        </Command>
      )}
      <Changes prefix={prefix} item={item} />
    </div>
  );
}

interface Properties {
  prefix: string;
  onClose: () => void;
}

export function FolderHistory({ prefix, onClose }: Properties) {
  const filters = useSignal(filterQuery({}));
  const pages = useMemo(() => new PastPages("history/changesets", { prefix, ...filters.value }, changesetOf), [filters.value]);
  const reverted = useSignal(0);
  useEffect(() => {
    void pages.load(PAGE);
    return () => pages.stop();
  }, [pages]);
  if (reverted.value) return <Revert changeset={reverted.value} onClose={onClose} />;

  const page = pages.page.value;
  const isLoading = pages.isLoading.value;
  const isFiltered = Object.values(filters.value).some(Boolean);
  const isEmpty = page && !pages.items.value.length && !pages.nextRevision;
  return (
    <Dialog title={`History of ${folderName(prefix)}`} isWide onClose={onClose}>
      <Filters onSearch={(fields) => (filters.value = filterQuery(fields))} />
      {page && !filters.value.changeset && (
        <ReachNote folder={prefix} reach={page} more={isEmpty && !isFiltered ? "It has no changes to this folder." : ""} />
      )}
      {page && <p class="muted">As of {clock(pages.startedAt)}. Search again to see later changes.</p>}
      {pages.items.value.map((item) => (
        <Row key={item.changeset} prefix={prefix} item={item} onRevert={() => (reverted.value = item.changeset)} />
      ))}
      {isEmpty && isFiltered && <p role="status">No changeset of this folder matches.</p>}
      {isLoading && (
        <p role="status">
          {page ? `Searching… ${plural(pages.nextRevision - page.oldestRevision, "revision", "revisions")} left.` : "Loading…"}
        </p>
      )}
      <Problem text={pages.problem.value} />
      <CloseRow isPinned onClose={onClose}>
        {pages.nextRevision > 0 && (
          <button type="button" onClick={() => (isLoading ? pages.stop() : void pages.load(PAGE))}>
            {isLoading ? "Stop" : "Show older changesets"}
          </button>
        )}
      </CloseRow>
    </Dialog>
  );
}
