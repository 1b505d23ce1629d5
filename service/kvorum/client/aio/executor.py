"""The executor, which performs the I/O for the steps that ``retry`` and ``leasing`` yield."""

import asyncio
from contextlib import AsyncExitStack, suppress
from typing import Any

from msgspec.structs import replace

from kvorum.client.aio.connections import Closable, Connections
from kvorum.client.aio.open_stream import OpenStream
from kvorum.client.aio.runtime import started
from kvorum.client.coordination.admission import Admission
from kvorum.client.coordination.clock import lease_clock
from kvorum.client.coordination.entry_owners import EntryOwners
from kvorum.client.coordination.leasing import CallStep, Flow
from kvorum.client.errors import (
    ClientClosed,
    ClientError,
    DeadlineExceeded,
    LeaseNotFound,
    Refused,
    Taken,
)
from kvorum.client.interruptions import raise_interruption, returned_value
from kvorum.client.model import Change, Duration
from kvorum.client.request import Call, Response
from kvorum.client.wire.feeds import StreamInterrupted, WatchFeed
from kvorum.client.wire.http import OnSend
from kvorum.client.wire.retry import NoResponse, Pause, Reply, Router, Send, Steps

_CLOSE_TIMEOUT_S = 2.0
"""The total time for leaving lock queues while the client closes."""

_EXIT_TIMEOUT_S = 2.0
"""How long leaving a block or stopping a recipe waits for the cluster."""


class _FlowWatch:
    """The watch of a flow, which stays open until the flow pauses or names another feed."""

    def __init__(self, executor: Executor) -> None:
        self._executor = executor
        self._feed: WatchFeed | None = None
        self._stream: OpenStream | None = None

    async def read(
        self, call: Call[Response], feed: WatchFeed, timeout_s: float
    ) -> tuple[Change, ...] | None:
        """Return the next change, no change at a heartbeat, or None if the stream has ended."""
        if self._stream is None or feed is not self._feed:
            await self.close()
            self._feed, self._stream = feed, await self._executor.open(call, timeout_s)
        with suppress(StreamInterrupted):
            while (event := await self._stream.next_event()) is not None:
                if change := feed.accept(event.event, event.data):
                    return (change,)
                if event.event == "bookmark":
                    return ()
        await self.close()
        return None

    async def close(self) -> None:
        stream, self._stream = self._stream, None
        if stream is not None:
            await self._executor.finish(stream.close)


