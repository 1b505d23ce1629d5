"""What calls do while this node has no leader: fail if the client asks for that, or else wait.

A call with ``hasleader: true`` metadata (Go's ``WithRequireLeader``) fails with "no leader". Any
other call runs as usual, so one that needs no quorum is served. If it fails with "no leader", which
guarantees that nothing was applied, it waits until a leader is known and runs again. A write that
was already sent to a leader fails with "request timed out" instead and is never repeated here, so
waiting cannot apply it twice. Only lease renewals, which are idempotent, are always repeated.

A unary call waits until its deadline, and a stream for as long as it is open. Two kinds of calls
give up after ``WAIT_S``, as in etcd: unary calls without a deadline, and those that the Go client
repeats by itself, because it then tries a node that may have a leader.
"""

import asyncio
import logging
from asyncio import Future, Handle, Task, Timeout
from collections import Counter, deque
from collections.abc import Awaitable, Callable
from functools import partial
from itertools import islice
from typing import Final, NamedTuple

from kvorum.errors import NoLeader, OutcomeUnknown
from kvorum.etcd.api import STREAMS, CallWrapper, failure
from kvorum.etcd.errors import EtcdError
from kvorum.net.http2.calls import (
    Call,
    CallFailed,
    Handlers,
    Metadata,
    ResponseMemory,
    Status,
    StreamCall,
    StreamHandler,
    UnaryCall,
    UnaryHandler,
)
from kvorum.net.http2.server_calls import read_timeout
from kvorum.node.api import KvService

WAIT_S: Final = 7.0
"""etcd's request timeout with its default settings."""
POLL_S: Final = 0.05
_RELEASED_PER_STEP: Final = 256
"""The waiting calls to restart per loop iteration, so that they do not delay heartbeats."""

_ENDLESS: Final = frozenset({"Watch", "LeaseKeepAlive", "Observe"})
_READS: Final = STREAMS | {"Range"}
_REPEATED_BY_GO: Final = ("Range", "Lease", "MemberList", "Authenticate")
"""The prefixes of the methods that the Go client retries after UNAVAILABLE."""
_GO_HEADER: Final = "client-api-version"
_NO_LEADER: Final = EtcdError.NO_LEADER.text

_log = logging.getLogger("kvorum.etcd")

type Prepare = Callable[[], Awaitable[None]]


class WaitLimits(NamedTuple):
    """Bounds on the calls that wait for a leader. More fail with "too many requests"."""

    reads_max: int
    writes_max: int
    bytes_max: int


def _requires_leader(call: Call) -> bool:
    metadata = call.metadata
    return "true" in (metadata.get("hasleader"), metadata.get("grpc-metadata-hasleader"))


def _method_of(call: Call) -> str:
    return call.path.rpartition("/")[2]


def _wait_s(call: Call) -> float | None:
    """Return how long a call may wait for a leader, or None if there is no limit."""
    method, timeout = _method_of(call), call.metadata.get("grpc-timeout")
    if _GO_HEADER in call.metadata and method.startswith(_REPEATED_BY_GO):
        return WAIT_S
    if timeout is not None:
        return read_timeout(timeout)
    return None if method in STREAMS else WAIT_S


