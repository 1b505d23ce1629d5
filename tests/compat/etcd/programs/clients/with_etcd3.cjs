// Exercises the npm package etcd3, a gRPC client that connects to all nodes.
"use strict";

const assert = require("node:assert/strict");
const { once } = require("node:events");
const readline = require("node:readline");
const { Etcd3, EtcdLockFailedError } = require("etcd3");

const answers = readline.createInterface({ input: process.stdin });
const askTo = async (what) => {
  console.log(what);
  await once(answers, "line");
};

async function store(client) {
  await client.put("a").value("1");
  assert.equal(await client.get("a").string(), "1");
  const changed = await client.if("a", "Value", "==", "1").then(client.put("a").value("2")).commit();
  assert.ok(changed.succeeded);
  assert.deepEqual(await client.getAll().prefix("a").strings(), { a: "2" });
}

async function sessions(client) {
  const watcher = await client.watch().key("watched").create();
  const told = [];
  watcher.on("put", (pair) => told.push(pair.value.toString()));
  const lease = client.lease(10);
  await lease.put("leased").value("");
  let isLost = false;
  lease.on("lost", () => (isLost = true));
  const lock = client.lock("one").ttl(60);
  await lock.acquire();
  await assert.rejects(client.lock("one").acquire(), EtcdLockFailedError);
  const campaign = client.election("leaders", 60).campaign("me");
  await campaign.wait();

  await client.put("watched").value("before");
  await askTo("kill");
  await client.put("watched").value("meanwhile");
  await askTo("start");
  await client.put("watched").value("after");
  while (told.length < 3) await once(watcher, "data");
  assert.deepEqual(told, ["before", "meanwhile", "after"]);
  await watcher.cancel();

  assert.equal(await client.election("leaders").leader(), "me");
  await campaign.resign();
  assert.equal(await client.election("leaders").leader(), undefined);
  await lock.release();
  await (await client.lock("one").acquire()).release();
  assert.equal(isLost, false);
  await lease.revoke();
  assert.equal(await client.get("leased"), null);
}

async function main() {
  const { ETCD_USER: username, ETCD_PASSWORD: password } = process.env;
  const auth = username && { username, password };
  const client = new Etcd3({ hosts: process.argv.slice(2), auth: auth || undefined });
  await store(client);
  await sessions(client);
  client.close();
  answers.close();
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
