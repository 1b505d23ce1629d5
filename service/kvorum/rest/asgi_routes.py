"""Routes that are found beside the framework: keys, and those that stream.

No routing, no middleware, no request object for the requests that come most often: a framework's
share would be more than half of their time.
"""

from collections.abc import Mapping
from time import perf_counter

from kvorum.node.authenticator import Guard
from kvorum.rest.claims.observe_api import open_observation
from kvorum.rest.cluster.maintenance import open_snapshot
from kvorum.rest.http.answer import send_answer
from kvorum.rest.http.asgi import HTTPScope, Receive, Send
from kvorum.rest.http.options import RestOptions
from kvorum.rest.http.paths import KEY_PREFIX
from kvorum.rest.http.request_handler import Handle, RequestHandler, Routes
from kvorum.rest.http.route_labels import (
    KEY_ROUTE,
    OBSERVE_ROUTE,
    SNAPSHOT_ROUTE,
    WATCH_ROUTE,
    RestObserver,
    method_label,
)
from kvorum.rest.http.streaming import Opener, StreamingRoute
from kvorum.rest.keys.key_api import answer_key
from kvorum.rest.ranges.range_api import RANGE_ROUTES
from kvorum.rest.txns.txn_api import TXN_ROUTES
from kvorum.rest.watches.watch_api import WatchApi


def streaming_routes(
    guard: Guard, options: RestOptions, observer: RestObserver
) -> Mapping[str, StreamingRoute]:
    """By the labels of their routes."""
    openers: dict[str, Opener] = {
        WATCH_ROUTE: WatchApi(options, guard.own).open,
        OBSERVE_ROUTE: open_observation,
        SNAPSHOT_ROUTE: open_snapshot,
    }
    return {
        route: StreamingRoute(route, opener, guard, observer) for route, opener in openers.items()
    }


class HotPath:
    """ASGI callable for the requests of one route."""

    def __init__(
        self, route: str, handle: Handle, requests: RequestHandler, observer: RestObserver
    ) -> None:
        self._route = route
        self._handle = handle
        self._requests = requests
        self._observer = observer

    async def __call__(self, scope: HTTPScope, receive: Receive, send: Send) -> None:
        start_s = perf_counter()
        answer = await self._requests.answer(scope, receive, self._handle)
        await send_answer(answer, send)
        seconds = perf_counter() - start_s
        self._observer.request(self._route, method_label(scope["method"]), answer.status, seconds)


class HotPaths:
    """Of them all; what is written otherwise, or asked by other methods, is the framework's."""

    def __init__(self, requests: RequestHandler, observer: RestObserver, probes: Routes) -> None:
        self._key = HotPath(KEY_ROUTE, answer_key, requests, observer)
        several = (*RANGE_ROUTES, *TXN_ROUTES, *probes)
        self._exact = {
            (method, path.encode()): HotPath(path, handle, requests, observer)
            for method, path, handle in several
        }

    def find(self, scope: HTTPScope) -> HotPath | None:
        path = scope["raw_path"]
        if path.startswith(KEY_PREFIX):
            return self._key
        return self._exact.get((scope["method"], path))
