"""The difference between two states of keys, which imports, the history and rollbacks share."""

from collections.abc import Iterable, Mapping
from typing import Literal, NamedTuple, Protocol

from kvorum.client.txn import Write, delete, put
from kvorum.util.text import common_prefix

NAMED_KEYS_MAX = 1000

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
    """

    key: str
    old: Value | None
    new: Value | None
    author: str = ""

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


def changes_between(old: Mapping[str, Value], new: Mapping[str, Value]) -> list[KeyChange]:
    """Return the changes that turn the keys ``old`` into the keys ``new``, in key order."""
    pairs = (KeyChange(key, old.get(key), new.get(key)) for key in sorted({*old, *new}))
    return [change for change in pairs if not is_same(change.old, change.new)]


def count_of(kind: ChangeKind, changes: Iterable[KeyChange]) -> int:
    return sum(change.kind == kind for change in changes)


class SentKeys:
    """A bounded summary of the keys that were sent, by which to find the applications' verdicts.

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
