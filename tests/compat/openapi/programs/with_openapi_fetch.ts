// Uses a node through openapi-fetch, with the types of `openapi-typescript`.

import assert from "node:assert/strict";
import createClient from "openapi-fetch";
import type { paths } from "./schema";

async function main(url: string, name: string): Promise<void> {
  // Without the media type, a value would be `unknown`, because it may also be raw bytes.
  const client = createClient<paths, "application/json">({ baseUrl: url });
  const prefix = `${name}/`;
  const key = `${prefix}colour`;

  const ofKey = { path: { key } };
  const body = { value: { name: "green" } };
  const written = (await client.PUT("/key/{key}", { params: ofKey, body })).data;
  assert.ok(written && "revision" in written);
  const read = (await client.GET("/key/{key}", { params: ofKey })).data;
  assert.ok(read && "value" in read);
  assert.deepEqual(read.value, { name: "green" });

  const outcome = await client.POST("/txn", {
    body: {
      compare: [{ key, target: "modRevision", value: written.revision }],
      then: [{ put: { key: `${prefix}sizes/small`, value: 1 } }, { get: { key } }],
    },
  });
  assert.equal(outcome.data?.succeeded, true);

  const listed = await client.GET("/keys", { params: { query: { prefix } } });
  assert.deepEqual(listed.data?.items?.map((item) => item.value), [{ name: "green" }, 1]);
  const level = await client.GET("/keys", { params: { query: { prefix, delimiter: "/" } } });
  assert.deepEqual(level.data?.folders?.map((folder) => folder.prefix), [`${prefix}sizes/`]);
  const counted = await client.GET("/keys", { params: { query: { prefix, countOnly: true } } });
  assert.equal(counted.data?.count, 2);

  const path = { name };
  const lock = await client.POST("/locks/{name}", { params: { path }, body: { ttlSeconds: 60 } });
  assert.ok(lock.data);
  const found = await client.GET("/locks/{name}", { params: { path } });
  assert.equal(found.data?.holder?.token, lock.data.token);
  const query = { lease: lock.data.lease };
  const release = await client.DELETE("/locks/{name}", { params: { path, query } });
  assert.equal(release.data?.released, true);
  console.log("done");
}

void main(process.argv[2], process.argv[3]);
