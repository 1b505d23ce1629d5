"""A page of ``GET /keys`` as MessagePack, with one array per field instead of one object per key.

The Python client asks for this form. Neither side runs Python code for each key, parses a value or
converts it to base64, so a large listing costs a fraction of JSON.
"""

from typing import Final

from msgspec import Struct

COLUMNS_TYPE: Final = "application/vnd.kvorum.keys+msgpack"


class KeyColumns(Struct, gc=False, rename="camel", omit_defaults=True):
    """The body. Each array has one element per key, and is omitted if no key needs it."""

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
