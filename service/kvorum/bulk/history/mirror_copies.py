"""Finding a key in the copies that mirrors keep, which erasing the history does not reach."""

import re
from collections.abc import Iterable
from typing import NamedTuple
from urllib.parse import unquote

import msgspec

from kvorum.client import Client
from kvorum.client.errors import NotFound
from kvorum.client.mirrors.mirror_cache import SavedKeys
from kvorum.client.model import KeyValue
from kvorum.schemas.verdicts import COPY, RECORDS

_PART = re.compile(
    rf"(?P<folder>{RECORDS}(?P<prefix>[^@]*)@(?P<application>[^/]+)/{COPY}(?P<release>[^/]+)/.*/)"
    r"\d+/",
    re.DOTALL,
)
"""The key of one part of a copy. :mod:`kvorum.client.mirrors.mirror_record` has the layout."""


class Copy(NamedTuple):
    """One version of the settings of one type of a release. Its parts are below ``folder``.

    ``is_current`` is false if it has another value of the key than the store, or cannot be read.
    """

    application: str
    release: str
    folder: str
    is_current: bool


def copies_of(client: Client, key: str) -> list[Copy]:
    """Return the copies that contain a key, or may contain it."""
    listing = client.range(prefix=RECORDS, keys_only=True)
    parts = [part for item in listing if (part := _PART.fullmatch(item.key))]
    folders = {part["folder"]: part for part in parts if key.startswith(unquote(part["prefix"]))}
    current = _current_value(client, key)
    found = []
    for folder, part in folders.items():
        if values := _copied_values(client.range(prefix=folder, revision=listing.revision), key):
            is_current = current is not None and values == [current]
            found.append(Copy(part["application"], unquote(part["release"]), folder, is_current))
    return found


def _current_value(client: Client, key: str) -> bytes | None:
    try:
        return client.get(key).raw
    except NotFound:
        return None


def _copied_values(parts: Iterable[KeyValue], key: str) -> list[bytes | None]:
    """Return a key's value if a copy has it. The value is None if the copy is incomplete."""
    try:
        saved = msgspec.msgpack.decode(b"".join(part.raw for part in parts), type=SavedKeys)
    except msgspec.DecodeError, UnicodeDecodeError:
        return [None]
    return [item.raw for item in saved.items if item.key == key]
