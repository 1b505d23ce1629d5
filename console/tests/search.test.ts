import { deepEqual, equal } from "node:assert/strict";
import { test } from "node:test";

Object.assign(globalThis, {
  document: { baseURI: "http://node/console/" },
  location: { hash: "" },
  addEventListener: () => undefined,
});
const { place } = await import("../src/keys/search.tsx");
const { me } = await import("../src/session.ts");

test("a name resolves to its key or folder, and only readable keys are requested", async () => {
  const asked: string[] = [];
  const keys = ["app/one", "motd"];
  const mockFetch = ({ searchParams }: URL): Promise<Response> => {
    const [key, prefix] = [searchParams.get("key"), searchParams.get("prefix")];
    asked.push(key ?? `${prefix}…`);
    const items = keys.filter((each) => (key === null ? each.startsWith(prefix!) : each === key));
    return Promise.resolve(new Response(JSON.stringify({ items })));
  };
  Object.assign(globalThis, { fetch: mockFetch });
  const permissions = [
    { access: "read" as const, prefix: "app/" },
    { access: "read" as const, key: "motd" },
  ];
  me.value = { mode: "on", user: "ann", roles: [], permissions };
  equal(await place("colour"), null);
  deepEqual(asked, []);
  equal(await place("motd"), "#/keys?key=motd");
  equal(await place("app"), "#/keys/app%2F");
  equal(await place("app/one"), "#/keys/app%2F?key=app%2Fone");
  equal(await place("app/o"), null);
  deepEqual(asked, ["motd", "app/…", "app/one", "app/o", "app/o/…"]);
});
