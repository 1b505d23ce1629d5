"""The ``Call`` and ``Response`` types, and conversions between Python values and the REST API.

A :class:`Call` describes one operation: the request to send and how to parse the response. Nothing
here performs I/O.
"""

import math
import os
import re
from base64 import b64decode, b64encode
from collections.abc import Callable, Mapping
from datetime import timedelta
from types import NoneType
from typing import Any, overload
from urllib.parse import quote, urlencode

import msgspec
from msgspec import UNSET, Raw, Struct, UnsetType

from kvorum.client.errors import ClientError, InvalidRequest, UnexpectedAnswer
from kvorum.client.fork_locks import decoder_lock
from kvorum.client.interruptions import raise_interruption
from kvorum.client.model import JSON_TYPE, Duration, KeyValue, Leased
from kvorum.client.values import dumps

# --- Calls and responses ---------------------------------------------------------------------


_REQUEST_ID = re.compile(r"[!#-\[\]-~]{1,128}")  # Excludes " and \, which need quoting.
_PLAIN_KEY = re.compile(r"[\w/-][\w./-]*", re.ASCII)

HEARTBEAT_S = 15
"""The default time between the heartbeats of a stream."""

type Query = tuple[tuple[str, str], ...]


class Response(Struct, frozen=True):
    """An HTTP response. Header names are lower case."""

    status: int
    headers: Mapping[str, str]
    body: bytes
    endpoint: str = ""

    @property
    def is_replay(self) -> bool:
        """Whether this is the stored result of an earlier request with the same ID."""
        return self.headers.get("idempotent-replayed") == "true"

    @property
    def is_unchecked(self) -> bool:
        """Whether a write was stored although an application has not checked it."""
        return self.headers.get("kvorum-check") == "unchecked"


class Call[T](Struct, frozen=True):
    """A request, with the function that parses its response and its retry properties.

    Attributes:
        operation: The name of the call in traces.
        read: Parses a successful response.
        content: The body.
        content_type: The media type of the body.
        request_id: Sent as ``Idempotency-Key``. A write that has one is safe to retry.
        takes_request_id: Whether the public method accepts a request ID, so that its caller can
            retry after an unknown outcome.
        reconnects: Whether to retry on a new connection after half the timeout, even if there is
            only one endpoint.
        keeps_connection: Whether to reuse a connection that has been idle for minutes, so that a
            periodic call depends on neither DNS nor new connections.
        is_joinable: Whether it is quick, and about one key, so that it may share a request with
            concurrent calls.
        long_poll_s: How long the node is asked to hold the request. Extends the timeouts.
        first_byte_s: How long the node may take to start its response. If set, the call's timeout
            limits only the search for a node.
        read_timeout_s: For streams, the longest time without data after the headers.
        waited_s: How long the caller has already waited in earlier calls of the same operation.
            The message of a timeout includes it.
        on_error: Converts an error response into a result, or raises.
        stores_nothing: Whether it is retried like a read, although its method is not GET.
        is_worth_waiting: Called with the endpoint when that has not started to respond in time. If
            it returns True, the attempt gets that time again. Only the sync pool supports it.
    """

    operation: str
    method: str
    path: str
    read: Callable[[Response], T]
    query: Query = ()
    headers: Query = ()
    content: bytes | None = None
    content_type: str = JSON_TYPE
    request_id: str = ""
    takes_request_id: bool = True
    prefers_leader: bool = True
    reconnects: bool = False
    keeps_connection: bool = False
    is_stream: bool = False
    is_joinable: bool = False
    long_poll_s: float = 0.0
    first_byte_s: float = 0.0
    read_timeout_s: float = 0.0
    waited_s: float = 0.0
    on_error: Callable[[ClientError], T] | None = None
    stores_nothing: bool = False
    is_worth_waiting: Callable[[str], bool] | None = None

    @property
    def is_write(self) -> bool:
        return self.method != "GET" and not self.stores_nothing

    @property
    def is_repeatable(self) -> bool:
        """Whether it is harmless if two attempts both reach a node."""
        return bool(self.request_id) or not self.is_write

    @property
    def target(self) -> str:
        """The path and query string. Raises ``InvalidRequest`` if they are not valid Unicode."""
        if not self.query:
            return self.path
        try:
            return f"{self.path}?{urlencode(self.query, quote_via=quote, safe='')}"
        except UnicodeEncodeError as error:
            raise InvalidRequest(f"a query parameter is not valid Unicode: {error}") from error

    def header_list(self) -> Query:
        """Return the headers, including ``Content-Type`` and ``Idempotency-Key`` if they apply."""
        headers = self.headers
        if self.content is not None:
            headers += (("content-type", self.content_type),)
        if self.request_id:
            headers += (("idempotency-key", self.request_id),)
        return headers


