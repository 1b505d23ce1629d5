"""Paginated listings of keys, shared by the controller and the fast path.

A cursor is MessagePack in base64url. It carries the revision, range and direction of its listing,
so all pages show one state of the store, on any node. It needs no signature: a forged cursor can
read no more than a query can.
"""

from base64 import b64decode, urlsafe_b64encode
from collections.abc import Sequence
from typing import Final

import msgspec
from msgspec import UNSET

from kvorum.errors import InvalidRequest
from kvorum.mvcc.types import EVERYTHING, KeyRange, RangePage, Record, prefix_range
from kvorum.node.api import RANGE_KEYS_MAX, KeyRead, KvService, RangeQuery, Waiter
from kvorum.rest.headers import REVISION_MAX
from kvorum.rest.keys import key_value, staleness_fields
from kvorum.rest.schemas import PAGE_LIMIT, KeysResponse, KeyValue, common_fields
from kvorum.rest.types import Cursor, LevelCursor, Listing, ListQuery
from kvorum.rest.urls import Query, select

PREVIEW_MAX: Final = 1000
SLICE_ITEMS: Final = 1000
"""The number of keys to convert without yielding to the event loop: about half a millisecond."""

_FORMAT: Final = 1
_LEVEL_FORMAT: Final = 2
"""Maps base64url to base64, and makes the characters that are only in base64 invalid."""

_encode: Final = msgspec.msgpack.Encoder().encode
_decode: Final = msgspec.msgpack.Decoder(Cursor).decode
_decode_level: Final = msgspec.msgpack.Decoder(LevelCursor).decode


# --- Cursors ---------------------------------------------------------------------------


def new_cursor(revision: int, keys: KeyRange, last: bytes, *, reverse: bool) -> str:
    return _format_cursor(Cursor(_FORMAT, revision, keys, reverse, last))


def new_level_cursor(prefix: bytes, delimiter: bytes, start: bytes) -> str:
    return _format_cursor(LevelCursor(_LEVEL_FORMAT, prefix, delimiter, start))


def _format_cursor(cursor: Cursor | LevelCursor) -> str:
    return urlsafe_b64encode(_encode(cursor), padded=False).decode("ascii")


def parse_cursor(text: bytes) -> Cursor | LevelCursor:
    """Decode a cursor. Raises ``InvalidRequest`` if no node could have produced it."""
    cursor: Cursor | LevelCursor | None
    try:
        packed = b64decode(text, altchars=b"-_", padded=False, ignorechars=b"")
        is_level = packed[1:2] == bytes((_LEVEL_FORMAT,))
        cursor = _decode_level(packed) if is_level else _decode(packed)
    except ValueError, msgspec.DecodeError:
        cursor = None
    if cursor is None or not _is_consistent(cursor) or _format_cursor(cursor).encode() != text:
        raise InvalidRequest(
            "cursor is invalid; pass the cursor of the previous page, or omit it to start over"
        )
    return cursor


def _is_consistent(cursor: Cursor | LevelCursor) -> bool:
    if isinstance(cursor, LevelCursor):
        return _is_one_character(cursor.delimiter) and cursor.start.startswith(cursor.prefix)
    return cursor.format == _FORMAT and cursor.revision >= 1 and cursor.last in cursor.keys


def _is_one_character(text: bytes) -> bool:
    try:
        return len(text.decode()) == 1
    except UnicodeDecodeError:
        return False


# --- Requests --------------------------------------------------------------------------


def parse_list_query(raw: Query, key_bytes_max: int) -> ListQuery:
    """Read the parameters of ``GET /keys``. Any others are left in ``raw.unread``."""
    key, prefix, start, end = [raw.take(name) for name in ("key", "prefix", "start", "end")]
    return ListQuery(
        selection=select(key, prefix, start, end, key_bytes_max),
        limit=raw.integer("limit", 1, RANGE_KEYS_MAX) or PAGE_LIMIT,
        cursor=raw.take("cursor") or b"",
        reverse=raw.flag("reverse"),
        keys_only=raw.flag("keysOnly"),
        count_only=raw.flag("countOnly"),
        offset=raw.integer("offset", 0, REVISION_MAX),
        delimiter=raw.take("delimiter") or b"",
        contains=raw.take("contains") or b"",
        ignore_case=raw.flag("ignoreCase"),
        preview=raw.integer("preview", 1, PREVIEW_MAX) or 0,
        revision=raw.integer("revision", 1, REVISION_MAX) or 0,
        stale=raw.is_stale(),
    )