class Executor(Connections):
    """Executes calls for a client and for the objects that it returns."""

    def reopened(self) -> Executor:
        """Return a new executor for the same cluster, for a last call after this one was closed."""
        return Executor(self._config, predecessor=self)

    @property
    def entry_owners(self) -> EntryOwners:
        """The table of which holder in this client owns each lock or election queue entry."""
        return self._state.entry_owners

    @property
    def admission(self) -> Admission:
        """The callers in this client that wait for a semaphore."""
        return self._state.admission

    @property
    def late_revocations(self) -> set[Closable]:
        """The revocations in this client that wait for the end of an outage."""
        return self._state.late_revocations

    def refresh_addresses(self) -> None:
        """Resolve the endpoints in the background now and then, in case DNS fails later."""
        self._state.pool.resolver.refresh()

    async def run[T](
        self,
        call: Call[T],
        timeout_s: Duration | None = None,
        *,
        router: Router | None = None,
        stop: asyncio.Event | None = None,
    ) -> T:
        """Execute a call with retries, and return its result.

        If ``stop`` is set, the next pause between attempts raises ``ClientClosed``.
        """
        steps = self._attempts(call, timeout_s, router or self.router)
        with self._span(call) as on_send:
            result = await self._drive(steps, stop, [], on_send)
        if call.prefers_leader:  # Other calls also succeed without a quorum.
            self.outage_log.succeeded()
        return result

    async def run_on_exit[T](self, call: Call[T]) -> T:
        """Execute a release with a short timeout, so that an outage does not delay a shutdown."""
        timeout_s = self.outage.timeout_s(min(_EXIT_TIMEOUT_S, self.limits.timeout_s))
        try:
            result = await self.run(call, timeout_s)
        except DeadlineExceeded:
            self.outage.timed_out()
            raise
        self.outage.succeeded()
        return result

    async def open(
        self,
        call: Call[Response],
        timeout_s: Duration | None,
        stop: asyncio.Event | None = None,
        router: Router | None = None,
    ) -> OpenStream:
        """Execute a streaming call with retries, and return a stream for the caller to close."""
        streams: list[OpenStream] = []
        steps = self._attempts(call, timeout_s, router or self.router)
        try:
            with self._span(call) as on_send:
                await self._drive(steps, stop, streams, on_send)
        except BaseException:
            for stream in streams:
                await self.finish(stream.close)
            raise
        for foreign in streams[:-1]:  # Opened before the client knew its cluster.
            await self.finish(foreign.close)
        return streams[-1]

    async def run_flow[T](
        self, flow: Flow[T], purpose: str = "a call", since_s: float | None = None
    ) -> T:
        """Perform the calls and pauses that the generator ``flow`` yields; return its result.

        With ``since_s``, a timeout reports the time since then on the lease clock.
        """
        watch = _FlowWatch(self)
        try:
            step = next(flow)
            while True:
                if since_s is not None and isinstance(step, CallStep):
                    step = replace(step, call=replace(step.call, waited_s=lease_clock() - since_s))
                try:
                    result = await self._run_step(step, watch)
                except ClientError as error:
                    raise_interruption(error)
                    step = flow.throw(error)
                    if not isinstance(error, LeaseNotFound | Taken):  # These replace the lease.
                        self.outage_log.failed(f"{purpose} failed", error)
                else:
                    step = flow.send(result)
        except StopIteration as end:
            value: T = returned_value(end)
            return value
        finally:
            await watch.close()

    async def _run_step(self, step: CallStep | Pause, watch: _FlowWatch) -> Any:
        if isinstance(step, Pause):
            await watch.close()
            await self.pause(step.seconds)  # If the client closes, the next call raises.
            return None
        timeout_s = min(self.limits.timeout_s, step.timeout_s)
        try:
            if step.feed is None:
                return await self.run(step.call, timeout_s)
            return await watch.read(step.call, step.feed, timeout_s)
        except Refused as error:
            if self.is_closed:  # Closing withdrew the lease or queue entry.
                raise ClientClosed("the client was closed during the call") from error
            raise

    async def run_cleanup(self, flow: Flow[None]) -> None:
        """Send the cleanup calls from ``flow`` while the client closes, with a short timeout."""
        if self._close_deadline_s is None:
            self._close_deadline_s = self.clock() + _CLOSE_TIMEOUT_S
        for undo in flow:
            assert isinstance(undo, CallStep), "cleanup flows do not pause"
            left_s = self._close_deadline_s - self.clock()
            steps = self._attempts(undo.call, left_s, self.router)
            reply: Reply = None
            try:
                while isinstance(step := steps.send(reply), Send):
                    reply = await self._exchange(step, [])
            except StopIteration as end:
                raise_interruption(end)
            except (ClientError, RuntimeError) as error:  # The latter is from a concurrent close.
                raise_interruption(error)
                return

    async def _drive[T](
        self,
        steps: Steps[T],
        stop: asyncio.Event | None,
        streams: list[OpenStream],
        on_send: OnSend,
    ) -> T:
        self.check_open()
        state = self._state
        reply: Reply = None
        last_warning = ""

        def is_over() -> bool:
            return self.is_closed or state.is_closed

        try:
            while True:
                step = steps.send(reply)
                reply = None
                if is_over():
                    steps.throw(ClientClosed("the client was closed during the call"))
                elif isinstance(step, Send):
                    on_send(step.endpoint)
                    try:
                        reply = await self._exchange(step, streams)
                    except RuntimeError as error:
                        if not is_over():
                            raise
                        raise_interruption(error)  # A signal handler may have closed the client.
                        reply = NoResponse(str(error), was_sent=True)
                    last_warning = self._warn(step, reply, last_warning)
                elif await self.pause(step.seconds, stop):
                    steps.throw(ClientClosed("the client was closed before the call was retried"))
        except StopIteration as end:
            value: T = returned_value(end)
            return value

    async def _exchange(self, step: Send, streams: list[OpenStream]) -> Reply:
        """Send one HTTP request, and resend it at once after a 401 if the token was renewed.

        A stream is appended to ``streams`` and left open.
        """
        identity = self._config.identity
        sender = self._state.sender if self._config.transport is None else self._adapter
        headers = identity.current_headers()
        reply = await sender.exchange(step, headers, streams)
        if not isinstance(reply, Response):
            return reply
        if reply.status == 401 and identity.is_renewed(headers):
            return await sender.exchange(step, identity.headers, streams)
        identity.check_expiry(headers, reply)
        return reply

    async def close(self) -> None:
        """Stop the started recipes, then close all connections and abort calls in progress."""
        await self._run_closing(self._close)

    async def _close(self) -> None:
        async with AsyncExitStack() as steps:  # The last runs first, and an error skips none.
            steps.push_async_callback(self._stop_recipes)  # Those that have started meanwhile.
            steps.push_async_callback(self._close_connections)
            steps.push_async_callback(self._stop_recipes)

    async def _stop_recipes(self) -> None:
        since_s = lease_clock()
        async with AsyncExitStack() as stops:
            for runner in tuple(started):
                if runner.is_running_for(self):
                    stops.push_async_callback(runner.stop, since_s)
                    runner.interrupt()


class Namespace:
    """A group of the client's operations, such as ``client.leases``."""

    def __init__(self, executor: Executor) -> None:
        self._executor = executor
        self._run = executor.run