def write_id(chosen: str | None) -> str:
    """Return ``chosen``, or a random request ID that is unique even across forks.

    Raises ``InvalidRequest`` if ``chosen`` is not a valid ``Idempotency-Key``.
    """
    if not chosen:
        return os.urandom(16).hex()
    if not _REQUEST_ID.fullmatch(chosen):
        raise InvalidRequest(
            "request_id must be 1 to 128 visible ASCII characters without spaces, "
            "for example a random UUID"
        )
    return chosen


def to_text(given: object, what: str) -> str:
    """Return a str unchanged, or decode UTF-8 bytes. Raise ``InvalidRequest`` for anything else."""
    if isinstance(given, str):
        return given
    if not isinstance(given, bytes | bytearray):
        raise InvalidRequest(f"the {what} must be a str, not {type(given).__name__}")
    try:
        return given.decode()
    except UnicodeDecodeError as error:
        raise InvalidRequest(f"the {what} is not UTF-8: {error}") from error


def without_bytes[T](given: T, what: str) -> T | str:
    """Convert bytes to str, so that JSON does not encode them as Base64. Keep other values."""
    return to_text(given, what) if isinstance(given, (bytes, bytearray)) else given


def quoted(given: str, what: str) -> str:
    """Percent-encode text as one path segment that no proxy or library will normalise."""
    if type(given) is str and _PLAIN_KEY.fullmatch(given):  # The usual case, five times as fast.
        return given.replace("/", "%2F")
    text = to_text(given, what)
    if not text:
        raise InvalidRequest(f"the {what} is empty")
    if text in (".", ".."):
        return text.replace(".", "%2E")
    try:
        return quote(text, safe="")
    except UnicodeEncodeError as error:
        raise InvalidRequest(f"the {what} is not valid Unicode: {error}") from error


@overload
def to_seconds(duration: Duration) -> float: ...
@overload
def to_seconds(duration: Duration | None) -> float | None: ...
def to_seconds(duration: Duration | None) -> float | None:
    return duration.total_seconds() if isinstance(duration, timedelta) else duration


def whole_seconds(duration: int | timedelta) -> int:
    """Return a duration in seconds, rounded up, since 0 often means "no limit"."""
    return math.ceil(duration.total_seconds()) if isinstance(duration, timedelta) else duration


def flag(name: str, value: bool) -> Query:
    """Return the query parameter ``name=true`` if ``value`` is true, otherwise no parameter."""
    return ((name, "true"),) if value else ()


# --- JSON ------------------------------------------------------------------------------------


_decoders: dict[object, msgspec.json.Decoder[Any]] = {}


def from_json[T](text: bytes | str, shape: type[T]) -> T:
    """Decode JSON as ``shape`` with a cached decoder. Thread-safe.

    Raises ``msgspec.DecodeError``, or ``UnicodeDecodeError`` for invalid UTF-8.
    """
    decoder: msgspec.json.Decoder[T] | None = _decoders.get(shape)
    if decoder is None:
        with decoder_lock:  # Initialising a Struct's decoder is not thread-safe.
            decoder = _decoders[shape] = msgspec.json.Decoder(shape)
    return decoder.decode(text)


RAW_TYPE = "application/octet-stream"

_BYTES = (bytes, bytearray, memoryview)
_SCALARS = frozenset((str, int, bool, NoneType, Raw))
"""The types for which msgspec produces the same text as ``json``, in a tenth of the time."""
encode = msgspec.json.Encoder().encode
_check = msgspec.json.Decoder(Raw).decode


class WireKeyValue(Struct, rename="camel", kw_only=True):
    """A key and its value as the REST API encodes them.

    Values that are not JSON arrive in ``valueBase64``, and keys that are not UTF-8 in
    ``keyBase64``.
    """

    key: str = ""
    key_base64: str | UnsetType = UNSET
    value: Raw | UnsetType = UNSET
    value_base64: str | UnsetType = UNSET
    content_type: str = JSON_TYPE
    create_revision: int = 0
    mod_revision: int = 0
    version: int = 0
    lease: str = ""

    def item(self, key: str = "") -> KeyValue:
        """Convert to a ``KeyValue``, using ``key`` if the response omits the key."""
        if self.value_base64 is not UNSET:
            raw = b64decode(self.value_base64)
        else:
            raw = b"" if self.value is UNSET else bytes(self.value)
        return KeyValue(
            self.key or key,
            raw,
            self.create_revision,
            self.mod_revision,
            self.version,
            self.lease,
            self.content_type,
            None if self.key_base64 is UNSET else b64decode(self.key_base64),
        )


