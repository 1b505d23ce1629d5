"""The simulated etcd port: gRPC calls from clients to a node's real handlers, without HTTP/2.

Messages cross it in their protobuf encoding and in order. As on the real port, a call that its
client abandons is cancelled on the node, and a call ends when the node's process exits.
"""

import asyncio
from collections.abc import Callable, Mapping
from contextlib import closing
from contextvars import copy_context
from random import Random
from typing import Any

from google.protobuf.message import Message

from kvorum.etcd.api import METHODS
from kvorum.etcd.errors import EtcdError
from kvorum.etcd.leader import WaitLimits
from kvorum.etcd.server import services
from kvorum.etcd.txn import RequestLimits
from kvorum.mvcc.format_level import BEGIN_LEVEL
from kvorum.net.http2.calls import CallFailed, Handlers, Metadata, Status
from tests.simulator.history import WrongAnswer
from tests.simulator.sim_clients import Line
from tests.simulator.sim_cluster import SimulatedCluster
from tests.simulator.sim_node import RunningNode
from tests.simulator.sim_users import Warden

TIMEOUT_S = 2.5
_UNEXPECTED = (Status.INTERNAL, Status.UNIMPLEMENTED)


def is_definite(failure: CallFailed) -> bool:
    """Return whether an error tells an etcd client that its write was not applied."""
    is_open = failure.status in (Status.UNAVAILABLE, Status.DEADLINE_EXCEEDED, Status.CANCELLED)
    return not is_open or failure.text == EtcdError.NO_LEADER.text


class _Memory:
    building_bytes = waiting_bytes = 0
    can_stall = False


class _ServerCall:
    """The node's end of a call. It implements both ``UnaryCall`` and ``StreamCall``."""

    peer = "client:1"
    is_tls = False
    certificate = None

    def __init__(
        self, path: str, metadata: Mapping[str, str], reply: Callable[[bytes | CallFailed], None]
    ) -> None:
        self.path = path
        self.metadata = metadata
        self.memory = _Memory()
        self.requests = asyncio.Queue[bytes]()
        self._reply = reply
        self._on_end: list[Callable[[], object]] = []
        self._is_over = False

    def on_end(self, ended: Callable[[], object]) -> None:
        if self._is_over:
            ended()
        else:
            self._on_end.append(ended)

    def set_trailers(self, _metadata: Metadata) -> None:
        """Do nothing, because no caller reads the trailers."""

    def respond(self, message: bytes) -> None:
        self._end(message)

    def fail(self, status: Status, text: str) -> None:
        self._end(CallFailed(status, text))

    async def receive(self) -> bytes | None:
        return await self.requests.get()

    async def send(self, message: bytes) -> None:
        self._reply(message)

    def cancel(self) -> None:
        if not self._is_over:
            self._is_over = True
            for ended in self._on_end:
                ended()

    def _end(self, result: bytes | CallFailed) -> None:
        if not self._is_over:
            self._is_over = True
            self._reply(result)

    def serve(self, handlers: Handlers, first: bytes) -> None:
        """Pass the call to its handler, as the HTTP/2 server does when the request has arrived."""
        if self.path in handlers.unary:
            try:
                handlers.unary[self.path](self, first)
            except CallFailed as failure:
                self._end(failure)
            return
        self.requests.put_nowait(first)
        task = asyncio.ensure_future(handlers.stream[self.path](self))
        task.add_done_callback(self._on_handler_done)
        self.on_end(task.cancel)

    def _on_handler_done(self, task: asyncio.Task[None]) -> None:
        try:
            if not task.cancelled():
                task.result()  # Any other exception fails the seed.
        except CallFailed as failure:
            self._end(failure)
        else:
            self.fail(Status.OK, "the stream has ended")


