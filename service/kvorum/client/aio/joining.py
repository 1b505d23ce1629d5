"""Joins the calls that tasks make in one iteration of the event loop into one request.

The first call of an iteration is sent at once, so a lone call never waits. Further calls of its
kind are collected, and leave together when the iteration ends or the trip is full. If a trip has
just woken other tasks, the first call is collected too: sent singly, it would cost a log entry.
:mod:`kvorum.client.wire.trips` has the rules.
"""

import asyncio
from asyncio import Future, Task
from collections.abc import Hashable, Sequence
from contextvars import Context

from kvorum.client.aio.open_stream import OpenStream
from kvorum.client.aio.pool import ConnectionPool
from kvorum.client.request import Query, Response
from kvorum.client.wire.retry import NoResponse, Reply, Send
from kvorum.client.wire.trips import JoinPauses, kind_of, replies_in, request_for, trip_step
from kvorum.schemas.joined import CALLS_MAX


class _Trip:
    """The calls that share a request. Each has a future, which its caller may cancel."""

    def __init__(self, first: Send, default_headers: Query) -> None:
        self.first = first
        self.default_headers = default_headers
        self.requests: dict[Future[Reply], bytes] = {}
        self.task: Task[Response | NoResponse] | None = None

    def abort_if_abandoned(self) -> None:
        """Abort the request if all calls were cancelled, so that the node drops their writes."""
        if self.task is not None and all(reply.done() for reply in self.requests):
            self.task.cancel()


class Joiner:
    """Sends the attempts of one event loop through its pool, alone or together."""

    def __init__(self, pool: ConnectionPool) -> None:
        self._pool = pool
        self._loop = asyncio.get_running_loop()
        self._pauses = JoinPauses()
        self._in_progress = 0  # Only the calls that may join.
        self._woken = 0  # The calls whose trip has returned, and whose tasks have yet to run.
        self._boarding: dict[Hashable, _Trip] = {}

    async def exchange(self, step: Send, headers: Query, streams: list[OpenStream]) -> Reply:
        """Do the same as the pool's method. Return None if ``step`` has to be sent singly."""
        if not step.may_join:
            return await self._pool.exchange(step, headers, streams)
        self._in_progress += 1
        try:
            trip = self._trip_for(step, headers) if self._in_progress > 1 else None
            if trip is None or (request := request_for(step)) is None:
                return await self._pool.exchange(step, headers, streams)
            reply: Future[Reply] = self._loop.create_future()
            trip.requests[reply] = request
            if len(trip.requests) == CALLS_MAX:
                self._boarding[kind_of(step, headers)] = _Trip(step, headers)
                self._send(trip)
            try:
                return await reply
            except asyncio.CancelledError:
                trip.abort_if_abandoned()
                raise
            finally:
                self._woken -= not reply.cancelled()
        finally:
            self._in_progress -= 1

    def _trip_for(self, step: Send, headers: Query) -> _Trip | None:
        """Return the trip that a call can join, or None if the call is to leave at once."""
        kind = kind_of(step, headers)
        trip = self._boarding.get(kind)
        if trip is None and not self._pauses.is_paused(step.endpoint, self._loop.time()):
            if not self._boarding:
                self._loop.call_soon(self._send_all)
            trip = self._boarding[kind] = _Trip(step, headers)
            return trip if self._woken else None
        return trip

    def _send_all(self) -> None:
        boarding, self._boarding = self._boarding, {}
        for trip in boarding.values():
            self._send(trip)

    def _send(self, trip: _Trip) -> None:
        trip.requests = {reply: raw for reply, raw in trip.requests.items() if not reply.done()}
        if len(trip.requests) < 2:
            self._wake(trip, [None] * len(trip.requests))
            return
        step = trip_step(trip.first, list(trip.requests.values()))
        exchange = self._pool.exchange(step, trip.default_headers, [])
        # An empty context, because the trip belongs to none of its callers' traces.
        trip.task = Task(exchange, name="kvorum trip", context=Context(), eager_start=True)
        trip.task.add_done_callback(lambda task: self._deliver(trip, task))

    def _deliver(self, trip: _Trip, task: Task[Response | NoResponse]) -> None:
        trip.task = None
        try:
            outcome = task.result()
        except (asyncio.CancelledError, Exception) as error:  # noqa: BLE001  # each call retries
            outcome = NoResponse(str(error) or "the request was cancelled", was_sent=True)
        replies = replies_in(outcome, len(trip.requests), trip.first)
        if not task.cancelled():
            self._pauses.record(trip.first.endpoint, replies, self._loop.time())
        self._wake(trip, replies)

    def _wake(self, trip: _Trip, replies: Sequence[Reply]) -> None:
        for future, reply in zip(trip.requests, replies, strict=True):
            if not future.done():
                future.set_result(reply)
                self._woken += 1
