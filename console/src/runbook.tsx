/** Shows runbooks. The node serves them, so they are available without internet access. */

import { signal } from "@preact/signals";
import { useEffect } from "preact/hooks";

import { json } from "./api.ts";
import { Dialog } from "./dialog.tsx";
import { Markdown } from "./markdown.tsx";
import { go, route, to } from "./route.ts";
import { failure } from "./texts.ts";

const books = signal<Record<string, string> | null>(null);
const problem = signal("");

const nameOf = (path: string): string => path.replace(/^.*\//, "").replace(/\.md.*$/, "");

/** Return a link that opens a runbook in a dialog over the current page. */
export function runbookAddress(path: string): string {
  const { page, path: place, query } = route.value;
  return to(page, place, { ...query, runbook: nameOf(path) });
}

function link(target: string): string | null {
  if (/^https:/.test(target)) return target;
  return books.value && !target.startsWith("..") && nameOf(target) in books.value ? runbookAddress(target) : null;
}

async function load(): Promise<void> {
  try {
    books.value ??= await json<Record<string, string>>("GET", new URL("runbooks.json", document.baseURI).href);
  } catch (error) {
    problem.value = failure(error);
  }
}

export function Runbook({ name }: { name: string }) {
  useEffect(() => void load(), []);
  const { page, path, query } = route.value;
  const [title = name, ...rest] = (books.value?.[name] ?? "").split("\n");
  const close = (): void => go(to(page, path, { ...query, runbook: undefined }));
  return (
    <Dialog title={title.replace(/^# /, "") || "Runbook"} onClose={close} isWide>
      {books.value && !(name in books.value) && <p>This release does not include that runbook.</p>}
      {books.value ? <Markdown source={rest.join("\n")} link={link} /> : <p>{problem.value || "Loading…"}</p>}
      <div class="buttons">
        <button type="button" onClick={close}>
          Close
        </button>
      </div>
    </Dialog>
  );
}
