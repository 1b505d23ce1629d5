"""The keys below a prefix as one nested JSON value, for schemas, templates and files. No I/O."""

import json
from collections.abc import Iterable, Iterator
from typing import Any, Self

import msgspec

from kvorum.client.errors import TypeMismatch
from kvorum.client.model import KeyValue
from kvorum.client.typed_settings.key_tree import KeyPath, Stored, nest
from kvorum.schemas.lease_ids import has_own_ttl
from kvorum.schemas.verdicts import Remark
from kvorum.util.text import printable

DEPTH_MAX = 100
"""The most levels of folders and values together."""


def is_registration(item: KeyValue) -> bool:
    """Return whether a key is left out if it is invalid. A key with its own TTL is a setting."""
    return bool(item.lease) and not has_own_ttl(item.key.encode(), item.lease)


class InvalidSettings(Exception):
    """The keys are invalid. The ``problems`` contain no value."""

    def __init__(self, problems: list[Remark]) -> None:
        super().__init__(problems)
        self.problems = problems


class CannotCheck(Exception):
    """It is unknown whether the keys are valid. The message says why, and contains no value."""


class ExactFloat(float):
    """A number that prints as it was written, such as ``12.50``."""

    __slots__ = ("text",)
    text: str

    def __new__(cls, text: str) -> Self:
        number = super().__new__(cls, text)
        number.text = text
        return number

    def __repr__(self) -> str:
        return self.text


def _reject_constant(_name: str) -> None:
    raise ValueError("NaN and Infinity are not JSON")


parse_json = json.JSONDecoder(parse_float=ExactFloat, parse_constant=_reject_constant).decode
_encode = msgspec.json.Encoder(enc_hook=lambda number: msgspec.Raw(repr(number))).encode


def json_text(value: object, *, indent: int = 0) -> str:
    """Serialize a part of a document, on one line unless there is an ``indent``."""
    data = _encode(_checked_json(value))
    return (msgspec.json.format(data, indent=indent) if indent else data).decode()


def _checked_json(value: object) -> object:
    """Return a value as plain lists and dictionaries. Raise ``TypeError`` if it is not JSON."""
    if isinstance(value, dict):
        return {name: _checked_json(member) for name, member in value.items()}
    if isinstance(value, list | tuple):
        return list(map(_checked_json, value))
    if isinstance(value, str):
        return value if type(value) is str else "".join(value)
    if isinstance(value, int | float | None):
        return value
    raise TypeError(f"{type(value).__name__} is not a JSON value")


class Document:
    """The nested ``settings`` of some keys. Raises :class:`InvalidSettings` if they form none.

    As in a mirror, keys that end in "/" are skipped. A value that is not stored as JSON is text.
    """

    def __init__(self, prefix: str, items: Iterable[KeyValue]) -> None:
        self.prefix = prefix
        self.paths: dict[KeyPath, Stored] = {}
        """The names in each key after the prefix."""
        problems = []
        for item in items:
            path = tuple(item.key.removeprefix(prefix).split("/"))
            if path[-1]:
                try:
                    value = _value_of(item, DEPTH_MAX - len(path))
                except _Unusable as error:
                    problems.append(self.remark(path, str(error)))
                else:
                    self.paths[path] = Stored(value, value)
        if problems:
            raise InvalidSettings(problems)
        try:
            self.settings: dict[str, Any] = nest(prefix, self.paths, is_exact=False)
        except TypeMismatch as error:
            raise InvalidSettings([Remark(error.key, printable(error.detail))]) from None

    def remark(self, path: KeyPath, text: str) -> Remark:
        """Return a remark that starts with the name of a key or folder."""
        name = "/".join(path)
        return Remark(self.prefix + name, printable(f"{name or self.prefix or '/'} {text}"))

    def leaves(self) -> Iterator[tuple[str, object]]:
        """Yield the name and the value of each key, in order."""
        for path in sorted(self.paths):
            value: Any = self.settings
            for name in path:
                value = value[name]
            yield "/".join(path), value


class _Unusable(Exception):
    """A key cannot be part of a document. The message completes a sentence about it."""


def _value_of(item: KeyValue, depth_max: int) -> object:
    if item.key_bytes is not None:
        raise _Unusable("has a name that is not UTF-8")
    try:
        text = item.raw.decode()
        value = parse_json(text) if item.is_json else text
        if "\\u" in text:
            json_text(value)  # It fails for half of a surrogate pair.
        if not _is_deeper(value, depth_max):
            return value
    except UnicodeError:
        raise _Unusable("is not UTF-8 text") from None
    except ValueError:
        raise _Unusable("has a number with too many digits") from None
    except RecursionError:
        pass  # It is too deep even for the parser.
    raise _Unusable(f"is nested more than {DEPTH_MAX} levels deep")


def _is_deeper(value: object, depth_max: int) -> bool:
    if depth_max < 0:
        return True
    if not isinstance(value, dict | list):
        return False
    members = value.values() if isinstance(value, dict) else value
    return any(_is_deeper(member, depth_max - 1) for member in members)
