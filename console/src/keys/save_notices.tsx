/** Reports on every page what has become of this tab's writes. Each notice names its key. */

import type { ComponentChildren } from "preact";
import { useEffect, useRef } from "preact/hooks";

import { json } from "../api.ts";
import { visible, visibleLines } from "../format.ts";
import { UNSAVED, useLeaveGuard } from "../leaving.ts";
import { route } from "../route.ts";
import { disabledReason, isLive } from "../status.ts";
import { refusalLines, waitingText } from "./check_notes.tsx";
import type { Receipt } from "./checks.ts";
import { prepare, type Write } from "./item.ts";
import { RolloutLines, type Tone, toneOf, useRollout } from "./mirror_notes.tsx";
import { folderGroups, type Group, idOf, isTroubled, POLL_MS } from "./mirrors.ts";
import { dismiss, type Notice, notices, report, revisionOf, save } from "./saves.ts";

/** End a notice once the value that it is about has been replaced. */
function useEndOnReplacement(notice: Notice): void {
  useEffect(() => {
    const revision = revisionOf(notice);
    if (revision === null) return undefined;
    const check = async (): Promise<void> => {
      if (document.hidden || !isLive.peek()) return;
      const query = { key: notice.change.key, keysOnly: true };
      const found = await json<{ items: { modRevision: number }[] }>("GET", "keys", { query }).catch(() => null); // If that is unknown, it stays.
      if (found && (found.items[0]?.modRevision ?? 0) !== revision) dismiss(notice);
    };
    const timer = setInterval(() => void check(), POLL_MS);
    return () => clearInterval(timer);
  }, [notice]);
}

function Frame({ notice, tone, outcome, children }: { notice: Notice; tone: Tone; outcome: string; children: ComponentChildren }) {
  const { key, value } = notice.change;
  useEndOnReplacement(notice);
  return (
    <div class={`note ${tone}`} role={tone === "failed" ? "alert" : "status"}>
      <div class="lines">
        <p>
          <strong>
            Your {value ? "change" : "deletion"} of <bdi class="mono">{visible(key)}</bdi> {outcome}.
          </strong>
        </p>
        {children}
      </div>
      {notice.phase !== "waiting" && (
        <button type="button" class="link" onClick={() => dismiss(notice)}>
          Dismiss
        </button>
      )}
    </div>
  );
}

const isExplained = (group: Group): boolean => folderGroups.value.some((other) => idOf(other) === idOf(group) && isTroubled(other));

function Stored({ notice, receipt }: { notice: Notice; receipt: Receipt }) {
  const reading = useRollout(receipt, notice.change.key);
  const tone = toneOf(receipt, reading);
  const isStuck = tone === "failed" || (tone === "warning" && reading.mirrors?.rollout === "incomplete");
  // Good news is dropped when the user moves on to another folder or page.
  const place = `${route.value.page}/${route.value.path}`;
  const calmAt = useRef<string | null>(null);
  useEffect(() => {
    if (tone === "calm" && (calmAt.current ??= place) !== place) dismiss(notice);
  }, [tone, place]);
  return (
    <Frame notice={notice} tone={tone} outcome={`is stored as changeset ${receipt.revision}${isStuck ? ", but is not in force everywhere" : ""}`}>
      <RolloutLines receipt={receipt} reading={reading} isExplained={isExplained} />
    </Frame>
  );
}

/** The text of a write that is not stored, whose form is gone. */
function Typed({ change: { value } }: { change: Write }) {
  const text = value && (value.json ?? new TextDecoder().decode(value.bytes));
  return text ? <pre class="mono typed" tabIndex={0}>{visibleLines(text)}</pre> : null;
}

function storeAnyway({ key, value, seen, message }: Write): void {
  const change = prepare(key, value, seen, message, "skip");
  void report(change, save(change));
}

function SaveNotice({ notice }: { notice: Notice }) {
  if (notice.phase === "stored") return <Stored notice={notice} receipt={notice.receipt} />;
  const { change } = notice;
  if (notice.phase === "waiting") {
    return (
      <Frame notice={notice} tone="waiting" outcome="is not confirmed yet">
        {change.mode === "wait" && <p>{waitingText(change)}</p>}
      </Frame>
    );
  }
  return (
    <Frame notice={notice} tone="failed" outcome={notice.isUnconfirmed ? "may or may not be stored" : "was not stored"}>
      {notice.phase === "refused" ? refusalLines(notice.report) : <p>{notice.reason}</p>}
      <Typed change={change} />
      {notice.phase === "refused" && (
        <button type="button" class="danger" disabled={!isLive.value} title={disabledReason()} onClick={() => storeAnyway(change)}>
          {change.value ? "Store it anyway" : "Delete it anyway"}
        </button>
      )}
    </Frame>
  );
}

export function SaveNotices() {
  // A write outlasts a navigation, but the node drops one that waits for its check if the tab is reloaded or closed.
  useLeaveGuard(() => notices.value.some(({ phase }) => phase === "waiting"), UNSAVED, () => true);
  if (!notices.value.length) return null;
  return (
    <div class="notices" role="group" aria-label="Your changes" tabIndex={0}>
      {notices.value.map((notice) => (
        <SaveNotice key={notice.change.id} notice={notice} />
      ))}
    </div>
  );
}
