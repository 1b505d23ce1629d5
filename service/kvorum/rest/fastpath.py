"""The fast path: the most frequent requests, from the bytes received to the bytes sent.

It serves ``/key/{key}``, ``GET /keys``, ``/txn`` and ``/batch`` without an HTTP parser or an ASGI
scope, and nearly always without a task. Writes to leases and locks run their controller's handler
in a task. The answers and reports of mirrors are passed on at once. The calls that a client joins
into one request pass through it one by one (:mod:`kvorum.rest.joined`).

1. :class:`RequestParser` matches the request line with a regular expression. Clients repeat their
   headers, so a header block is validated once and then looked up as a whole.
2. A :class:`FastRequest` validates the request and calls the node, as the waiter for the result.
3. All results of one event loop iteration are sent together. The usual responses are formatted
   from :class:`ResponseTemplates`.

A request that is invalid or unusual in any way is declined before it has any effect. It then goes
through uvicorn and Litestar, which produce the same responses, byte for byte.
"""

import asyncio
import re
from abc import ABC, abstractmethod
from asyncio import Future
from collections.abc import Callable, Coroutine, Sequence
from http import HTTPStatus
from operator import attrgetter
from time import perf_counter
from typing import Any, Final, Protocol

from msgspec.structs import replace

from kvorum.errors import OutcomeUnknown
from kvorum.mvcc.types import SUCCESS_MESSAGE, Outcome, Status, single_key
from kvorum.net.asgi import (
    CLIENT_CLOSED_REQUEST,
    CLOSE,
    JSON_TYPE,
    LARGE_BYTES,
    NO_STORE,
    EncodedResponse,
    UnreadResponses,
    encode_json,
)
from kvorum.net.forwarding import RAW_FORWARDING_HEADERS
from kvorum.node.api import (
    ATTEMPT,
    CHECK_MODE,
    Authenticator,
    Caller,
    KeyQuery,
    KvService,
    Leadership,
    Operation,
    Path,
    ReadResult,
    Served,
    Staleness,
    Transaction,
    is_cheap_branch,
)
from kvorum.rest.controllers import leases, locks, mirrors
from kvorum.rest.errors import ErrorContext, problem_response, replay_headers
from kvorum.rest.headers import (
    AFTER_INDEX,
    CHANGESET,
    CHECK,
    CLUSTER,
    EXPECTED_CLUSTER,
    EXPIRES_IN,
    MESSAGE,
    check_json_type,
    is_raw,
    parse_after_index,
    parse_check,
    parse_idempotency_key,
    parse_label,
    parse_media_type,
)
from kvorum.rest.joined import CallGroup, JoinedCall, parse_joined
from kvorum.rest.json_body import EMPTY_BODIES, decode_body
from kvorum.rest.key_columns import SHORT_PAGE_KEYS, columns_response, wants_columns
from kvorum.rest.keys import (
    authorize_previous,
    command_for,
    parse_put,
    parse_write,
    read_response,
    swap_values,
    write_response,
)
from kvorum.rest.load import WAITING, error_of, keys_in_url, path_of, txn_operation
from kvorum.rest.middleware import RequestAddress, RestObserver, set_status, start_span
from kvorum.rest.ranges import (
    SLICE_ITEMS,
    page_items,
    page_response,
    parse_list_query,
    plan_listing,
    read_page,
)
from kvorum.rest.schemas import BatchBody, NodeResponse, PutBody, SwapBody, TxnBody
from kvorum.rest.txn import BRANCH_RAN, batch_response, parse_batch, parse_txn, txn_response
from kvorum.rest.types import (
    KeyWrite,
    Listing,
    ListQuery,
    NewValue,
    ParsedHead,
    ParsedRequest,
    RestOptions,
    TxnRequest,
)
from kvorum.rest.urls import KEY_ROUTE, Query, check_length, percent_decode
from kvorum.schemas.checks import CheckMode
from kvorum.schemas.joined import JOINED_BYTES_MAX, JOINED_ROUTE, REQUEST_BYTES_MAX
from kvorum.telemetry.spans import RequestSpans, Span
from kvorum.util.compiling import mypyc_attr
from kvorum.util.futures import drop_traceback

HEADS_MAX: Final = 1024
"""The number of cached header blocks. Each Content-Length makes a different block."""
HEAD_BYTES_MAX: Final = 1024
"""The size limit of a header block, without its variable headers."""
_BLOCK_BYTES_MAX: Final = 8 * HEAD_BYTES_MAX
SPLIT_BODY_BYTES_MAX: Final = 64 << 10
"""The largest body that is awaited if it does not arrive together with the headers."""

