"""Reads and writes of one key, shared by the controller and the fast path.

This module turns requests into commands, and records and outcomes into responses. The controller
declares a write's options, :func:`parse_write` reads them, and :func:`command_for` applies them.
"""

import re
from base64 import b64decode
from binascii import b2a_base64
from codecs import getincrementaldecoder
from contextlib import suppress
from typing import Any, Required, TypedDict, cast

import msgspec
from msgspec import UNSET, Raw, UnsetType
from msgspec.structs import asdict

from kvorum.errors import Compacted, InvalidRequest
from kvorum.mvcc.commands import (
    Access,
    Compare,
    CompareAndSet,
    Delete,
    DeleteOp,
    Field,
    Put,
    PutOp,
    Relation,
)
from kvorum.mvcc.types import (
    MISMATCH_MESSAGE,
    READ_MISSING_MESSAGE,
    SUCCESS_MESSAGE,
    Outcome,
    Record,
    Status,
    missing_key_message,
    single_key,
)
from kvorum.net.asgi import JSON_TYPE, EncodedResponse, encode_json
from kvorum.node.api import KvService, ReadResult, Staleness, Transaction, WriteRequest
from kvorum.rest.errors import (
    KEY_NOT_FOUND,
    PRECONDITION_FAILED,
    VALUE_MISMATCH,
    RequestFailed,
    command_error,
    replay_headers,
)
from kvorum.rest.headers import (
    entity_tag,
    is_valid_for_bytes,
    matches_tag,
    parse_media_type,
    preconditions,
    prefers_raw,
)
from kvorum.rest.json_body import check_value_size, decode_body, json_value
from kvorum.rest.schemas import (
    BYTES_TYPE,
    LEASE_PATTERN,
    TTL_S_MAX,
    KeyValue,
    PutBody,
    ReadResponse,
    SwapBody,
    ValueOnlyBody,
    WriteResponse,
    common_fields,
)
from kvorum.rest.types import CHARACTER_BYTES_MAX, KeyWrite, NewValue
from kvorum.rest.urls import Query

NULL = Raw(b"null")

_LEASE_ID = re.compile(LEASE_PATTERN)
_DUPLICATE_BYTES_MIN = len('{"value":,"value":1}')
"""A body that has ``value`` twice is at least this much longer than its last value."""
_VARY = (b"vary", b"accept")
_decode_value_only = msgspec.json.Decoder(ValueOnlyBody).decode


# --- New values ------------------------------------------------------------------------
# ``path`` locates the fields in the body for error messages. It is empty or ends in a dot.


def valid_lease(lease: str, name: str) -> str:
    """Return a lease id after validating it. ``name`` identifies it in the error."""
    if not _LEASE_ID.fullmatch(lease):
        raise InvalidRequest(
            f"{name} {lease[:80]!r} is not a valid lease id: use 1 to 64 letters, digits, dots, "
            "underscores or dashes"
        )
    return lease


def valid_ttl_ms(ttl_seconds: float, name: str) -> int:
    """Validate a TTL and convert it to milliseconds."""
    if not 1 <= ttl_seconds <= TTL_S_MAX:
        raise InvalidRequest(
            f"the TTL must be 1 to {TTL_S_MAX} seconds, but {name} is {ttl_seconds:g}"
        )
    return round(ttl_seconds * 1000)


def lifetime(
    lease: str | UnsetType, ttl_seconds: float | UnsetType, path: str = ""
) -> tuple[str, int]:
    """Validate a put's ``lease`` and ``ttlSeconds``, of which at most one may be given.

    Return the lease id (or "") and the TTL in milliseconds (or 0).
    """
    if lease is not UNSET and ttl_seconds is not UNSET:
        raise InvalidRequest(f"{path}lease and {path}ttlSeconds are mutually exclusive; give one")
    return (
        "" if lease is UNSET else valid_lease(lease, f"{path}lease"),
        0 if ttl_seconds is UNSET else valid_ttl_ms(ttl_seconds, f"{path}ttlSeconds"),
    )


