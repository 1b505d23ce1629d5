"""Decoding a page of keys from :mod:`columns <kvorum.schemas.key_columns>`. No I/O."""

from itertools import repeat

import msgspec

from kvorum.client.errors import UnexpectedAnswer
from kvorum.client.model import JSON_TYPE, KeyValue, Page
from kvorum.client.request import Query, Response
from kvorum.schemas.key_columns import COLUMNS_TYPE, KeyColumns

PAGE_HEADERS: Query = (("accept", COLUMNS_TYPE),)

_decode_columns = msgspec.msgpack.Decoder(KeyColumns).decode


def read_page(response: Response) -> Page[KeyValue]:
    """Decode a page, or raise ``UnexpectedAnswer``."""
    if not response.headers.get("content-type", "").startswith(COLUMNS_TYPE):
        raise UnexpectedAnswer(
            f"{response.endpoint} did not send a page of keys as {COLUMNS_TYPE}. A proxy must pass "
            "the Accept header on, and the node must run a supported release"
        )
    try:
        columns = _decode_columns(response.body)
        return Page(_items(columns), columns.cursor, columns.revision, len(response.body))
    except (msgspec.DecodeError, ValueError) as error:
        raise UnexpectedAnswer(
            f"{response.endpoint} sent a page of keys that cannot be decoded: {error}"
        ) from error


def _items(columns: KeyColumns) -> tuple[KeyValue, ...]:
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