_KEY_LINE: Final = re.compile(
    rb"(GET|PUT|POST|PATCH|DELETE) /key/([\w.~!$&'()*+,;=:@/%-]+)"
    rb"(?:\?([\w.~!$&'()*+,;=:@/?%-]*))? HTTP/1\.1\r\n"
)
_OTHER_LINE: Final = re.compile(
    rb"(?:POST (/txn|/batch|/joined|/mirrors/answers|/mirrors/reports)"
    rb"|GET /keys(?:\?([\w.~!$&'()*+,;=:@/?%-]*))?) HTTP/1\.1\r\n"
)
_COORDINATION_LINE: Final = re.compile(
    rb"(POST|DELETE) (?:/leases(?:/([\w.-]+)(/keepalive)?)?"
    rb"|(/locks|/elections)/([\w.~:%-]+)(?:\?(lease=[\w.-]+))?) HTTP/1\.1\r\n"
)
_METHODS: Final = {name.encode(): name for name in ("GET", "PUT", "POST", "PATCH", "DELETE")}
_HEADER: Final = re.compile(rb"([A-Za-z-]+): ?([\x21-\x7e](?:[\x20-\x7e]*[\x21-\x7e])?)")
_VARIABLE_HEADER: Final = re.compile(
    rb"\n(authorization|idempotency-key|if-match|if-none-match"
    rb"|x-(?!kvorum-cluster:)[a-z0-9-]+|forwarded|via|traceparent|tracestate): ?"
    rb"([\x21-\x7e][\x20-\x7e]*+)(?<! )\r(?=\n)",
    re.IGNORECASE,
)
"""Headers that differ between users or requests, which are removed before the cache lookup.

Apart from the X-Kvorum headers, the second group is added by proxies and tracing libraries. It
includes all forwarding headers.
"""
_REQUEST_ID_HEADER: Final = re.compile(rb"\nidempotency-key: ([\x21-\x7e]+)\r(?=\n)")
"""The only header that differs between the writes of a Python client, spelled as that sends it."""
_WRITE_HEADERS: Final = frozenset((b"authorization", b"idempotency-key", AFTER_INDEX))
_UNCACHEABLE: Final = re.compile(rb"authorization|idempotency-key|traceparent", re.IGNORECASE)
_HOST: Final = re.compile(rb"\nhost: ?([^\r]*)", re.IGNORECASE)
_LENGTH: Final = re.compile(rb"0|[1-9][0-9]{0,8}")
_CONSTANT_HEADERS: Final = frozenset(
    b"accept accept-encoding accept-language cache-control connection content-length content-type "
    b"host pragma user-agent x-kvorum-cluster".split()
)
_UNSUPPORTED: Final = ParsedHead(-1)
_SUCCESS: Final = Status.SUCCESS


class Connection(Protocol):
    """A client connection, which has at most one request in progress."""

    caller: Caller
    """The sender of the last request that the fast path accepted."""
    fast_request: FastRequest | None
    """The request in progress. If the client disconnects, pass it to :meth:`FastPath.cancel`."""
    unread: UnreadResponses

    @property
    def keep_alive(self) -> bool: ...

    @property
    def scheme(self) -> str | None: ...

    @property
    def default_headers(self) -> Sequence[tuple[bytes, bytes]]:
        """The headers of every response. The object is replaced when one of them changes."""
        ...

    def respond(self, response: bytes, *, last: bool) -> None:
        """Send a whole response, and close the connection if it is the ``last``. Never raises."""
        ...

    def unsent_bytes(self) -> int: ...


# --- Parsing ---------------------------------------------------------------------------


