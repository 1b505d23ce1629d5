import { deepEqual } from "node:assert/strict";
import { test } from "node:test";

import { type Message, messages } from "../src/sse.ts";

test("events do not depend on chunk boundaries", () => {
  const text = 'retry: 1000\nid: 2\nevent: opened\ndata: {"revision":4}\n\n: heartbeat\nid: 3\n\nid: 4\nevent: change\ndata: {": ":1}\n\n';
  for (const length of [1, 7, 1000]) {
    const found: Message[] = [];
    const take = messages((message) => found.push(message));
    for (let at = 0; at < text.length; at += length) take(text.slice(at, at + length));
    deepEqual(found, [
      { event: "opened", id: "2", data: '{"revision":4}' },
      { event: "", id: "3", data: "" },
      { event: "change", id: "4", data: '{": ":1}' },
    ]);
  }
});