class Stream:
    """The client's end of a call. Close it, so that the node stops serving it."""

    def __init__(
        self,
        node: RunningNode,
        handlers: Callable[[], Handlers],
        method: str,
        metadata: Mapping[str, str],
        *,
        delay_s: float,
        held_s: float,
    ) -> None:
        self._loop = asyncio.get_running_loop()
        self._context = copy_context()
        self._node = node
        self._handlers = handlers
        self._method = METHODS[method]
        self._delay_s = delay_s
        self._held_until_s = self._loop.time() + held_s
        self._responses = asyncio.Queue[bytes | CallFailed]()
        self._call = _ServerCall(self._method.path, metadata, self._reply)
        self._is_started = False
        node.when_gone(lambda: self._reply(CallFailed(Status.UNAVAILABLE, "connection lost")))

    def send(self, request: Message) -> None:
        data = request.SerializeToString()
        if self._is_started:
            self._deliver(lambda: self._call.requests.put_nowait(data))
        else:
            self._deliver(lambda: self._call.serve(self._handlers(), data))
        self._is_started = True

    async def receive(self, timeout_s: float = TIMEOUT_S) -> Any:
        """Return the next response. Raises ``CallFailed`` on an error, a timeout or the end."""
        try:
            async with asyncio.timeout(timeout_s):
                response = await self._responses.get()
        except TimeoutError:
            raise CallFailed(Status.DEADLINE_EXCEEDED, "no response") from None
        if isinstance(response, bytes):
            return self._method.response.FromString(response)
        if response.status in _UNEXPECTED:
            raise WrongAnswer(f"{self._method.path} on {self._node.id} failed: {response}")
        raise response

    def close(self) -> None:
        self._deliver(self._call.cancel)

    def _deliver(self, arrive: Callable[[], None]) -> None:
        at_s = max(self._loop.time(), self._held_until_s) + self._delay_s
        self._loop.call_at(at_s, arrive, context=self._node.gate.context)

    def _reply(self, response: bytes | CallFailed) -> None:
        put = self._responses.put_nowait
        self._loop.call_later(self._delay_s, put, response, context=self._context)


class EtcdPort:
    """Opens calls to the etcd handlers of random nodes, as ``root`` if there are users."""

    def __init__(self, cluster: SimulatedCluster, line: Line, random: Random) -> None:
        self._cluster = cluster
        self._line = line
        self._random = random
        self._handlers: dict[RunningNode, Handlers] = {}

    def open(self, method: str, node: RunningNode | None = None) -> Stream:
        """Open a call to a method of ``METHODS``. Raises ``CallFailed`` if no node is running."""
        cluster, random = self._cluster, self._random
        if not cluster.running:
            raise EtcdError.NO_LEADER.error()
        served_by = node or random.choice(cluster.running)
        if not served_by.machine.revision and served_by.machine.level < BEGIN_LEVEL:
            # The call would create the first revision. Only `Upgrade` serves below its level.
            raise EtcdError.NO_LEADER.error()
        metadata = {"hasleader": "true"} if random.random() < 0.3 else {}
        for user in cluster.users:
            if isinstance(user, Warden) and user.root_token:
                metadata["token"] = user.root_token.decode()
        return Stream(
            served_by,
            lambda: self._handlers_of(served_by),
            method,
            metadata,
            delay_s=random.uniform(*cluster.options.clients.delay_s),
            held_s=self._line.held_s(TIMEOUT_S),
        )

    async def call(self, method: str, request: Message, node: RunningNode | None = None) -> Any:
        """Make a unary call and return its response. Raises ``CallFailed``."""
        with closing(self.open(method, node)) as stream:
            stream.send(request)
            return await stream.receive()

    def _handlers_of(self, node: RunningNode) -> Handlers:
        if node not in self._handlers:
            options = node.member.options
            self._handlers[node] = services(
                node.guard,
                cluster_id=options.cluster_id,
                member=node.id,
                etcd_address_of=node.machine.etcd_address_of,
                progress_s=1.0,
                ttl_s_min=1,
                wait_limits=WaitLimits(
                    options.pending_reads_max, options.pending_writes_max, options.pending_bytes_max
                ),
                limits=RequestLimits(),
            )
        return self._handlers[node]