class RequestParser:
    """A parser for the subset of HTTP/1.1 that the fast path serves."""

    def __init__(
        self,
        serves_host: Callable[[bytes], bool] = lambda host: host != b"",
        knows_host: Callable[[bytes], bool] = lambda _host: True,
        *,
        is_tracing: bool = True,
    ) -> None:
        """Create a parser for the simple HTTP/1.1 requests that can bypass the web framework.

        With ``is_tracing``, it also extracts the trace context.
        """
        self.missing_bytes = 0
        """If :meth:`parse` returned None only because the body is incomplete, what it lacks."""
        self._serves_host = serves_host
        self._knows_host = knows_host
        self._is_tracing = is_tracing
        self._heads: dict[bytes, ParsedHead] = {}
        self._write_heads: dict[tuple[bytes, bytes], ParsedHead] = {}  # By the text around an ID.

    def parse(self, data: bytes) -> ParsedRequest | None:
        """Return the request if ``data`` is exactly one complete, supported request."""
        self.missing_bytes = 0
        line = _KEY_LINE.match(data) or _OTHER_LINE.match(data) or _COORDINATION_LINE.match(data)
        if line is None:
            return None
        head_start = line.end() - 1  # The block starts with a line feed, as each header does.
        body_start = data.find(b"\r\n\r\n", head_start - 1, head_start + _BLOCK_BYTES_MAX) + 4
        if body_start < 4:
            return None
        block = data[head_start:body_start]
        head = self._heads.get(block) or self._parse_head(block)
        if head.length != len(data) - body_start:
            self.missing_bytes = max(0, head.length - (len(data) - body_start))
            return None
        if line.re is _KEY_LINE:
            method, key, query = line.groups(b"")
            return ParsedRequest(_METHODS[method], KEY_ROUTE, head, data[body_start:], key, query)
        return _other_request(line, head, data[body_start:])

    def _parse_head(self, block: bytes) -> ParsedHead:
        """Parse a header block, unless it differs from a cached one only in its request ID."""
        found = _REQUEST_ID_HEADER.search(block)
        if found is None:
            return self._parse_variable(block, None)
        around_id = block[: found.start()], block[found.end() :]
        head = self._write_heads.get(around_id)
        if head is None:
            return self._parse_variable(block, around_id)
        return replace(head, idempotency_key=found[1])

    def _parse_variable(self, block: bytes, around_id: tuple[bytes, bytes] | None) -> ParsedHead:
        parts = _VARIABLE_HEADER.split(block)
        constant = b"".join(parts[::3])
        head = self._heads.get(constant)
        if head is None or head.authorization:
            if len(constant) > HEAD_BYTES_MAX or _UNCACHEABLE.search(constant):
                return _UNSUPPORTED
            head = _cache(self._heads, constant, self._parse_constant(constant))
        values = {parts[at].lower(): parts[at + 1] for at in range(1, len(parts), 3)}
        is_repeated = len(values) < len(parts) // 3
        if head is _UNSUPPORTED or is_repeated:
            return _UNSUPPORTED
        is_traced = self._is_tracing and b"traceparent" in values
        head = ParsedHead(
            head.length,
            head.content_type,
            head.accept,
            values.get(b"authorization", b""),
            values.get(b"idempotency-key", b""),
            values.get(b"if-match", b""),
            values.get(b"if-none-match", b""),
            head.cluster,
            values.get(AFTER_INDEX, b""),
            values[b"traceparent"].decode() if is_traced else "",
            values.get(b"tracestate", b"").decode() if is_traced else "",
            head.unknown_host,
            values.get(CHANGESET),
            values.get(MESSAGE),
            values.get(CHECK),
            not RAW_FORWARDING_HEADERS.isdisjoint(values),
        )
        # A token may be cached, but a password would stay in memory for as long as the node runs.
        if head.authorization and not head.authorization.startswith(b"Bearer "):
            return head
        if around_id is not None and _WRITE_HEADERS.issuperset(values):
            _cache(self._write_heads, around_id, head)
        elif head.authorization and len(values) == 1:
            _cache(self._heads, block, head)
        return head

    def _parse_constant(self, block: bytes) -> ParsedHead:
        """Validate the headers that a client repeats with every request.

        Transfer-Encoding is unsupported, so no Content-Length means no body (RFC 9112 §6.3).
        """
        values: dict[bytes, bytes] = {}
        for text in block.removesuffix(b"\r\n\r\n")[1:].split(b"\r\n"):
            header = _HEADER.fullmatch(text)
            if header is None or header[1].lower() in values:
                return _UNSUPPORTED
            values[header[1].lower()] = header[2]
        length = values.get(b"content-length", b"0")
        if not (
            values.keys() <= _CONSTANT_HEADERS
            and _LENGTH.fullmatch(length)
            and values.get(b"connection", b"keep-alive").lower() == b"keep-alive"
            and b"host" in values
            and self._serves_host(values[b"host"])
        ):
            return _UNSUPPORTED
        content_type, accept = values.get(b"content-type", b""), values.get(b"accept", b"")
        return ParsedHead(
            int(length),
            b"" if content_type == JSON_TYPE else content_type,
            b"" if accept in (JSON_TYPE, b"*/*") else accept,
            cluster=values.get(EXPECTED_CLUSTER, b""),
            unknown_host=b"" if self._knows_host(values[b"host"]) else values[b"host"],
        )


def _cache[K](heads: dict[K, ParsedHead], key: K, head: ParsedHead) -> ParsedHead:
    if len(heads) >= HEADS_MAX:
        heads.clear()
    heads[key] = head
    return head


def _other_request(line: re.Match[bytes], head: ParsedHead, body: bytes) -> ParsedRequest:
    if line.re is _OTHER_LINE:
        path, query = line.groups(b"")
        if path:
            return ParsedRequest("POST", path.decode(), head, body)
        return ParsedRequest("GET", "/keys", head, body, b"", query)
    method, lease, renewal, queues, name, query = line.groups(b"")
    if queues:
        route = queues.decode() + "/{name}"
    else:
        route = "/leases/{id}" + renewal.decode() if lease else "/leases"
    return ParsedRequest(_METHODS[method], route, head, body, b"", query, name or lease)


# --- Formatting ------------------------------------------------------------------------


