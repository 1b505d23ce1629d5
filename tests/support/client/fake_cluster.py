"""A small fake cluster with leases and queues for locks and elections."""

import json
import threading
from functools import partial
from typing import Any

import httpx

from kvorum.schemas.conventions import lease_id_for
from tests.support.client.scripted import (
    ok,
    problem_response,
)
from tests.support.wait import soon


class FakeCluster:
    """A fake with leases that never expire and with lock queues, which counts requests."""

    def __init__(self) -> None:
        self.leases: dict[str, int] = {}  # id → keepalives
        self._grants: dict[str, str] = {}  # id → request id
        self.queues: dict[str, list[tuple[str, int, Any]]] = {}
        self._releases: set[str] = set()  # request ids
        self.revision = 100
        self.is_out = False
        self._lock = threading.Lock()

    def __call__(self, request: httpx.Request) -> httpx.Response:
        with self._lock:
            if self.is_out:
                raise httpx.ConnectError("refused", request=request)
            area, _, rest = request.url.raw_path.decode().partition("?")[0][1:].partition("/")
            if area == "leases":
                return self._lease(request, rest)
            return self._claim(request, f"{area}/{rest}")

    def _lease(self, request: httpx.Request, rest: str) -> httpx.Response:
        lease, _, action = rest.partition("/")
        if not lease:
            body, request_id = json.loads(request.content), request.headers["idempotency-key"]
            if self._grants.setdefault(body["id"], request_id) != request_id:
                return problem_response(409, "conflict", detail="this lease id is taken")
            self.leases.setdefault(body["id"], 0)
            return ok(id=body["id"], ttlSeconds=body["ttlSeconds"], revision=1)
        if lease not in self.leases:
            return problem_response(404, "lease-not-found")
        if action:
            self.leases[lease] += 1
            return ok(id=lease, ttlSeconds=0.6, remainingSeconds=0.6)
        self.end(lease)
        return ok(revision=1, deleted=1)

    def end(self, lease: str) -> None:
        self.leases.pop(lease, None)
        self._grants.pop(lease, None)
        for name, queue in self.queues.items():
            self.queues[name] = [entry for entry in queue if entry[0] != lease]

    def _claim(self, request: httpx.Request, name: str) -> httpx.Response:
        queue = self.queues.setdefault(name, [])
        if request.method == "DELETE":
            if (request_id := request.headers["idempotency-key"]) in self._releases:
                return ok(released=True)
            self._releases.add(request_id)
            lease = request.url.params["lease"]
            self.queues[name] = [entry for entry in queue if entry[0] != lease]
            return ok(released=len(queue) != len(self.queues[name]))
        if request.method == "GET":
            claims = [
                {"lease": lease, "token": token, "value": value, "position": at}
                for at, (lease, token, value) in enumerate(queue)
            ]
            return ok(name=name, holder=claims[0] if claims else None, queue=claims[1:])
        body = json.loads(request.content)
        if request.method == "PUT":
            if not queue or queue[0][0] != body["lease"]:
                return problem_response(409, "conflict", detail="it does not lead")
            queue[0] = (body["lease"], queue[0][1], body["value"])
            return ok(lease=body["lease"], token=queue[0][1], position=0, value=body["value"])
        return self._acquire(queue, body, request.headers["idempotency-key"])

    def _acquire(
        self, queue: list[tuple[str, int, Any]], body: dict[str, Any], request_id: str
    ) -> httpx.Response:
        lease = body.get("lease") or lease_id_for(request_id)
        if request_id in self._releases:
            return problem_response(409, "conflict", detail="this request was carried out before")
        if "ttlSeconds" in body:
            self.leases.setdefault(lease, 0)
        if lease not in self.leases:
            return problem_response(404, "lease-not-found")
        if lease not in [entry[0] for entry in queue]:
            if queue and not body.get("queue", True):
                return problem_response(409, "conflict", detail=f"lease {queue[0][0]} holds it")
            self.revision += 1
            queue.append((lease, self.revision, body["value"]))
        at = [entry[0] for entry in queue].index(lease)
        return ok(lease=lease, token=queue[at][1], position=at, held=at == 0, value=queue[at][2])


until = partial(soon, within_s=20, poll_s=0.01)
"""Wait for a client's background work. In virtual time, the deadline is part of the test."""
