"""The gRPC server on the peer port: the receiving side of the transport.

It serves peer streams, the unary Raft calls, client watches, health (``grpc.health.v1``) and
reflection. Connections that do not start with a peer stream go to grpcio; see ``grpcio_bridge``.

The health status of ``""`` is SERVING while the process is up. The named services are SERVING while
the node is ready. All are NOT_SERVING during shutdown.
"""

import asyncio
import time
from collections.abc import Callable, Coroutine, Mapping, Sequence
from functools import partial
from typing import Any, Final, NoReturn, Protocol

import grpc
from grpc import aio
from grpc_health.v1 import health, health_pb2, health_pb2_grpc
from grpc_reflection.v1alpha import reflection
from msgspec import Struct, field
from msgspec.structs import replace

from kvorum.net.http2.calls import CallFailed, Handlers, Status, StreamCall, StreamHandler, host_of
from kvorum.net.http2.server import RejectingProtocol, Server
from kvorum.net.http2.server_calls import StreamServerCall
from kvorum.net.listen import bind
from kvorum.net.tls.peer_certificate import PeerCertificate
from kvorum.raft.membership import address_of
from kvorum.raft.messages import AppendEntries, AppendResponse, Message, RequestVote, VoteResponse
from kvorum.raft.types import NodeId
from kvorum.telemetry.metrics.raft import PeerMetrics
from kvorum.telemetry.metrics.requests import GrpcMetrics
from kvorum.telemetry.spans import FrameTraces
from kvorum.transport.codec import (
    MalformedMessage,
    decode_append_request,
    decode_batch,
    decode_vote_request,
    encode_vote_response,
    fill_append_response,
    shown,
)
from kvorum.transport.connections import PeerConnector, fallback_address
from kvorum.transport.grpcio_bridge import CODES, CallCounter, Context, Handler, Relays, metadata_of
from kvorum.transport.handshake import Handshake
from kvorum.transport.hello import (
    STREAM_METHOD,
    Hello,
    PeerAuthenticator,
    Rejection,
    RejectionKind,
    decode_hello,
    encode_reply,
)
from kvorum.transport.links import RepeatedWarnings
from kvorum.transport.options import (
    TransportOptions,
    keepalive_config,
    server_arguments,
    stream_limits,
)
from kvorum.transport.pb import raft_pb2 as pb
from kvorum.transport.watch import WATCH_SERVICE, WatchService

# --- Peer streams ---------------------------------------------------------------------------------

type Deliver = Callable[[Sequence[Message]], None]
"""Receives the messages of one frame on the event loop. It must not block or raise."""

MALFORMED = "malformed"
_REPORTED_ELSEWHERE: Final = (
    RejectionKind.NOT_READY,  # by the caller, if it persists
    RejectionKind.SECOND_PROCESS,  # as a duplicate, if it persists
    RejectionKind.QUARANTINED,  # when the quarantine began
)
MEMBER_LIST_AGE_S_MAX: Final = 10.0
"""How old a caller's member list may get while this node has no leader."""


class PeerCall(Protocol):
    """An incoming peer stream, served by either ``kvorum.net.http2`` or grpcio."""

    @property
    def peer(self) -> str:
        """The ``host:port`` that the connection comes from."""

    @property
    def certificate(self) -> PeerCertificate | None:
        """The caller's TLS certificate, if it presented one."""

    @property
    def metadata(self) -> Mapping[str, str]: ...

    async def receive(self) -> bytes | None:
        """Return the next message, or None at the end of the stream."""

    async def receive_all(self, take: Callable[[bytes], None]) -> None:
        """Call ``take`` with each message until the stream ends. Its exceptions propagate."""

    async def send(self, message: bytes) -> None: ...

    def fail(self, status: Status, text: str) -> None:
        """End the call with an error from outside its handler, which is cancelled."""


class _Caller(Struct, eq=False):
    """An accepted stream, compared by identity. ``cut`` is set once this node aborts it."""

    hello: Hello
    call: PeerCall
    address: str
    member: NodeId
    cut: bool = False
    since_s: float = field(default_factory=time.monotonic)