class ResponseTemplates:
    """A formatter that caches what responses share: status line, date, cluster and leader."""

    __slots__ = ("_body", "_default_headers", "_head", "_leadership", "_tag")

    def __init__(self) -> None:
        self._default_headers: Sequence[tuple[bytes, bytes]] = ()
        self._leadership: Leadership | None = None
        self._head = self._body = self._tag = b""

    def refresh(
        self, default_headers: Sequence[tuple[bytes, bytes]], leadership: Leadership, tag: bytes
    ) -> None:
        """Rebuild the cached response prefixes if one of the arguments changed."""
        if (
            default_headers is self._default_headers
            and leadership is self._leadership
            and tag is self._tag
        ):
            return
        self._default_headers, self._leadership, self._tag = default_headers, leadership, tag
        headers = [
            *default_headers,
            (CLUSTER, tag),
            (b"content-type", JSON_TYPE),
            (b"cache-control", NO_STORE),
        ]
        self._head = b"HTTP/1.1 200 OK\r\n" + _header_lines(headers) + b"content-length: "
        leader = NodeResponse(is_leader=leadership.is_leader, leader_id=leadership.leader_id)
        self._body = encode_json(leader)[:-1] + b',"requestId":'

    def written(self, outcome: Outcome, header_lines: bytes = b"") -> bytes:
        body = b'%s%s,"success":true,"message":"success","revision":%d}' % (
            self._body,
            encode_json(outcome.request_id),
            outcome.revision,
        )
        return b"%s%d\r\n%s\r\n%s" % (self._head, len(body), header_lines, body)

    def read(self, result: ReadResult) -> bytes:
        """Format the HTTP response to a key read from a cached template.

        Return b"" unless the key has a small JSON value and no lease.
        """
        record = result.record
        if record is None or record.content_type or record.lease or len(record.value) > LARGE_BYTES:
            return b""
        body = (
            b'%s%s,"success":true,"message":"success","value":%s,"revision":%d,'
            b'"createRevision":%d,"modRevision":%d,"version":%d%s}'
        ) % (
            self._body,
            encode_json(result.request_id),
            record.value,
            result.revision,
            record.create_revision,
            record.mod_revision,
            record.version,
            b"" if result.staleness is None else _staleness(result.staleness),
        )
        return b'%s%d\r\netag: "%d"\r\nvary: accept\r\n\r\n%s' % (
            self._head,
            len(body),
            record.mod_revision,
            body,
        )

    def format(self, response: EncodedResponse, *, last: bool) -> bytes:
        """Serialize a response as HTTP/1.1 bytes. ``last`` adds ``Connection: close``."""
        is_usual = response.status == 200 and response.media_type == JSON_TYPE
        if is_usual and not response.headers and not last:
            return b"%s%d\r\n\r\n%s" % (self._head, len(response.body), response.body)
        headers = [*self._default_headers, (CLUSTER, self._tag), *response.all_headers()]
        if last and CLOSE not in response.headers:
            headers.append(CLOSE)
        return b"HTTP/1.1 %d %s\r\n%s\r\n%s" % (
            response.status,
            HTTPStatus(response.status).phrase.encode("ascii"),
            _header_lines(headers),
            response.body,
        )


def _header_lines(headers: Sequence[tuple[bytes, bytes]]) -> bytes:
    return b"".join([b"%s: %s\r\n" % header for header in headers])


def _staleness(staleness: Staleness) -> bytes:
    return b',"lastContactMs":%s,"behindMs":%s,"appliedIndex":%d,"commitIndex":%d' % (
        encode_json(staleness.last_contact_ms),
        encode_json(staleness.behind_ms),
        staleness.applied_index,
        staleness.commit_index,
    )


# --- Requests --------------------------------------------------------------------------


class FastRequest(ABC):
    """A fast path request in progress, which receives its result from the node like a future."""

    __slots__ = (
        "_after_index",
        "_check_mode",
        "_future",
        "_is_cancelled",
        "_is_retryable",
        "_on_done",
        "connection",
        "error",
        "expires_in_s",
        "kv",
        "may_wait",
        "method",
        "raw_key",
        "received_bytes",
        "request_id",
        "result",
        "route",
        "start_s",
    )

    def __init__(self, parsed: ParsedRequest) -> None:
        self.method, self.route, self.raw_key = parsed.method, parsed.route, parsed.key
        self.received_bytes: int = parsed.head.length
        key = parsed.head.idempotency_key
        self.request_id = parse_idempotency_key(key) if key else ""
        self._is_retryable = bool(key)
        after_index = parsed.head.after_index
        self._after_index = parse_after_index(after_index) if after_index else None
        check = parsed.head.check
        self._check_mode: CheckMode | None = None if check is None else parse_check(check)
        self.may_wait = False  # If so, its duration is not accounted as server time.
        self.result: Any = None
        self.error: Exception | None = None
        self._future: Future[Any] | None = None
        self._is_cancelled = False

    def start(
        self, kv: KvService, connection: Connection, on_done: Callable[[FastRequest], None]
    ) -> None:
        """Submit this request to the node's service ``kv``.

        ``on_done`` is called once unless the request is cancelled, possibly before this returns.
        """
        self.start_s = perf_counter()
        self.kv, self.connection, self._on_done = kv, connection, on_done
        self.expires_in_s: int = kv.expires_in_s
        if not self._is_retryable:
            self.request_id = kv.new_request_id()
        token = None
        if self._is_retryable and self._after_index is not None:
            token = ATTEMPT.set((self.request_id, self._after_index))
        mode_token = None if self._check_mode is None else CHECK_MODE.set(self._check_mode)
        try:
            self._submit(kv)
        except Exception as error:  # noqa: BLE001 - every error becomes a problem document
            self.set_exception(error)
        if token is not None:
            ATTEMPT.reset(token)
        if mode_token is not None:
            CHECK_MODE.reset(mode_token)

    def done(self) -> bool:
        """Return whether the request has completed or has been cancelled."""
        return self.result is not None or self.error is not None or self._is_cancelled

    def cancel(self) -> bool:
        """Stop waiting for the result. Return False if it is too late for that."""
        if not self.done():
            self._is_cancelled = self._future is None or self._future.cancel()
        return self._is_cancelled

    def set_result(self, result: Any) -> None:
        self.result = result
        self._on_done(self)

    def set_exception(self, error: Exception) -> None:
        self.error = error
        self._on_done(self)

    def _wait_for(self, future: Future[Any]) -> None:
        self._future = future
        future.add_done_callback(self._follow)

    def _follow(self, future: Future[Any]) -> None:
        """Complete this request with the result or exception of a finished future."""
        if self._is_cancelled:
            return
        try:
            self.set_result(future.result())
        except asyncio.CancelledError:  # The event loop is shutting down.
            self.set_exception(OutcomeUnknown("this node is stopping", request_id=self.request_id))
        except Exception as error:  # noqa: BLE001 - every error becomes a problem document
            self.set_exception(error)

    @abstractmethod
    def _submit(self, kv: KvService) -> None: ...

    def from_template(self, _templates: ResponseTemplates) -> bytes:
        """Format the HTTP response from a cached template, or return b"" if none fits."""
        return b""

    @abstractmethod
    def response(self) -> EncodedResponse:
        """Build the response from the result, or raise if the request failed."""

    @abstractmethod
    def operation(self) -> Operation:
        """Describe this request for load accounting."""

    def path(self) -> bytes:
        return b"/key/" + self.raw_key if self.raw_key else self.route.encode("ascii")

    def problem(self, error: Exception) -> EncodedResponse:
        path = self.path()
        context = ErrorContext(self.method, self.route, path, self.kv.leadership(), self.request_id)
        response = problem_response(error, context)
        drop_traceback(error)
        return response