def parse_put(body: bytes, value_bytes_max: int) -> NewValue:
    """Decode and validate a put body, with a shortcut for bodies that have only ``value``."""
    try:
        if not body.isascii():
            body.decode()
        value = json_value(_decode_value_only(body).value, "value", value_bytes_max)
    except msgspec.DecodeError, UnicodeDecodeError, RecursionError:
        value = b""
    if value and len(body) - len(value) < _DUPLICATE_BYTES_MIN:
        return NewValue(value)
    return new_value(decode_body(body, PutBody), value_bytes_max)


def new_value(fields: PutBody, value_bytes_max: int, path: str = "") -> NewValue:
    """Validate the fields of a put, and return the value to store with its lease or TTL."""
    content_type = ""
    if fields.value_base64 is not UNSET:
        content_type = _bytes_type(fields.content_type, path)
    elif fields.content_type not in (UNSET, BYTES_TYPE):  # Generated clients send the default.
        raise InvalidRequest(f"{path}contentType requires {path}valueBase64")
    value = value_bytes(fields.value, fields.value_base64, value_bytes_max, path)
    return NewValue(value, content_type, *lifetime(fields.lease, fields.ttl_seconds, path))


def _bytes_type(content_type: str | UnsetType, path: str) -> str:
    if content_type is UNSET:
        return BYTES_TYPE
    sent = content_type.encode("utf-8", "replace")
    media_type = parse_media_type(sent, f"{path}contentType")
    if not is_valid_for_bytes(sent):
        raise InvalidRequest(
            f"{path}contentType {media_type} cannot be used for bytes; send JSON in {path}value"
        )
    return media_type


def value_bytes(
    value: Raw | UnsetType, value_base64: str | UnsetType, value_bytes_max: int, path: str
) -> bytes:
    """Return the bytes of ``value`` or of ``valueBase64``. Exactly one must be given."""
    if value_base64 is UNSET:
        if value is UNSET:
            raise InvalidRequest(f"{path[:-1] or 'the body'} is missing 'value' or 'valueBase64'")
        return json_value(value, f"{path}value", value_bytes_max)
    if value is not UNSET:
        raise InvalidRequest(f"{path}value and {path}valueBase64 are mutually exclusive; give one")
    try:
        decoded = b64decode(value_base64, validate=True)
    except ValueError as error:
        raise InvalidRequest(
            f"{path}valueBase64 is not base64 (RFC 4648 §4, with padding): {error}"
        ) from error
    check_value_size(decoded, f"{path}valueBase64", value_bytes_max)
    return decoded


def swap_values(fields: SwapBody, value_bytes_max: int) -> tuple[NewValue, bytes]:
    """Return the new and the expected value of a compare-and-set."""
    expected = json_value(fields.old_value, "oldValue", value_bytes_max)
    return NewValue(json_value(fields.new_value, "newValue", value_bytes_max)), expected


# --- Stored values as JSON -------------------------------------------------------------


class RecordFields(TypedDict, total=False):
    value: Raw
    value_base64: str
    content_type: str
    create_revision: Required[int]
    mod_revision: Required[int]
    version: Required[int]
    lease: str


class PreviewFields(RecordFields, total=False):
    preview: str
    size_bytes: int


def record_fields(record: Record, *, with_value: bool = True) -> RecordFields:
    """Return the JSON fields of a record. A value that is not JSON is in base64."""
    fields: RecordFields = {
        "create_revision": record.create_revision,
        "mod_revision": record.mod_revision,
        "version": record.version,
    }
    if record.lease:
        fields["lease"] = record.lease
    if with_value and record.content_type:
        fields["value_base64"] = to_base64(record.value)
        fields["content_type"] = record.content_type
    elif with_value:
        fields["value"] = Raw(record.value)
    return fields


def preview_fields(record: Record, characters: int) -> PreviewFields:
    """Return the JSON fields of a record with the start of its value, or all of it for 0."""
    fields = cast("PreviewFields", record_fields(record, with_value=not characters))
    if not characters:
        return fields
    fields["size_bytes"] = len(record.value)
    if record.content_type:
        fields["content_type"] = record.content_type
    start = record.value[: characters * CHARACTER_BYTES_MAX]
    with suppress(UnicodeDecodeError):  # Binary values have no preview.
        fields["preview"] = getincrementaldecoder("utf-8")().decode(start)[:characters]
    return fields


