"""A scripted node with the routes of checks, instances and verdicts."""

import threading
import time
from collections.abc import Callable

import httpx
import msgspec
from msgspec.structs import replace

from kvorum.schemas.instances import (
    GroupKind,
    Instance,
    InstanceState,
    MirrorGroup,
    Mirrors,
    Rollout,
)
from kvorum.schemas.verdicts import Verdict
from tests.support.cli.command_line import CommandLine
from tests.support.client.scripted import ok, problem_response, written

REVISION = 8
WEB_7 = Instance(InstanceState.IN_FORCE, REVISION, "shop", "web-7", 412, "/etc/shop.json")
SHOP = MirrorGroup("shop/", "shop v42", GroupKind.CHECKING, {InstanceState.IN_FORCE: 12})
COMPLETE = Mirrors(Rollout.COMPLETE, [SHOP])


def shop_with(state: InstanceState, **fields: object) -> MirrorGroup:
    """Return a release of twelve instances, of which the one on web-7 has this state."""
    counts = {InstanceState.IN_FORCE: 11, state: 1}
    return replace(SHOP, counts=counts, instances=[replace(WEB_7, state=state, **fields)])


class Node:
    """Stores any write at ``REVISION``. The functions map the elapsed time to a response."""

    def __init__(self) -> None:
        self.headers = {"Kvorum-Check": "accepted", "Kvorum-Followers": "f1"}
        self.refusal: httpx.Response | None = None
        self.mirrors_at: Callable[[float], Mirrors | httpx.Response] = lambda _: COMPLETE
        self.verdicts_at: Callable[[float], list[Verdict] | httpx.Response] = lambda _: []
        self.requests: list[httpx.Request] = []
        self.transport = httpx.MockTransport(self._respond)
        self.kvorum = CommandLine("http://a:1")
        self._started_s = time.monotonic()

    @property
    def elapsed_s(self) -> float:
        return time.monotonic() - self._started_s

    def downgrade(self) -> None:
        """Respond like a node of 0.17.0."""
        self.headers = {}
        self.mirrors_at = lambda _: problem_response(404, "unknown-route")

    def put(self, *options: str, code: int = 0) -> str:
        return self.kvorum("put", "shop/on", "1", *options, code=code).err

    def _respond(self, request: httpx.Request) -> httpx.Response:
        self.requests.append(request)
        if request.url.path == "/mirrors":
            return self._mirrors(float(request.url.params.get("wait", 0)))
        if request.url.path == "/verdicts":
            return self._verdicts(has_connections="x-kvorum-connections" in request.headers)
        response = self.refusal or written(REVISION)
        response.headers.update(self.headers)
        return response

    def _mirrors(self, wait_s: float) -> httpx.Response:
        found = self.mirrors_at(self.elapsed_s)
        if isinstance(found, httpx.Response):
            return found
        if found.is_waiting:
            threading.Event().wait(wait_s)  # on the virtual clock
        return ok(**msgspec.to_builtins(found))

    def _verdicts(self, *, has_connections: bool) -> httpx.Response:
        verdicts = self.verdicts_at(self.elapsed_s)
        if isinstance(verdicts, httpx.Response):
            return verdicts
        if not has_connections:
            verdicts = [replace(verdict, is_connected=False) for verdict in verdicts]
        return ok(verdicts=msgspec.to_builtins(verdicts))
