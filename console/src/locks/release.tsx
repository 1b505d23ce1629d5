/** The dialogs that release an acquisition, and revoke a lease. */

import { useSignal } from "@preact/signals";
import { useEffect } from "preact/hooks";

import { json, messageHeader, newId } from "../api.ts";
import { CloseRow, Dialog, FormDialog } from "../dialog.tsx";
import { count, plural, visible, visibleValue } from "../format.ts";
import { useOnce } from "../keys/once.ts";
import { MessageField } from "../message.tsx";
import { failure } from "../texts.ts";
import type { Claim, Claimed } from "./claims.ts";

const KEYS_SHOWN = 20;

/** Identify a holder or waiter by its value, or by its lease if it gave none. */
export const identity = ({ preview, lease }: Claim): string => (preview === "null" ? `lease ${lease}` : visibleValue(preview));

export interface Held {
  one: Claimed;
  holder: Claim;
}

interface ReleaseProperties extends Held {
  /** What the page lists under its name now: null if nothing is held, undefined if that is unknown. */
  now: Claimed | null | undefined;
  onClose: () => void;
}

/** The node releases only the acquisition with the token that is shown, however long the dialog was open. */
export function Release({ one: { kind, name }, holder, now, onClose }: ReleaseProperties) {
  const once = useOnce();
  const message = useSignal("");
  const release = async (): Promise<void> => {
    if (once.isBusy.peek()) return;
    const query = { kind, name, lease: holder.lease, token: holder.token };
    const headers = { "Idempotency-Key": newId(), ...messageHeader(message.value) };
    if (await once.until(() => json("DELETE", "holders", { query, headers }))) onClose();
  };
  const isHeld = now?.holders.some(({ lease, token }) => lease === holder.lease && token === holder.token);
  const hasEnded = now !== undefined && !isHeld;
  const next = now?.waiters[0];
  const held = (
    <>
      <bdi class="mono">{visible(name)}</bdi> {isHeld ? "is" : "was"} held by <bdi class="mono">{identity(holder)}</bdi> with token {holder.token}.
    </>
  );
  if (hasEnded && !once.isBusy.value) {
    return (
      <Dialog title={`Release this ${kind}?`} onClose={onClose}>
        <p role="status">{held} That acquisition has ended, so there is nothing to release.</p>
        <CloseRow onClose={onClose} />
      </Dialog>
    );
  }
  return (
    <FormDialog
      title={`Release this ${kind}?`}
      button="Release"
      isDanger
      isBusy={once.isBusy.value}
      problem={once.note.value}
      onClose={onClose}
      onSubmit={() => void release()}
    >
      <p>
        {held} {isHeld && (next ? <>It passes to <bdi class="mono">{identity(next)}</bdi>.</> : "No client is waiting for it.")}
      </p>
      <p>
        The lease <bdi class="mono">{visible(holder.lease)}</bdi> and its other keys stay.
      </p>
      <p>
        If the holder is still running, stop it first. It may overlap with the next one until it notices, and a program that only renews its
        lease never does.
      </p>
      <MessageField message={message} />
    </FormDialog>
  );
}

interface Attached {
  keys: string[];
  keyCount: number;
}

/** The dialog may be open for long, so the keys that it shows are checked again just before the revocation. */
export function RevokeLease({ lease, onClose }: { lease: string; onClose: () => void }) {
  const path = `leases/${encodeURIComponent(lease)}`;
  const attached = useSignal<Attached | null>(null);
  const isBusy = useSignal(false);
  const problem = useSignal("");
  const message = useSignal("");
  const report = (error: unknown): void => void (problem.value = failure(error));
  const readAttached = async (): Promise<Attached> => (attached.value = await json<Attached>("GET", path, { query: { keys: true } }));
  useEffect(() => void readAttached().catch(report), []);
  const { keys = [], keyCount = 0 } = attached.value ?? {};
  const revoke = async (): Promise<void> => {
    isBusy.value = true;
    const confirmed = new Set(keys);
    const current = await readAttached();
    const hasGrown = current.keyCount > keyCount || current.keys.some((key) => !confirmed.has(key));
    problem.value = hasGrown ? "More keys were attached to the lease. Check the list, and confirm again." : "";
    if (hasGrown) return;
    await json("DELETE", path, { headers: messageHeader(message.value) });
    onClose();
  };
  return (
    <FormDialog
      title="Revoke this lease?"
      button="Revoke"
      isDanger
      isBusy={isBusy.value || (!attached.value && !problem.value)}
      problem={problem.value}
      onClose={onClose}
      onSubmit={() => void revoke().catch(report).finally(() => (isBusy.value = false))}
    >
      <p>
        The lease <bdi class="mono">{visible(lease)}</bdi> is revoked
        {attached.value && `, and ${plural(keyCount, "key is", "keys are")} deleted immediately`}
        {keys.length ? ":" : "."}
      </p>
      <ul class="attached">
        {keys.slice(0, KEYS_SHOWN).map((key) => (
          <li key={key}>
            <bdi class="mono">{visible(key)}</bdi>
          </li>
        ))}
        {keyCount > KEYS_SHOWN && <li class="muted">and {count(keyCount - KEYS_SHOWN)} more</li>}
      </ul>
      <p>If the holder of a lock is still running, it may overlap with the next one until it notices. Stop it first.</p>
      <MessageField message={message} />
    </FormDialog>
  );
}
