"""Joins the calls that several threads make at the same moment into one request.

While many calls are in progress, a thread that has one to send first lets the other runnable
threads run. Their calls of the same kind join its group, and they wait while it does the I/O.
:mod:`kvorum.client.wire.join_rules` has the rules.
"""

import threading
import time
from collections.abc import Hashable

from kvorum.client.request import Query
from kvorum.client.sync.open_stream import OpenStream
from kvorum.client.sync.pool import ConnectionPool
from kvorum.client.wire.join_rules import JoinPauses, joined_step, kind_of, replies_in, request_for
from kvorum.client.wire.retry import NoResponse, Reply, Send
from kvorum.schemas.joined import CALLS_MAX

IN_PROGRESS_MIN = 4
"""With fewer calls in progress, including the new one, joining is too rare to be worth a yield."""

_INTERRUPTED = NoResponse("the thread that sent the request was interrupted", was_sent=True)


def _let_others_run() -> None:
    time.sleep(0)  # noqa: TID251  # It only passes the interpreter's lock on.


class _Group:
    """The calls that share a request. The thread of the first one sends it."""

    def __init__(self, request: bytes) -> None:
        self.requests = [request]
        self.replies: list[Reply] = []
        self.waiters: list[threading.Lock] = []  # Each is held until the replies are there.


class Joiner:
    """Sends the attempts of one process through its pool, alone or together. Thread-safe."""

    def __init__(self, pool: ConnectionPool) -> None:
        self._pool = pool
        self._pauses = JoinPauses()
        self._callers: set[int] = set()  # The threads that have a call in progress which may join.
        self._collecting: dict[Hashable, _Group] = {}
        self._lock = threading.Lock()

    def exchange(self, step: Send, headers: Query, streams: list[OpenStream]) -> Reply:
        """Send an attempt, joined if possible. Return None if it has to be sent again singly."""
        caller = threading.get_ident()
        is_nested = caller in self._callers  # A finalizer would wait for its own thread.
        if not step.may_join or is_nested:
            return self._pool.exchange(step, headers, streams)
        self._callers.add(caller)
        try:
            if (
                len(self._callers) < IN_PROGRESS_MIN
                or self._pauses.is_paused(step.endpoint, time.monotonic())
                or (request := request_for(step)) is None
            ):
                return self._pool.exchange(step, headers, streams)
            return self._join(step, headers, request)
        finally:
            self._callers.discard(caller)

    def _join(self, step: Send, headers: Query, request: bytes) -> Reply:
        kind, done = kind_of(step, headers), threading.Lock()
        done.acquire()
        with self._lock:
            group = self._collecting.get(kind)
            if group is None or len(group.requests) == CALLS_MAX:
                group, position = _Group(request), 0
                self._collecting[kind] = group
            else:
                position = len(group.requests)
                group.requests.append(request)
                group.waiters.append(done)
        if position:
            done.acquire()
        else:
            self._lead(group, kind, step, headers)
        return group.replies[position] if group.replies else _INTERRUPTED

    def _lead(self, group: _Group, kind: Hashable, step: Send, headers: Query) -> None:
        try:
            try:
                _let_others_run()
            finally:
                with self._lock:
                    if self._collecting.get(kind) is group:
                        del self._collecting[kind]
            group.replies = self._send(group.requests, step, headers)
        finally:
            for done in group.waiters:
                done.release()

    def _send(self, requests: list[bytes], first: Send, headers: Query) -> list[Reply]:
        if len(requests) == 1:
            return [self._pool.exchange(first, headers, [])]
        outcome = self._pool.exchange(joined_step(first, requests), headers, [])
        replies = replies_in(outcome, len(requests), first)
        self._pauses.record(first.endpoint, replies, time.monotonic())
        return replies
