"""One request of the REST contract and how to read its answer, without any I/O."""

import json
import os
import re
import threading
from base64 import b64decode, b64encode
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, Generic, TypeVar
from urllib.parse import quote, urlencode
from uuid import uuid4

import msgspec
from msgspec import UNSET, Raw, Struct, UnsetType

from kvorum.client.errors import ClientError, InvalidRequest, UnexpectedAnswer
from kvorum.client.model import JSON_TYPE, Json, KeyValue, Leased

# --- call

T = TypeVar("T")

_REQUEST_ID = re.compile(r"[!#-\[\]-~]{1,128}")  # without " and \, which need quoting

Query = tuple[tuple[str, str], ...]


@dataclass(frozen=True, slots=True)
class Response:
    """What came back; header names are in lower case."""

    status: int
    headers: Mapping[str, str]
    body: bytes
    endpoint: str = ""

    @property
    def is_replay(self) -> bool:
        """Whether it repeats the outcome of an earlier request under the same id."""
        return self.headers.get("idempotent-replayed") == "true"


@dataclass(frozen=True, slots=True)
class Call(Generic[T]):
    """What to send, and what its answer means.

    ``request_id`` travels as Idempotency-Key: such a write may be sent again whatever became of
    the first attempt. ``takes_request_id``: the program may choose it, and so repeat the call.
    ``content`` is JSON.
    ``long_poll_s`` is how long the node may hold the request by its own account (long polls).
    ``first_byte_s`` is how long one may work for its first byte, past the deadline: that
    limits only how long nodes are looked for.
    ``on_error`` may turn a refusal into a result.
    """

    operation: str
    method: str
    path: str
    read: Callable[[Response], T]
    query: Query = ()
    headers: Query = ()
    content: bytes | None = None
    request_id: str = ""
    takes_request_id: bool = True
    prefers_leader: bool = True
    is_stream: bool = False
    long_poll_s: float = 0.0
    first_byte_s: float = 0.0
    read_timeout_s: float = 0.0
    on_error: Callable[[ClientError], T] | None = None

    @property
    def is_write(self) -> bool:
        return self.method != "GET"

    @property
    def is_repeatable(self) -> bool:
        """Whether it does no harm if two attempts reach a node."""
        return bool(self.request_id) or not self.is_write

    @property
    def target(self) -> str:
        """Path and query; raises ``InvalidRequest`` for text that is not Unicode."""
        if not self.query:
            return self.path
        try:
            return f"{self.path}?{urlencode(self.query, quote_via=quote, safe='')}"
        except UnicodeEncodeError as error:
            raise InvalidRequest(f"this is not Unicode text: {error}") from error

    def header_list(self) -> Query:
        """With the content's type and the request id (IETF draft Idempotency-Key), if any."""
        headers = self.headers
        if self.content is not None:
            headers += (("content-type", JSON_TYPE),)
        if self.request_id:
            headers += (("idempotency-key", self.request_id),)
        return headers


def write_id(chosen: str | None) -> str:
    """The id of a write: ``chosen``, or one that nobody, not even a fork of this process, uses.

    Raises ``InvalidRequest`` unless it fits into Idempotency-Key.
    """
    if not chosen:
        return uuid4().hex
    if not _REQUEST_ID.fullmatch(chosen):
        raise InvalidRequest(
            "request_id must be 1 to 128 visible ASCII characters without spaces, "
            'for example "order-4711-put"'
        )
    return chosen


def to_text(given: object, what: str) -> str:
    """``given``, or the text whose UTF-8 it is; raises ``InvalidRequest`` for anything else."""
    if isinstance(given, str):
        return given
    if not isinstance(given, bytes | bytearray):
        raise InvalidRequest(f"the {what} must be a str, not {type(given).__name__}")
    try:
        return given.decode()
    except UnicodeDecodeError as error:
        raise InvalidRequest(f"the {what} is not UTF-8: {error}") from error


def without_bytes(given: T, what: str) -> T | str:
    """Bytes as their text, of which JSON would make Base64; anything else as it is."""
    return to_text(given, what) if isinstance(given, bytes | bytearray) else given


def quoted(given: str, what: str) -> str:
    """As one segment of a path, which no proxy or library can take for anything else."""
    text = to_text(given, what)
    if not text:
        raise InvalidRequest(f"the {what} is empty")
    if text in (".", ".."):
        return text.replace(".", "%2E")
    try:
        return quote(text, safe="")
    except UnicodeEncodeError as error:
        raise InvalidRequest(f"the {what} is not Unicode text: {error}") from error


def flag(name: str, value: bool) -> Query:
    """A query parameter that is there only if it is set."""
    return ((name, "true"),) if value else ()


# --- forks:
# Locks that are free in a forked process: there is no other thread there to release them.


def fork_lock() -> threading.RLock:
    """Whoever forks has it meanwhile; for a module to keep."""
    lock = threading.RLock()
    if hasattr(os, "register_at_fork"):  # not on Windows
        os.register_at_fork(
            before=lock.acquire, after_in_parent=lock.release, after_in_child=lock.release
        )
    return lock


