/** Reports on every page what has become of this tab's rejected writes. */

import { useSignal } from "@preact/signals";
import { useEffect } from "preact/hooks";

import { isLive } from "../status.ts";
import { Revert } from "./bulk.tsx";
import { dismiss, isSuperseded, type TakeBack, takeBacks } from "./take_back.ts";
import { TakeBackNote } from "./verdict_notes.tsx";

const CHECK_MS = 3000;

/** A notice is removed once its keys have newer values, because its button then has nothing to change. A failed take-back stays until it is dismissed. */
function Notice({ result, onRevert }: { result: TakeBack; onRevert: (changeset: number) => void }) {
  useEffect(() => {
    const changeset = result.outcome === "noVerdict" ? result.rejected : result.outcome === "takenBack" ? result.revert : 0;
    if (!changeset) return undefined;
    const check = async (): Promise<void> => {
      if (document.hidden || !isLive.peek()) return;
      if (await isSuperseded(changeset).catch(() => false)) dismiss(result); // If that is unknown, it stays.
    };
    const timer = setInterval(() => void check(), CHECK_MS);
    return () => clearInterval(timer);
  }, [result]);
  return <TakeBackNote result={result} onRevert={onRevert} onDismiss={() => dismiss(result)} />;
}

export function TakeBackNotices() {
  const reverted = useSignal(0);
  return (
    <>
      {takeBacks.value.length > 0 && (
        <div class="verdicts" role="group" aria-label="Rejected changes" tabIndex={0}>
          {takeBacks.value.map((result) => (
            <Notice key={result.rejected} result={result} onRevert={(changeset) => (reverted.value = changeset)} />
          ))}
        </div>
      )}
      {reverted.value > 0 && <Revert changeset={reverted.value} onClose={() => (reverted.value = 0)} />}
    </>
  );
}