def staleness_fields(staleness: Staleness | None) -> dict[str, Any]:
    """Return the JSON fields that say how far a stale read may lag, or none if linearizable."""
    return {} if staleness is None else asdict(staleness)


def key_value(key: bytes, record: Record, preview: int = 0, *, keys_only: bool = False) -> KeyValue:
    """Convert a key and its record to JSON, with the whole value, a preview or no value."""
    if key.isascii() and not (preview or record.content_type or record.lease):
        return KeyValue(  # The usual case avoids building a dictionary.
            key=key.decode("ascii"),
            value=UNSET if keys_only else Raw(record.value),
            create_revision=record.create_revision,
            mod_revision=record.mod_revision,
            version=record.version,
        )
    text = key_text(key)
    key_base64 = UNSET if text.encode() == key else to_base64(key)
    if preview:
        return KeyValue(key=text, key_base64=key_base64, **preview_fields(record, preview))
    fields = record_fields(record, with_value=not keys_only)
    return KeyValue(key=text, key_base64=key_base64, **fields)


def key_text(key: bytes) -> str:
    """Decode a key for display. Keys written through the etcd API may not be UTF-8."""
    return key.decode("utf-8", "backslashreplace")


def to_base64(content: bytes) -> str:
    return b2a_base64(content, newline=False).decode("ascii")


def as_json(content: bytes) -> Raw | None:
    """Return ``content`` as a JSON value, or None if it is not valid JSON."""
    try:
        content.decode()
        return msgspec.json.decode(content, type=Raw)
    except UnicodeDecodeError, msgspec.DecodeError, RecursionError:
        return None


def to_seconds(milliseconds: int) -> float:
    """Convert to seconds, as an int if possible, so that JSON shows 10 instead of 10.0."""
    whole, rest = divmod(milliseconds, 1000)
    return milliseconds / 1000 if rest else whole


# --- Reads -----------------------------------------------------------------------------


def read_response(
    kv: KvService, key: bytes, result: ReadResult, accept: bytes = b"", if_none_match: bytes = b""
) -> EncodedResponse:
    """Build the response to a read: JSON, the raw value, or 304. Raises if the key is missing."""
    record = result.record
    if record is None:
        raise RequestFailed(
            KEY_NOT_FOUND,
            missing_key_message(key),
            request_id=result.request_id,
            success=False,
            message=READ_MISSING_MESSAGE,  # Clients compare this text, without the key.
            revision=result.revision,
            **staleness_fields(result.staleness),
        )
    as_bytes = prefers_raw(accept, record.content_type)
    tag = entity_tag(record.mod_revision, as_bytes=as_bytes)
    headers = ((b"etag", tag), _VARY)
    if if_none_match and matches_tag(if_none_match, tag):
        return EncodedResponse(304, b"", headers=headers)
    if as_bytes:
        raw_headers = (
            (b"kvorum-revision", b"%d" % result.revision),
            (b"kvorum-mod-revision", b"%d" % record.mod_revision),
            (b"kvorum-create-revision", b"%d" % record.create_revision),
            (b"kvorum-version", b"%d" % record.version),
            # A browser must not execute a stored value with this node's origin.
            (b"content-security-policy", b"sandbox; default-src 'none'"),
            (b"x-content-type-options", b"nosniff"),
        )
        media_type = record.content_type.encode("ascii") or JSON_TYPE
        return EncodedResponse(200, record.value, media_type, headers + raw_headers)
    body = ReadResponse(
        **common_fields(kv, result.request_id),
        success=True,
        message=SUCCESS_MESSAGE,
        revision=result.revision,
        **record_fields(record),
        **staleness_fields(result.staleness),
    )
    return EncodedResponse(200, encode_json(body), headers=headers)


# --- Writes ----------------------------------------------------------------------------


def parse_write(
    key: bytes,
    new: NewValue | None,
    expected: bytes | None,
    *,
    query: Query,
    if_match: bytes,
    if_none_match: bytes,
) -> KeyWrite:
    """Combine a key and its values with the options in the query and in conditional headers."""
    conditions = preconditions(key, if_match, if_none_match)
    if new is not None and expected is None:
        new = _with_lifetime(new, query.take("lease"), query.seconds("ttlSeconds"))
    return KeyWrite(key, new, expected, conditions, query.flag("previous"))


