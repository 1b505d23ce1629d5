"""The HTTP side of the etcd port: the JSON gateway, and the routes of probes and metrics.

``POST /v3/...`` converts a JSON body to protobuf, calls the same handler as a gRPC client would,
and converts the result back. As in etcd, bytes are Base64, 64-bit integers are strings, default
values are omitted, and a stream has one JSON object per line. Every method can also be called over
a WebSocket, with one message per line.
"""

import asyncio
import json
import re
from collections.abc import (
    AsyncIterator,
    Awaitable,
    Callable,
    Iterable,
    Iterator,
    Mapping,
    Sequence,
)
from contextlib import asynccontextmanager, nullcontext, suppress
from http.client import responses
from io import BytesIO
from itertools import chain
from typing import Any, Final, cast
from urllib.parse import parse_qs

from google.protobuf import json_format
from google.protobuf.descriptor import FieldDescriptor
from google.protobuf.message import Message
from msgspec.structs import replace
from prometheus_client import CollectorRegistry

from kvorum.errors import InvalidRequest, KvorumError, Overloaded, TooLarge
from kvorum.etcd.api import DUPLEX, METHODS, STREAMS, Callers, Method, failure
from kvorum.etcd.errors import EtcdError
from kvorum.etcd.maintenance import PROBES, VERSION, health, probe
from kvorum.etcd.metrics import HealthCounts
from kvorum.etcd.slicing import TIME_SLICE_S
from kvorum.etcd.txn import ALL_OPERATIONS_MAX
from kvorum.net.asgi import (
    JSON_TYPE,
    NO_STORE,
    TEXT_TYPE,
    BodyReader,
    EncodedResponse,
    HTTPScope,
    Receive,
    Send,
    cancel_on_disconnect,
    challenges_for,
    metrics_response,
    on_start,
)
from kvorum.net.http2.calls import CallFailed, Handlers, Metadata, Status
from kvorum.net.http2.server import format_peer
from kvorum.net.http2.server_calls import read_timeout
from kvorum.net.tls.peer_certificate import certificate_in
from kvorum.node.api import Authenticator, KvService
from kvorum.telemetry.metrics.meters import VisibleMetrics
from kvorum.util.futures import drop_traceback

# --- HTTP requests and responses ------------------------------------------------------------------

BODY_BYTES_MAX = 4 << 20
"""The limit of a JSON body, unless ETCD_MAX_REQUEST_BYTES calls for more."""
_ALL_BYTES_MAX = 64 << 20

_STATUSES = {
    Status.CANCELLED: 499,
    Status.INVALID_ARGUMENT: 400,
    Status.DEADLINE_EXCEEDED: 504,
    Status.NOT_FOUND: 404,
    Status.ALREADY_EXISTS: 409,
    Status.PERMISSION_DENIED: 403,
    Status.RESOURCE_EXHAUSTED: 429,
    Status.FAILED_PRECONDITION: 400,
    Status.ABORTED: 409,
    Status.OUT_OF_RANGE: 400,
    Status.UNIMPLEMENTED: 501,
    Status.UNAVAILABLE: 503,
    Status.UNAUTHENTICATED: 401,
}
"""The HTTP status for each gRPC status. All others map to 500."""


def json_response(status: int, content: Mapping[str, Any]) -> EncodedResponse:
    return EncodedResponse(status, json.dumps(content, separators=(",", ":")).encode())


def error_response(failure: CallFailed, *, is_stream: bool = False) -> EncodedResponse:
    """Format an error as etcd 3.5 does, with the ``error`` field that some clients still read.

    For a stream, that field is an object.
    """
    error = _stream_details(failure) if is_stream else failure.text
    content = {"error": error, "code": int(failure.status), "message": failure.text}
    response = json_response(_STATUSES.get(failure.status, 500), content)
    if failure.status is Status.UNAUTHENTICATED:  # grpc-gateway uses the message as the challenge
        return replace(response, headers=((b"www-authenticate", failure.text.encode()),))
    return response


