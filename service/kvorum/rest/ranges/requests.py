"""What a request for ``/keys`` asks for."""

from msgspec import Struct
from msgspec.structs import replace

from kvorum.errors import InvalidRequest
from kvorum.mvcc.types import KeyRange, prefix_range
from kvorum.node.options import RANGE_KEYS_MAX
from kvorum.rest.http.key_selection import EVERYTHING, Selection
from kvorum.rest.http.query import REVISION_MAX, Query
from kvorum.rest.http.route_rules import DELETE_PARAMETERS, LIST_PARAMETERS
from kvorum.rest.keys.shown_value import CHARACTER_BYTES_MAX
from kvorum.rest.ranges.cursor import Cursor, LevelCursor, is_one_character, parse_cursor

LIMIT = 100


class Shown(Struct, frozen=True, gc=False):
    """What answers tell of a value: nothing, its first ``preview`` characters, or (0) all of it."""

    keys_only: bool
    preview: int

    @property
    def value_bytes_max(self) -> int | None:
        """None: there is no bound."""
        if self.keys_only:
            return 0
        return self.preview * CHARACTER_BYTES_MAX if self.preview else None


class ListRequest(Struct, frozen=True, gc=False):
    """``whole`` is the range of the listing, ``keys`` what is left of it for this page."""

    whole: KeyRange
    keys: KeyRange
    revision: int  # 0: now
    reverse: bool
    limit: int
    shown: Shown
    count_only: bool
    stale: bool
    offset: int | None = None
    containing: bytes = b""


class LevelRequest(Struct, frozen=True, gc=False):
    """Keys and folders below ``prefix``, from ``start`` on; ``limit`` None: folders only."""

    prefix: bytes
    delimiter: bytes
    start: bytes
    limit: int | None
    shown: Shown
    stale: bool


class DeleteRequest(Struct, frozen=True, gc=False):
    """``limit`` 0: all of them."""

    selection: Selection
    limit: int


def parse_list(raw: bytes, key_bytes_max: int) -> ListRequest | LevelRequest:
    """Raises ``InvalidRequest`` and ``TooLarge``."""
    query = Query(raw)
    selection = query.selection(key_bytes_max)
    text = query.take("cursor")
    cursor = parse_cursor(text) if text else None
    delimiter = query.take("delimiter") or b""
    if delimiter or isinstance(cursor, LevelCursor):
        return _parse_level(query, selection, delimiter, cursor)
    whole, keys, revision, reverse = _listing(
        selection, cursor, query.revision(), reverse=query.flag("reverse")
    )
    parsed = ListRequest(
        whole=whole,
        keys=keys,
        revision=revision,
        reverse=reverse,
        limit=query.whole("limit", 1, RANGE_KEYS_MAX) or LIMIT,
        shown=_shown(query),
        count_only=query.flag("countOnly"),
        stale=query.is_stale(),
        offset=query.whole("offset", 0, REVISION_MAX),
        containing=query.take("contains") or b"",
    )
    query.refuse_all_but(LIST_PARAMETERS)
    if parsed.count_only:
        _check_count(parsed, has_cursor=cursor is not None)
    if parsed.offset is not None and revision:
        raise InvalidRequest(
            "offset counts the keys that there are now: it goes neither with revision nor with "
            "cursor"
        )
    return parsed


def _shown(query: Query) -> Shown:
    shown = Shown(query.flag("keysOnly"), query.preview())
    if shown.keys_only and shown.preview:
        raise InvalidRequest("preview does not go with keysOnly, which leaves the values out")
    return shown


def _parse_level(
    query: Query, selection: Selection | None, delimiter: bytes, cursor: Cursor | LevelCursor | None
) -> LevelRequest:
    """What only a range has is refused, but for what asks for nothing.

    The cursor fixes prefix and delimiter.
    """
    prefix = (selection or EVERYTHING).range
    if delimiter and not is_one_character(delimiter):
        raise InvalidRequest("delimiter must be one character, for example /")
    if prefix != prefix_range(prefix.start):
        raise InvalidRequest("delimiter goes with prefix, and not with key, start and end")
    of_ranges = {
        "reverse": query.flag("reverse"),
        "revision": query.revision(),
        "offset": query.whole("offset", 0, REVISION_MAX),
        "contains": query.take("contains"),
    }
    for name in (name for name, asked in of_ranges.items() if asked):
        raise InvalidRequest(f"{name} does not go with delimiter, which shows a level as of now")
    limit = query.whole("limit", 1, RANGE_KEYS_MAX) or LIMIT
    parsed = LevelRequest(
        prefix=prefix.start,
        delimiter=delimiter,
        start=prefix.start,
        limit=None if query.flag("countOnly") else limit,
        shown=_shown(query),
        stale=query.is_stale(),
    )
    query.refuse_all_but(LIST_PARAMETERS)
    if cursor is None:
        return parsed
    if (
        not isinstance(cursor, LevelCursor)
        or (selection is not None and parsed.prefix != cursor.prefix)
        or (delimiter and delimiter != cursor.delimiter)
    ):
        raise _other_listing("prefix and delimiter")
    return replace(parsed, prefix=cursor.prefix, delimiter=cursor.delimiter, start=cursor.start)


def _check_count(parsed: ListRequest, *, has_cursor: bool) -> None:
    """Defaults that a client gives explicitly ask for nothing."""
    paged = {
        "limit": parsed.limit != LIMIT,
        "cursor": has_cursor,
        "reverse": parsed.reverse,
        "keysOnly": parsed.shown.keys_only,
        "preview": parsed.shown.preview,
        "offset": parsed.offset is not None,
        "contains": parsed.containing,
    }
    for name in (name for name, is_asked in paged.items() if is_asked):
        raise InvalidRequest(f"{name} does not go with countOnly, which counts the whole range")


def _listing(
    selection: Selection | None, cursor: Cursor | None, revision: int, *, reverse: bool
) -> tuple[KeyRange, KeyRange, int, bool]:
    """Range, what is left of it, revision and direction; a cursor fixes them."""
    if cursor is None:
        keys = (selection or EVERYTHING).range
        return keys, keys, revision, reverse
    repeated = (
        ("the keys", None if selection is None else selection.range, cursor.keys),
        ("revision", revision or None, cursor.revision),
        ("reverse", reverse or None, cursor.reverse),
    )
    for name, given, fixed in repeated:
        if given not in (None, fixed):
            raise _other_listing(name)
    return cursor.keys, cursor.rest, cursor.revision, cursor.reverse


def _other_listing(name: str) -> InvalidRequest:
    return InvalidRequest(
        f"the cursor belongs to another listing: {name} must be as in its first request, or left "
        "out"
    )


def parse_delete(raw: bytes, key_bytes_max: int) -> DeleteRequest:
    """Raises ``InvalidRequest`` and ``TooLarge``."""
    query = Query(raw)
    selection, everything = query.selection(key_bytes_max), query.flag("all")
    limit = query.whole("limit", 1, RANGE_KEYS_MAX) or 0
    query.refuse_all_but(DELETE_PARAMETERS)
    if everything and selection is not None and not selection.is_everything:
        raise InvalidRequest("all=true deletes every key; leave it out to delete only some")
    if not everything and (selection is None or selection.is_everything):
        raise InvalidRequest(
            "this would delete every key; give key, prefix, or start and end, or say all=true if "
            "you mean it"
        )
    return DeleteRequest(selection or EVERYTHING, limit)
