"""This API's extensions of Litestar: request and response classes, dependencies and parameters.

Controllers declare their parameters and bodies in the usual way. The classes here make Litestar
enforce those declarations strictly, because ignoring a misspelt ``ttlSecond`` would keep a key
forever.
"""

from collections.abc import AsyncGenerator, Callable, Mapping
from contextlib import aclosing, suppress
from functools import cache, cached_property
from types import NoneType, UnionType
from typing import Annotated, Any, Literal, cast, get_args, get_origin
from urllib.parse import quote_from_bytes

import litestar
from litestar.di import NamedDependency
from litestar.enums import ParamType
from litestar.handlers import HTTPRouteHandler
from litestar.params import HeaderParameter, ParameterKwarg, PathParameter, QueryParameter
from litestar.response.base import ASGIResponse
from litestar.typing import FieldDefinition
from msgspec import Struct

from kvorum.errors import InvalidRequest, TooLarge
from kvorum.mvcc.types import EVERYTHING, KeyRange, Label
from kvorum.net.asgi import (
    JSON_TYPE,
    LARGE_BYTES,
    UNREAD,
    EncodedResponse,
    Headers,
    Receive,
    Scope,
    Send,
    UnreadResponses,
    cancel_on_disconnect,
    encode_json,
)
from kvorum.node.api import ATTEMPT, CHECK_MODE, KvService
from kvorum.rest.headers import (
    AFTER_INDEX,
    CHANGESET,
    CHECK,
    MESSAGE,
    REVISION_MAX,
    check_encoding,
    check_json_type,
    is_raw,
    parse_after_index,
    parse_check,
    parse_content_length,
    parse_idempotency_key,
    parse_label,
)
from kvorum.rest.json_body import EMPTY_BODIES, decode_body
from kvorum.rest.middleware import Backend, RequestContext, context_of
from kvorum.rest.ranges import PREVIEW_MAX
from kvorum.rest.schemas import RequestBody
from kvorum.rest.types import RestOptions, Selection
from kvorum.rest.urls import Query, check_length, excerpt, percent_decode, select
from kvorum.schemas.checks import CHECK_HEADER

ANY_QUERY: Mapping[str, Any] = {"ignores_unknown_parameters": True}
"""The ``opt`` of routes to which probes, scrapers and browsers add their own parameters."""
OWN_BODY: Mapping[str, Any] = {"reads_own_body": True}
"""The ``opt`` of routes outside the OpenAPI document, which call :meth:`Request.read_bytes`."""


# --- Requests --------------------------------------------------------------------------


class Declarations(Struct, frozen=True):
    """The inputs that a route handler declares in its signature."""

    query: dict[str, tuple[FieldDefinition, Any]]
    """The field and the non-optional type of each query parameter, by its name in the URL."""
    headers: frozenset[bytes]
    body_type: type[RequestBody] | None
    accepts_bytes: bool
    is_body_optional: bool


@cache
def declarations(handler: HTTPRouteHandler) -> Declarations:
    fields = handler.parsed_fn_signature.parameters
    query, headers = {}, set()
    for name, field in fields.items():
        parameter = field.kwarg_definition
        if isinstance(parameter, QueryParameter):
            query[parameter.name or name] = field, _alternatives(field.annotation)[0]
        elif isinstance(parameter, ParameterKwarg) and parameter.param_type is ParamType.HEADER:
            headers.add((parameter.name or name).lower().encode())
    data = fields.get("data")
    types = [None] if data is None else _alternatives(data.annotation)
    is_optional = data is not None and isinstance(data.default, RequestBody)
    return Declarations(query, frozenset(headers), types[0], bytes in types, is_optional)


def _alternatives(annotation: Any) -> list[Any]:
    if get_origin(annotation) is not UnionType:
        return [annotation]
    return [argument for argument in get_args(annotation) if argument is not NoneType]


