/**
 * Shows runbooks, and the pages of the manual that they lead to. The node serves them, so they are
 * available without internet access.
 */

import { signal } from "@preact/signals";
import { useEffect, useRef } from "preact/hooks";

import { json } from "./api.ts";
import { CloseRow, Dialog } from "./dialog.tsx";
import { nameOf, type Place, resolve } from "./manual.ts";
import { Markdown } from "./markdown.tsx";
import { go, route, to } from "./route.ts";
import { failure } from "./texts.ts";

const pages = signal<Map<string, string> | null>(null);
const problem = signal("");

/** Return a link to the current page, with a dialog that shows `place`, or with none. */
function address(place?: Place): string {
  const { page, path, query } = route.value;
  return to(page, path, { ...query, runbook: place?.name, section: place?.section });
}

/** Return a link that opens a runbook in a dialog over the current page. */
export function runbookAddress(path: string): string {
  return address({ name: nameOf(path), section: "" });
}

/** Return the URL for a link on the page `from`, or null if it leads to a file such as source code. */
function link(from: string, target: string): string | null {
  if (/^https:/.test(target)) return target;
  const place = resolve(from, target);
  return pages.value?.has(place.name) ? address(place) : null;
}

async function load(): Promise<void> {
  if (pages.value) return;
  try {
    const texts = await json<Record<string, string>>("GET", new URL("runbooks.json", document.baseURI).href);
    pages.value = new Map(Object.entries(texts));
  } catch (error) {
    problem.value = failure(error);
  }
}

/** Scroll to a section of the text, or else to the top of the dialog, and move the focus there. */
function reveal(text: HTMLElement, section: string): void {
  const heading = text.querySelector<HTMLElement>(`[data-anchor="${CSS.escape(section)}"]`);
  (heading ?? text).focus({ preventScroll: true });
  if (heading) heading.scrollIntoView();
  else text.closest("dialog")?.scrollTo(0, 0);
}

export function Runbook({ name, section }: Place) {
  const text = useRef<HTMLDivElement>(null);
  const source = pages.value?.get(name);
  useEffect(() => void load(), []);
  useEffect(() => reveal(text.current!, section), [source, section]);
  const [title = "", ...rest] = (source ?? "").split("\n");
  const close = (): void => go(address());
  const onClick = (event: MouseEvent): void => {
    // A link to the current section changes no route, but the reader may have scrolled away.
    if ((event.target as Element).closest("a")?.hash === location.hash) reveal(text.current!, section);
  };
  return (
    <Dialog title={title.replace(/^# /, "") || "Runbook"} onClose={close} isWide>
      <div ref={text} class="runbook" tabIndex={-1} onClick={onClick}>
        {source === undefined ? (
          <p>{pages.value ? "This release does not include that runbook." : problem.value || "Loading…"}</p>
        ) : (
          <Markdown source={rest.join("\n")} link={(target) => link(name, target)} />
        )}
      </div>
      <CloseRow onClose={close} />
    </Dialog>
  );
}