def stream_error(failure: CallFailed) -> bytes:
    """Format an error as a line of a stream whose HTTP status has already been sent."""
    return json_response(200, {"error": _stream_details(failure)}).body


def _stream_details(failure: CallFailed) -> Mapping[str, Any]:
    status = _STATUSES.get(failure.status, 500)
    return {
        "grpc_code": int(failure.status),
        "http_code": status,
        "message": failure.text,
        "http_status": responses.get(status, ""),
        "code": int(failure.status),  # the field's name in etcd 3.6
    }


# --- gRPC calls over HTTP/1.1 ---------------------------------------------------------------------

_CONVERSION_FACTOR = 2
"""A response counts twice while it is converted, because it is also held as JSON text."""
type _Send = Callable[[bytes], Awaitable[None]]
type _More = Callable[[], Awaitable[Iterator[bytes]]] | None


class JsonCall:
    """The base class of gateway calls, which presents an HTTP request as a gRPC call."""

    def __init__(self, path: str, scope: HTTPScope) -> None:
        self.path = path
        self.scope = scope
        self.metadata = {
            name.decode("latin-1").removeprefix("grpc-metadata-"): value.decode("latin-1")
            for name, value in scope["headers"]
        }
        client = scope.get("client")
        self.peer = format_peer(client)
        self.is_websocket = "subprotocols" in scope
        self.is_tls = scope.get("scheme") == "https"
        self.certificate = certificate_in(scope)

    def on_end(self, ended: Callable[[], object]) -> None:
        """Do nothing, because a streaming handler is cancelled instead."""


class GatewayMemory:
    """One response budget for all gateway calls, since each of them has its own connection.

    ``waiting_bytes`` covers the conversion to JSON. The HTTP server bounds what waits after that.
    """

    def __init__(self) -> None:
        self.building_bytes = 0
        self.waiting_bytes = 0
        self.can_stall = False


class JsonUnaryCall(JsonCall):
    """A unary gateway call. The future ``result`` gets the encoded response or the error."""

    def __init__(self, path: str, scope: HTTPScope, memory: GatewayMemory) -> None:
        super().__init__(path, scope)
        self.memory = memory
        self.headers: tuple[tuple[bytes, bytes], ...] = ()
        self._held_bytes = 0
        self._on_end: list[Callable[[], object]] = []
        self.result: asyncio.Future[bytes] = asyncio.get_running_loop().create_future()

    def on_end(self, ended: Callable[[], object]) -> None:
        if self.result.cancelled():
            ended()
        else:
            self._on_end.append(ended)

    async def response(self) -> bytes:
        """Wait for the result. If the wait is cancelled, run the :meth:`on_end` callbacks."""
        try:
            return await self.result
        finally:
            callbacks, self._on_end = self._on_end, []
            if self.result.cancelled():
                for ended in callbacks:
                    ended()

    def set_trailers(self, metadata: Metadata) -> None:
        self.headers = tuple((name.encode(), value.encode()) for name, value in metadata)

    def respond(self, message: bytes) -> None:
        if not self.result.done():
            self.result.set_result(message)
            self._held_bytes = len(message) * _CONVERSION_FACTOR
            self.memory.waiting_bytes += self._held_bytes

    def release(self) -> None:
        """Subtract this call's converted or abandoned response from the gateway's memory usage."""
        self.memory.waiting_bytes -= self._held_bytes
        self._held_bytes = 0

    def fail(self, status: Status, text: str) -> None:
        if not self.result.done():
            self.result.set_exception(CallFailed(status, text))