class Request(litestar.Request[Any, Any, Any]):
    """A request whose body is limited per route and decoded by :mod:`kvorum.rest.json_body`.

    Litestar's own decoder accepts duplicate fields and cannot keep a value as it was sent.
    """

    _data: Any = None

    @property
    def context(self) -> RequestContext:
        return context_of(self.scope)

    @property
    def backend(self) -> Backend:
        return context_of(self.scope).backend

    @property
    def options(self) -> RestOptions:
        return context_of(self.scope).backend.options

    @cached_property
    def raw_headers(self) -> dict[bytes, bytes]:
        return dict(self.scope["headers"])

    def header(self, name: bytes) -> bytes:
        """Return a request header's raw value, or b"" if absent. ``name`` must be in lower case."""
        return self.raw_headers.get(name, b"")

    async def body(self) -> bytes:
        """Read the body, and decode it as the type of the handler's ``data``."""
        declared, backend, header = declarations(self.route_handler), self.backend, self.header
        assert declared.body_type is not None, "Litestar reads a body only for `data`"
        bytes_max = backend.options.value_bytes_max
        is_json = not (declared.accepts_bytes and is_raw(header(b"content-type")))
        if is_json:
            check_json_type(header(b"content-type"))
            bytes_max = declared.body_type.bytes_max(bytes_max)
        body = self._data = await self.read_bytes(bytes_max)
        if is_json and (body or not declared.is_body_optional):
            self._data = decode_body(body, declared.body_type)
        return body

    async def read_bytes(self, bytes_max: int) -> bytes:
        """Read the body as it is. Raises ``TooLarge`` if it has more than ``bytes_max``."""
        check_encoding(self.header(b"transfer-encoding"), self.header(b"content-encoding"))
        length = parse_content_length(self.header(b"content-length"))
        return await self.backend.bodies.read(self.receive, length, bytes_max)

    async def json(self) -> Any:
        """Return the decoded request body. Litestar always calls :meth:`body` first."""
        return self._data

    def key(self, text: str, name: str = "the key") -> bytes:
        """Encode a key or a prefix, and check its length. ``name`` identifies it in the error."""
        return check_length(text.encode(), name, self.options.key_bytes_max)

    def selection(
        self, key: str | None, prefix: str | None, start: str | None, end: str | None
    ) -> Selection | None:
        """Return the keys that these query parameters select, or None if all are absent."""
        return select(
            _utf8(key), _utf8(prefix), _utf8(start), _utf8(end), self.options.key_bytes_max
        )

    def key_range(
        self, key: str | None, prefix: str | None, start: str | None, end: str | None
    ) -> KeyRange:
        """Return the keys that these query parameters select, or all keys if all are absent."""
        selection = self.selection(key, prefix, start, end)
        return EVERYTHING if selection is None else selection.range


def _utf8(text: str | None) -> bytes | None:
    return None if text is None else text.encode()


def validate_request(request: Request) -> None:
    """Reject query parameters and conditional headers that the route does not declare.

    The remaining parameters are normalized for Litestar's parsers.
    """
    scope, handler = request.scope, request.route_handler
    declared = declarations(handler)
    if scope["method"] != "GET":
        _check_conditional_headers(request, declared)
    if scope["query_string"] or declared.query:
        scope["query_string"] = _normalize_query(scope["query_string"], declared, handler.opt)
    if "%" in scope["path"]:
        scope["path_params"] = {
            name: percent_decode(value.encode(), f"the {name} in the path").decode()
            for name, value in scope["path_params"].items()
        }


async def reject_undeclared_body(request: Request) -> None:
    """Reject a body if the route takes none, because an ignored ``{"dryRun": true}`` would write.

    A chunked body may be empty, which only reading it shows.
    """
    length = parse_content_length(request.header(b"content-length"))
    may_have_body = length or request.header(b"transfer-encoding")
    if request.route_handler.opt.get("reads_own_body"):
        return
    if may_have_body and declarations(request.route_handler).body_type is None:
        with suppress(TooLarge):
            if await request.backend.bodies.read(request.receive, length, 2) in EMPTY_BODIES:
                return
        raise InvalidRequest(
            "this request takes no body, so nothing was done; its options are query parameters"
        )


def _check_conditional_headers(request: Request, declared: Declarations) -> None:
    """Reject a write whose condition would be ignored, which would make it unconditional."""
    for name in (b"if-match", b"if-none-match"):
        value = request.raw_headers.get(name)
        if value is None:
            continue
        title = name.decode().title()
        if name not in declared.headers:
            raise InvalidRequest(
                f"{title} is not supported by this request, so nothing was done; use If-Match on "
                "a single key, or POST /txn"
            )
        if not value.strip():
            raise InvalidRequest(
                f'{title} is empty, so nothing was done; send an ETag, as in {title}: "42". A '
                "missing key has no ETag: to write only if it is missing, send If-None-Match: *"
            )


def _normalize_query(raw: bytes, declared: Declarations, opt: Mapping[str, Any]) -> bytes:
    if opt.get("ignores_unknown_parameters"):
        query = Query.only(raw, [name.encode() for name in declared.query])
    else:
        query = Query(raw)
    present = {name.decode("latin-1") for name in query.unread}
    for unknown in query.unread if not present <= declared.query.keys() else ():
        if (name := unknown.decode("latin-1")) not in declared.query:
            hint = opt.get("hints", {}).get(name)
            accepted = f"this request accepts {', '.join(declared.query) or 'none'}"
            raise InvalidRequest(f"unknown query parameter {excerpt(unknown)}; {hint or accepted}")
    pairs = []
    for name, (field, kind) in declared.query.items():
        if name in present:
            pairs += [f"{name}={value}" for value in _values(query, name, field, kind)]
        elif not field.has_default:
            raise InvalidRequest(f"the query parameter {name} is required")
    return "&".join(pairs).encode("ascii")