def plan_listing(query: ListQuery) -> Listing | LevelCursor:
    """Validate the parameters of ``GET /keys``, and return where the page starts.

    A parameter with its default value never conflicts, because generated clients send defaults.
    """
    cursor = parse_cursor(query.cursor) if query.cursor else None
    if query.keys_only and query.preview:
        raise InvalidRequest("preview cannot be combined with keysOnly, which omits the values")
    keys = EVERYTHING if query.selection is None else query.selection.range
    if query.delimiter or isinstance(cursor, LevelCursor):
        return _plan_level(query, keys, cursor)
    if query.count_only:
        _reject_with(
            "countOnly",
            limit=query.limit != PAGE_LIMIT,
            cursor=cursor,
            reverse=query.reverse,
            keysOnly=query.keys_only,
            preview=query.preview,
            offset=query.offset is not None,
            contains=query.contains,
        )
    if query.offset is not None:
        _reject_with("offset", revision=query.revision, cursor=cursor)
    if cursor is None:
        return Listing(keys, keys, query.revision, query.reverse)
    if query.selection is not None and keys != cursor.keys:
        raise _wrong_cursor("the keys")
    if query.revision not in (0, cursor.revision):
        raise _wrong_cursor("revision")
    if query.reverse and not cursor.reverse:
        raise _wrong_cursor("reverse")
    return Listing(cursor.keys, cursor.rest, cursor.revision, cursor.reverse)


def _plan_level(
    query: ListQuery, keys: KeyRange, cursor: Cursor | LevelCursor | None
) -> LevelCursor:
    if query.delimiter and not _is_one_character(query.delimiter):
        raise InvalidRequest("delimiter must be one character, for example /")
    if keys != prefix_range(keys.start):
        raise InvalidRequest("delimiter can be combined with prefix, but not key, start or end")
    _reject_with(
        "delimiter",
        reverse=query.reverse,
        revision=query.revision,
        offset=query.offset,
        contains=query.contains,
    )
    if cursor is None:
        return LevelCursor(_LEVEL_FORMAT, keys.start, query.delimiter, keys.start)
    if (
        not isinstance(cursor, LevelCursor)
        or (query.selection is not None and keys.start != cursor.prefix)
        or query.delimiter not in (b"", cursor.delimiter)
    ):
        raise _wrong_cursor("prefix and delimiter")
    return cursor


def _reject_with(parameter: str, **others: object) -> None:
    """Raise ``InvalidRequest`` if a query parameter that conflicts with ``parameter`` is set."""
    for name, value in others.items():
        if value:
            raise InvalidRequest(f"{name} cannot be combined with {parameter}")


def _wrong_cursor(name: str) -> InvalidRequest:
    return InvalidRequest(
        f"the cursor belongs to another listing: {name} must match the first request, or be omitted"
    )


def read_page(
    kv: KvService, waiter: Waiter[KeyRead], request_id: str, query: ListQuery, listing: Listing
) -> None:
    """Start reading one page of keys for ``GET /keys``. ``waiter`` receives the result."""
    page = RangeQuery(
        request_id,
        listing.rest,
        revision=listing.revision,
        limit=query.limit,
        reverse=listing.reverse,
        stale=query.stale,
        offset=query.offset,
        containing=query.contains,
        ignore_case=query.ignore_case,
        value_bytes_max=query.value_bytes_max,
    )
    kv.read(page, waiter)


# --- Responses -------------------------------------------------------------------------


def page_items(found: Sequence[tuple[bytes, Record]], query: ListQuery) -> list[KeyValue]:
    preview, keys_only = query.preview, query.keys_only
    if preview or keys_only:
        return [key_value(key, record, preview, keys_only=keys_only) for key, record in found]
    return [key_value(key, record) for key, record in found]


def next_cursor(page: RangePage, listing: Listing) -> str:
    """Return the cursor of the page after this one, or "" if this is the last."""
    if not page.more or page.last is None:
        return ""
    return new_cursor(page.revision, listing.whole, page.last, reverse=listing.reverse)


def page_response(
    kv: KvService, read: KeyRead, listing: Listing, items: list[KeyValue]
) -> KeysResponse:
    page = read.page
    return KeysResponse(
        **common_fields(kv, read.request_id),
        items=items,
        more=page.more,
        cursor=next_cursor(page, listing) or UNSET,
        count=UNSET if read.count is None else read.count,
        revision=page.revision,
        **staleness_fields(read.staleness),
    )
