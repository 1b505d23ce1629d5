/** A modal dialog. The browser traps the focus in it, and the focus is restored when it closes. */

import type { ComponentChildren } from "preact";
import { useEffect, useId, useRef } from "preact/hooks";

import { Problem } from "./problem.tsx";
import { isLive } from "./status.ts";

interface Properties {
  title: ComponentChildren;
  onClose: () => void;
  /** Use a wider dialog, for long text. */
  isWide?: boolean;
  children: ComponentChildren;
}

export function Dialog({ title, onClose, isWide = false, children }: Properties) {
  const element = useRef<HTMLDialogElement>(null);
  const name = useId();
  /** A click outside closes the dialog only if it also started outside, and discards no input. */
  const isPressedOutside = useRef(false);
  const hasInput = useRef(false);
  useEffect(() => {
    const before = document.activeElement;
    element.current?.showModal();
    return () => {
      element.current?.close();
      if (before instanceof HTMLElement && before.isConnected) before.focus();
    };
  }, []);
  return (
    <dialog
      ref={element}
      class={isWide ? "wide" : undefined}
      aria-labelledby={name}
      onCancel={(event) => {
        if (event.target !== element.current) return; // a cancelled file picker also fires this event
        event.preventDefault();
        onClose();
      }}
      // Browsers force the dialog closed on a second Escape. Reopen it: only `onClose` may close
      // it.
      onClose={(event) => event.currentTarget.isConnected && event.currentTarget.showModal()}
      onInput={() => (hasInput.current = true)}
      onPointerDown={(event) => (isPressedOutside.current = event.target === element.current)}
      onClick={(event) => {
        if (event.target === element.current && isPressedOutside.current && !hasInput.current) onClose();
      }}
    >
      <div class="sheet">
        <h2 id={name}>{title}</h2>
        {children}
      </div>
    </dialog>
  );
}

interface CloseProperties {
  onClose: () => void;
  /** Keep the row in view while a long dialog scrolls. */
  isPinned?: boolean;
  /** The buttons before Close. */
  children?: ComponentChildren;
}

/** The last row of a dialog that submits nothing. */
export function CloseRow({ onClose, isPinned = false, children }: CloseProperties) {
  return (
    <div class={isPinned ? "buttons pinned" : "buttons"}>
      {children}
      <button type="button" onClick={onClose}>
        Close
      </button>
    </div>
  );
}

interface FormProperties {
  title: string;
  button: string;
  isDanger?: boolean;
  isBusy: boolean;
  /** Whether the form cannot be submitted, because its content asks a question. */
  isAsking?: boolean;
  problem: string;
  onClose: () => void;
  onInput?: () => void;
  onSubmit: (data: FormData) => void;
  children: ComponentChildren;
}

export function FormDialog({ title, button, isDanger = false, isBusy, isAsking, problem, onClose, onInput, onSubmit, children }: FormProperties) {
  return (
    <Dialog title={title} onClose={onClose}>
      <form
        class="sheet-form"
        onInput={() => onInput?.()}
        onSubmit={(event) => {
          event.preventDefault();
          onSubmit(new FormData(event.currentTarget));
        }}
      >
        {children}
        <Problem text={problem} />
        <div class="buttons">
          <button class={isDanger ? "danger" : "main"} disabled={isBusy || isAsking || !isLive.value}>
            {isBusy ? "Working…" : button}
          </button>
          <button type="button" onClick={onClose}>
            Cancel
          </button>
        </div>
      </form>
    </Dialog>
  );
}
