import { deepEqual } from "node:assert/strict";
import { test } from "node:test";

import { Once } from "../src/keys/once.ts";
import { Recording } from "../src/keys/recording.ts";

/** A number is the changeset that the response to an effective write names. */
type Reply = number | "unrecorded" | "unchanged" | "lost" | "rejected";

/** Send one write for each reply, without retries. Return the changesets that they asked for, and the final state. */
async function record(...replies: Reply[]): Promise<{ sent: string; changeset: number; isWhole: boolean }> {
  const recording = new Recording();
  const sent: string[] = [];
  for (const reply of replies) {
    const once = new Once();
    const fetch = async (_: URL, request: { headers: Record<string, string> }): Promise<Response> => {
      sent.push(request.headers["X-Kvorum-Changeset"]!);
      once.isStopped.value = true;
      if (reply === "lost") throw new TypeError("the response was lost");
      const headers = typeof reply === "number" ? { "Kvorum-Changeset": String(reply) } : {};
      return Response.json({ deleted: reply === "unchanged" ? 0 : 1 }, { headers, status: reply === "rejected" ? 400 : 200 });
    };
    Object.assign(globalThis, { fetch, document: { baseURI: "http://a:1/console/" } });
    await recording.write<{ deleted: number }>(once, "DELETE", "keys", {}, ({ deleted }) => deleted > 0);
  }
  return { sent: sent.join(" "), changeset: recording.changeset.value, isWhole: recording.isWhole.value };
}

test("the first write that changes keys starts the changeset, and later ones continue it", async () => {
  deepEqual(await record("rejected", "unchanged", 7, "unchanged", 7), { sent: "0 0 0 7 7", changeset: 7, isWhole: true });
});

test("a changeset is not whole if a write was recorded elsewhere, or not at all", async () => {
  deepEqual(await record(7, 9, 7), { sent: "0 7 7", changeset: 7, isWhole: false });
  deepEqual(await record(7, "unrecorded"), { sent: "0 7", changeset: 7, isWhole: false });
  deepEqual(await record("unrecorded", 9), { sent: "0 0", changeset: 9, isWhole: false });
});

test("a write with an unknown outcome belongs to the changeset only if it named it", async () => {
  deepEqual(await record(7, "lost"), { sent: "0 7", changeset: 7, isWhole: true });
  deepEqual(await record("lost", 9), { sent: "0 0", changeset: 9, isWhole: false });
});