def _values(query: Query, name: str, field: FieldDefinition, kind: Any) -> list[object]:
    """Parse a query parameter as its declared type, and return it in a form that Litestar reads."""
    value: object = ""  # The value of an ``Any`` parameter is irrelevant.
    if kind is str:
        value = quote_from_bytes(query.take(name) or b"")
    elif kind is bool:
        value = "true" if query.flag(name) else "false"
    elif kind is int:
        bounds = cast("QueryParameter", field.kwarg_definition)
        value = query.integer(name, int(bounds.ge or 0), int(bounds.le or REVISION_MAX))
    elif kind is float:
        value = f"{query.seconds(name):f}"
    elif get_origin(kind) is Literal:
        value = query.choice(name, get_args(kind))
    elif get_origin(kind) is list:
        return [*query.choices(name, get_args(get_args(kind)[0]))]
    return [value]


# --- Responses -------------------------------------------------------------------------


class Response[T](litestar.Response[T]):
    """A response that is encoded as on the fast path, within the port's memory limit.

    ``content`` is a struct, or an :class:`EncodedResponse` of the struct that ``T`` names.
    """

    def __init__(self, content: T | EncodedResponse, headers: Headers = (), **options: Any) -> None:
        super().__init__(cast("T", content), **options)
        self._headers = headers

    def to_asgi_response(self, app: Any, request: Any, **defaults: Any) -> ASGIResponse:  # noqa: ARG002
        response: object = self.content
        if not isinstance(response, EncodedResponse):
            status = self.status_code or defaults["status_code"]
            response = EncodedResponse(status, encode_json(response), JSON_TYPE, self._headers)
        if len(response.body) > LARGE_BYTES and response.status == 200 and request.method == "GET":
            unread: UnreadResponses | None = request.scope["state"].get(UNREAD)
            if unread is not None:
                unread.ensure_capacity(len(response.body))
        return cast("ASGIResponse", response)  # Litestar only calls it as an ASGI application.


class Stream[T](litestar.Response[T]):
    """A 200 response that is sent chunk by chunk, until it ends or the client disconnects.

    Unlike Litestar's ``Stream``, it calls ``close`` even if ``chunks`` was never started, and holds
    no chunk while it waits for the next. If ``chunks`` raises, the connection is closed, so the
    client cannot mistake a part for the whole.
    """

    def __init__(
        self, chunks: AsyncGenerator[bytes], close: Callable[[], None], headers: Headers
    ) -> None:
        super().__init__(cast("T", None))
        self._chunks, self._close, self._headers = chunks, close, headers

    def to_asgi_response(self, app: Any, request: Any, **_: Any) -> ASGIResponse:  # noqa: ARG002
        return cast("ASGIResponse", self._send)

    async def _send(self, scope: Scope, receive: Receive, send: Send) -> None:
        try:
            await send({"type": "http.response.start", "status": 200, "headers": self._headers})
            async with aclosing(self._chunks) as chunks, cancel_on_disconnect(receive):
                if context_of(scope).method != "HEAD":
                    async for chunk in chunks:
                        await send({"type": "http.response.body", "body": chunk, "more_body": True})
                        del chunk
                await send({"type": "http.response.body", "body": b"", "more_body": False})
        finally:
            self._close()


# --- Parameters ------------------------------------------------------------------------
# ``schema`` holds JSON Schema keywords that are only documented. Handlers check those rules
# themselves, with more helpful errors.


def in_query(
    description: str,
    name: str | None = None,
    ge: int | None = None,
    le: int | None = None,
    **schema: Any,
) -> QueryParameter:
    bounds = {"minimum": ge, "maximum": le}  # Litestar would omit a 0 and write others as floats.
    schema |= {keyword: bound for keyword, bound in bounds.items() if bound is not None}
    return QueryParameter(name=name, description=description, ge=ge, le=le, schema_extra=schema)


def in_path(name: str, description: str, example: str, **schema: Any) -> PathParameter:
    schema = {"examples": [example]} | (
        schema if "pattern" in schema else {"min_length": 1} | schema
    )
    return PathParameter(name=name, description=description, schema_extra=schema)


def in_header(name: str, description: str, **schema: Any) -> HeaderParameter:
    return HeaderParameter(name=name, description=description, schema_extra=schema)


