"""The difference between two states of keys, which imports, the history and rollbacks share."""

import re
from collections.abc import Callable, Iterable
from typing import Literal, NamedTuple, Protocol

import msgspec

from kvorum.client.model import JSON_TYPE
from kvorum.client.txn import Write, delete, put
from kvorum.util.text import common_prefix

NAMED_KEYS_MAX = 1000
_STRING = re.compile(rb'"[^"\\]*+(?:\\.[^"\\]*+)*+"')
_INTEGER_OR_BOOLEAN = re.compile(rb"true|false|0|-?[1-9][0-9]*")
_FLOAT = re.compile(rb"-?[0-9]+(?:\.[0-9]+)?(?:e[-+][0-9]+)?")

type ChangeKind = Literal["added", "changed", "deleted"]
KINDS: tuple[ChangeKind, ...] = ("added", "changed", "deleted")


class Value(Protocol):
    """The value of a stored key, or of a file's entry."""

    @property
    def raw(self) -> bytes: ...

    @property
    def content_type(self) -> str: ...


class KeyChange(NamedTuple):
    """A key's value before and after a change. None means that the key does not exist.

    ``author`` is the client whose change this would replace, if that is not the caller.
    ``ends_ttl`` means that the key has a TTL, which this removes. Its value may stay the same.
    """

    key: str
    old: Value | None
    new: Value | None
    author: str = ""
    ends_ttl: bool = False

    @property
    def kind(self) -> ChangeKind:
        return kind_of(self.old, self.new)

    @property
    def operation(self) -> Write:
        """The operation of a transaction that makes this change."""
        if self.new is None:
            return delete(self.key)
        return put(self.key, self.new.raw, content_type=self.new.content_type)


def kind_of(old: object, new: object) -> ChangeKind:
    """Classify a change by its two sides. None stands for a missing one."""
    if old is None:
        return "added"
    return "deleted" if new is None else "changed"


def is_same(old: Value | None, new: Value | None) -> bool:
    """Return whether two values have the same bytes and content type, or are both missing."""
    if old is None or new is None:
        return old is new
    return (old.raw, old.content_type) == (new.raw, new.content_type)


def is_equivalent(old: Value | None, new: Value | None) -> bool:
    """Return whether two values are the same, or JSON that differs only in its layout."""
    if old is None or new is None or not old.content_type == new.content_type == JSON_TYPE:
        return is_same(old, new)
    old_raw, new_raw = old.raw, new.raw
    return old_raw == new_raw or without_layout(old_raw) == without_layout(new_raw)


def is_equivalent_to_text(stored: Value | None, text: Value | None) -> bool:
    """Compare a value with one from a format that has only strings, where "50" also means 50."""
    if stored is None or text is None or stored.content_type != JSON_TYPE:
        return is_same(stored, text)
    literal = stored.raw.strip()
    if reads_back(literal):
        return text.raw == (b'"%s"' % literal if text.content_type == JSON_TYPE else literal)
    return is_equivalent(stored, text)


def reads_back(literal: bytes) -> bool:
    """Return whether JSON is a number or a boolean that keeps its text when it is parsed.

    ``0.5`` does. A reader gets ``1.10`` as 1.1, and ``1e3`` as 1000.0.
    """
    if _FLOAT.fullmatch(literal) and repr(float(literal)).encode() == literal:
        return True
    return _INTEGER_OR_BOOLEAN.fullmatch(literal) is not None


def without_layout(raw: bytes) -> bytes:
    r"""Remove the white space of JSON, and escapes such as ``\u00e9``. Numbers keep their text."""
    try:
        compact = msgspec.json.format(raw, indent=-1)
        return _STRING.sub(_without_escapes, compact) if b"\\" in compact else compact
    except ValueError, RecursionError:  # A node rejects it, which the import reports.
        return raw


def _without_escapes(string: re.Match[bytes]) -> bytes:
    return msgspec.json.encode(msgspec.json.decode(string[0]))


type Sameness = Callable[[Value | None, Value | None], bool]


def count_of(kind: ChangeKind, changes: Iterable[KeyChange]) -> int:
    return sum(change.kind == kind for change in changes)


class SentKeys:
    """A bounded summary of the keys that were sent, by which to find their mirrors.

    ``keys`` has the first ones, and after those one of each further folder. If there are too many
    folders as well, ``rest_prefix`` is the common start of the keys that remain.
    """

    def __init__(self) -> None:
        self.keys: list[str] = []
        self.rest_prefix: str | None = None
        self._folders: set[str] = set()

    def add(self, key: str) -> None:
        folder = key[: key.rfind("/") + 1]
        if len(self.keys) >= NAMED_KEYS_MAX and folder in self._folders:
            return
        if len(self.keys) < 2 * NAMED_KEYS_MAX:
            self.keys.append(key)
            self._folders.add(folder)
        elif self.rest_prefix is None:
            self.rest_prefix = key
        elif not key.startswith(self.rest_prefix):
            self.rest_prefix = common_prefix((self.rest_prefix, key))
