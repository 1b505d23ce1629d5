"""The building blocks of etcd's services: handlers, the method table, headers and callers.

Three adapters turn a function on protobuf messages into a gRPC handler:

- :func:`unary` takes a plain function, which responds immediately or passes a :class:`Reply` to the
  node. It needs no task, so the frequent methods use it.
- :func:`async_unary` takes a coroutine, for unary methods that wait more than once.
- :func:`stream` takes a coroutine for a streaming method.

Handlers may raise ``CallFailed`` and the errors of :mod:`kvorum.errors`. See ``cluster.py`` for
examples.
"""

import logging
from abc import ABC, abstractmethod
from asyncio import CancelledError, Future
from collections.abc import Callable, Coroutine, Mapping
from hashlib import sha256
from typing import Any, NamedTuple

from google.protobuf.message import DecodeError, Message

from kvorum.errors import AnonymousDenied, KvorumError, Unauthenticated
from kvorum.etcd.convert import KVS, add_pair
from kvorum.etcd.errors import EtcdError, failure_of
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.types import Record
from kvorum.net.forwarding import FORWARDING_HEADERS
from kvorum.net.http2.calls import (
    Call,
    CallFailed,
    Handlers,
    Status,
    StreamCall,
    StreamHandler,
    UnaryCall,
    UnaryHandler,
    host_of,
)
from kvorum.net.shared_limits import PEER
from kvorum.net.tls.peer_certificate import PeerCertificate
from kvorum.node.api import Authenticator, Caller, CheckedOutcome, KvService, MemberView
from kvorum.schemas.checks import STATE_HEADER
from kvorum.util.futures import drop_traceback

# --- Handlers -------------------------------------------------------------------------------------

_log = logging.getLogger("kvorum.etcd")


def service(
    name: str,
    unary: Mapping[str, UnaryHandler] | None = None,
    stream: Mapping[str, StreamHandler] | None = None,
) -> Handlers:
    """Key the handlers of a service by full path. ``name`` includes the protobuf package."""
    return Handlers(
        unary={f"/{name}/{method}": handler for method, handler in (unary or {}).items()},
        stream={f"/{name}/{method}": handler for method, handler in (stream or {}).items()},
    )


class CallWrapper[Wrapped: Call]:
    """The base class of objects that wrap a call. It forwards the call's attributes."""

    __slots__ = ("_call",)

    _call: Wrapped

    @property
    def path(self) -> str:
        return self._call.path

    @property
    def metadata(self) -> Mapping[str, str]:
        return self._call.metadata

    @property
    def peer(self) -> str:
        return self._call.peer

    @property
    def is_tls(self) -> bool:
        return self._call.is_tls

    @property
    def certificate(self) -> PeerCertificate | None:
        return self._call.certificate

    def on_end(self, ended: Callable[[], object]) -> None:
        self._call.on_end(ended)


class CallWaiter[Result](ABC):
    """A future-like object that completes a unary gRPC call with the node's result."""

    __slots__ = ("_call", "_is_done")

    def __init__(self, call: UnaryCall) -> None:
        self._call = call
        self._is_done = False

    def done(self) -> bool:
        """Return whether the result has been set, or the waiter has been cancelled."""
        return self._is_done

    def cancel(self) -> None:
        """Give up, because the client has left. The node drops a write that is still queued."""
        if not self._is_done:
            self._is_done = True
            self._call.fail(Status.CANCELLED, "the call was cancelled")

    @abstractmethod
    def set_result(self, result: Result) -> None: ...

    def _accept(self, result: Result) -> None:
        """Mark the waiter as done. The response to a write will name the result of its check."""
        self._is_done = True
        if isinstance(result, CheckedOutcome):
            self._call.set_trailers(((STATE_HEADER.lower(), result.check.state.value),))

    def set_exception(self, error: Exception) -> None:
        self._is_done = True
        failed = failure(error)
        self._call.fail(failed.status, failed.text)

    def wait_for(self, future: Future[Result]) -> None:
        """Complete this gRPC call from ``future``, which is cancelled if the client leaves."""
        future.add_done_callback(self._on_done)
        self._call.on_end(future.cancel)

    def _on_done(self, future: Future[Result]) -> None:
        error = None if future.cancelled() else future.exception()
        if future.cancelled() or isinstance(error, CancelledError):  # as gather() reports it
            self.cancel()
        elif error is None:
            self.set_result(future.result())
        else:
            assert isinstance(error, Exception), "other exceptions stop the event loop"
            self.set_exception(error)


