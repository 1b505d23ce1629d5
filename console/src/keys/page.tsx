/** The Keys page: one folder, with the selected key beside it. */

import { useComputed, useSignal } from "@preact/signals";
import { useEffect, useLayoutEffect, useMemo } from "preact/hooks";

import { clock, plural, visible } from "../format.ts";
import { Icon } from "../icons.tsx";
import { inKeys, Places } from "../places.tsx";
import { Problem } from "../problem.tsx";
import { route, to } from "../route.ts";
import { below, may, mayWriteBelow, single } from "../session.ts";
import { isLeaderless, isLive, isStale, disabledReason } from "../status.ts";
import { follow } from "../stream.ts";
import { CreateKey } from "./create.tsx";
import { DeleteBelow } from "./delete.tsx";
import { DeployedNote } from "./deployed.tsx";
import { Detail } from "./detail.tsx";
import { Folder } from "./folder.ts";
import { FolderDialog } from "./folder_dialog.tsx";
import { FolderHistory } from "./folder_history.tsx";
import { MirrorProblems, MirrorSummary, useFolderMirrors } from "./folder_mirrors.tsx";
import type { Reading } from "./mirrors.ts";
import { Opened } from "./opened.ts";
import { Rows } from "./rows.tsx";
import { Search, SearchField, searches } from "./search.tsx";
import { AUTOMATIC_KEYS_MAX, Sizes, usageText } from "./sizes.ts";
import { SizesDialog } from "./sizes_dialog.tsx";
import { SpaceNotes } from "./space_notes.tsx";

const PREVIEW = 160;
/** Delay before retrying a failed read. */
const RETRY_MS = 2000;

function Crumbs({ prefix }: { prefix: string }) {
  const parts = prefix.split("/");
  const start = parts.pop();
  return (
    <nav class="crumbs" aria-label="Folders">
      <a href={to("keys")}>all keys</a>
      {parts.map((part, index) => (
        <>
          <span aria-hidden="true"> / </span>
          <a href={to("keys", `${parts.slice(0, index + 1).join("/")}/`)}>
            <bdi>{visible(part) || "(empty)"}</bdi>
          </a>
        </>
      ))}
      {start && (
        <span>
          {" / names that start with "}
          <bdi>{visible(start)}</bdi>
        </span>
      )}
    </nav>
  );
}

function Contents({ folder, sizes, chosen }: { folder: Folder; sizes: Sizes; chosen: string | undefined }) {
  const isEmpty = folder.keys.value === 0 && !folder.folders.value.length;
  if (!isEmpty) return <Rows folder={folder} sizes={sizes} chosen={chosen} />;
  return (
    <p class="empty">
      {folder.prefix
        ? `No keys start with ${visible(folder.prefix)}. They may have expired or been deleted.`
        : "No keys yet. Create one, or import a file."}
    </p>
  );
}

function Toolbar({ prefix }: { prefix: string }) {
  const asked = useSignal<"" | "new" | "history" | "more" | "delete">("");
  const close = (): void => {
    asked.value = "";
  };
  useLayoutEffect(close, [prefix]); // the browser's Back button must not point an open dialog at another folder
  return (
    <div class="toolbar">
      <SearchField prefix={prefix} />
      {mayWriteBelow(prefix) && (
        <button type="button" disabled={!isLive.value} title={disabledReason()} onClick={() => (asked.value = "new")}>
          <Icon name="plus" size={16} /> New
        </button>
      )}
      <button type="button" title="See and revert changes to this folder" onClick={() => (asked.value = "history")}>
        History…
      </button>
      <button
        type="button"
        class="plain"
        aria-label="Export, import, delete…"
        title="Export, import, delete…"
        onClick={() => (asked.value = "more")}
      >
        <Icon name="more" />
      </button>
      {asked.value === "new" && <CreateKey prefix={prefix} onClose={close} />}
      {asked.value === "history" && <FolderHistory prefix={prefix} onClose={close} />}
      {asked.value === "more" && (
        <FolderDialog prefix={prefix} onDelete={() => (asked.value = "delete")} onClose={close} />
      )}
      {asked.value === "delete" && <DeleteBelow prefix={prefix} onClose={close} />}
    </div>
  );
}

