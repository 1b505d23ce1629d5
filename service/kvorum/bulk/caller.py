"""Who the caller is and what it may access, for commands that also work without knowing it."""

import sys
from collections.abc import Iterable

from kvorum.client import Client
from kvorum.client.errors import Forbidden, UnexpectedAnswer
from kvorum.client.model import Access, Me
from kvorum.util.text import prefix_end

AFTER_ALL = chr(sys.maxunicode)

type Span = tuple[str, str]
"""The first key of a range, and the key after it."""


def caller_of(client: Client) -> Me | None:
    """Return the caller's user and permissions, or None behind a proxy that routes only keys."""
    try:
        return client.users.me()
    except UnexpectedAnswer, Forbidden:
        return None


def end_of_prefix(prefix: str) -> str:
    return prefix_end(prefix) or AFTER_ALL


def readable_spans(me: Me) -> list[Span]:
    """Return the ranges that a caller may read."""
    return _spans(me, "read")


def may_read_and_write(me: Me, keys: Iterable[str]) -> bool:
    both = _spans(me, "read"), _spans(me, "write")
    return all(any(start <= key < end for start, end in spans) for key in keys for spans in both)


def _spans(me: Me, access: Access) -> list[Span]:
    spans = []
    for permission in me.permissions:
        start = permission.key or permission.prefix or permission.start or ""
        end = permission.end or end_of_prefix(permission.prefix or "")
        if permission.access in (access, "both"):
            spans.append((start, start + "\0" if permission.key else end))
    return spans