# --- decoding:
# JSON to structs, in any thread.

S = TypeVar("S")

_decoders: dict[object, msgspec.json.Decoder[Any]] = {}
_making = fork_lock()


def from_json(text: bytes | str, shape: type[S]) -> S:
    """Raises ``msgspec.DecodeError``, and ``UnicodeDecodeError`` for texts that are no UTF-8."""
    decoder: msgspec.json.Decoder[S] | None = _decoders.get(shape)
    if decoder is None:
        decoder = _decoder(shape)
    return decoder.decode(text)


def _decoder(shape: type[S]) -> msgspec.json.Decoder[S]:
    """The first one for a struct prepares the struct itself, which is not safe in two threads."""
    with _making:
        decoder = _decoders[shape] = msgspec.json.Decoder(shape)
    return decoder


# --- json_forms:
# The JSON of the REST contract as structs, and its way to the client's values and back.

RAW_TYPE = "application/octet-stream"

_BYTES = (bytes, bytearray, memoryview)
encode = msgspec.json.Encoder().encode
_check = msgspec.json.Decoder(Raw).decode


class WireKeyValue(Struct, rename="camel", kw_only=True):
    """KeyValue of the contract; a raw value is Base64 beside its content type.

    So is a key that is not UTF-8, beside a text that shows it.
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
        """``key`` is for answers that leave it out."""
        return KeyValue(
            self.key or key,
            self._raw(),
            self.create_revision,
            self.mod_revision,
            self.version,
            self.lease,
            self.content_type,
            b64decode(self.key_base64) if isinstance(self.key_base64, str) else None,
        )

    def _raw(self) -> bytes:
        if isinstance(self.value_base64, str):
            return b64decode(self.value_base64)
        return bytes(self.value) if isinstance(self.value, Raw) else b""


def decoded(response: Response, shape: type[S]) -> S:
    """The answer's body; raises :class:`UnexpectedAnswer` if it is something else."""
    try:
        return from_json(response.body, shape)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise UnexpectedAnswer(
            f"{response.endpoint} did not answer like a kvorum node of this release: {error}; "
            f"it said {response.body[:120].decode(errors='replace')!r}"
        ) from error


def json_text(
    value: Json, advice: str = "only JSON values can be compared or announced here"
) -> bytes:
    """A JSON value as it will be stored; raises ``InvalidRequest`` for what JSON cannot say.

    ``Raw`` is JSON text already and stays as it is, with all digits of its numbers.
    ``advice`` ends that error's message.
    """
    if isinstance(value, Raw):
        return bytes(value)
    try:
        text = json.dumps(value, ensure_ascii=False, allow_nan=False, separators=(",", ":"))
        return text.encode()
    except (TypeError, ValueError, RecursionError) as error:
        raise InvalidRequest(f"the value cannot be written as JSON: {error}; {advice}") from error


def value_fields(value: Json | bytes, content_type: str = "") -> dict[str, object]:
    """``value`` or ``valueBase64`` and ``contentType``, as in every request of the contract.

    Bytes under the content type application/json have to be JSON text, and stay as they are.
    """
    if not isinstance(value, _BYTES):
        if content_type not in ("", JSON_TYPE):
            raise InvalidRequest(f"a value of content type {content_type} must be given as bytes")
        return {"value": Raw(json_text(value, "give bytes for what is not JSON"))}
    if content_type == JSON_TYPE:
        return {"value": Raw(checked_json(bytes(value)))}
    text = b64encode(value).decode("ascii")
    return {"valueBase64": text, "contentType": content_type or RAW_TYPE}


def checked_json(text: bytes) -> bytes:
    """The text itself; raises ``InvalidRequest`` unless it is exactly one JSON value."""
    try:
        text.decode()  # the decoder looks for the end of a string only
        _check(text)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise InvalidRequest(f"the bytes are no JSON: {error}") from error
    return text


def lifetime_fields(ttl_s: float | None, lease: Leased | str) -> dict[str, object]:
    """``ttlSeconds`` or ``lease`` of a put."""
    if ttl_s is not None and lease:
        raise InvalidRequest("give a key either a lease or a time to live of its own")
    if lease:
        return {"lease": lease if isinstance(lease, str) else lease.id}
    return {} if ttl_s is None else {"ttlSeconds": ttl_s}


def selector(
    *, key: str | None = None, prefix: str | None = None, start: str | None, end: str | None
) -> Mapping[str, str]:
    """One key, all keys with a prefix, or those from ``start`` up to, but without, ``end``.

    Nothing at all means every key. Raises ``InvalidRequest`` for a mixture.
    """
    kinds = (key is not None) + (prefix is not None) + (start is not None or end is not None)
    if kinds > 1:
        raise InvalidRequest("choose keys by one of: key, prefix, start and end")
    if kinds == 0:
        return {"prefix": ""}
    given = {"key": key, "prefix": prefix, "start": start, "end": end}
    return {name: without_bytes(value, name) for name, value in given.items() if value is not None}