class LeaderGate:
    """Fails or delays calls while there is no leader. It polls only while calls depend on it."""

    def __init__(self, node: KvService, limits: WaitLimits) -> None:
        self._node = node
        self._limits = limits
        self._waiting: dict[Future[None], None] = {}  # in order of arrival
        self._counts: Counter[bool] = Counter()  # of waiting calls, by whether they only read
        self._waiting_bytes = 0
        self._required: dict[Call, Timeout] = {}  # of the streams that require a leader
        self._tasks: set[Task[None]] = set()
        self._timer: Handle | None = None
        self._logged_term = -1

    def wrap(self, handlers: Handlers, prepare: Prepare | None = None) -> Handlers:
        """Apply the rules to ``handlers``. At revision 0, ``prepare`` runs before each call."""
        return Handlers(
            unary={path: self._unary(handler, prepare) for path, handler in handlers.unary.items()},
            stream={
                path: self._stream(handler, prepare) for path, handler in handlers.stream.items()
            },
        )

    def _should_wait(self, call: Call) -> bool:
        """Return whether a call that has just failed with "no leader" should wait for one.

        If a leader is known, this node lags or cannot reach it, and the client must use another.
        """
        return not (self._node.has_leader or _requires_leader(call))

    async def retry[Result](
        self,
        call: Call,
        attempt: Callable[[], Awaitable[Result]],
        size: Callable[[], int] = lambda: 0,
    ) -> Result:
        """Run ``attempt``, again after each election if it fails for lack of a leader.

        ``size`` returns the request bytes that are held meanwhile.
        """
        while True:
            try:
                return await attempt()
            except (CallFailed, NoLeader) as error:
                cause = error.__cause__ if isinstance(error, CallFailed) else error
                is_safe = isinstance(cause, NoLeader) or (
                    isinstance(cause, OutcomeUnknown) and _method_of(call) == "LeaseKeepAlive"
                )
                if not (is_safe and self._should_wait(call)):
                    raise
            await self._wait(call, size())

    # --- Unary calls ---------------------------------------------------------------------

    def _unary(self, handler: UnaryHandler, prepare: Prepare | None) -> UnaryHandler:
        node = self._node

        def start(call: UnaryCall, request: bytes) -> None:
            retrying = _RetryingCall(call, request, on_no_leader)
            if node.has_leader and node.revision:
                handler(retrying, request)
            elif not node.has_leader and _requires_leader(call):
                raise EtcdError.NO_LEADER.error()
            elif prepare is not None and not node.revision:
                self._spawn(retrying, prepare(), partial(handler, retrying, request))
            else:
                _run(retrying, partial(handler, retrying, request))

        def on_no_leader(call: UnaryCall, request: bytes) -> None:
            if self._should_wait(call):
                self._spawn(call, self._wait(call, len(request)), partial(start, call, request))
            else:
                call.fail(Status.UNAVAILABLE, _NO_LEADER)

        return start

    def _spawn(self, call: UnaryCall, first: Awaitable[None], then: Callable[[], None]) -> None:
        """Await ``first`` and then continue a unary call, unless its client has left."""
        has_left = False

        def leave() -> None:
            nonlocal has_left
            has_left = True
            task.cancel()

        def finish(_: object) -> None:
            self._tasks.discard(task)
            if task.cancelled() or (task.exception() is None and has_left):
                call.fail(Status.CANCELLED, "the call was cancelled")
            elif _run(call, task.result):
                _run(call, then)

        task = asyncio.ensure_future(first)
        self._tasks.add(task)
        task.add_done_callback(finish)
        call.on_end(leave)

    # --- Streams, and unary calls that run as streams ------------------------------------

    def _stream(self, handler: StreamHandler, prepare: Prepare | None) -> StreamHandler:
        # Compiled, a closure for each call would be a reference cycle.
        async def prepare_store() -> None:
            if prepare is not None and not self._node.revision:
                await prepare()

        async def attempt(replay: _ReplayingCall) -> None:
            await prepare_store()
            replay.rewind()
            await handler(replay)

        async def serve(call: StreamCall) -> None:
            if _method_of(call) == "Watch":  # it retries each of its requests separately
                await self.retry(call, prepare_store)
                await handler(call)
            else:
                replay = _ReplayingCall(call)
                await self.retry(call, partial(attempt, replay), replay.size_bytes)

        async def handle(call: StreamCall) -> None:
            if not _requires_leader(call):
                await serve(call)
            elif _method_of(call) in _ENDLESS:
                await self._while_leader(call, partial(serve, call))
            elif self._node.has_leader:
                await serve(call)  # never interrupted: "no leader" would deny a write's effect
            else:
                raise EtcdError.NO_LEADER.error()

        return handle

    async def _while_leader(self, call: Call, serve: Callable[[], Awaitable[None]]) -> None:
        """Serve a stream, and end it with "no leader" once the node has had none for a while.

        A normal election only delays a new stream, because that error ends a Go client's watches.
        """
        if self._node.is_leaderless():
            raise EtcdError.NO_LEADER.error()
        # In a local variable, the timeout would form a reference cycle with its cancelled task.
        self._required[call] = asyncio.timeout(None)
        try:
            async with self._required[call]:
                self._poll_soon()
                if not self._node.has_leader:
                    await self._wait(call, 0)
                await serve()
        except TimeoutError as error:
            if call in self._required:  # The poll removes the streams that it ends.
                raise
            raise EtcdError.NO_LEADER.error() from error
        finally:
            self._required.pop(call, None)

    # --- Waiting -------------------------------------------------------------------------

    async def _wait(self, call: Call, size_bytes: int) -> None:
        """Wait until a leader is known. Raise ``CallFailed`` at a limit or on shutdown."""
        limits, is_read = self._limits, _method_of(call) in _READS
        if (
            self._counts[is_read] >= (limits.reads_max if is_read else limits.writes_max)
            or self._waiting_bytes + size_bytes > limits.bytes_max
        ):
            raise EtcdError.TOO_MANY_REQUESTS.error()
        if self._logged_term != self._node.term and self._node.is_leaderless():
            self._logged_term = self._node.term
            _log.warning("etcd calls are waiting for a leader", extra={"method": call.path})
        released = asyncio.get_running_loop().create_future()
        self._waiting[released] = None
        self._counts[is_read] += 1
        self._waiting_bytes += size_bytes
        self._poll_soon()
        try:
            async with asyncio.timeout(_wait_s(call)):
                await released
        except TimeoutError as error:
            raise EtcdError.TIMED_OUT.error() from error
        finally:
            self._waiting.pop(released, None)
            self._counts[is_read] -= 1
            self._waiting_bytes -= size_bytes
        if self._node.readiness.is_stopping:
            raise EtcdError.STOPPED.error()

    def _poll_soon(self, delay_s: float = POLL_S) -> None:
        if self._timer is None and (self._waiting or self._required):
            self._timer = asyncio.get_running_loop().call_later(delay_s, self._poll)

    def _poll(self) -> None:
        self._timer = None
        if self._node.is_leaderless():
            for stream in self._required.values():
                stream.reschedule(asyncio.get_running_loop().time())
            self._required.clear()
        if self._waiting and (self._node.has_leader or self._node.readiness.is_stopping):
            for released in tuple(islice(self._waiting, _RELEASED_PER_STEP)):
                del self._waiting[released]
                if not released.done():
                    released.set_result(None)
            self._poll_soon(0)
        else:
            self._poll_soon(POLL_S if self._waiting else 10 * POLL_S)


