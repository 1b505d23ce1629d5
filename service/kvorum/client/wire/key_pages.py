"""Decoding a page of ``GET /keys``. No I/O.

The client asks for MessagePack with one array per field, from which it builds the keys without
running Python code for each. A node of 0.15.0 ignores that, and responds with JSON.
"""

from itertools import repeat

import msgspec
from msgspec import Struct

from kvorum.client.errors import UnexpectedAnswer
from kvorum.client.model import JSON_TYPE, KeyValue, Page
from kvorum.client.request import Query, Response, WireKeyValue, decoded

_COLUMNS_TYPE = "application/vnd.kvorum.keys+msgpack"
PAGE_HEADERS: Query = (("accept", f"{_COLUMNS_TYPE}, {JSON_TYPE};q=0.5"),)


class _JsonPage(Struct, rename="camel"):
    revision: int
    items: tuple[WireKeyValue, ...]
    more: bool = False
    cursor: str = ""


class _Columns(Struct, rename="camel"):
    revision: int
    keys: list[str]
    create_revisions: list[int]
    mod_revisions: list[int]
    versions: list[int]
    cursor: str = ""
    values: list[bytes] | None = None
    leases: list[str] | None = None
    content_types: list[str] | None = None
    key_bytes: list[bytes | None] | None = None


_decode_columns = msgspec.msgpack.Decoder(_Columns).decode


def read_page(response: Response) -> Page[KeyValue]:
    """Decode a page in either form, or raise ``UnexpectedAnswer``."""
    size_bytes = len(response.body)
    if not response.headers.get("content-type", "").startswith(_COLUMNS_TYPE):
        page = decoded(response, _JsonPage)
        items = tuple(map(WireKeyValue.item, page.items))
        return Page(items, page.cursor if page.more else "", page.revision, size_bytes)
    try:
        columns = _decode_columns(response.body)
        return Page(_items(columns), columns.cursor, columns.revision, size_bytes)
    except (msgspec.DecodeError, ValueError) as error:
        raise UnexpectedAnswer(
            f"{response.endpoint} sent a page of keys that cannot be decoded: {error}"
        ) from error


def _items(columns: _Columns) -> tuple[KeyValue, ...]:
    """Build the keys. Raise ``ValueError`` if the arrays differ in length."""
    count = len(columns.keys)
    return tuple(
        map(
            KeyValue,
            columns.keys,
            columns.values or repeat(b"", count),
            columns.create_revisions,
            columns.mod_revisions,
            columns.versions,
            columns.leases or repeat("", count),
            columns.content_types or repeat(JSON_TYPE, count),
            columns.key_bytes or repeat(None, count),
            strict=True,
        )
    )
