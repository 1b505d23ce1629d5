"""Where a listing goes on: base64url of MessagePack, which clients pass back as it is.

A cursor carries the revision, the range and the direction of its listing, so that the pages
of one listing show one state of the store, on whatever node each of them is read. It is no
secret: whoever makes one up can read no more than with a query.
"""

from base64 import b64decode, urlsafe_b64encode

import msgspec
from msgspec import Struct

from kvorum.errors import InvalidRequest
from kvorum.mvcc.types import KeyRange

_FORMAT = 1
_LEVEL_FORMAT = 2
_URL_SAFE = bytes.maketrans(b"-_+/", b"+/!!")
"""For a decoder that knows the usual alphabet, and refuses what is in neither."""


class Cursor(Struct, frozen=True, gc=False, array_like=True, forbid_unknown_fields=True):
    """``last`` is the last key of the page before."""

    format: int
    revision: int
    keys: KeyRange
    reverse: bool
    last: bytes

    @property
    def rest(self) -> KeyRange:
        """What is left of the range."""
        if self.reverse:
            return KeyRange(self.keys.start, self.last)
        return KeyRange(self.last + b"\0", self.keys.end)


class LevelCursor(Struct, frozen=True, gc=False, array_like=True, forbid_unknown_fields=True):
    """Of a listing with folders, which is always of now; ``start`` is where it goes on."""

    format: int
    prefix: bytes
    delimiter: bytes
    start: bytes


_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(Cursor).decode
_decode_level = msgspec.msgpack.Decoder(LevelCursor).decode


def new_cursor(revision: int, keys: KeyRange, last: bytes, *, reverse: bool) -> str:
    return _text(Cursor(_FORMAT, revision, keys, reverse, last))


def new_level_cursor(prefix: bytes, delimiter: bytes, start: bytes) -> str:
    return _text(LevelCursor(_LEVEL_FORMAT, prefix, delimiter, start))


def _text(cursor: Cursor | LevelCursor) -> str:
    return urlsafe_b64encode(_encode(cursor)).rstrip(b"=").decode("ascii")


def parse_cursor(text: bytes) -> Cursor | LevelCursor:
    """Raises ``InvalidRequest`` unless a node made it."""
    try:
        packed = b64decode(text.translate(_URL_SAFE) + b"=" * (-len(text) % 4), validate=True)
        is_of_level = packed[1:2] == bytes((_LEVEL_FORMAT,))
        cursor = _decode_level(packed) if is_of_level else _decode(packed)
    except (ValueError, msgspec.DecodeError) as error:
        raise _not_ours() from error
    if not _is_possible(cursor) or _text(cursor).encode("ascii") != text:
        raise _not_ours()
    return cursor


def _is_possible(cursor: Cursor | LevelCursor) -> bool:
    if isinstance(cursor, LevelCursor):
        return is_one_character(cursor.delimiter) and cursor.start.startswith(cursor.prefix)
    return cursor.format == _FORMAT and cursor.revision >= 1 and cursor.last in cursor.keys


def is_one_character(text: bytes) -> bool:
    """In UTF-8."""
    try:
        return len(text.decode()) == 1
    except UnicodeDecodeError:
        return False


def _not_ours() -> InvalidRequest:
    return InvalidRequest(
        "cursor was not made by this store; pass on what the page before gave, or leave it out to "
        "begin anew"
    )