SelectKey = Annotated[str | None, in_query("Select only this key.", min_length=1)]
SelectPrefix = Annotated[
    str | None, in_query("Select keys with this prefix, or all if empty.", examples=["config/"])
]
SelectStart = Annotated[str | None, in_query("First key of the range, inclusive.")]
SelectEnd = Annotated[str | None, in_query("End of the range, exclusive.")]
ExplicitPrefix = Annotated[
    str | None, in_query("Select keys with this prefix; it cannot be empty.")
]
ExplicitStart = Annotated[
    str | None,
    in_query("First key of the range. Omit it to select all earlier keys; it cannot be empty."),
]
ExplicitEnd = Annotated[
    str | None,
    in_query("End of the range, exclusive. Omit it to select all later keys; it cannot be empty."),
]
AllKeys = Annotated[bool, in_query("Select every key.", "all")]
Limit = Annotated[int, in_query("Maximum number of items to return.", ge=1, le=1000)]
ReadConsistency = Literal["linearizable", "stale"]
Consistency = Annotated[
    ReadConsistency,
    in_query(
        "`linearizable` includes every write acknowledged before the request, at the cost of a "
        "round trip to a quorum. `stale` uses this node's local state, and works without a leader."
    ),
]
Previous = Annotated[bool, in_query("Include each key as it was before the change.")]
PreviewLength = Annotated[
    int | None,
    in_query(
        "Return only this many characters of each value, as `preview`, and its `sizeBytes`.",
        ge=1,
        le=PREVIEW_MAX,
    ),
]
_IdempotencyKey = Annotated[
    str | None,
    in_header(
        "Idempotency-Key",
        "The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with an id "
        "that was already used is not applied again. Any node returns the first outcome instead, "
        "for as long as outcomes are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). That response "
        "has `Idempotent-Replayed: true`, unless the node accepted the retry before it learned of "
        "the outcome. A different request with that id gets 422.",
        min_length=1,
        max_length=130,
    ),
]
_Changeset = Annotated[
    str | None,
    in_header(
        "X-Kvorum-Changeset",
        "`0` starts a changeset. The `Kvorum-Changeset` of an earlier response continues that one, "
        "or gets 409 if another user started it.",
        pattern="^[0-9]{1,18}$",
    ),
]
_Message = Annotated[
    str | None,
    in_header(
        "X-Kvorum-Message",
        "The message of the changeset that this write starts: up to 256 bytes of text, as "
        "percent-encoded UTF-8. A write that continues a changeset keeps its message.",
    ),
]
_Check = Annotated[
    str | None,
    in_header(
        CHECK_HEADER,
        "`skip` writes without asking the applications that mirror the keys. `wait` allows a check "
        "that has started 90 s instead of 2 s.",
        enum=["skip", "wait"],
    ),
]


# --- Dependencies ----------------------------------------------------------------------
# They form a chain: Litestar would resolve independent ones in a task group, which is slow.

Kv = NamedDependency[KvService]
"""The node's service, limited to the caller's permissions."""
RequestId = NamedDependency[str]
"""The client's Idempotency-Key, or a generated id."""
WriteLabel = NamedDependency[Label | None]
"""The changeset and the message in a write's headers, if it has either."""
CheckOption = NamedDependency[None]
"""Makes the request's X-Kvorum-Check header apply to it. ``WriteLabel`` includes this."""


async def provide_kv(request: Request) -> KvService:
    return request.context.kv


async def provide_request_id(
    request: Request, kv: Kv, idempotency_key: _IdempotencyKey = None
) -> str:
    context = request.context
    if idempotency_key is None:
        context.request_id = kv.new_request_id()
    else:
        context.request_id = parse_idempotency_key(idempotency_key.encode("latin-1"))
        field = request.raw_headers.get(AFTER_INDEX)
        ATTEMPT.set(None if field is None else (context.request_id, parse_after_index(field)))
    return context.request_id


async def provide_check_option(
    request: Request,
    request_id: RequestId,  # noqa: ARG001 - It continues the chain.
    check_header: _Check = None,  # noqa: ARG001 - declared for OpenAPI
) -> None:
    value = request.raw_headers.get(CHECK)
    CHECK_MODE.set(None if value is None else parse_check(value))


async def provide_label(
    request: Request,
    check_option: CheckOption,  # noqa: ARG001 - It continues the chain.
    changeset_header: _Changeset = None,  # noqa: ARG001 - declared for OpenAPI
    message_header: _Message = None,  # noqa: ARG001 - likewise
) -> Label | None:
    return parse_label(request.raw_headers.get(CHANGESET), request.raw_headers.get(MESSAGE))
