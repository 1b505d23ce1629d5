/** Displays a value as text, or as a hex dump if it is binary. */

import { useSignal } from "@preact/signals";

import { bytes as size, visibleLines } from "../format.ts";
import { layoutOf, shown, stringOf } from "../json_text.ts";
import type { Item } from "./item.ts";
import type { Source } from "./source.ts";

const TEXT_SHOWN = 60_000;
const BYTES_SHOWN = 4096;

export function hex(bytes: Uint8Array): string {
  const lines: string[] = [];
  for (let at = 0; at < Math.min(bytes.length, BYTES_SHOWN); at += 16) {
    const row = [...bytes.subarray(at, at + 16)];
    const codes = row.map((byte) => byte.toString(16).padStart(2, "0"));
    const text = row.map((byte) => (byte > 31 && byte < 127 ? String.fromCharCode(byte) : "·")).join("");
    lines.push(`${at.toString(16).padStart(6, "0")}  ${codes.join(" ").padEnd(47)}  ${text}`);
  }
  return lines.join("\n");
}

const KINDS = [
  ["json", "JSON"],
  ["text", "Text"],
] as const;

/** The choice between JSON and text. Bytes have none, because programs rely on their type. */
export function KindChoice({ source: { kind } }: { source: Source }) {
  return kind.value === "bytes" ? null : (
    <div class="buttons" role="radiogroup" aria-label="Value type">
      {KINDS.map(([each, title]) => (
        <label key={each} class="tick">
          <input type="radio" name="kind" checked={kind.value === each} onChange={() => (kind.value = each)} />
          {title}
        </label>
      ))}
    </div>
  );
}

/** Offer a file for download. */
export function save(parts: BlobPart[], name: string, type: string): void {
  const link = document.createElement("a");
  link.href = URL.createObjectURL(new Blob(parts, { type }));
  link.download = name;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 10_000);
}

function download(item: Item): void {
  const name = item.key.split("/").filter(Boolean).at(-1) ?? "value";
  const string = item.bytes ? undefined : stringOf(item.text!);
  save([item.bytes ?? string ?? item.text!], name, item.contentType ?? (string === undefined ? "application/json" : "text/plain"));
}

export function Value({ item }: { item: Item }) {
  const isWhole = useSignal(false);
  if (item.text === undefined) {
    const bytes = item.bytes!;
    return (
      <>
        <p class="facts">
          <span>{item.contentType}</span>
          <span>{size(bytes.length)}</span>
          <button type="button" class="link" onClick={() => download(item)}>
            Download
          </button>
        </p>
        <pre class="value hex" tabIndex={0} aria-label="Value">
          {hex(bytes)}
        </pre>
        {bytes.length > BYTES_SHOWN && <p class="more">Showing the first {size(BYTES_SHOWN)}.</p>}
      </>
    );
  }
  const string = item.bytes ? undefined : stringOf(item.text);
  const text = string ?? (item.bytes ? item.text : shown(item.text, layoutOf(item.text)));
  const type = string === undefined ? item.contentType : string ? "text" : "empty text";
  const isCut = text.length > TEXT_SHOWN && !isWhole.value;
  return (
    <>
      {type && <p class="facts">{type}</p>}
      <pre class="value" tabIndex={0} aria-label="Value">
        <bdi>{visibleLines((isCut ? text.slice(0, TEXT_SHOWN) : text).replaceAll("\r\n", "\n"))}</bdi>
      </pre>
      {isCut && (
        <p class="more">
          Truncated. The full value is {size(text.length)}.{" "}
          <button type="button" class="link" onClick={() => (isWhole.value = true)}>
            Show all
          </button>{" "}
          <button type="button" class="link" onClick={() => download(item)}>
            Download
          </button>
        </p>
      )}
    </>
  );
}
