/** Downloads a backup. The page reads it itself, because a link could not show the node's error. */

import { signal } from "@preact/signals";

import { open, recordError } from "../api.ts";
import { bytes } from "../format.ts";
import { save } from "../keys/value.tsx";
import { Problem } from "../problem.tsx";
import { consistency, isLeaderless } from "../status.ts";
import { failure } from "../texts.ts";

// A download continues while the user is on another page.
const isBusy = signal(false);
const progress = signal("");
const problem = signal("");

async function readFile(response: Response): Promise<Blob> {
  let received = 0;
  const counter = new TransformStream<Uint8Array, Uint8Array>({
    transform(chunk, output) {
      progress.value = `Downloading… ${bytes((received += chunk.length))} so far.`;
      output.enqueue(chunk);
    },
  });
  return new Response(response.body!.pipeThrough(counter)).blob();
}

const confirmLeaving = (event: BeforeUnloadEvent): void => event.preventDefault();

async function download(): Promise<void> {
  const caveat = isLeaderless.value ? " This node has no leader, so the backup may lack the newest writes." : "";
  isBusy.value = true;
  problem.value = "";
  progress.value = "The node is preparing the backup…";
  addEventListener("beforeunload", confirmLeaving);
  try {
    const response = await open("GET", "snapshot", { query: consistency() });
    if (!response.ok) throw await recordError(response);
    const [, name = "kvorum.snapshot"] = /filename="(.+)"/.exec(response.headers.get("Content-Disposition") ?? "") ?? [];
    save([await readFile(response)], name, "application/octet-stream");
    progress.value = `Downloaded the backup of revision ${response.headers.get("Kvorum-Revision")}.${caveat}`;
  } catch (error) {
    progress.value = "";
    problem.value = `No backup was saved. ${failure(error)}`;
  }
  removeEventListener("beforeunload", confirmLeaving);
  isBusy.value = false;
}

export function BackupButton() {
  return (
    <button type="button" disabled={isBusy.value} onClick={() => void download()}>
      Download a backup
    </button>
  );
}

export function BackupReport() {
  return (
    <>
      {progress.value && <p role="status">{progress.value}</p>}
      <Problem text={problem.value} />
    </>
  );
}