class IncomingStreams:
    """The handler of ``RaftService.Stream``: it checks each caller and delivers its messages."""

    def __init__(
        self,
        *,
        handshake: Handshake,
        deliver: Deliver,
        observer: PeerMetrics,
        warnings: RepeatedWarnings,
        on_caller: Callable[[NodeId, str, str], None],
        linked_to: Callable[[NodeId], int],
        member_hosts: Callable[[], dict[str, str]],
        authenticator: PeerAuthenticator,
        traces: FrameTraces | None = None,
    ) -> None:
        """Create the handler of incoming peer streams, which passes Raft messages to ``deliver``.

        ``on_caller`` receives each accepted member, its verified IP address or "", and the address
        to dial if the one in the membership fails. ``linked_to`` returns the incarnation that the
        outgoing link to a member has reached, or 0.
        ``member_hosts`` returns the IP addresses that are passed on to accepted callers.
        """
        self._handshake = handshake
        self._options = handshake.options
        self._known = handshake.known
        self._deliver = deliver
        self._observer = observer
        self._warnings = warnings
        self._on_caller = on_caller
        self._linked_to = linked_to
        self._member_hosts = member_hosts
        self._authenticator = authenticator
        self._traces = traces
        self._self = handshake.options.member_id
        self._callers: dict[str, _Caller] = {}  # the newest stream of each address

    @property
    def unknown_peers(self) -> tuple[NodeId, ...]:
        """The connected peers that are not in this node's membership, which may be out of date."""
        connected = (caller.member for caller in self._callers.values() if not caller.cut)
        return tuple(member for member in connected if not self._known.knows(member))

    def review(self) -> None:
        """Abort the streams of callers that would no longer pass the handshake."""
        for caller in self._callers.values():
            linked_to = self._linked_to(caller.member)
            rejection = None if caller.cut else self._handshake.recheck(caller.hello, linked_to)
            if rejection is not None:
                caller.cut = True
                caller.call.fail(Status.PERMISSION_DENIED, rejection.text)

    async def stream(self, call: PeerCall) -> None:
        """Serve a peer's stream until it ends. Raises CallFailed."""
        try:
            await self._receive(call)
        except MalformedMessage as error:
            self._observer.rejected(MALFORMED)
            text = f"aborted a malformed stream from {call.peer}: {error}"
            self._warnings.warn(MALFORMED, text, repeat_if_changed=False)
            raise CallFailed(Status.INVALID_ARGUMENT, str(error)) from error

    async def _receive(self, call: PeerCall) -> None:
        hello = await self._admit(call)
        if hello is None:
            return
        caller = _Caller(hello, call, hello.sender_address, hello.member)
        self._callers[caller.address] = caller
        self._handshake.accept(hello)
        source = host_of(call.peer)
        hint = hello.direct_host if hello.direct_host == source else ""  # no proxy or NAT
        self._on_caller(caller.member, hint, fallback_address(hello, source))
        try:
            await call.receive_all(partial(self._take, caller))
        finally:
            if self._callers.get(caller.address) is caller:
                del self._callers[caller.address]

    async def _admit(self, call: PeerCall) -> Hello | None:
        """Perform the handshake with a calling peer. Return its hello, or None if it is rejected.

        Raises MalformedMessage.
        """
        try:
            async with asyncio.timeout(self._options.handshake_timeout_ms / 1000):
                raw = await call.receive()
        except TimeoutError:
            raise MalformedMessage("no hello in time") from None
        if raw is None:
            return None
        hello = decode_hello(raw)
        rejection = self._authenticator.check(call.certificate, call.metadata, hello.sender_address)
        authenticated = hello if rejection is None else None
        rejection = rejection or self._check(hello, call)
        reply = self._handshake.reply(rejection, authenticated)
        if rejection is None:
            self._handshake.names.learn(hello.member, hello.node_id)
            reply = replace(reply, member_hosts=self._member_hosts())
        else:
            self._log_rejection(hello, rejection)
        try:
            await call.send(encode_reply(reply))
        finally:  # the caller may have disconnected
            if rejection is not None:
                self._handshake.take_id(hello, rejection)
        return hello if rejection is None else None

    def _check(self, hello: Hello, call: PeerCall) -> Rejection | None:
        authenticator, own = self._authenticator, self._options.self_address
        there = self._callers.get(hello.sender_address)
        streaming_as = there.hello.node_id if there else None
        is_proven = authenticator.verifies_node(call.certificate, own)
        if not is_proven and not self._is_listed(hello.sender_address):
            self._refresh_member_lists()
            return self._handshake.check_unverified_caller(hello, streaming_as=streaming_as)
        rejection = self._handshake.check_caller(
            hello,
            streaming_as=streaming_as,
            linked_to=self._linked_to(hello.member),
            is_anonymous=authenticator.is_anonymous(call.certificate, call.metadata, own),
        )
        if rejection is not None or self._known.knows(hello.member):
            return rejection
        if there or len(self.unknown_peers) < self._options.guests_max:
            return None
        return Rejection(
            RejectionKind.TOO_MANY_GUESTS,
            f"{self._options.node_id} is already connected to {self._options.guests_max} nodes "
            "whose membership it cannot confirm; try again when it has caught up",
        )

    def _is_listed(self, address: str) -> bool:
        """Return whether the log, OTHER_NODES or a connected peer lists a member at ``address``."""
        named = [*self._options.other_nodes, *self._known.peers]
        for caller in self._callers.values():
            named += () if caller.cut else caller.hello.members
        return address in {address_of(NodeId(member)) for member in named}

    def _refresh_member_lists(self) -> None:
        """While there is no leader, abort old peer streams so that they repeat the handshake.

        The handshake brings a current member list, which may include the new leader.
        """
        if self._handshake.own_node.leaderless_s() < MEMBER_LIST_AGE_S_MAX:
            return
        for caller in self._callers.values():
            if not caller.cut and time.monotonic() - caller.since_s > MEMBER_LIST_AGE_S_MAX:
                caller.cut = True
                caller.call.fail(Status.ABORTED, "reconnect with a current member list")

    def _take(self, caller: _Caller, raw: bytes) -> None:
        """Decode one frame and deliver its Raft messages. Raises MalformedMessage or CallFailed."""
        if self._callers.get(caller.address) is not caller:
            raise CallFailed(
                Status.ABORTED,
                f"{caller.address} ({caller.hello.node_id}) opened another stream; if this "
                "repeats, two processes run with its address and id",
            )
        if self._known.exclusion:
            raise CallFailed(Status.PERMISSION_DENIED, self._known.exclusion)
        messages = decode_batch(raw, caller.member, self._self, self._traces)
        self._deliver(messages)
        self._observer.received(caller.member, len(messages), len(raw))

    def _log_rejection(self, hello: Hello, rejection: Rejection) -> None:
        self._observer.rejected(rejection.kind)
        if rejection.kind in _REPORTED_ELSEWHERE:
            return
        if rejection.is_joining and not self._warnings.lasting.is_long(hello.sender_address):
            return
        known = self._known.at(hello.sender_address)
        text = f"refused a peer: {rejection.text}"
        self._warnings.warn((rejection.kind, known), text, repeat_if_changed=False)