class JsonStreamCall(JsonCall):
    """A streaming gateway call. Its ``requests`` are in the HTTP body.

    Over a WebSocket, ``more`` waits for the next message and returns the requests in it.
    """

    def __init__(
        self, path: str, scope: HTTPScope, requests: Iterator[bytes], send: _Send, more: _More
    ) -> None:
        super().__init__(path, scope)
        self._requests = requests
        self._send = send
        self._more = more

    async def receive(self) -> bytes | None:
        await asyncio.sleep(0)  # reading the body never blocks, so yield to the event loop
        while (request := next(self._requests, None)) is None and self._more is not None:
            self._requests = await self._more()
        return request

    async def send(self, message: bytes) -> None:
        await self._send(message)


# --- JSON conversion ------------------------------------------------------------------------------

_ALPHABETS: Final = re.compile(r"[A-Za-z0-9+/]*|[A-Za-z0-9_-]*")
_BLANK: Final = re.compile(r"[ \t\r\n]*")
_OBJECTS_MAX: Final = 1 + 2 * ALL_OPERATIONS_MAX
"""The most JSON objects in a body, enough for the largest transaction.

Each takes microseconds to parse, and parsing happens before authentication.
"""
_LINE_ENDS: Final = str.maketrans("", "", "\r\n")
_SHOWN_MAX: Final = 100
_WHOLE_BYTES: Final = 4096
"""Larger messages are converted to JSON in parts."""
_PARSED_BYTES: Final = 64 << 10
"""The size of the pieces in which a large message is parsed."""
_WIRE_TYPE_MASK: Final = 7
_WITH_LENGTH: Final = 2
_VALUES_PER_PART: Final = 1000
"""The number of scalar list elements to convert at a time."""


