/** The preview of an import. It writes outside the open folder only if the user chooses that. */

import { useSignal } from "@preact/signals";
import { useMemo } from "preact/hooks";

import { plural, visible } from "../format.ts";
import { BulkChange } from "./bulk.tsx";
import { destinations, entriesAt } from "./destinations.ts";
import type { ImportFile } from "./entries.ts";
import { importPreviewer } from "./importing.ts";

export function Import({ prefix, file, onClose }: { prefix: string; file: ImportFile; onClose: () => void }) {
  const keys = file.entries.map(({ key }) => key);
  const outside = keys.filter((key) => !key.startsWith(prefix));
  const choices = useMemo(() => destinations(keys, prefix), [file, prefix]);
  const chosen = useSignal(choices[0]!);
  const previewer = useMemo(() => importPreviewer(entriesAt(chosen.value, file.entries), file.isSettings), [file, chosen.value]);
  const options = outside.length > 0 && (
    <div class="note destinations" role="radiogroup" aria-label="Keys outside this folder">
      <p>
        The file has {plural(outside.length, "key", "keys")} outside <bdi class="mono">{visible(prefix)}</bdi>, such as{" "}
        <bdi class="mono">{visible(outside[0]!)}</bdi>.
      </p>
      {choices.map((choice) => (
        <label key={choice.label} class="tick">
          <input type="radio" name="destination" checked={choice === chosen.value} onChange={() => (chosen.value = choice)} />
          {choice.label}
        </label>
      ))}
    </div>
  );
  const title = `Import ${visible(file.name)}`;
  return (
    <BulkChange title={title} previewer={previewer} onClose={onClose}>
      {options}
      {file.leftOut > 0 && <p>{plural(file.leftOut, "key", "keys")} skipped (leased, internal or not UTF-8).</p>}
      {!keys.length && !file.leftOut && <p>The file has no keys.</p>}
    </BulkChange>
  );
}
