"""Stored values as answers show them: JSON as it is, other bytes in base64."""

from binascii import b2a_base64
from codecs import getincrementaldecoder
from contextlib import suppress
from typing import Required, TypedDict, cast

import msgspec
from msgspec import Raw

from kvorum.mvcc.types import Record
from kvorum.rest.keys.schemas import KeyValue

CHARACTER_BYTES_MAX = 4
"""In UTF-8."""


class KeyFields(TypedDict, total=False):
    """``key``, and its bytes if they are no text."""

    key: Required[str]
    key_base64: str


class RecordFields(TypedDict, total=False):
    """What a key holds: ``value``, or the two after it; its revisions, and its lease if any."""

    value: Raw
    value_base64: str
    content_type: str
    create_revision: int
    mod_revision: int
    version: int
    lease: str


class PreviewFields(RecordFields, total=False):
    """The same with the beginning of the value and its length."""

    preview: str
    size_bytes: int


def record_fields(record: Record, *, with_value: bool = True) -> RecordFields:
    fields: RecordFields = {
        "create_revision": record.create_revision,
        "mod_revision": record.mod_revision,
        "version": record.version,
    }
    if record.lease:
        fields["lease"] = record.lease
    if with_value and record.content_type:
        fields["value_base64"] = in_base64(record.value)
        fields["content_type"] = record.content_type
    elif with_value:
        fields["value"] = Raw(record.value)
    return fields


def preview_fields(record: Record, characters: int) -> PreviewFields:
    """There is no ``preview`` of what is no text."""
    fields = cast("PreviewFields", record_fields(record, with_value=False))
    fields["size_bytes"] = len(record.value)
    if record.content_type:
        fields["content_type"] = record.content_type
    beginning = record.value[: characters * CHARACTER_BYTES_MAX]
    with suppress(UnicodeDecodeError):
        fields["preview"] = getincrementaldecoder("utf-8")().decode(beginning)[:characters]
    return fields


def key_text(key: bytes) -> str:
    """Keys are UTF-8, but for those that clients of etcd made."""
    return key.decode("utf-8", "backslashreplace")


def _key_fields(key: bytes) -> KeyFields:
    try:
        return {"key": key.decode()}
    except UnicodeDecodeError:
        return {"key": key_text(key), "key_base64": in_base64(key)}


def in_base64(content: bytes) -> str:
    return b2a_base64(content, newline=False).decode("ascii")


def as_json(content: bytes) -> Raw | None:
    """None for what is not JSON."""
    try:
        content.decode()
        return msgspec.json.decode(content, type=Raw)
    except (UnicodeDecodeError, msgspec.DecodeError, RecursionError):
        return None


def key_value(key: bytes, record: Record) -> KeyValue:
    """A key, its value and its revisions."""
    is_plain = not (record.content_type or record.lease)
    if is_plain and key.isascii():  # nearly always: what is not set costs nothing
        return KeyValue(
            key=key.decode("ascii"),
            value=Raw(record.value),
            create_revision=record.create_revision,
            mod_revision=record.mod_revision,
            version=record.version,
        )
    return KeyValue(**_key_fields(key), **record_fields(record))


def key_preview(key: bytes, record: Record, characters: int) -> KeyValue:
    """A key, its revisions and the beginning of its value."""
    return KeyValue(**_key_fields(key), **preview_fields(record, characters))


def key_only(key: bytes, record: Record) -> KeyValue:
    """A key and its revisions, without its value."""
    return KeyValue(**_key_fields(key), **record_fields(record, with_value=False))
