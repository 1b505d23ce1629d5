// Uses a node through the client of `openapi-generator generate -g typescript-fetch`.

import assert from "node:assert/strict";
import { Configuration, KeysApi, LocksApi } from "./index";

async function main(url: string, name: string): Promise<void> {
  const configuration = new Configuration({ basePath: url });
  const keys = new KeysApi(configuration);
  const locks = new LocksApi(configuration);
  const prefix = `${name}/`;
  const key = `${prefix}colour`;

  const written = await keys.putKey({ key, putBody: { value: { name: "green" } } });
  assert.deepEqual((await keys.getKey({ key })).value, { name: "green" });

  const outcome = await keys.txn({
    txnBody: {
      compare: [{ key, target: "modRevision", value: written.revision }],
      then: [{ put: { key: `${prefix}sizes/small`, value: 1 } }],
    },
  });
  assert.equal(outcome.succeeded, true);

  const listed = await keys.listKeys({ prefix });
  assert.deepEqual(listed.items?.map((item) => item.value), [{ name: "green" }, 1]);
  const level = await keys.listKeys({ prefix, delimiter: "/" });
  assert.deepEqual(level.folders?.map((folder) => folder.prefix), [`${prefix}sizes/`]);
  assert.equal((await keys.listKeys({ prefix, countOnly: true })).count, 2);

  const lock = await locks.acquireLock({ name, lockBody: { ttlSeconds: 60 } });
  assert.equal((await locks.findLock({ name })).holder?.token, lock.token);
  assert.equal((await locks.releaseLock({ name, lease: lock.lease })).released, true);
  assert.equal((await locks.findLock({ name })).holder, null);
  console.log("done");
}

void main(process.argv[2], process.argv[3]);