class _Read(FastRequest):
    __slots__ = ("_head", "_is_stale", "_key")

    def __init__(self, parsed: ParsedRequest, key: bytes) -> None:
        super().__init__(parsed)
        self._key, self._is_stale = key, parsed.query == b"consistency=stale"
        self._head = parsed.head

    def _submit(self, kv: KvService) -> None:
        if self._is_stale:
            self.set_result(kv.get_stale(self.request_id, self._key))
        else:
            kv.read(KeyQuery(self.request_id, self._key), self)

    def from_template(self, templates: ResponseTemplates) -> bytes:
        return b"" if self._head.accept or self._head.if_none_match else templates.read(self.result)

    def response(self) -> EncodedResponse:
        head = self._head
        return read_response(self.kv, self._key, self.result, head.accept, head.if_none_match)

    def operation(self) -> Operation:
        path = Path.LOCAL if self._is_stale else Path.READ
        return Operation(f"GET {self.route}", path, single_key(self._key), 1)


class _Write(FastRequest):
    __slots__ = ("_label", "_write")

    def __init__(self, parsed: ParsedRequest, write: KeyWrite) -> None:
        super().__init__(parsed)
        self._write = write
        head = parsed.head
        is_plain = head.changeset is None and head.message is None
        self._label = None if is_plain else parse_label(head.changeset, head.message)

    def _submit(self, kv: KvService) -> None:
        if self._write.previous:
            kv = self.kv = authorize_previous(kv, self._write.key)
        command = command_for(self.request_id, self._write)
        kv.submit(command, self, may_repeat=self._is_retryable, label=self._label)

    def records_to_ask(self, kv: KvService) -> tuple[str, ...] | None:
        """Return the records whose check this write waits for, or None if it may wait long."""
        if self._check_mode == "skip" or not kv.is_followed(self._write.key):
            return ()
        return None if self._check_mode else kv.records_to_ask(command_for("", self._write))

    def from_template(self, templates: ResponseTemplates) -> bytes:
        outcome, write = self.result, self._write
        is_usual = outcome.status is _SUCCESS and outcome.message == SUCCESS_MESSAGE
        if not is_usual or write.previous or write.conditions:
            return b""
        if type(outcome) is Outcome and not outcome.changeset:
            return templates.written(outcome)
        return templates.written(outcome, _header_lines(replay_headers(outcome)))

    def response(self) -> EncodedResponse:
        return write_response(self.kv, self._write, self.result)

    def operation(self) -> Operation:
        return Operation(f"{self.method} {self.route}", Path.WRITE, single_key(self._write.key), 1)


class _Page(FastRequest):
    __slots__ = ("_listing", "_query", "_wants_columns")

    def __init__(self, parsed: ParsedRequest, query: ListQuery, listing: Listing) -> None:
        super().__init__(parsed)
        self._query, self._listing = query, listing
        self._wants_columns = wants_columns(parsed.head.accept, query)

    def _submit(self, kv: KvService) -> None:
        read_page(kv, self, self.request_id, self._query, self._listing)

    def response(self) -> EncodedResponse:
        if self._wants_columns:
            return columns_response(self.result, self._query, self._listing)
        items = page_items(self.result.page.items, self._query)
        body = page_response(self.kv, self.result, self._listing, items)
        return EncodedResponse(200, encode_json(body))

    def operation(self) -> Operation:
        path = Path.LOCAL if self._query.stale else Path.READ
        count = None if self.result is None else len(self.result.page.items)
        return Operation("GET /keys", path, self._listing.whole, count)


class _Txn(FastRequest):
    """A batch, or a transaction whose few single-key reads can be done while responding."""

    __slots__ = ("_label", "_txn")

    def __init__(self, parsed: ParsedRequest, txn: TxnRequest) -> None:
        super().__init__(parsed)
        self._txn = txn
        self._label = parse_label(parsed.head.changeset, parsed.head.message)

    def _submit(self, kv: KvService) -> None:
        txn = self._txn
        request = Transaction(self.request_id, txn.compares, txn.then, txn.orelse)
        kv.submit(request, self, may_repeat=self._is_retryable, label=self._label)

    def response(self) -> EncodedResponse:
        kv, outcome, txn = self.kv, self.result, self._txn
        if self.route == "/batch":
            return batch_response(kv, outcome)
        if outcome.status not in BRANCH_RAN:
            return txn_response(kv, outcome, None)
        return txn_response(kv, outcome, kv.txn_result(outcome, txn.then, txn.orelse).results)

    def operation(self) -> Operation:
        return txn_operation(self.route, self._txn)


