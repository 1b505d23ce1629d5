import { deepEqual, equal } from "node:assert/strict";
import { test } from "node:test";

import { below, covered, covers, type Permission, signOut, single } from "../src/session.ts";

const permissions: Permission[] = [
  { access: "read", prefix: "app/" },
  { access: "both", key: "motd" },
  { access: "write", start: "a", end: "b" },
  { access: "read", start: "app0", end: "b" },
];

test("permissions apply to a range only if they cover all of it", () => {
  equal(covers(permissions, "read", below("app/x/")), true);
  equal(covers(permissions, "read", below("ap")), false);
  equal(covers(permissions, "read", below("")), false);
  equal(covers(permissions, "read", { start: "app/", end: "b" }), true, "adjacent ranges combine");
  equal(covers(permissions, "both", single("app/x")), true, "read and write access from two permissions");
  equal(covers(permissions, "both", single("motd")), true);
  equal(covers(permissions, "write", single("motd/x")), false);
  equal(covers([{ access: "both", prefix: "" }], "both", below("")), true);
});

test("the covered parts of a range do not overlap", () => {
  deepEqual(covered(permissions, "read", { start: "app/x", end: "m" }), [{ start: "app/x", end: "b" }]);
  deepEqual(covered(permissions, "read", below("")), [{ start: "app/", end: "b" }, single("motd")]);
  deepEqual(covered(permissions, "write", below("b")), []);
  deepEqual(covered([{ access: "read", prefix: "" }, ...permissions], "read", below("m")), [below("m")]);
});

test("signing out reloads the page only if the session is gone", async () => {
  const seen: string[] = [];
  Object.assign(globalThis, {
    document: { baseURI: "http://node/console/" },
    history: { replaceState: (_state: null, _title: string, address: string) => equal(address, "#/keys") },
    location: { hash: "#/keys/app%2F?key=app%2Fa", reload: () => seen.push("reload") },
  });
  for (const status of [200, 401, 409, 503, 504]) {
    Object.assign(globalThis, { fetch: () => Promise.resolve(new Response("{}", { status })) });
    await signOut().catch(() => seen.push("problem"));
  }
  deepEqual(seen, ["reload", "reload", "reload", "problem", "problem"]);
});