function Foot({ folder, sizes }: { folder: Folder; sizes: Sizes }) {
  const folders = folder.folders.value.length;
  const keys = folder.folders.value.reduce((sum, one) => sum + one.keys, folder.keys.value ?? Infinity);
  const isSmall = keys <= AUTOMATIC_KEYS_MAX;
  const { isOutdated } = sizes;
  const isDue = isSmall && isOutdated && !sizes.isMeasuring.value && !isStale.value;
  useEffect(() => (isDue ? sizes.schedule() : undefined), [sizes, isDue, sizes.found.value]);
  const isShown = useSignal(false);
  useLayoutEffect(() => void (isShown.value = false), [sizes]);
  const found = sizes.found.value;
  const measured = found && `${usageText(found.total)} (${isOutdated ? "outdated, " : ""}measured at ${clock(found.at)})`;
  return (
    <footer>
      <span>
        {folder.keys.value === null ? "…" : plural(folder.keys.value, "key", "keys")}
        {folders > 0 && `, ${plural(folders, "folder", "folders")}`}
      </span>
      <button type="button" class="link" title="Measure sizes, quotas and histories" onClick={() => (isShown.value = true)}>
        {measured ?? (sizes.isMeasuring.value ? "measuring…" : "Measure sizes")}
      </button>
      {isShown.value && <SizesDialog sizes={sizes} onClose={() => (isShown.value = false)} />}
      <span>as of revision {folder.revision.value}</span>
    </footer>
  );
}

function Browser({ prefix, reading }: { prefix: string; reading: Reading }) {
  const { key, search } = route.value.query;
  const isOpen = may("read", below(prefix));
  const folder = useMemo(() => (isOpen ? new Folder(prefix) : null), [prefix, isOpen]);
  const sizes = useMemo(() => new Sizes(prefix, () => folder?.revision.value ?? 0), [prefix, folder]);
  const isDenied = key !== undefined && !may("read", single(key));
  const opened = useMemo(() => (key === undefined || isDenied ? null : new Opened(key)), [key, isDenied]);
  useEffect(() => void opened?.refresh(), [opened, isLeaderless.value]);
  useEffect(() => void folder?.refresh(), [folder, isLeaderless.value]);
  useEffect(() => {
    const timer = setInterval(() => {
      if (folder?.problem.peek()) void folder.refresh();
      if (opened?.problem.peek()) void opened.refresh();
    }, RETRY_MS);
    return () => clearInterval(timer);
  }, [folder, opened]);
  useEffect(() => {
    if (!folder && !opened) return undefined;
    const isBoth = !opened || opened.key.startsWith(prefix) || !may("read", below(""));
    const watched = folder ? { prefix: isBoth ? prefix : "" } : { key };
    return follow({ ...watched, preview: PREVIEW }, {
      changed: (changes) => {
        folder?.apply(changes);
        opened?.apply(changes);
      },
      missed: () => {
        void folder?.refresh();
        void opened?.refresh();
      },
    });
  }, [folder, opened]);
  return (
    <div class={opened ? "browser has-key" : "browser"}>
      <section class="card list" aria-label="Keys">
        <Crumbs prefix={prefix} />
        {isDenied && <Problem text={`You do not have permission to read ${visible(key)}.`} />}
        {folder ? <Toolbar prefix={prefix} /> : <Places address={inKeys} />}
        {!folder && <SpaceNotes prefix="" />}
        {folder && search && <Search key={`${searches.value} ${prefix} ${search}`} prefix={prefix} text={search} />}
        {folder && !search && (
          <>
            <Problem text={folder.problem.value || sizes.problem.value} />
            <SpaceNotes prefix={prefix} />
            <DeployedNote prefix={prefix} />
            <MirrorSummary prefix={prefix} reading={reading} />
            <Contents folder={folder} sizes={sizes} chosen={key} />
            <Foot folder={folder} sizes={sizes} />
          </>
        )}
      </section>
      {opened ? (
        <Detail key={opened.key} opened={opened} />
      ) : (
        <section class="card detail none">
          <p class="empty">Select a key to see its value and history.</p>
        </section>
      )}
    </div>
  );
}

export function KeysPage() {
  const prefix = useComputed(() => route.value.path).value;
  const reading = useFolderMirrors(prefix);
  return (
    <>
      <MirrorProblems prefix={prefix} reading={reading} />
      <Browser prefix={prefix} reading={reading} />
    </>
  );
}