# --- Unary calls ----------------------------------------------------------------------------------

CLUSTER_ID_METADATA = "kvorum-cluster-id"

type Request = RequestVote | AppendEntries
type Response = VoteResponse | AppendResponse
type Decode = Callable[[bytes, NodeId], Request]
type _Key = tuple[NodeId, type[Response], bool]


class UnaryCalls:
    """The unary calls that are waiting for a response from the Raft core, oldest first.

    The core responds by sending a message, as it does for streams. ``Transport.send`` offers each
    message here first. If a call from that member is waiting for that type of message, the message
    becomes its response and is not sent on the stream.
    """

    def __init__(self, calls_max: int) -> None:
        self._calls_max = calls_max
        self.waiting: dict[asyncio.Future[Response], _Key] = {}

    def expect(self, request: Request) -> asyncio.Future[Response] | None:
        """Register a unary Raft RPC, and return a future of its response, or None if too many wait.

        The caller must pass the future to :meth:`forget` afterwards.
        """
        if len(self.waiting) >= self._calls_max:
            return None
        response: asyncio.Future[Response] = asyncio.get_running_loop().create_future()
        if isinstance(request, RequestVote):
            self.waiting[response] = request.sender, VoteResponse, request.pre
        else:
            self.waiting[response] = request.sender, AppendResponse, False
        return response

    def forget(self, response: asyncio.Future[Response]) -> None:
        """Unregister a call that has completed or was abandoned."""
        del self.waiting[response]

    def resolve(self, message: Message) -> bool:
        """Respond with ``message`` to the oldest call that awaits it. Return whether one does."""
        if not isinstance(message, VoteResponse | AppendResponse):
            return False
        pre = isinstance(message, VoteResponse) and message.pre
        key = message.to, type(message), pre
        for response, awaited in self.waiting.items():
            if awaited == key and not response.done():
                response.set_result(message)
                return True
        return False


