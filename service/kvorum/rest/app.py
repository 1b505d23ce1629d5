"""Puts the front end together."""

import asyncio
from asyncio import Future
from collections.abc import Awaitable, Callable, Mapping
from time import perf_counter

from prometheus_client import CollectorRegistry

from kvorum.node.authenticator import Guard
from kvorum.rest.asgi_routes import HotPaths, streaming_routes
from kvorum.rest.http.answer import send_answer
from kvorum.rest.http.asgi import ASGIApp, HTTPScope, Message, Receive, Scope, Send, is_http
from kvorum.rest.http.browser_gate import at_browser_gate
from kvorum.rest.http.browser_rules import BrowserRules
from kvorum.rest.http.canonical_paths import in_one_form
from kvorum.rest.http.door import at_door
from kvorum.rest.http.options import RestOptions
from kvorum.rest.http.request_handler import RequestHandler
from kvorum.rest.http.route_labels import IgnoringObserver, RestObserver, method_label
from kvorum.rest.http.route_rules import at_route, route_label
from kvorum.rest.http.streaming import StreamingRoute
from kvorum.rest.probes import probe_routes

Run = Callable[[Callable[[], ASGIApp]], Awaitable[ASGIApp]]


async def at_once(make: Callable[[], ASGIApp]) -> ASGIApp:
    return make()


class LateApp:
    """An ASGI app that is made when it is first needed, or before by :meth:`prepare`."""

    def __init__(self, make: Callable[[], ASGIApp], run: Run) -> None:
        self._make = make
        self._run = run
        self._making: Future[ASGIApp] | None = None
        self._app: ASGIApp | None = None

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        app = self._app or await self.prepare()
        await app(scope, receive, send)

    async def prepare(self) -> ASGIApp:
        """All who need it meanwhile wait for the same one."""
        if self._making is None:
            self._making = asyncio.ensure_future(self._run(self._make))
        self._app = await asyncio.shield(self._making)
        return self._app


def create_app(
    guard: Guard,
    options: RestOptions,
    *,
    registry: CollectorRegistry,
    observer: RestObserver | None = None,
    run: Run = at_once,
) -> "FrontEnd":
    """The whole REST front end as one ASGI app; it needs no lifespan events.

    ``guard`` has a service for each caller; ``registry`` is what ``/metrics`` shows; ``observer``
    hears of every request. A server may let :class:`~kvorum.rest.direct.dispatcher.Direct` have a
    first look at what comes. ``run`` does what takes long, such as importing the framework.
    """

    def make() -> ASGIApp:
        from kvorum.rest.framework_app import framework_app

        return framework_app(guard, requests, registry)

    observer = observer or IgnoringObserver()
    requests = RequestHandler(guard, options)
    return FrontEnd(
        guard,
        options.browsers,
        hot=HotPaths(requests, observer, probe_routes(guard, registry)),
        streams=streaming_routes(guard, options, observer),
        framework=LateApp(make, run),
        observer=observer,
    )


class FrontEnd:
    """ASGI app: keys take hot paths, streams their own, all else the framework, observed."""

    def __init__(
        self,
        guard: Guard,
        browsers: BrowserRules,
        *,
        hot: HotPaths,
        streams: Mapping[str, StreamingRoute],
        framework: LateApp,
        observer: RestObserver,
    ) -> None:
        self._guard = guard
        self._browsers = browsers
        self._hot = hot
        self._streams = streams
        self._framework = framework
        self._observer = observer

    async def prepare(self) -> None:
        """Make what the rarer routes need, before anybody asks for them."""
        await self._framework.prepare()

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if not is_http(scope):
            await self._framework(scope, receive, send)
            return
        scope = in_one_form(scope)
        scope.setdefault("state", {})  # which servers may leave out
        answer, send = at_browser_gate(scope, send, self._browsers, self._guard)
        if answer is None:
            answer = await at_door(scope, self._guard) or at_route(scope, self._guard)
        if answer is not None:
            route, method = route_label(scope["path"]), method_label(scope["method"])
            await send_answer(answer, send)
            self._observer.request(route, method, answer.status, 0.0)
        elif (hot := self._hot.find(scope)) is not None:
            await hot(scope, receive, send)
        elif (stream := self._streams.get(route_label(scope["path"]))) is not None:
            await stream(scope, receive, send)
        else:
            await self._observed(scope, receive, send)

    async def _observed(self, scope: HTTPScope, receive: Receive, send: Send) -> None:
        route, method = route_label(scope["path"]), method_label(scope["method"])
        status = 500  # unless an answer begins
        start_s = perf_counter()

        async def watched_send(message: Message) -> None:
            nonlocal status
            if message["type"] == "http.response.start":
                status = message["status"]
            await send(message)

        if scope["method"] == "HEAD":  # the server leaves the body out
            scope = {**scope, "method": "GET"}
        try:
            await self._framework(scope, receive, watched_send)
        finally:
            self._observer.request(route, method, status, perf_counter() - start_s)
