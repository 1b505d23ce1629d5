/** The dialog that exports, imports or deletes a folder. */

import { useSignal } from "@preact/signals";
import { useEffect } from "preact/hooks";

import { text as ask } from "../api.ts";
import { CloseRow, Dialog } from "../dialog.tsx";
import { plural, visible } from "../format.ts";
import { child, joined, parse } from "../json_text.ts";
import { Problem } from "../problem.tsx";
import { to } from "../route.ts";
import { below, may, mayWriteBelow } from "../session.ts";
import { consistency, isLive } from "../status.ts";
import { failure } from "../texts.ts";
import { exported, type ImportFile, importFile } from "./entries.ts";
import { Import } from "./import.tsx";
import { endsWithinName, findSibling, prefixProblem } from "./prefixes.ts";
import { save } from "./value.tsx";

const PAGE = 1000;

function Export({ prefix }: { prefix: string }) {
  const done = useSignal<number | null>(null);
  const binaryKeys = useSignal(0);
  const leasedKeys = useSignal(0);
  const problem = useSignal("");
  const run = async (): Promise<void> => {
    const lines: string[] = [];
    done.value = binaryKeys.value = leasedKeys.value = 0;
    problem.value = "";
    try {
      for (let cursor: string | undefined = ""; cursor !== undefined; ) {
        const range = cursor ? { cursor } : { prefix };
        const source = await ask("GET", "keys", { query: { ...range, limit: PAGE, ...consistency() } });
        const response = parse(source);
        const found = exported(response, source);
        lines.push(...found.lines);
        done.value = lines.length;
        binaryKeys.value += found.binaryKeys;
        leasedKeys.value += found.leasedKeys;
        const next = child(response, "cursor");
        cursor = next && (JSON.parse(joined(next)) as string);
      }
      save(lines, `${prefix.split("/").filter(Boolean).join("-") || "kvorum"}.jsonl`, "application/x-ndjson");
    } catch (error) {
      problem.value = failure(error);
      done.value = null;
    }
  };
  return (
    <section class="action">
      <p>Export all keys at a single revision, to a file that the console and "kvorum import" can read. Keys with a lease and internal keys are skipped.</p>
      <button type="button" onClick={() => void run()}>
        Export
      </button>
      {done.value !== null && (
        <p role="status">
          {plural(done.value, "key", "keys")} exported.
          {leasedKeys.value > 0 && ` ${plural(leasedKeys.value, "key", "keys")} skipped (with a lease).`}
          {binaryKeys.value > 0 && ` ${plural(binaryKeys.value, "key", "keys")} skipped (not UTF-8).`}
        </p>
      )}
      <Problem text={problem.value} />
    </section>
  );
}

function ChooseFile({ onChosen }: { onChosen: (file: ImportFile) => void }) {
  const problem = useSignal("");
  const run = async (file: File): Promise<void> => {
    problem.value = "";
    try {
      onChosen(importFile(file.name, new Uint8Array(await file.arrayBuffer())));
    } catch (error) {
      // The parser runs out of stack. Firefox has its own error type for that.
      const isTooDeep = ["RangeError", "InternalError"].includes((error as Error).name);
      problem.value = isTooDeep ? "The file is nested too deeply." : (error as Error).message;
    }
  };
  return (
    <section class="action">
      <label class="field">
        Import a file
        <input
          type="file"
          accept=".json,.jsonl,.ndjson"
          disabled={!isLive.value}
          onChange={(event) => {
            const [file] = event.currentTarget.files ?? [];
            if (file) void run(file);
            event.currentTarget.value = ""; // allow the same file to be selected again
          }}
        />
      </label>
      <p>The next step shows what would change and asks for confirmation.</p>
      <Problem text={problem.value} />
    </section>
  );
}

function NotAFolder({ prefix }: { prefix: string }) {
  const sibling = useSignal("");
  useEffect(() => void findSibling(prefix).then((found) => (sibling.value = found)), [prefix]);
  return (
    <section class="action">
      <p>Imports and deletes need a folder. {prefixProblem(prefix, sibling.value)}</p>
      <a href={to("keys", `${prefix}/`)}>Open the folder</a>
    </section>
  );
}

interface Properties {
  prefix: string;
  onDelete: () => void;
  onClose: () => void;
}

export function FolderDialog({ prefix, onDelete, onClose }: Properties) {
  const file = useSignal<ImportFile | null>(null);
  if (file.value) return <Import prefix={prefix} file={file.value} onClose={onClose} />;
  const isFolder = !endsWithinName(prefix);
  return (
    <Dialog title={<bdi>{visible(prefix) || "All keys"}</bdi>} onClose={onClose}>
      <Export prefix={prefix} />
      {!isFolder && <NotAFolder prefix={prefix} />}
      {isFolder && mayWriteBelow("") && <ChooseFile onChosen={(chosen) => (file.value = chosen)} />}
      {isFolder && prefix && may("write", below(prefix)) && (
        <section class="action">
          <p>Delete all keys under this folder. The next step shows how many there are and asks for confirmation.</p>
          <button type="button" class="danger" disabled={!isLive.value} onClick={onDelete}>
            Delete this folder…
          </button>
        </section>
      )}
      <CloseRow onClose={onClose} />
    </Dialog>
  );
}