def _run(call: UnaryCall, step: Callable[[], object]) -> bool:
    """Run one step of a unary call, and fail the call if it raises. Return whether it succeeded."""
    try:
        step()
    except Exception as error:  # noqa: BLE001 - reported to the client
        failed = failure(error)
        call.fail(failed.status, failed.text)
        return False
    return True


class _RetryingCall(CallWrapper[UnaryCall]):
    """A unary call that invokes ``on_no_leader`` instead of failing with "no leader"."""

    __slots__ = ("_on_no_leader", "_request", "respond")

    def __init__(self, call: UnaryCall, request: bytes, on_no_leader: UnaryHandler) -> None:
        self._call = call
        self._request = request
        self._on_no_leader = on_no_leader
        self.respond = call.respond

    @property
    def memory(self) -> ResponseMemory:
        return self._call.memory

    def set_trailers(self, metadata: Metadata) -> None:
        self._call.set_trailers(metadata)

    def fail(self, status: Status, text: str) -> None:
        if text == _NO_LEADER:
            self._on_no_leader(self._call, self._request)
        else:
            self._call.fail(status, text)


class _ReplayingCall(CallWrapper[StreamCall]):
    """A streaming call that can deliver its unfinished requests again, to a restarted handler.

    A keepalive is finished by its response. Other methods have a single request.
    """

    __slots__ = ("_again", "_is_keep_alive", "_unfinished")

    def __init__(self, call: StreamCall) -> None:
        self._call = call
        self._is_keep_alive = _method_of(call) == "LeaseKeepAlive"
        self._unfinished: deque[bytes] = deque()
        self._again: list[bytes] = []  # the last one is next

    def size_bytes(self) -> int:
        return sum(map(len, self._unfinished))

    def rewind(self) -> None:
        self._again = list(reversed(self._unfinished))

    async def receive(self) -> bytes | None:
        if self._again:
            return self._again.pop()
        request = await self._call.receive()
        if request is not None:
            self._unfinished.append(request)
        return request

    async def send(self, message: bytes) -> None:
        if self._is_keep_alive:
            self._unfinished.popleft()
        await self._call.send(message)