def decoded[T](response: Response, shape: type[T]) -> T:
    """Decode the response body as ``shape``, or raise ``UnexpectedAnswer``."""
    try:
        return from_json(response.body, shape)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise UnexpectedAnswer(
            f"{response.endpoint} is not a compatible kvorum node: {error}; "
            f"the response starts with {response.body[:120].decode(errors='replace')!r}"
        ) from error


def json_text(value: object, advice: str = "only JSON values are allowed here") -> bytes:
    """Encode a value as compact JSON. ``Raw`` is passed through, so numbers keep all digits.

    Raises ``InvalidRequest``, with ``advice`` appended, if the value cannot be encoded.
    """
    try:
        return encode(value) if type(value) in _SCALARS else dumps(value).encode()
    except (TypeError, ValueError, RecursionError) as error:
        raise_interruption(error)
        raise InvalidRequest(f"the value cannot be encoded as JSON: {error}; {advice}") from error


def value_fields(value: object, content_type: str = "") -> dict[str, object]:
    """Return the request fields for a value: ``value``, or ``valueBase64`` and ``contentType``.

    Bytes with the content type ``application/json`` are validated and sent unchanged.
    """
    if type(value) in _SCALARS or not isinstance(value, _BYTES):
        if content_type and content_type != JSON_TYPE:
            raise InvalidRequest(f"a value of content type {content_type} must be given as bytes")
        return {"value": Raw(json_text(value, "pass bytes to store other data"))}
    if content_type == JSON_TYPE:
        return {"value": Raw(checked_json(bytes(value)))}
    text = b64encode(value).decode("ascii")
    return {"valueBase64": text, "contentType": content_type or RAW_TYPE}


def frozen_value(value: object) -> bytes | Raw:
    """Encode a value for repeated writes, so that later changes to the object have no effect."""
    return bytes(value) if isinstance(value, _BYTES) else Raw(json_text(value))


def checked_json(text: bytes) -> bytes:
    """Return ``text`` if it is exactly one JSON value, otherwise raise ``InvalidRequest``."""
    try:
        text.decode()  # The Raw decoder does not validate UTF-8 inside strings.
        _check(text)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise InvalidRequest(f"the value is not valid JSON: {error}") from error
    return text


def put_fields(
    value: object, content_type: str, ttl_s: Duration | None, lease: Leased | str
) -> dict[str, object]:
    """Return the request fields of a put: its value, and its ``lease`` or ``ttlSeconds``."""
    fields = value_fields(value, content_type)
    if ttl_s is not None and lease:
        raise InvalidRequest("a key can have a lease or a TTL, but not both")
    if lease:
        fields["lease"] = lease if isinstance(lease, str) else lease.id
    elif ttl_s is not None:
        fields["ttlSeconds"] = to_seconds(ttl_s)
    return fields


def selector(
    *, key: str | None = None, prefix: str | None = None, start: str | None, end: str | None
) -> Mapping[str, str]:
    """Return the request fields that select one key, a prefix, or the range [start, end).

    With no arguments, all keys are selected. Raises ``InvalidRequest`` if the forms are mixed.
    """
    kinds = (key is not None) + (prefix is not None) + (start is not None or end is not None)
    if kinds > 1:
        raise InvalidRequest("specify only one of: key, prefix, or start and end")
    if kinds == 0:
        return {"prefix": ""}
    given = {"key": key, "prefix": prefix, "start": start, "end": end}
    return {name: without_bytes(value, name) for name, value in given.items() if value is not None}


def explicit_selector(
    *,
    key: str | None = None,
    prefix: str | None = None,
    start: str | None = None,
    end: str | None = None,
    everything: bool = False,
) -> Mapping[str, str]:
    """Like :func:`selector`, for a delete or a grant, which an unset variable must not widen."""
    if (key is prefix is start is end is None) is not everything:
        raise InvalidRequest(
            "everything=True cannot be combined with key, prefix, start or end"
            if everything
            else "no keys are selected: specify them, or pass everything=True for every key"
        )
    if everything:
        return {"start": "\0"}  # No key is empty, so none is smaller. Every release accepts this.
    selected = selector(key=key, prefix=prefix, start=start, end=end)
    for name in ("prefix", "start", "end"):
        if selected.get(name) == "":
            raise InvalidRequest(
                f"{name} is empty: omit start or end for an open range, or pass everything=True "
                "for every key"
            )
    return selected