class UnaryService:
    """The handlers of ``RequestForVote`` and ``AppendEntries``, which take and return raw bytes."""

    def __init__(
        self,
        handshake: Handshake,
        calls: UnaryCalls,
        deliver: Deliver,
        *,
        observer: PeerMetrics,
        authenticator: PeerAuthenticator,
        certificate_of: Callable[[str], PeerCertificate | None],
    ) -> None:
        self._handshake = handshake
        self._calls = calls
        self._deliver = deliver
        self._observer = observer
        self._authenticator = authenticator
        self._certificate_of = certificate_of  # by grpcio's peer name

    async def request_for_vote(self, raw: bytes, context: Context) -> bytes:
        response = await self._respond(decode_vote_request, raw, context)
        assert isinstance(response, VoteResponse), "the registry pairs by type"
        return encode_vote_response(response).SerializeToString()

    async def append_entries(self, raw: bytes, context: Context) -> bytes:
        response = await self._respond(decode_append_request, raw, context)
        assert isinstance(response, AppendResponse), "the registry pairs by type"
        wire = pb.AppendEntriesResponse()
        fill_append_response(wire, response)
        return wire.SerializeToString()

    async def _respond(self, decode: Decode, raw: bytes, context: Context) -> Response:
        ours = self._handshake.options.cluster_id
        if (theirs := metadata_of(context).get(CLUSTER_ID_METADATA)) != ours:
            found = "is missing" if theirs is None else f"is {shown(theirs)}"
            text = f"metadata {CLUSTER_ID_METADATA} {found}; this node belongs to cluster {ours}"
            code = grpc.StatusCode.FAILED_PRECONDITION
            await self._reject(context, code, RejectionKind.OTHER_CLUSTER, text)
        try:
            request = decode(raw, self._handshake.options.member_id)
        except MalformedMessage as error:
            await self._reject(context, grpc.StatusCode.INVALID_ARGUMENT, MALFORMED, str(error))
        rejection = self._check(request.sender, context)
        if rejection is not None:
            code = grpc.StatusCode.PERMISSION_DENIED
            await self._reject(context, code, rejection.kind, rejection.text)
        response = self._calls.expect(request)
        if response is None:
            await context.abort(
                grpc.StatusCode.RESOURCE_EXHAUSTED, "too many pending unary calls; try again later"
            )
        try:
            self._deliver((request,))
            async with asyncio.timeout(self._timeout_s(context)):
                return await response
        except TimeoutError:
            await context.abort(
                grpc.StatusCode.DEADLINE_EXCEEDED,
                "this node did not respond in time: it is overloaded, or it ignored the request "
                "because it has a leader",
            )
        finally:
            self._calls.forget(response)

    def _timeout_s(self, context: Context) -> float:
        """Return a timeout below the caller's deadline, so that the caller sees our error."""
        remaining_s: float | None = context.time_remaining()
        limit_s = self._handshake.options.unary_timeout_ms / 1000
        return limit_s if remaining_s is None else min(limit_s, remaining_s * 0.9)

    def _check(self, sender: NodeId, context: Context) -> Rejection | None:
        known, certificate = self._handshake.known, self._certificate_of(context.peer())
        rejection = self._authenticator.check(certificate, metadata_of(context), address_of(sender))
        if rejection is not None:
            return rejection
        if known.exclusion:
            return Rejection(RejectionKind.DISOWNED, known.exclusion)
        if reason := self._handshake.own_node.quarantine():
            return Rejection(RejectionKind.QUARANTINED, reason)
        if sender in known.peers:
            return None
        text = f"{shown(sender)} is not one of this node's peers ({', '.join(known.peers)})"
        return Rejection(RejectionKind.NOT_A_MEMBER, text)

    async def _reject(
        self, context: Context, code: grpc.StatusCode, kind: str, text: str
    ) -> NoReturn:
        self._observer.rejected(kind)
        await context.abort(code, text)


