/** A virtualized list of a folder's contents. Only the visible rows, about 30, are in the DOM. */

import { useComputed, useSignal, useSignalEffect } from "@preact/signals";
import { useEffect, useLayoutEffect, useRef } from "preact/hooks";

import { bytes, count, oneLine, visible } from "../format.ts";
import { Icon } from "../icons.tsx";
import { go, to } from "../route.ts";
import type { Folder } from "./folder.ts";
import { type Sizes, sizeText, usageText } from "./sizes.ts";

const MARGIN = 6;
/**
 * Browsers limit an element's height to about ten million pixels. Longer lists scroll in larger
 * steps.
 */
const HEIGHT_MAX = 8_000_000;

function parent(prefix: string): string {
  return prefix.slice(0, prefix.lastIndexOf("/", prefix.length - 2) + 1);
}

interface Properties {
  folder: Folder;
  sizes: Sizes;
  /** The key that is open in the detail pane. */
  chosen: string | undefined;
}

export function Rows({ folder, sizes, chosen }: Properties) {
  const box = useRef<HTMLDivElement>(null);
  const top = useSignal(0);
  const size = useSignal({ height: 600, row: 32 });
  const active = useSignal(0);
  const folders = folder.folders.value;
  const total = folders.length + (folder.keys.value ?? 0);
  const { height, row } = size.value;
  const full = total * row;
  const drawnHeight = Math.min(full, HEIGHT_MAX);
  /** List pixels per scrolled pixel. */
  const scale = full > drawnHeight ? (full - height) / (drawnHeight - height) : 1;
  const first = Math.max(0, Math.floor((top.value * scale) / row) - MARGIN);
  const last = Math.min(total, Math.ceil((top.value * scale + height) / row) + MARGIN);
  const position = (index: number): number => index * row - top.value * scale + top.value;

  useLayoutEffect(() => {
    const measure = (): void => {
      const style = getComputedStyle(box.current!).getPropertyValue("--row");
      size.value = { height: box.current!.clientHeight, row: parseInt(style) || 32 };
    };
    const observer = new ResizeObserver(measure);
    observer.observe(box.current!);
    return () => observer.disconnect();
  }, []);

  useEffect(() => folder.need(Math.max(0, first - folders.length), Math.max(1, last - folders.length)), [
    folder,
    first,
    last,
    folders.length,
    folder.keys.value,
  ]);

  const reveal = (index: number): void => {
    const above = (index * row) / scale;
    const below = ((index + 1) * row - height) / scale;
    const now = box.current!.scrollTop;
    if (now > above) box.current!.scrollTop = above;
    else if (now < below) box.current!.scrollTop = below;
  };

  useChosen(folder, chosen, (index) => {
    active.value = folders.length + index;
    box.current!.scrollTop = Math.max(0, ((folders.length + index) * row - height / 2) / scale);
  });

  const openAt = (index: number): void => {
    active.value = index;
    const sub = folders[index];
    const single = sub ? undefined : folder.row(index - folders.length);
    if (sub) go(to("keys", sub.prefix));
    else if (single && !single.keyBase64) go(to("keys", folder.prefix, { key: single.key }));
  };

  const press = (event: KeyboardEvent): void => {
    const page = Math.max(1, Math.floor(height / row) - 1);
    const moves: Record<string, number> = {
      ArrowDown: active.value + 1,
      ArrowUp: active.value - 1,
      PageDown: active.value + page,
      PageUp: active.value - page,
      Home: 0,
      End: total - 1,
    };
    const move = moves[event.key];
    if (move !== undefined) {
      active.value = Math.min(total - 1, Math.max(0, move));
      reveal(active.value);
    } else if (event.key === "Enter") openAt(active.value);
    else if (event.key === "Backspace" && folder.prefix) go(to("keys", parent(folder.prefix)));
    else return;
    event.preventDefault();
  };

  void folder.drawn.value;
  const numbers = Array.from({ length: Math.max(0, last - first) }, (_, at) => first + at);
  const isDrawn = active.value >= first && active.value < last;
  return (
    <div
      ref={box}
      class="rows"
      role="listbox"
      tabIndex={0}
      aria-label={`Keys in ${folder.prefix || "the store"}`}
      aria-activedescendant={isDrawn && total ? `row-${active.value}` : undefined}
      onScroll={(event) => (top.value = event.currentTarget.scrollTop)}
      onKeyDown={press}
    >
      <div class="all" role="presentation" style={{ height: `${drawnHeight}px` }}>
        {numbers.map((index) => (
          <Entry
            key={index}
            folder={folder}
            sizes={sizes}
            index={index}
            total={total}
            top={position(index)}
            isActive={active.value === index}
            chosen={chosen}
            onOpen={openAt}
          />
        ))}
      </div>
    </div>
  );
}

/** Scroll to a key that was opened by URL, once its folder has loaded. */
function useChosen(folder: Folder, chosen: string | undefined, show: (index: number) => void): void {
  const wanted = useSignal(chosen);
  useEffect(() => {
    wanted.value = chosen;
  }, [chosen]);
  const isKnown = useComputed(() => folder.keys.value !== null);
  useSignalEffect(() => {
    const key = wanted.value;
    if (!isKnown.value || key === undefined) return;
    const index = folder.indexOf(key);
    if (index === undefined) void folder.find(key).then(show, () => undefined);
  });
}

interface EntryProperties {
  folder: Folder;
  sizes: Sizes;
  index: number;
  total: number;
  top: number;
  isActive: boolean;
  chosen: string | undefined;
  onOpen: (index: number) => void;
}

function Entry({ folder, sizes, index, total, top, isActive, chosen, onOpen }: EntryProperties) {
  const folders = folder.folders.value;
  const sub = folders[index];
  const row = sub ? undefined : folder.row(index - folders.length);
  const isChosen = row !== undefined && row.key === chosen && !row.keyBase64;
  const name = (sub?.prefix ?? row?.key ?? "").slice(folder.prefix.length);
  const usage = sub && sizes.found.value?.byName.get(sub.prefix);
  const classes = ["row", isActive && "active", isChosen && "chosen", row?.isChanged && "changed"];
  return (
    <div
      id={`row-${index}`}
      class={classes.filter(Boolean).join(" ")}
      role="option"
      aria-selected={isChosen}
      aria-setsize={total}
      aria-posinset={index + 1}
      style={{ top: `${top}px` }}
      onClick={() => onOpen(index)}
    >
      <Icon name={sub ? "folder" : "file"} size={16} />
      {sub || row ? (
        <bdi class="key">{visible(name) || <i>{visible(folder.prefix)} itself</i>}</bdi>
      ) : (
        <span class="key muted">…</span>
      )}
      {row && <bdi class="preview">{row.preview === undefined ? row.contentType : oneLine(row.preview, !row.contentType)}</bdi>}
      <span class="note-right size" title={usage ? usageText(usage) : row && "Size of the value"}>
        {usage ? sizeText(usage) : row && bytes(row.sizeBytes)}
      </span>
      <span class="note-right">{sub ? count(sub.keys) : row && (row.keyBase64 ? "not UTF-8" : `v${row.version}`)}</span>
    </div>
  );
}
