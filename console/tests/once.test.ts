import { deepEqual, equal, ok } from "node:assert/strict";
import { test } from "node:test";

import { HttpError, NetworkError } from "../src/api.ts";
import { Once } from "../src/keys/once.ts";

test("a write is retried until its outcome is known", async () => {
  const responses = [() => Promise.reject(new NetworkError()), () => Promise.resolve("done")];
  Object.assign(globalThis, { setTimeout: (next: () => void) => next() });
  equal(await new Once().until(() => responses.shift()!()), "done");
});

test("nothing is sent after cancellation", async () => {
  const once = new Once();
  let sent = 0;
  const request = (): Promise<never> => {
    sent += 1;
    return Promise.reject(new NetworkError());
  };
  const end = (next: () => void): void => {
    once.end();
    next();
  };
  Object.assign(globalThis, { setTimeout: end });
  deepEqual([await once.until(request), sent], [null, 1]);
  deepEqual([await once.until(request), sent], [null, 1]);
});

test("a response after cancellation is ignored", async () => {
  const once = new Once();
  const late = (): Promise<string> => {
    once.end();
    return Promise.resolve("done");
  };
  equal(await once.until(late), null);
});

test("a rejected retry leaves the outcome unknown", async () => {
  const once = new Once();
  const errors = [new NetworkError(), new HttpError(401, {})];
  Object.assign(globalThis, { setTimeout: (next: () => void) => next() });
  equal(await once.until(() => Promise.reject(errors.shift())), null);
  ok(once.note.value.endsWith("An earlier attempt may have been applied."));
});

test("a stop ends the retries, but lets a response arrive", async () => {
  const once = new Once();
  const stopping = (response: Promise<string>) => (): Promise<string> => {
    once.isStopped.value = true;
    return response;
  };
  Object.assign(globalThis, { setTimeout: (next: () => void) => next() });
  deepEqual([await once.until(stopping(Promise.resolve("done"))), once.isUnconfirmed], ["done", false]);
  once.isStopped.value = false;
  deepEqual([await once.until(stopping(Promise.reject(new NetworkError()))), once.isUnconfirmed], [null, true]);
});
