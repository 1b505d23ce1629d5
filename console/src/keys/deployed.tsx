/** Tells the user that a folder is deployed from a file, and what the next deploy does to an edit. */

import { useSignal } from "@preact/signals";
import { useEffect } from "preact/hooks";

import { json } from "../api.ts";
import { consistency, receivedAt } from "../status.ts";
import { DEPLOY_BASES } from "./internal.ts";

const PERIOD_MS = 10_000;

export function DeployedNote({ prefix }: { prefix: string }) {
  const deployed = useSignal<string | null>(null);
  const period = Math.floor(receivedAt.value / PERIOD_MS);
  useEffect(() => {
    const outdated = new AbortController();
    const query = { key: DEPLOY_BASES + prefix, countOnly: true, ...consistency() };
    json<{ count: number }>("GET", "keys", { query, signal: outdated.signal }).then(
      ({ count }) => (deployed.value = count ? prefix : null),
      () => {}, // The folder's listing reports that the node fails.
    );
    return () => outdated.abort();
  }, [prefix, period]);
  if (deployed.value !== prefix) return null;
  return (
    <p class="deployed muted">
      This folder is deployed from a file. A deploy with <code>--merge</code> keeps your edits, or stops if the file has changed the same keys.
    </p>
  );
}
