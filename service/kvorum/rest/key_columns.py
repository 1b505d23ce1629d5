"""Encoding a page of keys as :mod:`columns <kvorum.schemas.key_columns>`."""

from typing import Final

import msgspec

from kvorum.net.asgi import JSON_TYPE, EncodedResponse
from kvorum.node.api import KeyRead
from kvorum.rest.headers import prefers_media_type
from kvorum.rest.keys import key_text
from kvorum.rest.ranges import next_cursor
from kvorum.rest.types import Listing, ListQuery
from kvorum.schemas.key_columns import COLUMNS_TYPE, KeyColumns

SHORT_PAGE_KEYS: Final = 5000
"""The largest page on the fast path, which takes about a millisecond to encode."""

_MEDIA_TYPE: Final = COLUMNS_TYPE.encode()
_JSON_TYPE: Final = JSON_TYPE.decode()
_VARY: Final = ((b"vary", b"accept"),)
_encode: Final = msgspec.msgpack.Encoder().encode


def wants_columns(accept: bytes, query: ListQuery) -> bool:
    """Return whether a request prefers columns, and asks for nothing that they lack."""
    return not query.preview and query.offset is None and prefers_media_type(accept, _MEDIA_TYPE)


def columns_response(read: KeyRead, query: ListQuery, listing: Listing) -> EncodedResponse:
    """Encode a page. The largest takes a few milliseconds, so this does not yield to the loop."""
    page = read.page
    records = [record for _, record in page.items]
    keys, key_bytes = _key_columns([key for key, _ in page.items])
    columns = KeyColumns(
        page.revision,
        keys,
        [record.create_revision for record in records],
        [record.mod_revision for record in records],
        [record.version for record in records],
        next_cursor(page, listing),
        key_bytes=key_bytes,
    )
    if any(leases := [record.lease for record in records]):
        columns.leases = leases
    if not query.keys_only:
        columns.values = [record.value for record in records]
        if any(content_types := [record.content_type for record in records]):
            columns.content_types = [each or _JSON_TYPE for each in content_types]
    return EncodedResponse(200, _encode(columns), _MEDIA_TYPE, _VARY)


def _key_columns(keys: list[bytes]) -> tuple[list[str], list[bytes | None] | None]:
    """Return the keys as text, and the bytes of those that are not UTF-8, if there are any."""
    try:
        return list(map(bytes.decode, keys)), None
    except UnicodeDecodeError:
        texts = list(map(key_text, keys))
    pairs = zip(keys, texts, strict=True)
    return texts, [None if text.encode() == key else key for key, text in pairs]