# --- Peer streams through grpcio ------------------------------------------------------------------


class GrpcioCall:
    """A :class:`PeerCall` served by grpcio.

    A stream arrives there if its connection began with another call, such as reflection.
    """

    def __init__(self, context: Context, relays: Relays) -> None:
        peer = context.peer()
        self.peer = relays.address_of(peer)
        self.certificate = relays.certificate_of(peer)
        self.metadata = metadata_of(context)
        self.failure: CallFailed | None = None
        self._context = context
        self._task = asyncio.current_task()

    async def receive(self) -> bytes | None:
        raw: object = await self._context.read()
        return raw if isinstance(raw, bytes) else None

    async def receive_all(self, take: Callable[[bytes], None]) -> None:
        while (raw := await self.receive()) is not None:
            take(raw)

    async def send(self, message: bytes) -> None:
        await self._context.write(message)

    def fail(self, status: Status, text: str) -> None:
        assert self._task is not None, "grpcio runs a handler in a task"
        self.failure = CallFailed(status, text)
        self._task.cancel()


def for_grpcio(
    serve: Callable[[PeerCall], Coroutine[Any, Any, None]], relays: Relays
) -> Callable[[object, Context], Coroutine[Any, Any, None]]:
    """Adapt the stream handler ``serve`` to grpcio's handler interface."""

    async def handle(_requests: object, context: Context) -> None:
        call = GrpcioCall(context, relays)
        try:
            await serve(call)
        except CallFailed as failed:
            await context.abort(CODES[failed.status], failed.text)
        except asyncio.CancelledError:
            if call.failure is None:
                raise
            await context.abort(CODES[call.failure.status], call.failure.text)

    return handle


# --- Server ---------------------------------------------------------------------------------------

RAFT_SERVICE = pb.DESCRIPTOR.services_by_name["RaftService"].full_name

_SERVICES = (RAFT_SERVICE, WATCH_SERVICE)
_WATCH_METHOD = f"/{WATCH_SERVICE}/Watch"
_STATUS = health_pb2.HealthCheckResponse
type _Serve = Callable[[StreamServerCall], Coroutine[Any, Any, None]]


def _counted(path: str, serve: _Serve, calls: GrpcMetrics) -> StreamHandler:
    """Wrap a stream handler to record the same metrics as :class:`CallCounter`."""
    method = path.removeprefix("/")

    async def handle(call: StreamCall) -> None:
        assert isinstance(call, StreamServerCall), "the server passes its calls unwrapped"
        status = Status.OK
        calls.opened(method)
        try:
            await serve(call)
        except CallFailed as failed:
            status = failed.status
            raise
        except asyncio.CancelledError:
            status = call.failed_with or Status.CANCELLED
            raise
        finally:
            calls.closed(method, status.name)

    return handle


