/** The dialog that creates or copies a key. It never overwrites an existing key. */

import { useSignal } from "@preact/signals";

import { Dialog } from "../dialog.tsx";
import { layoutOf, parseOrNull, stored } from "../json_text.ts";
import { Problem } from "../problem.tsx";
import { go, to } from "../route.ts";
import { isLive } from "../status.ts";
import { isEditable, type Item, lineEnd, type NewValue, prepare } from "./item.ts";
import { useOnce } from "./once.ts";
import { readable } from "./value.tsx";

interface Properties {
  prefix: string;
  like?: Item;
  title?: string;
  onClose: () => void;
}

export const folderOf = (key: string): string => key.slice(0, key.lastIndexOf("/") + 1);

export function CreateKey({ prefix, like, title, onClose }: Properties) {
  const name = useSignal(like ? like.key : prefix);
  const text = useSignal(like ? readable(like).replaceAll("\r\n", "\n") : "");
  const kind = useSignal(like?.bytes ? "text" : "json");
  const once = useOnce();
  const isFixed = like !== undefined && !isEditable(like);
  /** A copy keeps the formatting of the original, although it is indented for editing. */
  const layout = like?.text !== undefined && !like.bytes ? layoutOf(like.text) : "own";

  const value = (): NewValue | string => {
    if (isFixed) return like.bytes ? { bytes: like.bytes, contentType: like.contentType } : { json: like.text! };
    const given = text.value.replaceAll("\n", lineEnd(like?.text ?? "")!);
    if (kind.value === "json") {
      return parseOrNull(given) ? { json: stored(given, layout) } : 'Invalid JSON. Strings need quotes, as in "green".';
    }
    return { bytes: new TextEncoder().encode(given), contentType: like?.contentType ?? "text/plain; charset=utf-8" };
  };

  const create = async (event: Event): Promise<void> => {
    event.preventDefault();
    const key = name.value;
    const given = value();
    if (!key) once.note.value = "Enter a key name.";
    else if (typeof given === "string") once.note.value = given;
    else {
      const outcome = await once.do(prepare(key, given, 0));
      if (outcome?.isDone) {
        onClose();
        go(to("keys", folderOf(key), { key }));
      } else if (outcome) once.note.value = "This key already exists. Open it to edit its value.";
    }
  };

  const canCreate = isLive.value && !once.isBusy.value;
  return (
    <Dialog title={title ?? (like ? "Copy to another key" : "New key")} onClose={onClose}>
      <form
        class="sheet-form"
        onSubmit={(event) => void create(event)}
        onKeyDown={(event) => {
          if (event.key === "Enter" && (event.ctrlKey || event.metaKey) && canCreate) event.currentTarget.requestSubmit();
        }}
      >
        <label class="field">
          Name
          <input
            class="mono"
            value={name.value}
            autocomplete="off"
            onInput={(event) => (name.value = event.currentTarget.value)}
          />
        </label>
        {isFixed ? (
          <p class="muted">The value is copied unchanged.</p>
        ) : (
          <>
            <div class="buttons" role="radiogroup" aria-label="Value type">
              {[
                ["json", "JSON"],
                ["text", "Text"],
              ].map(([each, title]) => (
                <label key={each} class="tick">
                  <input type="radio" name="kind" checked={kind.value === each} onChange={() => (kind.value = each!)} />
                  {title}
                </label>
              ))}
            </div>
            <label class="field">
              Value
              <textarea
                class="mono"
                rows={8}
                value={text.value}
                onInput={(event) => (text.value = event.currentTarget.value)}
              />
            </label>
          </>
        )}
        <Problem text={once.note.value} />
        <div class="buttons">
          <button class="main" disabled={!canCreate}>
            {once.isBusy.value ? "Creating…" : "Create"}
          </button>
          <button type="button" onClick={onClose}>
            Cancel
          </button>
        </div>
      </form>
    </Dialog>
  );
}
