import { readFile } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";

const { KVORUM_ENDPOINT = "http://localhost:8081", KVORUM_TOKEN_FILE } = process.env;
const nodes = KVORUM_ENDPOINT.split(",");
const valueOf = (item) => ("value" in item ? item.value : Uint8Array.fromBase64(item.valueBase64));

/** Yield a Map of the keys below `prefix`: at the start, and after each change or reconnection. */
export async function* follow(prefix) {
  for (let attempt = 0; ; attempt++) {
    const node = nodes[attempt % nodes.length];
    try {
      yield* listAndWatch(node, prefix);
    } catch (error) {
      console.error(`${node}: ${error.cause?.message || error.message}`);
    }
    await sleep(500 + 500 * Math.random());
  }
}

async function* listAndWatch(node, prefix) {
  // A node that has lost power closes no connection, so give up after three missed heartbeats.
  const connection = new AbortController();
  using silence = setTimeout(() => connection.abort(new Error("no response for 6 s")), 6000);

  async function get(path, query) {
    const token = KVORUM_TOKEN_FILE && (await readFile(KVORUM_TOKEN_FILE, "utf8")).match(/\S+/)?.[0];
    const headers = token ? { Authorization: `Bearer ${token}` } : {};
    const url = `${node}${path}?${new URLSearchParams({ prefix, ...query })}`;
    const response = await fetch(url, { headers, signal: connection.signal });
    if (!response.ok) throw new Error(`${response.status} ${await response.text()}`);
    silence.refresh();
    return response;
  }

  const keys = new Map();
  let page;
  do {
    page = await (await get("/keys", page && { cursor: page.cursor })).json();
    for (const item of page.items) keys.set(item.key, valueOf(item));
  } while (page.cursor);
  yield keys;

  const watch = await get("/watch", { fromRevision: page.revision + 1, heartbeatSeconds: 2 });
  let partial = "";
  for await (const text of watch.body.pipeThrough(new TextDecoderStream())) {
    silence.refresh();
    const lines = text.split("\n");
    lines[0] = partial + lines[0];
    partial = lines.pop();
    for (const line of lines.filter((line) => line.startsWith("data: "))) {
      const { events, reason, detail } = JSON.parse(line.slice("data: ".length));
      if (reason) throw new Error(detail); // The node has cancelled the watch.
      for (const event of events ?? []) {
        if (event.type === "put") keys.set(event.key, valueOf(event));
        else keys.delete(event.key);
      }
      if (events) yield keys;
    }
  }
}

if (import.meta.main) {
  for await (const keys of follow(process.argv[2] ?? "")) {
    console.log(JSON.stringify(Object.fromEntries(keys)));
  }
}
