/** The preview of a change to many keys: an import, the deletion of a folder, or a revert. */

import { useSignal } from "@preact/signals";
import { useEffect } from "preact/hooks";

import { failure } from "../texts.ts";
import type { Counts, KeyChange } from "./changes.ts";
import type { Recording } from "./recording.ts";
import type { WholeCheck } from "./whole_check.ts";

/** A key that a revert leaves as it is. */
export interface Kept {
  /** Whether its value cannot come back, as opposed to a later change being kept. */
  isLost: boolean;
  key: string;
  reason: string;
}

export interface Result {
  /** What another client has done since the preview, if that ended the change early. */
  conflict?: string;
  kept?: Kept[];
  /** Why the change is not complete, although all its steps have run. */
  shortfall?: string | undefined;
}

export interface Preview {
  button: string;
  counts: Counts;
  /** The changes to list, which may be only the first ones. */
  changes: KeyChange[];
  kept?: Kept[];
  note: string;
  /** What an undo could not bring back. */
  warning?: string;
  /** Whether one transaction is enough. */
  isAtomic: boolean;
  /** What applications say about it. It is missing if there is nothing to ask about. */
  check: WholeCheck | undefined;
  /** The whole change as operations in JSON text, unless the node checks it as a whole by itself. */
  operations?: string[];
  apply: (recording: Recording) => Promise<Result>;
}

/** A function that makes a preview, and reports how many keys it has read. */
export type Previewer = (signal: AbortSignal, onRead: (keys: number) => void) => Promise<Preview>;

/** A change is not possible. The message is written for the user. */
export class PreviewError extends Error {}

interface Progress {
  previewer: Previewer;
  attempt: number;
  keysRead: number;
  preview?: Preview;
  problem?: string;
}

/** Run a previewer. The result of an earlier previewer or attempt is never returned. */
export function usePreview(previewer: Previewer, attempt: number): Progress {
  const empty = { previewer, attempt, keysRead: 0 };
  const progress = useSignal<Progress>(empty);
  useEffect(() => {
    const outdated = new AbortController();
    const update = (fields: Partial<Progress>): void => {
      if (!outdated.signal.aborted) progress.value = { ...progress.value, ...fields };
    };
    progress.value = empty;
    previewer(outdated.signal, (keys) => update({ keysRead: progress.value.keysRead + keys })).then(
      (preview) => update({ preview }),
      (error: unknown) => update({ problem: error instanceof PreviewError ? error.message : failure(error) }),
    );
    return () => outdated.abort();
  }, [previewer, attempt]);
  return progress.value.previewer === previewer && progress.value.attempt === attempt ? progress.value : empty;
}
