/** The field for the message that the history shows with a change. */

import type { Signal } from "@preact/signals";

interface Properties {
  message: Signal<string>;
  placeholder?: string | undefined;
}

export function MessageField({ message, placeholder = "why you make this change" }: Properties) {
  return (
    <label class="field message">
      Message (optional)
      <input
        name="message"
        placeholder={placeholder}
        autocomplete="off"
        value={message.value}
        onInput={(event) => (message.value = event.currentTarget.value)}
      />
    </label>
  );
}