type Handler = Callable[[KvService, str], Coroutine[Any, Any, EncodedResponse]]
"""A controller's function, which takes the caller's service and the request ID."""


class _Handled(FastRequest):
    __slots__ = ("_handler", "_name")

    def __init__(self, parsed: ParsedRequest, handler: Handler) -> None:
        super().__init__(parsed)
        self._handler, self._name = handler, parsed.name
        self.may_wait = parsed.route.startswith(WAITING)

    def path(self) -> bytes:
        return super().path().replace(b"{id}", self._name).replace(b"{name}", self._name)

    def _submit(self, kv: KvService) -> None:
        self._wait_for(asyncio.ensure_future(self._handler(kv, self.request_id)))

    def response(self) -> EncodedResponse:
        response: EncodedResponse = self.result
        return response

    def operation(self) -> Operation:
        method, route = self.method, self.route
        keys = keys_in_url(route, self.path(), b"")
        return Operation(f"{method} {route}", path_of(method, route, b""), keys, None)


class _FromInstance(FastRequest):
    """An answer or a report of a running mirror."""

    __slots__ = ("_message",)

    def __init__(self, parsed: ParsedRequest) -> None:
        super().__init__(parsed)
        self._message = mirrors.parse_message(parsed.route, parsed.body)

    def _submit(self, kv: KvService) -> None:
        self.set_result(mirrors.deliver(kv, self._message))

    def response(self) -> EncodedResponse:
        response: EncodedResponse = self.result
        return response

    def operation(self) -> Operation:
        return Operation(f"POST {self.route}", Path.LOCAL, None, None)


class _Joined(FastRequest):
    """The outer request of joined calls, which are traced and accounted in its place."""

    __slots__ = ("_group", "_requests", "_server")

    def __init__(self, parsed: ParsedRequest, server: FastPath) -> None:
        super().__init__(parsed)
        self._requests = parse_joined(parsed.head.content_type, parsed.body)
        self._server = server
        self._group: CallGroup | None = None

    def _submit(self, kv: KvService) -> None:
        group = self._group = CallGroup(self._server, self.connection, self._complete)
        group.start(self._requests, kv)

    def _complete(self, response: EncodedResponse) -> None:
        self._group = None
        self.set_result(response)

    def cancel(self) -> bool:
        group, self._group = self._group, None
        if group is not None:
            group.cancel()
        return super().cancel()

    def response(self) -> EncodedResponse:
        response: EncodedResponse = self.result
        return response

    def operation(self) -> Operation:
        raise AssertionError("only the joined calls are accounted")


def prepare_request(parsed: ParsedRequest, options: RestOptions) -> FastRequest | None:
    """Validate a parsed HTTP request, and return the fast path request that serves it.

    If this returns None or raises, Litestar serves the request instead.
    """
    content_type = parsed.head.content_type
    if content_type and not (parsed.method == "PUT" and is_raw(content_type)):
        check_json_type(content_type)
    if parsed.key:
        key = percent_decode(parsed.key, "key")
        if len(key) > options.key_bytes_max:
            return None
        if parsed.method != "GET":
            return _prepare_write(parsed, key, options.value_bytes_max)
        is_supported = not parsed.body and parsed.query in (b"", b"consistency=stale")
        return _Read(parsed, key) if is_supported else None
    if parsed.method == "GET":
        return None if parsed.body else _prepare_page(parsed, options.key_bytes_max)
    is_conditional = parsed.head.if_match or parsed.head.if_none_match
    return None if is_conditional else _prepare_other_write(parsed, options)


def _prepare_other_write(parsed: ParsedRequest, options: RestOptions) -> FastRequest | None:
    if parsed.route in ("/txn", "/batch"):
        return _prepare_txn(parsed, options)
    if parsed.route.startswith("/mirrors/"):
        return _FromInstance(parsed)
    find_handler = _lease_handler if parsed.route.startswith("/leases") else _queue_handler
    handler = find_handler(parsed, options.value_bytes_max)
    return None if handler is None else _Handled(parsed, handler)


def _prepare_write(parsed: ParsedRequest, key: bytes, value_bytes_max: int) -> FastRequest | None:
    method, head, body, new, expected = parsed.method, parsed.head, parsed.body, None, None
    if method == "PATCH":
        needs_read = head.if_match or head.if_none_match
        if needs_read or len(body) > SwapBody.bytes_max(value_bytes_max):
            return None
        new, expected = swap_values(decode_body(body, SwapBody), value_bytes_max)
    elif method != "DELETE":
        new = _new_value(body, head.content_type, value_bytes_max)
    elif body:
        return None
    if not (parsed.query or head.if_match or head.if_none_match):
        return _Write(parsed, KeyWrite(key, new, expected))
    query = Query(parsed.query)
    write = parse_write(
        key, new, expected, query=query, if_match=head.if_match, if_none_match=head.if_none_match
    )
    return None if query.unread else _Write(parsed, write)


def _new_value(body: bytes, content_type: bytes, value_bytes_max: int) -> NewValue:
    if content_type and is_raw(content_type):
        check_length(body, "the body", value_bytes_max)
        return NewValue(body, parse_media_type(content_type, "Content-Type"))
    if len(body) > value_bytes_max:
        check_length(body, "the body", PutBody.bytes_max(value_bytes_max))
    return parse_put(body, value_bytes_max)


