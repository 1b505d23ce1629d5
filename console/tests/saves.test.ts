import { deepEqual } from "node:assert/strict";
import { test } from "node:test";

import { prepare } from "../src/keys/item.ts";
import { Once } from "../src/keys/once.ts";
import { notices } from "../src/keys/saves.ts";

const REFUSAL = { type: "urn:kvorum:problem:settings-rejected", check: { state: "refused" } };
const refused = async (): Promise<Response> => Response.json(REFUSAL, { status: 422 });
const stored = (headers = {}) => async (): Promise<Response> => Response.json({ succeeded: true, revision: 9 }, { headers });
const lost = (): Promise<Response> => Promise.reject(new TypeError("the response was lost"));
const followed = stored({ "Kvorum-Followers": "a" });

/** Save a key with these responses. Without `isAwaited`, its form is closed first. */
async function saved(key: string, isAwaited: boolean, ...responses: (() => Promise<Response>)[]): Promise<Once> {
  Object.assign(globalThis, { fetch: () => responses.shift()!(), document: { baseURI: "http://a:1/console/" }, setTimeout: (next: () => void) => next() });
  const once = new Once();
  const saving = once.do(prepare(key, { json: "1" }, 4, "", "wait"));
  if (!isAwaited) once.end();
  await saving;
  return once;
}

const shown = (): string[] => notices.value.map((notice) => `${notice.change.key} ${notice.phase}${"isUnconfirmed" in notice && notice.isUnconfirmed ? "?" : ""}`);

test("a notice ends when its own key is saved again, and a write that no mirror follows has none", async () => {
  await saved("a", false, refused);
  await saved("b", true, followed);
  await saved("c", true, stored());
  await saved("d", false, lost);
  deepEqual(shown(), ["d failed?", "b stored", "a refused"]);
  await saved("a", true, stored());
  deepEqual(shown(), ["d failed?", "b stored"]);
});

test("a refusal after a lost response leaves the outcome unknown", async () => {
  const once = await saved("e", true, lost, refused);
  deepEqual([once.refusal.value, once.isUnconfirmed], [REFUSAL.check, true]);
});
