"""The keys that a command selects. This module does no I/O.

A selection has either ``names``, or else ``bounds`` for the client's calls that take a range.
"""

from collections.abc import Iterable, Sequence
from typing import NamedTuple, TypedDict

from kvorum.schemas.own_keys import OWN_PREFIXES, is_own
from kvorum.util.text import printable


class Bounds(TypedDict, total=False):
    prefix: str
    start: str
    end: str


class Scope(NamedTuple):
    """One key, or the keys with a prefix."""

    name: str
    is_prefix: bool

    @property
    def names(self) -> Sequence[str]:
        return () if self.is_prefix else (self.name,)

    @property
    def bounds(self) -> Bounds:
        return Bounds(prefix=self.name) if self.is_prefix else Bounds()

    def covers(self, key: str) -> bool:
        """Return whether a key is selected. kvorum's own keys must be selected explicitly."""
        if is_own(key) and not self.name.startswith(OWN_PREFIXES):
            return False
        return key.startswith(self.name) if self.is_prefix else key == self.name

    @property
    def overlaps_own_keys(self) -> bool:
        """Whether a prefix of this name would share keys with kvorum's own prefixes."""
        return any(own.startswith(self.name) or self.name.startswith(own) for own in OWN_PREFIXES)

    def __str__(self) -> str:
        return printable(self.name) or "the store"


class Span(NamedTuple):
    """The keys from ``start`` up to before ``end``. One of them may be None, for no limit."""

    start: str | None
    end: str | None

    @property
    def names(self) -> Sequence[str]:
        return ()

    @property
    def bounds(self) -> Bounds:
        bounds = Bounds()
        if self.start is not None:
            bounds["start"] = self.start
        if self.end is not None:
            bounds["end"] = self.end
        return bounds

    def covers(self, key: str) -> bool:
        """Return whether a key is selected. kvorum's own keys must be selected explicitly."""
        start = self.start or ""
        if is_own(key) and not start.startswith(OWN_PREFIXES):
            return False
        return start <= key and (self.end is None or key < self.end)

    def __str__(self) -> str:
        if self.start is None:
            return f"the range before {printable(self.end or '')}"
        end = "on" if self.end is None else f"to {printable(self.end)}"
        return f"the range from {printable(self.start)} {end}"


class NamedKeys:
    """Several keys. :func:`named` builds one."""

    def __init__(self, names: Sequence[str]) -> None:
        self.names = names
        self.bounds = Bounds()
        self._selected = frozenset(names)

    def covers(self, key: str) -> bool:
        return key in self._selected

    def __str__(self) -> str:
        return f"the {len(self.names)} keys"


type Selection = Scope | Span | NamedKeys


def named(keys: Iterable[str]) -> Selection:
    """Select at least one key by name."""
    names = list(dict.fromkeys(keys))
    return Scope(names[0], is_prefix=False) if len(names) == 1 else NamedKeys(names)


def ranged(prefix: str | None, start: str | None, end: str | None) -> Selection:
    """Select a prefix, or else a range. Without any of them, select all keys."""
    if prefix is None and (start, end) != (None, None):
        return Span(start, end)
    return Scope(prefix or "", is_prefix=True)
