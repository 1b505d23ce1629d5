import { deepEqual } from "node:assert/strict";
import { test } from "node:test";

import { checkRoom } from "../src/keys/import_checks.ts";

function passes(status: number, kind: string): Promise<boolean> {
  const fetch = async (): Promise<Response> => Response.json({ type: `urn:kvorum:problem:${kind}` }, { status });
  Object.assign(globalThis, { fetch, document: { baseURI: "http://a:1/console/" } });
  return checkRoom([[]], new AbortController().signal).then(
    () => true,
    () => false,
  );
}

test("a preview does without the check for room only on a node that lacks it", async () => {
  deepEqual([await passes(404, "unknown-route"), await passes(403, "permission-denied")], [true, false]);
});