def _prepare_page(parsed: ParsedRequest, key_bytes_max: int) -> FastRequest | None:
    """Prepare a ``GET /keys`` for the fast path, or return None to leave it to Litestar.

    Only short pages without ``countOnly`` or ``delimiter`` qualify.
    """
    raw = Query(parsed.query)
    query = parse_list_query(raw, key_bytes_max)
    listing = plan_listing(query)
    limit_max = SHORT_PAGE_KEYS if wants_columns(parsed.head.accept, query) else SLICE_ITEMS
    is_short_page = query.limit <= limit_max and not query.count_only
    if raw.unread or not is_short_page or not isinstance(listing, Listing):
        return None
    return _Page(parsed, query, listing)


def _prepare_txn(parsed: ParsedRequest, options: RestOptions) -> FastRequest | None:
    body = parsed.body
    if len(body) > TxnBody.bytes_max(options.value_bytes_max):
        return None
    if parsed.route == "/batch":
        return _Txn(parsed, TxnRequest((), parse_batch(decode_body(body, BatchBody), options), ()))
    txn = parse_txn(decode_body(body, TxnBody), options)
    return _Txn(parsed, txn) if is_cheap_branch(txn.then) and is_cheap_branch(txn.orelse) else None


def _lease_handler(parsed: ParsedRequest, value_bytes_max: int) -> Handler | None:
    if len(parsed.body) > leases.GrantBody.bytes_max(value_bytes_max):
        return None
    lease, operation = parsed.name.decode(), (parsed.method, parsed.route)
    if operation == ("POST", "/leases"):
        body = decode_body(parsed.body, leases.GrantBody)
        return lambda kv, request_id: leases.grant_lease(kv, request_id, body)
    if parsed.body not in EMPTY_BODIES:
        return None
    if operation == ("POST", "/leases/{id}/keepalive"):
        return lambda kv, request_id: leases.renew_lease(kv, request_id, lease)
    if operation == ("DELETE", "/leases/{id}"):
        label = parse_label(parsed.head.changeset, parsed.head.message)
        return lambda kv, request_id: leases.revoke_lease(kv, request_id, lease, label)
    return None


def _queue_handler(parsed: ParsedRequest, value_bytes_max: int) -> Handler | None:
    name, lease = percent_decode(parsed.name, "name").decode(), Query(parsed.query).take("lease")
    queues = attrgetter("locks" if parsed.route == "/locks/{name}" else "elections")
    if parsed.method == "DELETE":
        if lease is None or parsed.body:
            return None
        lease_id = lease.decode()
        return lambda kv, request_id: locks.leave(kv, queues(kv), request_id, name, lease_id)
    if parsed.query or len(parsed.body) > locks.LockBody.bytes_max(value_bytes_max):
        return None
    body = decode_body(parsed.body, locks.LockBody)
    return lambda kv, request_id: locks.join(
        kv,
        queues(kv),
        request_id,
        name,
        body,
        value_bytes_max=value_bytes_max,
        is_repeatable=bool(parsed.head.idempotency_key),
    )


# --- Dispatch --------------------------------------------------------------------------


