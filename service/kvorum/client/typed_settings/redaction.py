"""Keep stored values out of messages. No I/O.

The names in a stored JSON object count as values unless the type declares them, because a mapping
can have API keys as its names.
"""

import re
from collections.abc import Iterable
from functools import lru_cache

from kvorum.client.typed_settings.exact_json import Number

MESSAGE_CHARACTERS_MAX = 200

CHANCE_CHARACTERS = 3
"""A text of this length or less also occurs in messages that are not about it."""

_QUOTE_CHARACTERS = 6
"""A message that shares this many consecutive characters with a value counts as quoting it."""


def texts_of(value: object) -> list[str]:
    """Return the text of each scalar in nested values, in lower case."""
    if isinstance(value, dict | list):
        members = value.values() if isinstance(value, dict) else value
        return [text for member in members for text in texts_of(member)]
    if isinstance(value, Number):
        return [value.text.lower(), str(value.value)]
    text = repr(value)[2:-1] if isinstance(value, bytes) else str(value)
    return [text.strip().lower()] if text.strip() else []


def unless_quoting(message: str, value: object) -> str:
    """Return the start of a message, or "" if that contains a part of a value."""
    message = message[:MESSAGE_CHARACTERS_MAX]
    return "" if quoting([message], texts_of(value)) else message


def quoting(messages: Iterable[str], texts: Iterable[str]) -> set[str]:
    """Return the messages that contain one of these lower-case texts, or a part of one.

    The time is linear in the size of both, because thousands of entries can each have a message.
    """
    excerpts = {message: _excerpts(message) for message in set(messages) if message}
    wanted = set[str]().union(*excerpts.values())
    if not wanted:
        return set()
    quoted = {part for text in texts for part in _parts(text) or [text] if part in wanted}
    return {message for message, found in excerpts.items() if not quoted.isdisjoint(found)}


def _parts(text: str) -> list[str]:
    starts = range(len(text) - _QUOTE_CHARACTERS + 1)
    return [text[start : start + _QUOTE_CHARACTERS] for start in starts]


@lru_cache(maxsize=16)  # The entries of a list are often rejected with the same message.
def _excerpts(message: str) -> frozenset[str]:
    """Return what would count as a quotation: any part, or a shorter text that starts a word."""
    message = message.lower()
    found = _parts(message)
    for boundary in re.finditer(r"(?<![a-z0-9])", message):
        start = boundary.start()
        for end in range(start + 1, min(start + _QUOTE_CHARACTERS, len(message) + 1)):
            if not message[end : end + 1].isdigit():
                found.append(message[start:end])
    return frozenset(found)
