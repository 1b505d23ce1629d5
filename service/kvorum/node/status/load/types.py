"""The records of load accounting, and the prefixes and display form of keys."""

from collections.abc import Callable, Iterable
from typing import Final, NamedTuple

from msgspec import Struct

from kvorum.mvcc.types import KeyRange, prefix_range, single_key
from kvorum.node.consensus.timeline import Path

NAME_BYTES_MAX: Final = 256
"""Longer keys and prefixes are truncated to this length."""


class Operation(NamedTuple):
    """What a request does. ``keys`` and ``key_count`` are None if it has none, or if unknown."""

    name: str
    path: Path = Path.LOCAL
    keys: KeyRange | None = None
    key_count: int | None = None


class Served(Struct, gc=False):
    """A completed request or, if ``requests`` is 0, a part of a stream."""

    user: str
    address: str
    operation: Operation
    received_bytes: int = 0
    sent_bytes: int = 0
    seconds: float = 0.0  # until the response was ready
    error: str = ""
    requests: int = 1
    unsent_bytes: Callable[[], int] = lambda: 0  # returns what its connection has yet to send


class Usage(NamedTuple):
    """Amounts or rates of load. ``sampled`` is nonzero if any of them is an estimate."""

    requests: float = 0
    writes: float = 0
    received_bytes: float = 0
    sent_bytes: float = 0
    seconds: float = 0
    errors: float = 0
    watches: float = 0
    leases: float = 0
    sampled: float = 0


def total_of(usages: Iterable[Usage]) -> Usage:
    return Usage(*map(sum, zip(*usages, strict=True)))


class Source(NamedTuple):
    """A client and what it accesses. ``key`` is empty unless that is a single key."""

    user: str
    address: str
    prefix: bytes = b""
    key: bytes = b""


type Row = tuple[Source, Usage]


def source_of(user: str, address: str, keys: KeyRange | None) -> Source:
    if keys is None:
        return Source(user, address)
    start, end = keys.start, keys.end
    if end == start + b"\0":
        key = start[:NAME_BYTES_MAX]
        return Source(user, address, folder_of(key, 2), key)
    if not end:
        return Source(user, address)
    if end[-1] and start.startswith(prefix := end[:-1] + bytes((end[-1] - 1,))):
        prefix = prefix[:NAME_BYTES_MAX]  # The range is a prefix, or a later page of one.
        return Source(user, address, folder_of(prefix, 2) or prefix)
    folder = folder_of(start[:NAME_BYTES_MAX], 2)
    while not end.startswith(folder):
        folder = folder_of(folder[:-1], 2)
    return Source(user, address, folder)


def folder_of(key: bytes, depth: int) -> bytes:
    """Return at most ``depth`` levels of a key's folders. A leading slash is not a level."""
    end = 0
    for _ in range(depth):
        end = key.find(b"/", end or 1) + 1 or end
    return key[:end]


def range_of(name: bytes, *, is_prefix: bool) -> KeyRange:
    """Return the keys that a caller must be able to read to see a prefix or key."""
    return prefix_range(name) if is_prefix or len(name) >= NAME_BYTES_MAX else single_key(name)


def displayed(name: bytes) -> str:
    """Convert a key to printable text, with escapes for control characters and invalid UTF-8."""
    text = name[:NAME_BYTES_MAX].replace(b"\\", b"\\\\").decode("utf-8", "backslashreplace")
    if not text.isprintable():
        text = "".join(
            char if char.isprintable() else char.encode("unicode_escape").decode() for char in text
        )
    return f"{text}…" if len(name) >= NAME_BYTES_MAX else text
