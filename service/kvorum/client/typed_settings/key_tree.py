"""The stored values of the keys below a prefix, and the nested dictionaries that they form."""

from collections.abc import Mapping
from typing import Any

from msgspec import Struct

from kvorum.client.errors import TypeMismatch
from kvorum.client.model import KeyValue
from kvorum.client.typed_settings import exact_json
from kvorum.util.text import printable

type KeyPath = tuple[str, ...]
"""The names in a key after the prefix."""

_EXACT_TYPES = (str, int, bool)
"""A JSON value of these types loses no digits, except for ``-0``."""


class Stored(Struct, frozen=True, gc=False):
    """The value of a key. The numbers in ``exact`` have their text, for a field's type to use."""

    plain: object
    exact: object


def parse(item: KeyValue) -> Stored:
    if item.content_type.startswith("text/"):
        text = item.raw.decode(errors="replace")
        return Stored(text, text)
    if item.is_json:
        try:
            plain = item.value
            is_exact = type(plain) in _EXACT_TYPES and b"-0" not in item.raw
            return Stored(plain, plain if is_exact else exact_json.loads(item.raw.decode()))
        except ValueError, RecursionError:  # It exceeds a limit of Python's JSON parser.
            return Stored(item.raw, item.raw)
    return Stored(item.raw, item.raw)


def nest(
    prefix: str,
    values: Mapping[KeyPath, Stored],
    *,
    is_exact: bool,
    root: dict[str, Any] | None = None,
) -> dict[str, Any]:
    """Build new nested dictionaries. A key overrides that field of its parent's JSON object.

    Each dictionary lists its keys by name, and then its folders by their least depth and name.
    A parent that is null is an empty section. Any other value raises ``TypeMismatch``.
    ``root`` becomes the result. It may already have the keys that are in no folder.
    """
    folders: dict[KeyPath, dict[str, Any]] = {(): root or {}}
    for path in sorted(sorted(values), key=len):  # Parents come first.
        if (folder := path[:-1]) not in folders:
            _add_folders(prefix, folders, path)
        stored = values[path]
        folders[folder][path[-1]] = stored.exact if is_exact else stored.plain
    return folders[()]


def _add_folders(prefix: str, folders: dict[KeyPath, dict[str, Any]], path: KeyPath) -> None:
    for depth in range(1, len(path)):
        if (folder := path[:depth]) not in folders:
            parent = folders[folder[:-1]]
            if not isinstance(found := parent.get(folder[-1]), dict | None):
                key = prefix + "/".join(path)
                name = ".".join(folder)
                detail = f"key {key!r} is below the field {name!r}, which is not an object"
                raise TypeMismatch(detail, key=key, field=printable(name))
            section = dict(found or {})  # A copy, so that the stored value stays unchanged.
            parent[folder[-1]] = section
            folders[folder] = section
