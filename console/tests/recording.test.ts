import { deepEqual } from "node:assert/strict";
import { test } from "node:test";

import { NO_KEYS } from "../src/keys/changes.ts";
import { Once } from "../src/keys/once.ts";
import { Recording } from "../src/keys/recording.ts";

/** A number is the changeset that the response to an effective write names. */
type Reply = number | "unchanged" | "lost" | "rejected";

/** Write until the replies are used up, and continue after each pause. Return what was sent and recorded. */
async function record(...replies: Reply[]): Promise<{ sent: string; requestIds: number; changesets: number[] }> {
  const once = new Once();
  const recording = new Recording(once);
  const sent: Record<string, string>[] = [];
  const fetch = async (_: URL, { headers }: { headers: Record<string, string> }): Promise<Response> => {
    sent.push(headers);
    const reply = replies.shift();
    if (reply === "lost") {
      once.isStopped.value = true;
      throw new TypeError("the response was lost");
    }
    const init = { headers: typeof reply === "number" ? { "Kvorum-Changeset": String(reply) } : {}, status: reply === "rejected" ? 400 : 200 };
    return Response.json({ deleted: reply === "unchanged" ? 0 : 1, revision: 100 + sent.length }, init);
  };
  Object.assign(globalThis, { fetch, document: { baseURI: "http://a:1/console/" }, setTimeout: (next: () => void) => next() });
  recording.resume.subscribe((resume) => resume?.());
  while (replies.length) await recording.write<{ deleted: number; revision: number }>("txn", {}, ({ deleted }) => ({ ...NO_KEYS, deleted }));
  return {
    sent: sent.map((headers) => headers["X-Kvorum-Changeset"]).join(" "),
    requestIds: new Set(sent.map((headers) => headers["Idempotency-Key"])).size,
    changesets: recording.changesets.value,
  };
}

test("the first write that changes keys starts the changeset, and later ones continue it", async () => {
  deepEqual(await record("rejected", "unchanged", 7, "unchanged", 7), { sent: "0 0 0 7 7", requestIds: 5, changesets: [7] });
});

test("a write that was recorded elsewhere is in another changeset", async () => {
  deepEqual(await record(7, 9, 9), { sent: "0 7 9", requestIds: 3, changesets: [7, 9] });
});

test("a write with an unknown outcome keeps its request ID until it has a result", async () => {
  deepEqual(await record("lost", "rejected", 7, 7), { sent: "0 0 0 7", requestIds: 2, changesets: [7] });
});

/** Write two batches after a check of both, which gets these statuses. Return the requests, and the state of the change. */
async function checked(...statuses: number[]): Promise<string> {
  const once = new Once();
  const recording = new Recording(once);
  const sent: string[] = [];
  const fetch = async (url: URL, { headers }: { headers: Record<string, string> }): Promise<Response> => {
    sent.push(`${url.pathname} ${headers["X-Kvorum-Check"]}`);
    if (url.pathname === "/txn") return Response.json({ revision: 7 });
    const status = statuses.shift()!;
    const refusal = { type: "urn:kvorum:problem:settings-rejected", check: { state: "refused" } };
    return Response.json(status === 422 ? refusal : { state: "accepted" }, { status });
  };
  Object.assign(globalThis, { fetch, document: { baseURI: "http://a:1/console/" } });
  recording.resume.subscribe((resume) => {
    if (resume && !statuses.length) recording.mode = "skip"; // The user stores it anyway.
    resume?.();
  });
  await recording.checkFirst(["{}"]);
  for (const _ of [1, 2]) await recording.write("txn", {}, () => ({ ...NO_KEYS, added: 1 }));
  return `${sent.join(", ")}: ${recording.receipt.value.state}`;
}

test("a change of several batches is checked as a whole, or else batch by batch, or says that it was not", async () => {
  deepEqual(await checked(200), "/checks wait, /txn skip, /txn skip: accepted");
  deepEqual(await checked(422, 200), "/checks wait, /checks wait, /txn skip, /txn skip: accepted");
  deepEqual(await checked(422), "/checks wait, /txn skip, /txn skip: skipped");
  deepEqual(await checked(413), "/checks wait, /txn skip, /txn skip: unchecked");
  deepEqual(await checked(403), "/checks wait, /txn wait, /txn wait: skipped");
});
