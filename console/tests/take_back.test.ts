import { deepEqual } from "node:assert/strict";
import { test } from "node:test";

import { takeBackIfRejected } from "../src/keys/take_back.ts";
import { recordWrite } from "../src/keys/verdicts.ts";

const NAMES = { prefix: "shop/", application: "shop", release: "v1", type: "", user: "" };
const EARLIER = { ...NAMES, problems: [], warnings: [], omittedProblems: 0, omittedWarnings: 0, revision: 7, isAccepted: true };
const REJECTED = { ...EARLIER, revision: 8, isAccepted: false, hasAllChangesets: true, changesets: [{ number: 8 }] };
const rejection = { verdicts: [REJECTED] };
const restored = { key: "shop/rate", action: "restore" };
const kept = { key: "shop/on", action: "keep" };

const step = (fields: object, declined: string | null = null) => ({ items: [], revision: 9, decision: { declined, rejections: [] }, ...fields });
const problem = (status: number, kind: string) => Response.json({ type: `urn:kvorum:problem:${kind}` }, { status });

/** The cursor of each request for a plain revert. */
const reverts: (string | null)[] = [];

/** Write at revision 8, and get these replies. The last one repeats. Return the outcome, and the changeset header of each step. */
async function run(...replies: (object | "lost")[]): Promise<{ outcome: string | undefined; revert: number | undefined; steps: string[] }> {
  let nowMs = 0;
  const steps: string[] = [];
  const fetch = async (url: URL, { method, headers }: { method: string; headers: Record<string, string> }): Promise<Response> => {
    if (method === "POST") steps.push(headers["X-Kvorum-Changeset"]!);
    if (url.pathname.endsWith("/revert")) reverts.push(url.searchParams.get("cursor"));
    const reply = replies.length > 1 ? replies.shift() : replies[0];
    if (reply === "lost") throw new TypeError("the response was lost");
    return reply instanceof Response ? reply.clone() : Response.json(reply);
  };
  const setTimeout = (next: () => void, ms: number): void => {
    nowMs += ms;
    next();
  };
  Object.assign(globalThis, { fetch, setTimeout, document: { baseURI: "http://a:1/console/" } });
  performance.now = () => nowMs;
  recordWrite(["shop/on", "shop/rate"], 8);
  const result = await takeBackIfRejected(8);
  return { outcome: result?.outcome, revert: result?.revert, steps };
}

test("a failed read of the verdicts is retried, but only until the time limit", async () => {
  deepEqual(await run("lost", problem(503, "no-leader"), rejection, step({ items: [restored] })), { outcome: "takenBack", revert: 9, steps: ["0"] });
  deepEqual((await run("lost")).outcome, "noVerdict");
});

test("a connected mirror is awaited beyond that limit, also through failed reads", async () => {
  const failures = Array.from({ length: 100 }, () => "lost" as const);
  deepEqual((await run({ verdicts: [{ ...EARLIER, isConnected: true }] }, ...failures, rejection, step({ items: [restored] }))).outcome, "takenBack");
});

test("the silence of a mirror is reported if it was running, or may be", async () => {
  const outcomeOf = async (...states: object[]) => (await run(...states.map((state) => ({ verdicts: [{ ...EARLIER, ...state }] })))).outcome;
  deepEqual(await outcomeOf({ isConnected: false }), undefined);
  deepEqual(await outcomeOf({}), undefined); // like a node of the last release
  deepEqual(await outcomeOf({ isConnected: null }, { isConnected: false }), undefined);
  deepEqual(await outcomeOf({ isConnected: true }, { revision: 8 }), undefined);
  deepEqual(await outcomeOf({ isConnected: true }), "noVerdict");
  deepEqual(await outcomeOf({ isConnected: null }), "noVerdict");
  deepEqual(await outcomeOf({ isConnected: true, cannotCheck: true }), "noVerdict");
  deepEqual(await outcomeOf({ isConnected: true }, { isConnected: false }), "noVerdict");
});

test("the steps after the first write continue its changeset", async () => {
  const steps = [step({ cursor: "a" }), step({ items: [restored], cursor: "b" }), step({ items: [kept], revision: 10 })];
  deepEqual(await run(rejection, ...steps), { outcome: "takenBack", revert: 9, steps: ["0", "0", "9"] });
});

test("a node of the last release gets a revert that keeps later writes, unless another change may be the cause", async () => {
  const older = problem(404, "unknown-route");
  const pages = [older, { items: [restored], revision: 9, cursor: "0.61" }, older, { items: [kept], revision: 10 }];
  deepEqual(await run(rejection, ...pages), { outcome: "takenBack", revert: 9, steps: ["0", "0", "9", "9"] });
  deepEqual(reverts.splice(0), ["8.", "8.61"]);
  const ambiguous = { verdicts: [{ ...REJECTED, changesets: [{ number: 8 }, { number: 7 }] }] };
  deepEqual([(await run(ambiguous, older)).outcome, reverts], [undefined, []]);
});

test("the outcome says what has become of the write", async () => {
  const outcomeOf = async (...replies: (object | "lost")[]) => (await run(rejection, ...replies)).outcome;
  deepEqual(await outcomeOf(step({}, "otherCause")), undefined);
  deepEqual(await outcomeOf(step({}, "laterDeploy")), "stays");
  deepEqual(await outcomeOf(step({ items: [kept] })), "stays");
  deepEqual(await outcomeOf(problem(403, "permission-denied")), "stays");
  deepEqual(await outcomeOf(step({ items: [restored], cursor: "a" }), problem(507, "full")), "incomplete");
  deepEqual(await outcomeOf("lost"), "unknown");
});