class Reply[Result](CallWaiter[Result]):
    """A future-like object that responds to a unary call with ``encode(result)``."""

    __slots__ = ("_encode",)

    def __init__(self, call: UnaryCall, encode: Callable[[Result], bytes]) -> None:
        super().__init__(call)
        self._encode = encode

    def set_result(self, result: Result) -> None:
        self._accept(result)
        try:
            response = self._encode(result)
        except Exception as error:  # noqa: BLE001 - reported to the client
            self.set_exception(error)
        else:
            self._call.respond(response)


def unary[Request: Message](
    request_type: type[Request], handle: Callable[[UnaryCall, Request], None]
) -> UnaryHandler:
    """Decode the request and pass it to ``handle``, which must complete the call, now or later."""

    def handler(call: UnaryCall, data: bytes) -> None:
        try:
            handle(call, _parsed(request_type, data))
        except KvorumError as error:
            raise failure_of(error) from error

    return handler


def async_unary[Request: Message](
    request_type: type[Request], handle: Callable[[Request], Coroutine[Any, Any, Message]]
) -> StreamHandler:
    """Wrap a coroutine that returns one response as a gRPC handler: a one-message stream."""

    async def run(messages: Messages[Request]) -> None:
        await messages.send(await handle(await messages.receive_only()))

    return stream(request_type, run)


class Messages[Request: Message]:
    """A streaming call that receives and sends protobuf messages."""

    __slots__ = ("_request_type", "call")

    def __init__(self, call: StreamCall, request_type: type[Request]) -> None:
        self.call = call
        self._request_type = request_type

    async def receive(self) -> Request | None:
        """Return the next request, or None after the client's last one."""
        data = await self.call.receive()
        return None if data is None else _parsed(self._request_type, data)

    async def receive_only(self) -> Request:
        """Return the request of a call that must have one."""
        request = await self.receive()
        if request is None:
            raise CallFailed(Status.INTERNAL, "the call ended without a request")
        return request

    async def send(self, message: Message) -> None:
        """Send a response, waiting while the client is not reading."""
        await self.call.send(message.SerializeToString())


def stream[Request: Message](
    request_type: type[Request], run: Callable[[Messages[Request]], Coroutine[Any, Any, None]]
) -> StreamHandler:
    """Wrap ``run`` as a streaming gRPC handler. The call ends when ``run`` returns."""

    async def handler(call: StreamCall) -> None:
        try:
            await run(Messages(call, request_type))
        except KvorumError as error:
            raise failure_of(error) from error

    return handler


def _parsed[Request: Message](request_type: type[Request], data: bytes) -> Request:
    try:
        return request_type.FromString(data)
    except DecodeError as error:
        name = request_type.DESCRIPTOR.name
        raise CallFailed(Status.INTERNAL, f"cannot decode {name}: {error}") from error


def failure(error: Exception) -> CallFailed:
    """Convert any exception to a gRPC error. An unexpected one is logged and becomes INTERNAL."""
    if isinstance(error, CallFailed):
        drop_traceback(error)
        return error
    if isinstance(error, KvorumError):
        drop_traceback(error)
        return failure_of(error)
    _log.error("a call failed unexpectedly", exc_info=error)
    return CallFailed(Status.INTERNAL, "unexpected error; see the node's log")


# --- Method table ---------------------------------------------------------------------------------

