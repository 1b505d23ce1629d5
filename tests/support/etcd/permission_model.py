"""A model of the permissions that a request needs."""

from collections.abc import Sequence
from typing import NamedTuple

from kvorum.mvcc.commands import Access, Permission

EDGES = (b"a", b"ab", b"b", b"c", b"cc", b"d")
KEYS = sorted((b"\0", b"\xff" * 9, *EDGES, *(edge + b"\0" for edge in EDGES)))
"""One key on each side of every range boundary, which together represent all keys."""


class Need(NamedTuple):
    access: Access
    key: bytes
    range_end: bytes = b""


def keys_of(key: bytes, range_end: bytes) -> list[bytes]:
    r"""List the keys of a range. ``\0`` means unbounded, and an empty range needs its start key."""
    if not range_end:
        return [key]
    found = [each for each in KEYS if each >= key and (range_end == b"\0" or each < range_end)]
    return found or [key]


def is_allowed(permissions: Sequence[Permission], needs: Sequence[Need]) -> bool:
    return all(
        any(key in one.keys and one.access in (need.access, Access.BOTH) for one in permissions)
        for need in needs
        for key in keys_of(need.key, need.range_end)
    )
