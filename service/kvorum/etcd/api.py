"""Handlers that get and give messages instead of bytes.

``health.py`` and ``cluster.py`` are small examples. There are three kinds of methods:

* :func:`unary` for all that the node's service answers by one future or waiter: a plain function,
  which answers at once or hands a :class:`Reply` to the service;
* :func:`steps` for what takes several waits: a coroutine, which costs a task;
* :func:`stream` for streams.

All of them may raise the errors of :mod:`kvorum.errors` and ``CallFailed``.
"""

import logging
from abc import ABC, abstractmethod
from asyncio import Future
from collections.abc import Callable, Coroutine, Mapping
from hashlib import sha256
from types import MappingProxyType
from typing import Any, Final, Generic, NamedTuple, TypeVar

from google.protobuf.message import DecodeError, Message

from kvorum.errors import KvorumError, Unauthenticated
from kvorum.etcd.convert import fill_pair
from kvorum.etcd.errors import EtcdError, failure_of
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.http2.calls import (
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
from kvorum.mvcc.types import Record
from kvorum.node.auth.login import Caller
from kvorum.node.authenticator import Guard
from kvorum.node.service import KvService
from kvorum.node.status import MemberView

# --- methods

_log = logging.getLogger("kvorum.etcd")

_Request = TypeVar("_Request", bound=Message)
_Result = TypeVar("_Result")


def service(
    name: str,
    unary: Mapping[str, UnaryHandler] | None = None,
    stream: Mapping[str, StreamHandler] | None = None,
) -> Handlers:
    """Methods by their bare names; ``name`` is the service's with its package."""
    return Handlers(
        unary={f"/{name}/{method}": handler for method, handler in (unary or {}).items()},
        stream={f"/{name}/{method}": handler for method, handler in (stream or {}).items()},
    )


class CallWaiter(ABC, Generic[_Result]):
    """Waits for a result on behalf of a call: a waiter of the node's service."""

    __slots__ = ("_call", "_is_done")

    def __init__(self, call: UnaryCall) -> None:
        self._call = call
        self._is_done = False

    def done(self) -> bool:
        """A client that gave up changes nothing: its request is under way."""
        return self._is_done

    @abstractmethod
    def set_result(self, result: _Result) -> None: ...

    def set_exception(self, error: Exception) -> None:
        self._is_done = True
        failed = failure(error)
        self._call.fail(failed.status, failed.text)

    def wait_for(self, future: "Future[_Result]") -> None:
        """Where the service gives a future."""
        future.add_done_callback(self._on_done)

    def _on_done(self, future: "Future[_Result]") -> None:
        error = future.exception()
        if error is None:
            self.set_result(future.result())
        else:
            assert isinstance(error, Exception), "nobody cancels what a call waits for"
            self.set_exception(error)


class Reply(CallWaiter[_Result]):
    """Answers a call with the bytes that ``form`` makes of a result; None: somebody else does."""

    __slots__ = ("_encode",)

    def __init__(self, call: UnaryCall, encode: Callable[[_Result], bytes | None]) -> None:
        super().__init__(call)
        self._encode = encode

    def set_result(self, result: _Result) -> None:
        self._is_done = True
        try:
            response = self._encode(result)
        except Exception as error:  # noqa: BLE001 - every one becomes an answer
            self.set_exception(error)
        else:
            if response is not None:
                self._call.respond(response)


def unary(
    request_type: type[_Request], handle: Callable[[UnaryCall, _Request], None]
) -> UnaryHandler:
    """``handle`` answers the call at once or later."""

    def handler(call: UnaryCall, data: bytes) -> None:
        try:
            handle(call, _parsed(request_type, data))
        except KvorumError as error:
            raise failure_of(error) from error

    return handler


def async_unary(
    request_type: type[_Request], handle: Callable[[_Request], Coroutine[Any, Any, Message]]
) -> StreamHandler:
    """One request and one answer: on the wire a unary call is a stream like any other."""

    async def run(messages: "Messages[_Request]") -> None:
        request = await messages.receive()
        if request is None:
            raise CallFailed(Status.INTERNAL, "the call ended without a request")
        await messages.send(await handle(request))

    return stream(request_type, run)


class Messages(Generic[_Request]):
    """A stream's two directions."""

    __slots__ = ("_request_type", "call")

    def __init__(self, call: StreamCall, request_type: type[_Request]) -> None:
        self.call = call
        self._request_type = request_type

    async def receive(self) -> _Request | None:
        """None once the client has sent its last one."""
        data = await self.call.receive()
        return None if data is None else _parsed(self._request_type, data)

    async def send(self, message: Message) -> None:
        """Waits while the client does not read."""
        await self.call.send(message.SerializeToString())


def stream(
    request_type: type[_Request],
    run: Callable[[Messages[_Request]], Coroutine[Any, Any, None]],
) -> StreamHandler:
    """``converse`` lasts as long as the call."""

    async def handler(call: StreamCall) -> None:
        try:
            await run(Messages(call, request_type))
        except KvorumError as error:
            raise failure_of(error) from error

    return handler


def _parsed(request_type: type[_Request], data: bytes) -> _Request:
    try:
        return request_type.FromString(data)
    except DecodeError as error:
        name = request_type.DESCRIPTOR.name
        raise CallFailed(Status.INTERNAL, f"the request is no {name}: {error}") from error


def failure(error: Exception) -> CallFailed:
    """What the caller is told of any error; one that nobody expected is logged."""
    if isinstance(error, CallFailed):
        return error
    if isinstance(error, KvorumError):
        return failure_of(error)
    _log.error("a call failed unexpectedly", exc_info=error)
    return CallFailed(Status.INTERNAL, "unexpected error; it is in the node's log")


# --- api:
# All methods of etcd's API by their names, with the messages that they take and give.

STREAMS = frozenset({"Watch", "LeaseKeepAlive", "Snapshot", "Observe"})
"""Methods with more than one message on a side; all others are unary."""


class Method(NamedTuple):
    """``path`` as it is called."""

    path: str
    request: type[Message]
    response: type[Message]


_SERVICES = {
    "etcdserverpb.KV": "Range Put DeleteRange Txn Compact",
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
    """A method's messages are called after it; those that are not there are empty."""
    stem = _MESSAGE_STEMS.get(name, name)
    if service.endswith(".Auth") and not name.startswith("Auth"):
        stem = f"Auth{name}"
    request: type[Message] = getattr(pb, f"{stem}Request", pb.EmptyRequest)
    response: type[Message] = getattr(pb, f"{stem}Response", pb.HeaderResponse)
    return Method(f"/{service}/{name}", request, response)


METHODS: Mapping[str, Method] = MappingProxyType(
    {name: _method(service, name) for service, names in _SERVICES.items() for name in names.split()}
)


# --- header:
# The header of every answer, and the numbers by which etcd's clients know clusters and members.

_ID_BYTES = 8


def member_number(member: str) -> int:
    """For a member's id in the log: the same on every node, and never 0, which means nobody."""
    return int.from_bytes(sha256(member.encode()).digest()[:_ID_BYTES]) or 1


def cluster_number(cluster_id: str) -> int:
    """A cluster's id is 16 hexadecimal digits."""
    return int(cluster_id, 16) or 1


def find_member(node: KvService, number: int) -> MemberView:
    """Raises ``CallFailed``."""
    for member in node.members().members:
        if member_number(member.member) == number:
            return member
    raise EtcdError.MEMBER_NOT_FOUND.error()


def member_named(node: KvService, number: int) -> str:
    """Its id in the log; the number, as etcd's clients show it, if there is no such member."""
    members = (view.member for view in node.members().members)
    return next((one for one in members if member_number(one) == number), f"{number:x}")


class Headers:
    """Makes headers for one node; ``member`` is its id in the log."""

    def __init__(self, service: KvService, *, cluster_id: str, member: str) -> None:
        self._service = service
        self.cluster = cluster_number(cluster_id)
        self.member = member_number(member)

    def at(self, revision: int) -> pb.ResponseHeader:
        """For a write: the revision that it made."""
        header = pb.ResponseHeader()
        self.fill(header, revision)
        return header

    def fill(self, header: pb.ResponseHeader, revision: int) -> None:
        """:meth:`at` for a header that there is."""
        header.cluster_id = self.cluster
        header.member_id = self.member
        header.revision = revision
        header.raft_term = self._service.term

    def now(self) -> pb.ResponseHeader:
        """For a read: the store's present revision, whichever was read."""
        return self.at(self._service.revision)


# --- callers:
# Whose service of the node a call gets: that of whoever made it.

_TOKEN: Final = "token"
_AUTHORIZATION: Final = "authorization"


class Callers:
    def __init__(self, guard: Guard) -> None:
        self._guard = guard

    def cached_service(self, call: Call) -> KvService | None:
        """If that takes no time; else ask :meth:`service_for`."""
        guard = self._guard
        return guard.open if guard.ignores_callers else guard.known(caller_of(call))

    async def service_for(self, call: Call, *, is_patient: bool = False) -> KvService:
        """Ask anew for each message of a stream. Raises ``CallFailed``, ``Overloaded``.

        Whoever ``is_patient`` is served later, not refused, if their user sends too many requests.
        """
        caller = caller_of(call)
        try:
            return await self._guard.service_for(caller, is_patient=is_patient)
        except Unauthenticated as error:
            raise _authentication_error(caller).error() from error


def _authentication_error(caller: Caller) -> EtcdError:
    if caller.authorization:
        return EtcdError.INVALID_TOKEN  # clients sign in again, and repeat the call
    return EtcdError.USER_EMPTY if caller.certificate is None else EtcdError.PERMISSION_DENIED


def caller_of(call: Call) -> Caller:
    """Clients that speak gRPC send ``token``, those of the gateway ``Authorization``.

    By TLS some send the token twice; what came several times is joined by commas.
    """
    metadata = call.metadata
    token = metadata.get(_TOKEN, "").partition(",")[0] or metadata.get(_AUTHORIZATION, "")
    return Caller(token.encode("latin-1", "replace"), call.certificate, host_of(call.peer))


# --- quick_answers:
# Answers to the calls that are most frequent.
#
# To make a message costs several times as much as to fill one, so each kind is made once.


class CachedResponses:
    """Of one node, encoded."""

    def __init__(self, headers: Headers) -> None:
        self._headers = headers
        self._found = pb.RangeResponse(count=1)
        self._found_header = self._found.header
        self._pair = self._found.kvs.add()
        self._put = pb.PutResponse()
        self._put_header = self._put.header
        self._txn = pb.TxnResponse(succeeded=True)
        self._txn_header = self._txn.header
        self._txn_put_header = self._txn.responses.add().response_put.header

    def found(self, revision: int, key: bytes, record: Record) -> bytes:
        """To a range of one key."""
        self._headers.fill(self._found_header, revision)
        fill_pair(self._pair, key, record)
        return self._found.SerializeToString()

    def put(self, revision: int) -> bytes:
        """To a put that does not ask what was there before."""
        self._headers.fill(self._put_header, revision)
        return self._put.SerializeToString()

    def put_by_txn(self, revision: int) -> bytes:
        """To a transaction that has put one key."""
        self._headers.fill(self._txn_header, revision)
        self._txn_put_header.revision = revision
        return self._txn.SerializeToString()
