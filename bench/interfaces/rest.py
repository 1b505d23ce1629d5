"""The drivers of the REST API and of etcd's JSON gateway, each on one connection."""

import json
from base64 import b64decode
from collections.abc import AsyncIterator, Iterator, Mapping
from contextlib import closing
from http.client import HTTPConnection
from typing import Any

from bench.interfaces.kvorum_python import TIMEOUT_S, Pairs, Preparing
from bench.interfaces.loads import Job
from bench.load.dialects import base64

_PAGE = 1000


class Http:
    is_async = False

    def __init__(self, job: Job) -> None:
        self.url = job.url
        self.client = self.connect()

    def connect(self) -> HTTPConnection:
        return HTTPConnection(self.url.removeprefix("http://"), timeout=TIMEOUT_S)

    def ask(
        self, method: str, path: str, body: object = None, headers: Mapping[str, str] | None = None
    ) -> Any:
        encoded = None if body is None else json.dumps(body).encode()
        headers = {"Content-Type": "application/json", **(headers or {})}
        self.client.request(method, path, encoded, headers)
        response = self.client.getresponse()
        text = response.read()
        if response.status >= 300:
            raise RuntimeError(f"{method} {path} returned {response.status}: {text.decode()}")
        self.headers = response.headers
        return json.loads(text)

    def lines(self, method: str, path: str, body: bytes | None = None) -> Iterator[bytes]:
        with closing(self.connect()) as connection:
            connection.request(method, path, body)
            yield from connection.getresponse()


class Kvorum(Http, Preparing):
    async def put(self, key: str, value: str) -> None:
        self.ask("PUT", f"/key/{key}", {"value": value})

    async def get(self, key: str) -> Any:
        return self.ask("GET", f"/key/{key}")["value"]

    async def swap(self, key: str, value: str) -> Any:
        revision = self.ask("GET", f"/key/{key}")["modRevision"]
        done = self.ask("PUT", f"/key/{key}", {"value": value}, {"If-Match": f'"{revision}"'})
        return done["revision"] > revision

    async def transaction(self, pairs: Pairs) -> Any:
        exists = {"key": pairs[0][0], "target": "exists", "value": True}
        puts = [{"put": {"key": key, "value": value}} for key, value in pairs]
        return self.ask("POST", "/txn", {"compare": [exists], "then": puts})["succeeded"]

    async def lease(self, pairs: Pairs) -> None:
        lease = self.ask("POST", "/leases", {"ttlSeconds": 60})["id"]
        puts = [{"put": {"key": key, "value": value, "lease": lease}} for key, value in pairs]
        self.ask("POST", "/batch", {"operations": puts})
        self.ask("DELETE", f"/leases/{lease}")

    async def lock(self, name: str) -> Any:
        lock = self.ask("POST", f"/locks/{name}", {"ttlSeconds": 60})
        self.ask("DELETE", f"/leases/{lock['lease']}")
        return lock["held"]

    async def values(self, prefix: str) -> list[object]:
        page = self.ask("GET", f"/keys?prefix={prefix}&limit={_PAGE}")
        items = page["items"]
        while page["more"]:
            page = self.ask("GET", f"/keys?cursor={page['cursor']}&limit={_PAGE}")
            items += page["items"]
        return [item["value"] for item in items]

    async def watch(self, prefix: str, revision: int) -> AsyncIterator[int]:
        for line in self.lines("GET", f"/watch?prefix={prefix}&fromRevision={revision}"):
            if line.startswith(b"data:") and (events := json.loads(line[5:]).get("events")):
                yield len([event["value"] for event in events])

    async def history(self, prefix: str) -> int:
        path = f"/history/changes?prefix={prefix}&limit={_PAGE}"
        page = self.ask("GET", path)
        changes = len(page["items"])
        while page.get("cursor"):
            page = self.ask("GET", f"{path}&cursor={page['cursor']}")
            changes += len(page["items"])
        return changes

    async def holders(self, prefix: str) -> int:
        queues = self.ask("GET", f"/holders?prefix={prefix}&limit={_PAGE}")["items"]
        return sum(len(queue["holders"]) for queue in queues)

    async def revert(self, changeset: int) -> tuple[int, int]:
        path = f"/changesets/{changeset}/revert"
        step = self.ask("POST", path, headers={"X-Kvorum-Changeset": "0"})
        number, reverted = self.headers["Kvorum-Changeset"], step["changed"]
        while step.get("cursor"):
            continued = {"X-Kvorum-Changeset": number}
            step = self.ask("POST", f"{path}?cursor={step['cursor']}", headers=continued)
            reverted += step["changed"]
        return int(number), reverted


def _put(key: str, value: str) -> dict[str, str]:
    return {"key": base64(key), "value": base64(f'"{value}"')}


def _range(prefix: str) -> dict[str, str]:
    return {"key": base64(prefix), "range_end": base64(f"{prefix}\x7f")}


class Gateway(Http):
    def post(self, path: str, **body: object) -> Any:
        return self.ask("POST", f"/v3/{path}", body)

    async def put(self, key: str, value: str) -> None:
        self.post("kv/put", **_put(key, value))

    async def get(self, key: str) -> bytes:
        return b64decode(self.post("kv/range", key=base64(key))["kvs"][0]["value"])

    async def swap(self, key: str, value: str) -> Any:
        revision = self.post("kv/range", key=base64(key))["kvs"][0]["mod_revision"]
        unchanged = {"key": base64(key), "target": "MOD", "mod_revision": revision}
        puts = [{"requestPut": _put(key, value)}]
        return self.post("kv/txn", compare=[unchanged], success=puts)["succeeded"]

    async def transaction(self, pairs: Pairs) -> Any:
        exists = {"key": base64(pairs[0][0]), "result": "GREATER", "version": 0}
        puts = [{"requestPut": _put(key, value)} for key, value in pairs]
        return self.post("kv/txn", compare=[exists], success=puts)["succeeded"]

    async def lease(self, pairs: Pairs) -> None:
        lease = self.post("lease/grant", TTL=60)["ID"]
        puts = [{"requestPut": _put(key, value) | {"lease": lease}} for key, value in pairs]
        self.post("kv/txn", success=puts)
        self.post("lease/revoke", ID=lease)

    async def lock(self, name: str) -> bool:
        lease = self.post("lease/grant", TTL=60)["ID"]
        lock = self.post("lock/lock", name=base64(name), lease=lease)
        self.post("lease/revoke", ID=lease)
        return "key" in lock

    async def values(self, prefix: str) -> list[bytes]:
        return [b64decode(item["value"]) for item in self.post("kv/range", **_range(prefix))["kvs"]]

    async def watch(self, prefix: str, revision: int) -> AsyncIterator[int]:
        request = {"create_request": {**_range(prefix), "start_revision": revision}}
        for line in self.lines("POST", "/v3/watch", json.dumps(request).encode()):
            if events := json.loads(line)["result"].get("events"):
                yield len([b64decode(event["kv"]["value"]) for event in events])