STREAMS = frozenset({"Watch", "LeaseKeepAlive", "Snapshot", "Observe", "RangeStream"})
"""The streaming methods. All others are unary."""
DUPLEX = frozenset({"Watch", "LeaseKeepAlive"})
"""The streaming methods that also take a stream of requests."""


class Method(NamedTuple):
    """A method's gRPC path and its message types."""

    path: str
    request: type[Message]
    response: type[Message]


_SERVICES = {
    "etcdserverpb.KV": "Range RangeStream Put DeleteRange Txn Compact",
    "etcdserverpb.Watch": "Watch",
    "etcdserverpb.Lease": "LeaseGrant LeaseRevoke LeaseKeepAlive LeaseTimeToLive LeaseLeases",
    "etcdserverpb.Cluster": "MemberAdd MemberRemove MemberUpdate MemberList MemberPromote",
    "etcdserverpb.Maintenance": "Alarm Status Defragment Hash HashKV Snapshot MoveLeader Downgrade",
    "etcdserverpb.Auth": "AuthEnable AuthDisable AuthStatus Authenticate UserAdd UserGet UserList "
    "UserDelete UserChangePassword UserGrantRole UserRevokeRole RoleAdd RoleGet RoleList "
    "RoleDelete RoleGrantPermission RoleRevokePermission",
    "v3lockpb.Lock": "Lock Unlock",
    "v3electionpb.Election": "Campaign Proclaim Leader Observe Resign",
}
_MESSAGE_STEMS = {"Compact": "Compaction", "Observe": "Leader"}


def _method(service: str, name: str) -> Method:
    """Look up a gRPC method's path and its request and response types by name."""
    stem = _MESSAGE_STEMS.get(name, name)
    if service.endswith(".Auth") and not name.startswith("Auth"):
        stem = f"Auth{name}"
    request_stem = "Range" if name == "RangeStream" else stem
    request: type[Message] = getattr(pb, f"{request_stem}Request", pb.EmptyRequest)
    response: type[Message] = getattr(pb, f"{stem}Response", pb.HeaderResponse)
    return Method(f"/{service}/{name}", request, response)


METHODS: Mapping[str, Method] = frozendict(
    {name: _method(service, name) for service, names in _SERVICES.items() for name in names.split()}
)


# --- Response headers and member IDs --------------------------------------------------------------


def member_number(member: str) -> int:
    """Derive etcd's numeric ID from a member ID. It is never 0, which means no member."""
    return int.from_bytes(sha256(member.encode()).digest()[:8]) or 1


def cluster_number(cluster_id: str) -> int:
    """Convert a cluster ID of 16 hexadecimal digits to etcd's nonzero numeric ID."""
    return int(cluster_id, 16) or 1


def find_member(node: KvService, number: int) -> MemberView:
    """Return the member with this etcd ID, or raise etcd's "member not found" error."""
    for member in node.members().members:
        if member_number(member.member) == number:
            return member
    raise EtcdError.MEMBER_NOT_FOUND.error()


def member_id_from_number(node: KvService, number: int) -> str:
    """Convert etcd's numeric member ID to kvorum's, or to hexadecimal if no member has it."""
    members = (view.member for view in node.members().members)
    return next((member for member in members if member_number(member) == number), f"{number:x}")


class Headers:
    """Builds the ``ResponseHeader`` messages of one node. ``member`` is the node's member ID."""

    def __init__(self, service: KvService, *, cluster_id: str, member: str) -> None:
        self._service = service
        self.cluster = cluster_number(cluster_id)
        self.member = member_number(member)

    def at(self, revision: int) -> pb.ResponseHeader:
        """Return a ``ResponseHeader`` with the given revision, such as the one a write created."""
        header = pb.ResponseHeader()
        self.fill(header, revision)
        return header

    def fill(self, header: pb.ResponseHeader, revision: int) -> None:
        """Set the cluster ID, member ID, revision and term of an existing ``ResponseHeader``."""
        header.cluster_id = self.cluster
        header.member_id = self.member
        header.revision = revision
        header.raft_term = self._service.term

    def now(self) -> pb.ResponseHeader:
        """Return a ``ResponseHeader`` with the store's current revision."""
        return self.at(self._service.revision)


