/** The contents of a value's text area, and their conversion to the value that is stored. */

import { signal } from "@preact/signals";

import { type Layout, layoutOf, shown, stored } from "../json_text.ts";
import { editableString, type Item, lineEnd, type NewValue } from "./item.ts";

/** "text" is stored as a JSON string, as by `kvorum put`. A value that was "bytes" stays bytes. */
export type Kind = "json" | "text" | "bytes";

export class Source {
  readonly text = signal("");
  readonly kind = signal<Kind>("json");
  private readonly origin: Item | undefined;
  private readonly layout: Layout = "own";
  private readonly lineEnd: string;
  private readonly initial: [string, Kind];

  /** `origin` is the value that is edited or copied, which must be editable. */
  constructor(origin?: Item) {
    const string = origin && editableString(origin);
    const text = string ?? origin?.text ?? "";
    const kind = origin?.bytes ? "bytes" : string === undefined ? "json" : "text";
    if (kind === "json") this.layout = layoutOf(text);
    this.origin = origin;
    this.lineEnd = lineEnd(text)!;
    this.initial = [shown(text, this.layout).replaceAll("\r\n", "\n"), kind];
    [this.text.value, this.kind.value] = this.initial;
  }

  isChanged(text = this.text.value): boolean {
    return text !== this.initial[0] || this.kind.value !== this.initial[1];
  }

  /** Return the value to store, in the original's formatting. Throws `SyntaxError` for invalid JSON. */
  value(edited = this.text.value): NewValue {
    const text = edited.replaceAll("\n", this.lineEnd);
    switch (this.kind.value) {
      case "bytes":
        return { bytes: new TextEncoder().encode(text), contentType: this.origin!.contentType };
      case "text":
        return { json: this.isChanged(edited) ? JSON.stringify(text) : this.origin!.text! };
      case "json":
        return { json: stored(text, this.layout) };
    }
  }
}
