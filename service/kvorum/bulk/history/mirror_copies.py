"""Finding a key in the copies that mirrors keep, which erasing the history does not reach."""

import re
from collections.abc import Iterator
from itertools import groupby
from typing import NamedTuple
from urllib.parse import unquote

import msgspec

from kvorum.client import Client
from kvorum.client.errors import NotFound
from kvorum.client.mirrors.mirror_cache import SavedKeys
from kvorum.client.model import KeyValue
from kvorum.schemas.verdicts import COPY, RECORDS

_PART = re.compile(
    rf"(?P<copy>(?P<folder>{RECORDS}(?P<prefix>[^@]*)@(?P<application>[^/]+)/{COPY}"
    r"(?P<release>[^/]+)/).*/)\d+/",
    re.DOTALL,
)
"""The key of one part of a copy. :mod:`kvorum.schemas.verdicts` describes the layout."""


class ReleaseCopy(NamedTuple):
    """The copies of one release, which are the keys below ``folder``.

    ``is_current`` is false if one has another value of the key than the store, or cannot be read.
    """

    application: str
    release: str
    folder: str
    is_current: bool


def copies_of(client: Client, key: str) -> list[ReleaseCopy]:
    """Return the releases whose copies contain a key, or may contain it."""
    names = (item.key for item in client.range(prefix=RECORDS, keys_only=True))
    parts = (part for part in map(_PART.fullmatch, names) if part)
    releases = {part["folder"]: part for part in parts if key.startswith(unquote(part["prefix"]))}
    current = _current_value(client, key)
    found = []
    for folder, part in releases.items():
        if values := list(_copied_values(client, folder, key)):
            is_current = current is not None and set(values) == {current}
            release = unquote(part["release"])
            found.append(ReleaseCopy(part["application"], release, folder, is_current))
    return found


def _current_value(client: Client, key: str) -> bytes | None:
    try:
        return client.get(key).raw
    except NotFound:
        return None


def _copied_values(client: Client, folder: str, key: str) -> Iterator[bytes | None]:
    """Yield the value of a key in each copy that has it, and None for each incomplete copy."""
    for _, parts in groupby(client.range(prefix=folder), _copy_name):
        try:
            saved = msgspec.msgpack.decode(b"".join(part.raw for part in parts), type=SavedKeys)
        except msgspec.DecodeError, UnicodeDecodeError:
            yield None
        else:
            yield from (item.raw for item in saved.items if item.key == key)


def _copy_name(item: KeyValue) -> str:
    part = _PART.fullmatch(item.key)
    return item.key if part is None else part["copy"]