def _unique(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    fields = dict(pairs)
    if len(fields) < len(pairs):
        raise json_format.ParseError("duplicate field")
    return fields


_decoder: Final = json.JSONDecoder(object_pairs_hook=_unique)
_encoder: Final = json.JSONEncoder(separators=(",", ":"), ensure_ascii=False)


def requests_in(request_type: type[Message], body: bytes) -> Iterator[bytes]:
    """Lazily convert each JSON object in ``body`` to an encoded request.

    An empty body is one empty request. Raises ``CallFailed``.
    """
    if body.count(b"{") > _OBJECTS_MAX:
        raise EtcdError.TOO_MANY_OPERATIONS.error()
    try:
        text = body.decode().strip() or "{}"
        at = 0
        while at < len(text):
            fields, end = _decoder.raw_decode(text, at)
            yield _encoded(request_type, fields)
            at = blank.end() if (blank := _BLANK.match(text, end)) else end
    except (json_format.ParseError, ValueError, RecursionError) as error:
        raise CallFailed(Status.INVALID_ARGUMENT, f"invalid request body: {error}") from error


def _encoded(request_type: type[Message], fields: object) -> bytes:
    if not isinstance(fields, dict):
        raise json_format.ParseError("expected a JSON object")
    _normalize_bytes(fields, request_type.DESCRIPTOR)
    request = json_format.ParseDict(fields, request_type(), ignore_unknown_fields=True)
    return request.SerializeToString()


def _normalize_bytes(fields: dict[str, Any], kind: Any) -> None:
    """Convert Base64 in place to the URL-safe alphabet, which protobuf's parser expects.

    Reject invalid Base64, which that parser would silently decode to another key. ``kind`` is a
    message descriptor, whose class depends on the protobuf implementation.
    """
    for name, value in fields.items():
        field = kind.fields_by_name.get(name) or kind.fields_by_camelcase_name.get(name)
        if field is None:
            continue
        if field.type == FieldDescriptor.TYPE_BYTES and isinstance(value, str):
            if not _is_base64(value):
                shown = json.dumps(value[:_SHOWN_MAX])
                raise json_format.ParseError(f"invalid value for bytes field {name}: {shown}")
            fields[name] = value.replace("+", "-").replace("/", "_")
        for item in value if isinstance(value, list) else (value,):
            if field.message_type is not None and isinstance(item, dict):
                _normalize_bytes(item, field.message_type)


def _is_base64(text: str) -> bool:
    """Return whether ``text`` is Base64 (RFC 4648) in either alphabet, with optional padding."""
    text = text.translate(_LINE_ENDS)
    bare = text.rstrip("=")
    if len(text) > len(bare) and len(text) % 4:
        return False
    return len(text) - len(bare) <= 2 and len(bare) % 4 != 1 and bool(_ALPHABETS.fullmatch(bare))


async def to_json(kind: type[Message], encoded: bytes) -> bytes:
    """Convert an encoded message to JSON in time slices.

    Converting a large one at once could block the event loop for a whole election timeout.
    """
    if len(encoded) <= _WHOLE_BYTES:
        return _text(kind.FromString(encoded))
    message = kind()
    for number, fields in enumerate(_split_fields(encoded)):
        if number:
            await asyncio.sleep(0)
        message.MergeFromString(fields)
    loop = asyncio.get_running_loop()
    text, until_s = BytesIO(), loop.time() + TIME_SLICE_S
    for part in _parts(message):
        text.write(part)
        if loop.time() >= until_s:
            await asyncio.sleep(0)
            until_s = loop.time() + TIME_SLICE_S
    return text.getvalue()  # joining that many parts at once would block the loop


def _split_fields(encoded: bytes) -> Iterator[bytes]:
    """Split an encoded message between its fields, into pieces of about ``_PARSED_BYTES``.

    The fields of etcd's responses are all varints, or have a length.
    """
    start = at = 0
    while at < len(encoded):
        tag, at = _read_varint(encoded, at)
        number, at = _read_varint(encoded, at)
        if tag & _WIRE_TYPE_MASK == _WITH_LENGTH:
            at += number
        if at - start >= _PARSED_BYTES or at >= len(encoded):
            yield encoded[start:at]
            start = at


def _read_varint(encoded: bytes, at: int) -> tuple[int, int]:
    """Return the protobuf varint that starts at offset ``at``, and the offset after it."""
    number = shift = 0
    while (byte := encoded[at]) >= 0x80:
        number |= (byte & 0x7F) << shift
        at, shift = at + 1, shift + 7
    return number | byte << shift, at + 1


def _parts(message: Message) -> Iterator[bytes]:
    """Yield a protobuf message's JSON in parts, split between fields and list elements.

    ``ByteSize`` is not called on messages with nested ones, because it costs as much as encoding.
    """
    fields = message.ListFields()
    is_plain = all(field.message_type is None for field, _ in fields)
    if is_plain and message.ByteSize() <= _WHOLE_BYTES:
        yield _text(message)
        return
    before = b"{"
    for field, value in fields:
        if field.message_type is None and not field.is_repeated:
            yield before + _text(type(message)(**{field.name: value}))[1:-1]
        else:
            yield b'%b"%b":' % (before, field.name.encode())
            if field.message_type is None:
                yield from _value_parts(type(message), field.name, value)
            else:
                yield from _parts(value) if isinstance(value, Message) else _list_parts(value)
        before = b","
    yield b"}"


def _list_parts(messages: Iterable[Message]) -> Iterator[bytes]:
    before = b"["
    for message in messages:
        yield before
        yield from _parts(message)
        before = b","
    yield b"]"


def _value_parts(kind: type[Message], name: str, values: Sequence[Any]) -> Iterator[bytes]:
    """Yield the JSON of a repeated scalar field, converting a batch of values at a time."""
    before = b"["
    for start in range(0, len(values), _VALUES_PER_PART):
        text = _text(kind(**{name: values[start : start + _VALUES_PER_PART]}))
        yield before + text[text.index(b"[") + 1 : text.rindex(b"]")]
        before = b","
    yield b"]"


def _text(message: Message) -> bytes:
    content = json_format.MessageToDict(message, preserving_proto_field_name=True)
    return _encoder.encode(content).encode()


# --- Gateway --------------------------------------------------------------------------------------

_DISCONNECTED: Final = "the client disconnected before the response"
_TOKEN_COOKIE: Final = re.compile(rb"(?:^|;) *token=([^;]+)")


class JsonLines:
    """Sends the responses of a stream as one JSON object per line."""

    def __init__(self, send: Send, response_type: type[Message]) -> None:
        self._send = send
        self._response_type = response_type
        self.has_started = False

    async def add(self, message: bytes) -> None:
        await self.put(b'{"result":%b}\n' % await to_json(self._response_type, message))

    async def put(self, line: bytes, *, more: bool = True) -> None:
        if not self.has_started:
            self.has_started = True
            headers = [(b"content-type", JSON_TYPE), (b"cache-control", NO_STORE)]
            await self._send({"type": "http.response.start", "status": 200, "headers": headers})
        await self._send({"type": "http.response.body", "body": line, "more_body": more})


class WebSocket:
    """Presents a WebSocket as a POST request, as etcd's grpc-websocket-proxy does.

    The first message is the body, and each line of the response is sent as one message. The status
    is lost, so clients recognize an error by its JSON.
    """

    def __init__(
        self, method: Method, receive: Callable[[], Any], send: Callable[[Any], Any]
    ) -> None:
        self._request_type = method.request
        self._is_duplex = method.path.rpartition("/")[2] in DUPLEX
        self._receive = receive
        self._send = send
        self._later: asyncio.Queue[bytes] = asyncio.Queue(1)
        self._has_body = self._is_closed = False

    async def receive(self) -> Any:
        """Return the next message as an HTTP event, and queue it if it is a further request.

        The gateway keeps calling this during a stream, to notice a disconnect.
        """
        message = await self._receive()
        if message["type"] == "websocket.disconnect":
            self._is_closed = True
            return {"type": "http.disconnect"}
        body = message.get("bytes") or (message.get("text") or "").encode()
        if self._has_body and self._is_duplex and body.strip():
            await self._later.put(body)
        self._has_body = True
        return {"type": "http.request", "body": body, "more_body": False}

    async def more(self) -> Iterator[bytes]:
        return requests_in(self._request_type, await self._later.get())

    async def send(self, message: Any) -> None:
        if message["type"] != "http.response.body" or self._is_closed:
            return
        with suppress(OSError):  # the client has disconnected, which receive() reports
            if line := message["body"].rstrip(b"\n"):
                await self._send({"type": "websocket.send", "text": line.decode()})
            if not message["more_body"]:
                await self._send({"type": "websocket.close"})


def _as_post(scope: Mapping[str, Any]) -> HTTPScope:
    """Convert a WebSocket handshake to the scope of a POST request.

    Browsers cannot set its headers, so they send their token in the cookie ``token`` or as the
    subprotocols ``Bearer, TOKEN``.
    """
    headers = list(scope["headers"])
    match scope["subprotocols"]:
        case ["Bearer", token]:
            headers.append((b"authorization", token.encode()))
    if cookie := _TOKEN_COOKIE.search(dict(headers).get(b"cookie", b"")):
        headers.append((b"authorization", cookie[1]))
    scheme = "https" if scope["scheme"] == "wss" else "http"
    changed = {"method": "POST", "scheme": scheme, "headers": headers, "extensions": scope["state"]}
    return cast("HTTPScope", {**scope, **changed})


@asynccontextmanager
async def _deadline(call: JsonCall) -> AsyncIterator[None]:
    """Enforce the request's ``grpc-timeout`` header, if any, by raising ``CallFailed``."""
    timeout = call.metadata.get("grpc-timeout")
    try:
        async with asyncio.timeout(None if timeout is None else read_timeout(timeout)):
            yield
    except TimeoutError as late:
        raise CallFailed(Status.DEADLINE_EXCEEDED, "context deadline exceeded") from late


class Gateway:
    """Serves JSON requests with the gRPC handlers."""

    def __init__(self, handlers: Handlers, body_bytes_max: int = BODY_BYTES_MAX) -> None:
        self._handlers = handlers
        self._body_bytes_max = body_bytes_max
        self._bodies = BodyReader(_ALL_BYTES_MAX)
        self._memory = GatewayMemory()

    async def unary(self, method: Method, scope: HTTPScope, receive: Receive, send: Send) -> None:
        """Serve a unary method, and send its response or error."""
        call = JsonUnaryCall(method.path, scope, self._memory)
        try:
            body = await self._read_body(receive)
            request = next(requests_in(method.request, body))  # later objects are ignored
            async with _deadline(call):
                encoded = await self._call(call, request, receive)
            text = await to_json(method.response, encoded)
            response = EncodedResponse(200, text, headers=call.headers)
        except CallFailed as failure:
            drop_traceback(failure)
            response = error_response(failure)
        finally:
            call.release()
        await response(scope, receive, send)

    async def stream(
        self, method: Method, scope: HTTPScope, receive: Receive, send: Send, more: _More = None
    ) -> None:
        """Serve a streaming method, and send its responses and any error."""
        lines = JsonLines(send, method.response)
        try:
            body = await self._read_body(receive)
            requests = requests_in(method.request, body)
            requests = chain((next(requests),), requests)  # fail early if the first is invalid
            call = JsonStreamCall(method.path, scope, requests, lines.add, more)
            async with _deadline(call):
                await self._run_until_disconnect(call, receive)
        except CallFailed as failure:
            drop_traceback(failure)
            if lines.has_started:
                await lines.put(stream_error(failure) + b"\n", more=False)
            else:
                await error_response(failure, is_stream=True)(scope, receive, send)
        else:
            await lines.put(b"", more=False)

    async def _read_body(self, receive: Receive) -> bytes:
        """Return the body. Raise ``CallFailed`` if it exceeds a limit or the client disconnects."""
        try:
            return await self._bodies.read(receive, None, self._body_bytes_max)
        except TooLarge as error:
            raise EtcdError.TOO_LARGE.error() from error
        except Overloaded as error:
            raise EtcdError.TOO_MANY_REQUESTS.error() from error
        except InvalidRequest as error:
            raise CallFailed(Status.CANCELLED, "the client disconnected mid-request") from error

    async def _call(self, call: JsonUnaryCall, request: bytes, receive: Receive) -> bytes:
        unary = self._handlers.unary.get(call.path)
        if unary is not None:
            unary(call, request)
            # The HTTP servers cancel the task of a request whose client has disconnected.
            async with cancel_on_disconnect(receive) if call.is_websocket else nullcontext():
                return await call.response()
            raise CallFailed(Status.CANCELLED, _DISCONNECTED)
        messages: list[bytes] = []

        async def keep(message: bytes) -> None:
            messages.append(message)

        steps = JsonStreamCall(call.path, call.scope, iter((request,)), keep, more=None)
        await self._run_until_disconnect(steps, receive)  # a client that left must not get a lock
        if not messages:
            raise CallFailed(Status.CANCELLED, _DISCONNECTED)
        return messages[0]

    async def _run_until_disconnect(self, call: JsonStreamCall, receive: Receive) -> None:
        """Run a stream handler, and cancel it if the client disconnects."""
        stream = self._handlers.stream.get(call.path)
        if stream is None:
            raise CallFailed(Status.UNIMPLEMENTED, f"unknown method {call.path}")
        async with cancel_on_disconnect(receive):
            await stream(call)


# --- Routes ---------------------------------------------------------------------------------------

_ROUTES = {
    "kv": "range=Range put=Put deleterange=DeleteRange txn=Txn compaction=Compact",
    "lease": "grant=LeaseGrant revoke=LeaseRevoke keepalive=LeaseKeepAlive "
    "timetolive=LeaseTimeToLive leases=LeaseLeases",
    "cluster/member": "add=MemberAdd remove=MemberRemove update=MemberUpdate list=MemberList "
    "promote=MemberPromote",
    "maintenance": "alarm=Alarm status=Status defragment=Defragment hash=Hash hashkv=HashKV "
    "snapshot=Snapshot transfer-leadership=MoveLeader downgrade=Downgrade",
    "auth": "enable=AuthEnable disable=AuthDisable status=AuthStatus authenticate=Authenticate",
    "auth/user": "add=UserAdd get=UserGet list=UserList delete=UserDelete "
    "changepw=UserChangePassword grant=UserGrantRole revoke=UserRevokeRole",
    "auth/role": "add=RoleAdd get=RoleGet list=RoleList delete=RoleDelete "
    "grant=RoleGrantPermission revoke=RoleRevokePermission",
    "lock": "lock=Lock unlock=Unlock",
    "election": "campaign=Campaign proclaim=Proclaim leader=Leader observe=Observe resign=Resign",
}
ROUTES: Mapping[str, str] = {"/v3/watch": "Watch"} | {
    f"/v3/{folder}/{path}": name
    for folder, names in (*_ROUTES.items(), ("kv/lease", _ROUTES["lease"]))  # also its older path
    for path, name in (pair.split("=") for pair in names.split())
}


# --- Application ----------------------------------------------------------------------------------


def _status_response(status: Status, message: str) -> EncodedResponse:
    return json_response(_STATUSES[status], {"code": int(status), "message": message})


_NOT_FOUND = _status_response(Status.NOT_FOUND, "Not Found")
_NOT_ALLOWED = _status_response(Status.UNIMPLEMENTED, "Method Not Allowed")
_NO_PAGE = EncodedResponse(404, b"404 page not found\n", TEXT_TYPE)
_ONLY_GET = EncodedResponse(405, b"Method Not Allowed\n", TEXT_TYPE, ((b"allow", b"GET"),))
_VERSIONS = json_response(200, dict.fromkeys(("etcdserver", "etcdcluster", "storage"), VERSION))
_CORS = (
    (b"access-control-allow-methods", b"POST, GET, OPTIONS, PUT, DELETE"),
    (b"access-control-allow-headers", b"accept, content-type, authorization"),
    (b"vary", b"origin"),
)
_HEALTH_PATHS = frozenset({*PROBES, "/health"})
"""These also run their checks for OPTIONS, which is HAProxy's default method."""


def _path_of(scope: HTTPScope) -> str:
    """Return the request's path, with the gateway prefix of etcd 3.3 replaced by today's."""
    path = scope["path"]
    return path.replace("/v3beta/", "/v3/", 1) if path.startswith("/v3beta/") else path


class EtcdHttp:
    """The ASGI application of the etcd port.

    ``check`` rejects cross-site browser requests, ``allows`` says which origins get CORS headers,
    and ``unknown_host`` returns a request's Host header if it is not a name of this node.
    """

    def __init__(
        self,
        auth: Authenticator,
        handlers: Handlers,
        registry: CollectorRegistry,
        *,
        check: Callable[[HTTPScope], None],
        allows: Callable[[bytes], bool] = lambda _: False,
        unknown_host: Callable[[HTTPScope], bytes] = lambda _: b"",
        body_bytes_max: int = BODY_BYTES_MAX,
    ) -> None:
        self._node = auth.internal
        self._auth = auth
        self._callers = Callers(auth)
        self._registry = registry
        self._gateway = Gateway(handlers, body_bytes_max)
        self._check = check
        self._allows = allows
        self._unknown_host = unknown_host
        self.health_counts = HealthCounts()

    async def __call__(self, scope: HTTPScope, receive: Receive, send: Send) -> None:
        if "subprotocols" in scope:
            await self._websocket(scope, receive, send)
            return
        if self._allows(origin := dict(scope["headers"]).get(b"origin", b"")):
            cors = ((b"access-control-allow-origin", origin), *_CORS)
            send = on_start(send, lambda _, headers: headers.extend(cors))
        name = ROUTES.get(_path_of(scope))
        if rejection := await self._rejection(scope, name):
            await rejection(scope, receive, send)
        elif scope["method"] == "OPTIONS" and scope["path"] not in _HEALTH_PATHS:
            await EncodedResponse(200, b"", TEXT_TYPE)(scope, receive, send)
        elif name is None:
            await (await self._page(scope))(scope, receive, send)
        elif scope["method"] != "POST":
            await _NOT_ALLOWED(scope, receive, send)
        else:
            handle = self._gateway.stream if name in STREAMS else self._gateway.unary
            await handle(METHODS[name], scope, receive, send)

    async def _rejection(self, scope: HTTPScope, name: str | None) -> EncodedResponse | None:
        """Apply the rules for browsers to a request for the method ``name``, or for a page."""
        try:
            self._check(scope)
        except InvalidRequest as error:
            return _status_response(Status.PERMISSION_DENIED, str(error))
        may_be_anonymous = name not in (None, "Authenticate") and not self._auth.is_required
        if may_be_anonymous and scope["method"] == "POST" and self._unknown_host(scope):
            return await self._authentication_error(scope)  # The handlers do not see Host.
        return None

    async def _websocket(self, handshake: Mapping[str, Any], receive: Receive, send: Send) -> None:
        scope = _as_post(handshake)
        name = ROUTES.get(_path_of(scope))
        await receive()  # websocket.connect
        if name is None or await self._rejection(scope, name):
            await send({"type": "websocket.close", "code": 1008, "reason": None})  # responds 403
            return
        protocol = "Bearer" if "Bearer" in handshake["subprotocols"] else None
        await send({"type": "websocket.accept", "subprotocol": protocol, "headers": ()})
        method = METHODS[name]
        socket = WebSocket(method, receive, send)
        if name in STREAMS:
            await self._gateway.stream(method, scope, socket.receive, socket.send, socket.more)
        else:
            await self._gateway.unary(method, scope, socket.receive, socket.send)

    async def _page(self, scope: HTTPScope) -> EncodedResponse:
        """Serve a path that is not a gateway method."""
        path = _path_of(scope)
        if path == "/metrics":
            return await self._metrics(scope)
        if path not in _HEALTH_PATHS and path != "/version":
            return _NOT_FOUND if path.startswith("/v3/") else _NO_PAGE
        if scope["method"] not in ("GET", "HEAD", "OPTIONS"):
            return _ONLY_GET
        if path == "/version":
            return _VERSIONS
        query = parse_qs(scope["query_string"].decode("latin-1"), keep_blank_values=True)
        if path == "/health":
            response = await health(self._node, query)
            self.health_counts.count(is_healthy=response.status == 200)
            return response
        has_reasons = path.startswith("/readyz") and not await self._authentication_error(scope)
        return await probe(self._node, path, query, has_reasons=has_reasons)

    async def _metrics(self, scope: HTTPScope) -> EncodedResponse:
        accept = dict(scope["headers"]).get(b"accept", b"")
        if self._auth.awaits_users:
            return metrics_response(self._registry, accept)
        caller = await self._authenticate(scope)
        if isinstance(caller, EncodedResponse):
            return caller
        return metrics_response(VisibleMetrics(self._registry, caller.may_monitor), accept)

    async def _authentication_error(self, scope: HTTPScope) -> EncodedResponse | None:
        """Return the error response for a client that may not call the API, or None if it may."""
        caller = await self._authenticate(scope)
        return caller if isinstance(caller, EncodedResponse) else None

    async def _authenticate(self, scope: HTTPScope) -> KvService | EncodedResponse:
        """Return the caller's service, or the error response."""
        try:
            call = JsonCall(scope["path"], scope)
            return await self._callers.service_for(call, unknown_host=self._unknown_host(scope))
        except (CallFailed, KvorumError) as error:
            rejection = error_response(failure(error))
            if rejection.status in (400, 401):  # missing credentials are INVALID_ARGUMENT in gRPC
                challenges = challenges_for(dict(scope["headers"]))
                return replace(rejection, status=401, headers=((b"www-authenticate", challenges),))
            return rejection
