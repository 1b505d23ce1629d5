"""Joins the calls that tasks make in one iteration of the event loop into one request.

The first call of an iteration is sent at once, so a lone call never waits. Further calls of its
kind are collected in a group, which is sent when the iteration ends or the group is full. If a
response has just woken other tasks, the first call is collected too: sent singly, it would cost a
log entry. For the same reason, while many joined calls of its kind are in flight, it waits briefly
for their response, and for the calls that follow it. :mod:`kvorum.client.wire.join_rules` has the
rules.
"""

import asyncio
from asyncio import Future, Task
from collections import Counter
from collections.abc import Hashable, Sequence
from contextvars import Context

from kvorum.client.aio.open_stream import OpenStream
from kvorum.client.aio.pool import ConnectionPool
from kvorum.client.request import Query, Response
from kvorum.client.wire.join_rules import JoinPauses, joined_step, kind_of, replies_in, request_for
from kvorum.client.wire.retry import NoResponse, Reply, Send
from kvorum.schemas.joined import CALLS_MAX

IN_FLIGHT_MIN = 16
"""With fewer joined calls in flight, the client is not busy enough to delay a new one."""
WAIT_S_MAX = 0.002
"""How long such a call waits for their response."""


class _Group:
    """The calls that share a request. Each has a future, which its caller may cancel."""

    def __init__(self, kind: Hashable, first: Send, default_headers: Query) -> None:
        self.kind = kind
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
        self._woken = 0  # The calls whose reply has arrived, and whose tasks have yet to run.
        self._in_flight: Counter[Hashable] = Counter()  # The joined calls of each kind.
        self._collecting: dict[Hashable, _Group] = {}

    async def exchange(self, step: Send, headers: Query, streams: list[OpenStream]) -> Reply:
        """Send an attempt, joined if possible. Return None if it has to be sent again singly."""
        if not step.may_join:
            return await self._pool.exchange(step, headers, streams)
        self._in_progress += 1
        try:
            group = self._group_for(step, headers) if self._in_progress > 1 else None
            if group is None or (request := request_for(step)) is None:
                return await self._pool.exchange(step, headers, streams)
            reply: Future[Reply] = self._loop.create_future()
            group.requests[reply] = request
            if len(group.requests) == CALLS_MAX:
                self._collecting[group.kind] = _Group(group.kind, step, headers)
                self._send(group)
            try:
                return await reply
            except asyncio.CancelledError:
                group.abort_if_abandoned()
                raise
            finally:
                self._woken -= not reply.cancelled()
        finally:
            self._in_progress -= 1

    def _group_for(self, step: Send, headers: Query) -> _Group | None:
        """Return the group that a call can join, or None if the call is to be sent at once."""
        kind = kind_of(step, headers)
        group = self._collecting.get(kind)
        if group is not None or self._pauses.is_paused(step.endpoint, self._loop.time()):
            return group
        group = self._collecting[kind] = _Group(kind, step, headers)
        if not self._woken and self._in_flight[kind] >= IN_FLIGHT_MIN:
            self._loop.call_later(WAIT_S_MAX, self._send_collected, kind)
            return group
        self._loop.call_soon(self._send_collected, kind)
        return group if self._woken else None

    def _send_collected(self, kind: Hashable) -> None:
        if (group := self._collecting.pop(kind, None)) is not None:
            self._send(group)

    def _send(self, group: _Group) -> None:
        group.requests = {reply: raw for reply, raw in group.requests.items() if not reply.done()}
        if len(group.requests) < 2:
            self._wake(group, [None] * len(group.requests))
            return
        self._in_flight[group.kind] += len(group.requests)
        step = joined_step(group.first, list(group.requests.values()))
        exchange = self._pool.exchange(step, group.default_headers, [])
        # An empty context, because the request belongs to none of its callers' traces.
        group.task = Task(exchange, name="kvorum joined", context=Context(), eager_start=True)
        group.task.add_done_callback(lambda task: self._deliver(group, task))

    def _deliver(self, group: _Group, task: Task[Response | NoResponse]) -> None:
        group.task = None
        self._in_flight -= Counter({group.kind: len(group.requests)})  # This drops a count of 0.
        try:
            outcome = task.result()
        except (asyncio.CancelledError, Exception) as error:  # noqa: BLE001  # each call retries
            outcome = NoResponse(str(error) or "the request was cancelled", was_sent=True)
        replies = replies_in(outcome, len(group.requests), group.first)
        if not task.cancelled():
            self._pauses.record(group.first.endpoint, replies, self._loop.time())
        self._wake(group, replies)
        if group.kind in self._collecting:  # This runs after the woken tasks.
            self._loop.call_soon(self._send_collected, group.kind)

    def _wake(self, group: _Group, replies: Sequence[Reply]) -> None:
        for future, reply in zip(group.requests, replies, strict=True):
            if not future.done():
                future.set_result(reply)
                self._woken += 1