# --- Authentication -------------------------------------------------------------------------------


class Callers:
    """Authenticates calls, and returns a service that is limited to the caller's permissions."""

    def __init__(self, auth: Authenticator) -> None:
        self._auth = auth

    def cached_service(self, call: Call) -> KvService | None:
        """Authenticate a call from the cache, and return a service with the caller's permissions.

        Return None if the credentials are not cached. Use :meth:`service_for` then.
        """
        auth, peer = self._auth, call.peer
        found: KvService | None = auth.anonymous
        is_forwarded = not FORWARDING_HEADERS.isdisjoint(call.metadata)
        if not auth.ignores_credentials(peer, is_forwarded=is_forwarded):
            found = auth.cached_service(caller_of(call))
        elif (certificate := call.certificate) is not None:
            auth.record_certificate(certificate)
        PEER.set(peer)
        return found

    async def service_for(
        self, call: Call, *, may_wait: bool = False, unknown_host: bytes = b""
    ) -> KvService:
        """Authenticate a call, and return a service with the caller's permissions.

        On a stream, call this for each message. Raises ``CallFailed`` or ``Overloaded``. With
        ``may_wait``, a user who exceeds the rate limit is delayed instead of rejected.
        """
        caller = caller_of(call, unknown_host)
        try:
            found = await self._auth.service_for(caller, may_wait=may_wait)
        except AnonymousDenied as error:
            raise failure_of(error) from error
        except Unauthenticated as error:
            if caller.authorization:  # clients authenticate again and retry
                raise EtcdError.INVALID_TOKEN.error() from error
            if caller.certificate is None:
                raise EtcdError.USER_EMPTY.error() from error
            raise EtcdError.PERMISSION_DENIED.error() from error
        PEER.set(call.peer)
        return found


def caller_of(call: Call, unknown_host: bytes = b"") -> Caller:
    """Extract the credentials and the client address from a call.

    gRPC clients send a ``token`` header and gateway clients ``Authorization``. Some clients send
    the token twice over TLS, and repeated headers arrive joined by commas.
    """
    metadata = call.metadata
    token = metadata.get("token", "").partition(",")[0] or metadata.get("authorization", "")
    credentials = token.encode("latin-1", "replace")
    return Caller(
        credentials,
        call.certificate,
        host_of(call.peer),
        unknown_host=unknown_host,
        is_forwarded=not FORWARDING_HEADERS.isdisjoint(metadata),
    )


# --- Cached responses -----------------------------------------------------------------------------


class CachedResponses:
    """Encodes the most frequent responses by refilling one message of each kind.

    Creating a protobuf message costs several times as much as filling one. Only numbers may be
    refilled, because a message does not free the bytes that it has held.
    """

    def __init__(self, headers: Headers) -> None:
        self._headers = headers
        self._found = pb.RangeResponse(count=1)
        self._found_header = self._found.header
        self._put = pb.PutResponse()
        self._put_header = self._put.header
        self._txn = pb.TxnResponse(succeeded=True)
        self._txn_header = self._txn.header
        self._txn_put_header = self._txn.responses.add().response_put.header

    def found(self, revision: int, key: bytes, record: Record) -> bytes:
        """Encode the response to a ``Range`` request that found its single key."""
        self._headers.fill(self._found_header, revision)
        parts = [self._found.SerializeToString()]
        add_pair(parts, KVS, key, record)
        return b"".join(parts)

    def put(self, revision: int) -> bytes:
        """Encode the response to a ``Put`` request without ``prev_kv``."""
        self._headers.fill(self._put_header, revision)
        return self._put.SerializeToString()

    def put_by_txn(self, revision: int) -> bytes:
        """Encode the response to a successful transaction that consists of one put."""
        self._headers.fill(self._txn_header, revision)
        self._txn_put_header.revision = revision
        return self._txn.SerializeToString()