class PeerServer:
    """The server on the peer port. Create it inside a running event loop."""

    def __init__(
        self,
        options: TransportOptions,
        incoming: IncomingStreams,
        unary: UnaryService,
        watches: WatchService,
        calls: GrpcMetrics,
        *,
        relays: Relays,
        connector: PeerConnector,
    ) -> None:
        self._options = options
        self._connector = connector
        self._listeners: list[asyncio.Server] = []
        self._relays = relays
        self._streams = Server(
            Handlers({}, {STREAM_METHOD: _counted(STREAM_METHOD, incoming.stream, calls)}),
            limits=stream_limits(options),
            http1=self._relays,
            fallback=self._relays,
            keepalive=keepalive_config(options, options.caller_keepalive_ms),
        )
        self.for_clients = {_WATCH_METHOD: _counted(_WATCH_METHOD, watches.stream, calls)}
        """The handlers that a client port can serve too."""
        self._health = health.aio.HealthServicer()
        self._ready = False
        self._ready_changed = asyncio.Event()
        self._server = aio.server(
            options=server_arguments(options),
            maximum_concurrent_rpcs=options.rpcs_max,
            interceptors=(CallCounter(calls),),
        )
        # The handlers take raw bytes, so that malformed input gets an error and logs no traceback.
        raft: dict[str, Handler] = {
            "Stream": grpc.stream_stream_rpc_method_handler(for_grpcio(incoming.stream, relays)),
            "RequestForVote": grpc.unary_unary_rpc_method_handler(unary.request_for_vote),
            "AppendEntries": grpc.unary_unary_rpc_method_handler(unary.append_entries),
        }
        watch: dict[str, Handler] = {"Watch": grpc.unary_stream_rpc_method_handler(watches.watch)}
        self._server.add_generic_rpc_handlers(
            tuple(map(grpc.method_handlers_generic_handler, _SERVICES, (raft, watch), strict=False))
        )
        calls.expect(f"{RAFT_SERVICE}/{method}" for method in raft)
        calls.expect(f"{WATCH_SERVICE}/{method}" for method in watch)
        calls.expect(f"{health.SERVICE_NAME}/{method}" for method in ("Check", "Watch"))
        calls.expect([f"{reflection.SERVICE_NAME}/ServerReflectionInfo"])
        health_pb2_grpc.add_HealthServicer_to_server(self._health, self._server)
        reflection.enable_server_reflection(
            (*_SERVICES, health.SERVICE_NAME, reflection.SERVICE_NAME), self._server
        )

    async def start(self) -> int:
        """Start listening and return the port. Raises StartError if the address cannot be bound."""
        address = self._options.listen_address
        host, _, port = address.rpartition(":")
        variable = "SELF_ADDRESS" if address == self._options.self_address else "LISTEN_ADDRESS"
        sockets = await asyncio.to_thread(bind, host.strip("[]"), int(port), variable)
        self._relays.bind(lambda path: self._server.add_insecure_port(f"unix:{path}"))
        await self._publish(is_serving=False)
        await self._server.start()
        self._listeners = await self._connector.listen(self._accept, sockets)
        return int(sockets[0].getsockname()[1])

    def _accept(self) -> asyncio.Protocol:
        is_below_limit = len(self._streams.connections) < self._options.connections_max
        return self._streams() if is_below_limit else RejectingProtocol()

    def set_ready(self, ready: bool) -> None:
        if ready != self._ready:
            self._ready = ready
            self._ready_changed.set()

    async def report_health(self) -> None:
        """Publish each ``set_ready`` change to the health service, until cancelled."""
        while True:
            await self._ready_changed.wait()
            self._ready_changed.clear()
            await self._publish(is_serving=self._ready)

    async def _publish(self, *, is_serving: bool) -> None:
        status = _STATUS.SERVING if is_serving else _STATUS.NOT_SERVING
        for service in _SERVICES:
            await self._health.set(service, status)

    async def stop(self) -> None:
        """Report NOT_SERVING, end the streams and close the listeners. Idempotent."""
        await self._health.enter_graceful_shutdown()
        for listener in self._listeners:
            listener.close()
        self._connector.close()
        grace_s = self._options.stop_grace_ms / 1000
        await self._streams.stop(f"{self._options.node_id} is stopping", grace_s=grace_s)
        await self._server.stop(grace_s)
        await self._relays.close(grace_s=grace_s)