def _with_lifetime(new: NewValue, lease: bytes | None, ttl_seconds: float | None) -> NewValue:
    if lease is None and ttl_seconds is None:
        return new
    given = lifetime(
        UNSET if lease is None else lease.decode(), UNSET if ttl_seconds is None else ttl_seconds
    )
    if new.lease or new.ttl_ms:
        raise InvalidRequest("give lease or ttlSeconds in the body or in the query, not in both")
    return NewValue(new.value, new.content_type, *given)


def authorize_previous(kv: KvService, key: bytes) -> KvService:
    """Check the permissions of a write with ``previous``, and return the service to submit it."""
    keys = single_key(key)
    return kv.checked((Access.READ, keys), (Access.WRITE, keys))


def command_for(request_id: str, write: KeyWrite) -> WriteRequest:
    """Build the command that puts, deletes or swaps one key.

    A compare-and-set ignores ``write.conditions``, since it always requires the key to exist.
    """
    key, new = write.key, write.new
    if new is None:
        if write.conditions:
            return Transaction(request_id, write.conditions, (DeleteOp(key),))
        return Delete(request_id, key)
    if write.expected is not None:
        return CompareAndSet(request_id, key, write.expected, new.value)
    if write.conditions:
        put = PutOp(key, new.value, new.lease, new.ttl_ms, new.content_type)
        return Transaction(request_id, write.conditions, (put,))
    return Put(
        request_id,
        key,
        new.value,
        lease=new.lease,
        ttl_ms=new.ttl_ms,
        content_type=new.content_type,
    )


def write_response(kv: KvService, write: KeyWrite, outcome: Outcome) -> EncodedResponse:
    """Build the response to a write, or raise if it did not succeed."""
    if outcome.status is not Status.SUCCESS:
        raise _write_error(kv, write, outcome)
    if write.conditions and not outcome.changed:  # A conditional delete found no key.
        message = missing_key_message(write.key)
        raise command_error(outcome, problem_type=KEY_NOT_FOUND, message=message)
    before = _record_before(kv, write.key, outcome) if write.previous else UNSET
    body = WriteResponse(
        **common_fields(kv, outcome.request_id),
        success=True,
        message=outcome.message,
        revision=outcome.revision,
        previous=key_value(write.key, before) if isinstance(before, Record) else before,
    )
    return EncodedResponse(200, encode_json(body), headers=replay_headers(outcome))


def _write_error(kv: KvService, write: KeyWrite, outcome: Outcome) -> RequestFailed:
    if outcome.status is Status.KEY_NOT_FOUND and write.conditions:  # A swap with If-Match: *.
        return _precondition_failed(outcome, None)
    if outcome.status is not Status.OTHERWISE:
        return command_error(outcome)
    record = _record_before(kv, write.key, outcome)
    if record is UNSET or not all(_holds(condition, record) for condition in write.conditions):
        return _precondition_failed(outcome, record)
    # If-Match was true, so the swap failed on its value.
    return command_error(outcome, problem_type=VALUE_MISMATCH, message=MISMATCH_MESSAGE)


def _precondition_failed(outcome: Outcome, record: Record | UnsetType | None) -> RequestFailed:
    mod_revision: int | UnsetType = UNSET
    if record is UNSET:
        found = "the key had changed"
    elif record is None:
        found, mod_revision = "the key does not exist", 0
    else:
        mod_revision = record.mod_revision
        found = f"the key exists, last written at revision {mod_revision}"
    return command_error(
        outcome,
        problem_type=PRECONDITION_FAILED,
        message=f"If-Match or If-None-Match does not hold: {found}",
        mod_revision=mod_revision,
    )


def _holds(condition: Compare, record: Record | None) -> bool:
    """Evaluate a comparison that was built from If-Match or If-None-Match."""
    if condition.field is Field.VERSION:
        return (record is not None) == (condition.relation is Relation.GREATER)
    is_equal = record is not None and record.mod_revision == condition.operand
    return is_equal == (condition.relation is Relation.EQUAL)


def _record_before(kv: KvService, key: bytes, outcome: Outcome) -> Record | UnsetType | None:
    """Return the key's record before a write, or UNSET if that revision has been compacted."""
    try:
        return kv.previous(outcome, key)
    except Compacted:
        return UNSET
