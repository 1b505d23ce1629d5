/** The dialog that creates or copies a key. It never overwrites an existing key. */

import { useSignal } from "@preact/signals";

import { Dialog } from "../dialog.tsx";
import { UNSAVED, useLeaveGuard } from "../leaving.ts";
import { MessageField } from "../message.tsx";
import { Problem } from "../problem.tsx";
import { go, to } from "../route.ts";
import { isLive } from "../status.ts";
import { WriteCheck } from "./check_notes.tsx";
import type { CheckMode } from "./checks.ts";
import { isEditable, type Item, type NewValue, prepare } from "./item.ts";
import { useOnce } from "./once.ts";
import { Source } from "./source.ts";
import { INVALID_TTL, type Lease, TtlField, ttlOf, ttlText } from "./ttl.tsx";
import { KindChoice } from "./value.tsx";

interface Properties {
  prefix: string;
  like?: Item;
  /** The lease of `like`, if it is known. */
  lease?: Lease | null;
  onClose: () => void;
  onCreated?: () => void;
}

export const folderOf = (key: string): string => key.slice(0, key.lastIndexOf("/") + 1);

export function CreateKey({ prefix, like, lease = null, onClose, onCreated }: Properties) {
  const name = useSignal(like ? like.key : prefix);
  const isFixed = like !== undefined && !isEditable(like);
  const source = useSignal(new Source(isFixed ? undefined : like)).value;
  const { text } = source;
  const ttl = { typed: useSignal<string | null>(null), original: like?.lease ? lease : undefined };
  const message = useSignal("");
  const once = useOnce();
  const isCreated = useSignal(false);
  const isUnsaved = (): boolean => source.isChanged() && !isCreated.value;
  const isBusy = once.isBusy.value;
  useLeaveGuard(isUnsaved, UNSAVED, () => once.isBusy.peek());

  const value = (): NewValue | string => {
    if (isFixed) return like.bytes ? { bytes: like.bytes, contentType: like.contentType } : { json: like.text! };
    try {
      return source.value();
    } catch (error) {
      return `Invalid JSON: ${(error as Error).message}. To store it as a string, choose Text.`;
    }
  };

  const create = async (mode: CheckMode): Promise<void> => {
    const key = name.value;
    const given = value();
    const ttlSeconds = ttlOf(ttlText(ttl));
    if (!key) once.note.value = "Enter a key name.";
    else if (!like && key === prefix) once.note.value = "Add the key's name after its folder.";
    else if (typeof given === "string") once.note.value = given;
    else if (ttlSeconds === null) once.note.value = INVALID_TTL;
    else {
      const outcome = await once.do(prepare(key, { ...given, ttlSeconds }, 0, message.value, mode));
      if (outcome?.isDone) {
        isCreated.value = true;
        onClose();
        onCreated?.();
        go(to("keys", folderOf(key), { key }));
      } else if (outcome) once.note.value = "This key already exists. Open it to edit its value.";
    }
  };

  const canCreate = isLive.value && !isBusy;
  return (
    <Dialog title={like ? "Copy to a new key" : "New key"} onClose={() => (!isUnsaved() || isBusy || confirm(UNSAVED)) && onClose()}>
      <form
        class="sheet-form"
        onSubmit={(event) => {
          event.preventDefault();
          void create("wait");
        }}
        onKeyDown={(event) => {
          if (event.key === "Enter" && (event.ctrlKey || event.metaKey) && canCreate) event.currentTarget.requestSubmit();
        }}
      >
        <label class="field">
          Name
          <input
            class="mono"
            value={name.value}
            readOnly={isBusy}
            autocomplete="off"
            onInput={(event) => (name.value = event.currentTarget.value)}
          />
        </label>
        {isFixed ? (
          <p class="muted">The value is copied unchanged.</p>
        ) : (
          <>
            <KindChoice source={source} />
            <label class="field">
              Value
              <textarea
                class="mono"
                rows={8}
                value={text.value}
                readOnly={isBusy}
                onInput={(event) => (text.value = event.currentTarget.value)}
              />
            </label>
          </>
        )}
        <TtlField {...ttl} />
        <MessageField message={message} />
        <WriteCheck once={once} label="Store it anyway" inputs={[name.value, text.value, source.kind.value, ttl.typed.value]} onAnyway={() => void create("skip")} />
        <Problem text={once.note.value} />
        <div class="buttons">
          <button class="main" disabled={!canCreate}>
            {isBusy ? "Creating…" : "Create"}
          </button>
          <button type="button" onClick={onClose}>
            {isBusy ? "Close" : "Cancel"}
          </button>
        </div>
      </form>
    </Dialog>
  );
}
