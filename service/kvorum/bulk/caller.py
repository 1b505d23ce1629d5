"""Who the caller is and what it may read, for commands that also work without knowing it."""

import sys

from kvorum.client import Client
from kvorum.client.errors import Forbidden, UnexpectedAnswer
from kvorum.client.model import Me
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
    spans = []
    for permission in me.permissions:
        start = permission.key or permission.prefix or permission.start or ""
        end = permission.end or end_of_prefix(permission.prefix or "")
        if permission.access != "write":
            spans.append((start, start + "\0" if permission.key else end))
    return spans
