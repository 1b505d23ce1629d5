"""Runs calls, step by step as ``exchange.attempts`` says."""

import asyncio
import logging
import time
from random import SystemRandom
from typing import TYPE_CHECKING, Self, TypeVar

from kvorum.client.aio.connections import Connections
from kvorum.client.errors import ClientClosed, ClientError, LeaseNotFound, Refused, Taken
from kvorum.client.http import FileContext, FileName, Identity, OnSend, span_maker
from kvorum.client.leasing import CallStep, Flow, Places, lease_clock
from kvorum.client.model import Claim, LeaseInfo
from kvorum.client.request import Call, Query, Response
from kvorum.client.retry import (
    Limits,
    NoResponse,
    Pause,
    Reply,
    Router,
    Send,
    Steps,
    attempts,
)

if TYPE_CHECKING:
    import httpx
    from opentelemetry.trace import TracerProvider

    from kvorum.client.aio.httpx_adapter import OpenStream

T = TypeVar("T")

_LAST_S = 2.0
"""For all that is taken back while the client closes."""

_log = logging.getLogger("kvorum.client")


class Shell(Connections):
    """What all parts of a client share."""

    def __init__(
        self,
        endpoints: tuple[str, ...],
        limits: Limits,
        identity: Identity,
        *,
        tracer_provider: "TracerProvider | None",
        transport: "httpx.AsyncBaseTransport | None",
        tls: FileContext | None,
        socket_file: FileName,
    ) -> None:
        super().__init__(transport, tls, socket_file)
        self._identity = identity
        self.limits = limits
        self.router = Router(endpoints, jitter=SystemRandom().random)
        self.clock = time.monotonic
        self._span = span_maker(tracer_provider)
        self._close_deadline_s: float | None = None

    @property
    def places(self) -> Places:
        """In the queues for locks and elections."""
        return self._state.places

    async def run(
        self,
        call: Call[T],
        timeout_s: float | None = None,
        *,
        router: Router | None = None,
        stop: asyncio.Event | None = None,
    ) -> T:
        """The call's result; see :func:`~kvorum.client.retry.attempts`.

        If ``stop`` is set, a pause between attempts ends with :class:`ClientClosed`.
        """
        steps = self._attempts(call, timeout_s, router or self.router)
        return await self._traced(call, steps, stop, [])

    async def open(
        self, call: Call[Response], timeout_s: float | None, stop: asyncio.Event | None = None
    ) -> "OpenStream":
        """The same for a stream; the caller closes it."""
        streams: list[httpx.Response] = []
        steps = self._attempts(call, timeout_s, self.router)
        try:
            head = await self._traced(call, steps, stop, streams)
        except BaseException:
            for response in streams:
                await self.finish(response.aclose)
            raise
        from kvorum.client.aio.httpx_adapter import OpenStream  # noqa: PLC0415  # the stream has imported it

        return OpenStream(head, streams[0])

    async def follow(self, flow: Flow[T]) -> T:
        """Run the calls that the flow asks for; its result."""
        try:
            step = next(flow)
            while True:
                try:
                    result = await self._follow(step)
                except ClientError as error:
                    step = flow.throw(error)
                    if not isinstance(error, LeaseNotFound | Taken):  # the lease is replaced
                        _log.warning("%s. Asking on", error)
                else:
                    step = flow.send(result)
        except StopIteration as end:
            value: T = end.value
            return value

    async def _follow(self, step: CallStep | Pause) -> LeaseInfo | Claim | None:
        if isinstance(step, Pause):
            await self._pause(step.seconds)  # if the client was closed, the next call says so
            return None
        timeout_s = self.limits.timeout_s if step.timeout_s is None else step.timeout_s
        try:
            result: LeaseInfo | Claim = await self.run(
                step.call, min(timeout_s, step.timeout_cap_s)
            )
        except Refused as error:
            if self._is_closed:  # that took back what this was about
                raise ClientClosed("the client was closed meanwhile") from error
            raise
        return result

    async def follow_last(self, flow: Flow[None]) -> None:
        """For what ends with the client, while it closes: without pauses, and not for long."""
        if self._close_deadline_s is None:
            self._close_deadline_s = self.clock() + _LAST_S
        for ask in flow:
            assert isinstance(ask, CallStep), "there is no time for pauses"
            left_s = self._close_deadline_s - self.clock()
            steps = self._attempts(ask.call, left_s, self.router)
            reply: Reply = None
            try:
                while isinstance(step := steps.send(reply), Send):
                    reply = await self._exchange(step, [])
            except StopIteration:
                continue
            except (ClientError, RuntimeError):  # the latter if somebody else closes it, too
                return

    def _attempts(self, call: Call[T], timeout_s: float | None, router: Router) -> Steps[T]:
        return attempts(call, router, self.limits, self.clock, lease_clock, timeout_s=timeout_s)

    async def _traced(
        self,
        call: Call[T],
        steps: Steps[T],
        stop: asyncio.Event | None,
        streams: "list[httpx.Response]",
    ) -> T:
        with self._span(call) as on_send:
            return await self._drive(steps, stop, streams, on_send)

    async def _drive(
        self,
        steps: Steps[T],
        stop: asyncio.Event | None,
        streams: "list[httpx.Response]",
        on_send: OnSend,
    ) -> T:
        self.check_open()
        state = self._state
        reply: Reply = None
        last_warning = ""

        def is_over() -> bool:
            return self._is_closed or state.is_closed

        try:
            while True:
                step = steps.send(reply)
                reply = None
                if is_over():
                    steps.throw(ClientClosed("the client was closed meanwhile"))
                elif isinstance(step, Send):
                    on_send(step.endpoint)
                    try:
                        reply = await self._exchange(step, streams)
                    except RuntimeError as error:
                        if not is_over():
                            raise
                        reply = NoResponse(str(error), was_sent=True)
                    last_warning = self._warn(step, reply, last_warning)
                elif await self._pause(step.seconds, stop):
                    steps.throw(ClientClosed("it was closed while a call waited to be repeated"))
        except StopIteration as end:
            value: T = end.value
            return value

    async def _exchange(self, step: Send, streams: "list[httpx.Response]") -> Response | NoResponse:
        """One attempt, made again at once if its token was refused, and there is another by now.

        The response of a stream is put into ``streams``, and stays open.
        """
        headers = self._identity.headers
        reply = await self._send(step, headers, streams)
        if self._identity.is_renewed(headers, reply):
            return await self._send(step, self._identity.headers, streams)
        return reply

    async def _send(
        self, step: Send, headers: Query, streams: "list[httpx.Response]"
    ) -> Response | NoResponse:
        if self._transport is None and not step.call.is_stream:
            return await self._state.pool.exchange(step, headers)
        return await self._adapter.exchange(step, headers, streams)

    def _warn(self, step: Send, reply: Reply, last_warning: str) -> str:
        """Of a stream that nobody hears from: it asks for ever; what it was ``told`` by now."""
        if not (step.call.is_stream and isinstance(reply, NoResponse) and reply.is_permanent):
            return last_warning
        if reply.reason != last_warning and self.router.was_reached:
            _log.warning("%s: %s. Asking on", step.endpoint, reply.reason)
        return reply.reason

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, _kind: object, _error: object, _trace: object) -> None:
        await self.close()