@mypyc_attr(allow_interpreted_subclasses=True)
class FastPath:
    """The dispatcher that accepts requests from all connections and sends their responses."""

    def __init__(
        self,
        auth: Authenticator,
        options: RestOptions,
        observer: RestObserver,
        call_soon: Callable[[Callable[[], None]], object],
        spans: RequestSpans | None = None,
    ) -> None:
        """Create the fast path, which serves common key requests without the web framework.

        ``spans`` traces the requests that it samples.
        """
        self._auth = auth
        self._cluster_tag = auth.internal.cluster_uid.tag
        self._options = options
        self._observer = observer
        self._accounts = auth.internal.accounts
        self._sampler = self._accounts.sampler
        self._call_soon = call_soon
        self._spans = spans
        hosts = options.browsers
        self._parser = RequestParser(hosts.serves, hosts.knows, is_tracing=spans is not None)
        self._split_bytes_max = min(SPLIT_BODY_BYTES_MAX, options.value_bytes_max)
        self._templates = ResponseTemplates()
        self._finished: list[FastRequest] = []
        self._traced: dict[FastRequest, Span] = {}
        self._on_done = self._finish  # Binding the method once saves an object per request.

    def take(self, data: bytes, connection: Connection) -> bool:
        """Start serving the raw HTTP request in ``data``. Return False if it is declined."""
        parsed = self._parser.parse(data)
        if parsed is None or (request := self._prepare(parsed)) is None:
            return False
        caller, head = connection.caller, parsed.head
        if (
            caller.authorization != head.authorization
            or caller.unknown_host != head.unknown_host
            or caller.is_forwarded != head.is_forwarded
        ):
            caller = connection.caller = replace(
                caller,
                authorization=head.authorization,
                unknown_host=head.unknown_host,
                is_forwarded=head.is_forwarded,
            )
        # This check is last, because it counts against the user's rate limit.
        kv = self._auth.cached_service(caller)
        if kv is None:
            return False
        self._start(request, kv, connection, head, data)
        return True

    def take_joined(self, data: bytes, call: JoinedCall, kv: KvService | None) -> bool:
        """Start a joined call, or return False to decline it. ``kv`` skips its admission.

        It must be small and about one key. A write must have a small response too, so it cannot
        have the query that asks for the previous value. It must wait for the same check as the
        other calls, if for any, because they share a response.
        """
        parsed = self._parser.parse(data) if len(data) <= REQUEST_BYTES_MAX else None
        if parsed is None or not parsed.key or parsed.head.authorization:
            return False
        if (parsed.query and parsed.method != "GET") or (request := self._prepare(parsed)) is None:
            return False
        records = request.records_to_ask(self._auth.internal) if isinstance(request, _Write) else ()
        if records is None or not call.joins(records):
            return False
        if kv is None:
            kv = self._auth.cached_service(call.caller)
        if kv is None:
            return False
        self._start(request, kv, call, parsed.head, data)
        return True

    def _prepare(self, parsed: ParsedRequest) -> FastRequest | None:
        if parsed.head.cluster and parsed.head.cluster != self._cluster_tag():
            return None
        try:
            if parsed.route != JOINED_ROUTE:
                return prepare_request(parsed, self._options)
            return _Joined(parsed, self) if len(parsed.body) <= JOINED_BYTES_MAX else None
        except Exception:  # noqa: BLE001 - the ASGI application will meet it too, and report it
            return None

    def _start(
        self,
        request: FastRequest,
        kv: KvService,
        connection: Connection,
        head: ParsedHead,
        data: bytes,
    ) -> None:
        connection.fast_request = request
        spans = self._spans
        if (
            spans is None
            or isinstance(request, _Joined)
            or (admission := spans.admit(head.traceparent, head.tracestate)) is None
        ):
            request.start(kv, connection, self._on_done)
            return
        host = _HOST.search(data)
        origin = RequestAddress(connection.scheme, "1.1", host[1] if host else b"", None)
        span = self._traced[request] = start_span(admission, request.method, request.route, origin)
        with spans.activate(span):
            request.start(kv, connection, self._on_done)

    def _end_span(self, request: FastRequest, status: int) -> None:
        span = self._traced.pop(request, None)
        if span is not None and self._spans is not None:
            set_status(span, status)
            span.end(self._spans.now_ns())

    def cancel(self, request: FastRequest) -> None:
        """Cancel a write whose client has disconnected. The node drops it if it is queued."""
        if request.method != "GET" and request.cancel():
            self._end_span(request, CLIENT_CLOSED_REQUEST)
            seconds = perf_counter() - request.start_s
            self._observer.request(request.route, request.method, CLIENT_CLOSED_REQUEST, seconds)
            if isinstance(request, _Joined):
                return
            seconds = 0.0 if request.may_wait else seconds
            if weight := self._sampler.request(request.received_bytes, seconds, perf_counter()):
                self._account(request, CLIENT_CLOSED_REQUEST, 0, seconds, weight)

    def lacks_only_body(self) -> bool:
        """Return whether the last request was declined only because its small body is missing."""
        return 0 < self._parser.missing_bytes <= self._split_bytes_max

    def _finish(self, request: FastRequest) -> None:
        if not self._finished:
            self._call_soon(self._respond_to_all)
        self._finished.append(request)

    def _respond_to_all(self) -> None:
        finished, self._finished = self._finished, []
        templates, leadership = self._templates, self._auth.internal.leadership()
        observe, tag = self._observer.request, self._cluster_tag()
        for request in finished:
            connection, status = request.connection, 200
            templates.refresh(connection.default_headers, leadership, tag)
            last = not connection.keep_alive
            raw = b"" if last or request.error is not None else request.from_template(templates)
            if not raw:
                response = _response(request)
                status, last = response.status, last or CLOSE in response.headers
                raw = templates.format(response, last=last)
            if request.expires_in_s:  # Insert the header after the status line.
                raw = raw.replace(
                    b"\r\n", b"\r\n%b: %d\r\n" % (EXPIRES_IN, request.expires_in_s), 1
                )
            if self._traced and request in self._traced:
                self._end_span(request, status)
            connection.respond(raw, last=last)
            now_s = perf_counter()
            seconds = now_s - request.start_s
            observe(request.route, request.method, status, seconds)
            if isinstance(request, _Joined):
                continue
            seconds = 0.0 if request.may_wait else seconds
            if weight := self._sampler.request(request.received_bytes + len(raw), seconds, now_s):
                sent_bytes = len(raw) - raw.index(b"\r\n\r\n") - 4
                self._account(request, status, sent_bytes, seconds, weight)

    def _account(
        self, request: FastRequest, status: int, sent_bytes: int, seconds: float, weight: float
    ) -> None:
        served = Served(
            request.kv.user,
            request.connection.caller.address,
            request.operation(),
            request.received_bytes,
            sent_bytes,
            seconds,
            error_of(status),
            unsent_bytes=request.connection.unsent_bytes,
        )
        self._accounts.record(served, weight)


def _response(request: FastRequest) -> EncodedResponse:
    if request.error is not None:
        return request.problem(request.error)
    try:
        response = request.response()
        if len(response.body) > LARGE_BYTES and request.method == "GET":
            request.connection.unread.ensure_capacity(len(response.body))
    except Exception as error:  # noqa: BLE001 - the other requests must still get responses
        return request.problem(error)
    return response
