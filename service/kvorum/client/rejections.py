"""Say why a type has rejected a value, without showing the value. No I/O.

The exceptions of msgspec and pydantic quote their input, which may be a secret, so they must not
reach the application, not even as the cause of another. A validator's own message is passed on
only if it quotes no value. The names in a stored JSON object count as values unless the type
declares them, because a mapping can have API keys as its names.
"""

import re
from collections.abc import Iterable, Mapping
from functools import lru_cache
from typing import Any, NamedTuple

import msgspec

from kvorum.util.text import printable

type FieldPath = tuple[str | int, ...]
"""The names and list positions that lead to a nested value."""

IS_MISSING = "is missing"
_IS_REJECTED = "is rejected by a validator"
_TYPE_NAMES = {"int": "integer", "float": "number", "bool": "boolean", "str": "string"}
_MSGSPEC_ERROR = re.compile(r"(.*?)(?: - at (`key` in )?`\$([^`]*)`)?", re.DOTALL)
_MSGSPEC_STEP = re.compile(r"\.([^.[]+)|\[(\d+)\]|(\[\.\.\.\])")

_MESSAGE_CHARACTERS_MAX = 200

_CHANCE_CHARACTERS = 3
"""A text of this length or less also occurs in messages that are not about it."""

_QUOTE_CHARACTERS = 6
"""A message that shares this many consecutive characters with a value counts as quoting it."""


class Rejection(NamedTuple):
    """An invalid field. ``reason`` continues a sentence that starts with the field's name."""

    path: FieldPath
    reason: str
    message: str = ""
    """What a validator or the library said."""
    is_from_validator: bool = False

    @property
    def is_missing(self) -> bool:
        return self.reason == IS_MISSING

    @property
    def text(self) -> str:
        return f"{self.reason} ({self.message})" if self.message else self.reason


def dotted(path: FieldPath) -> str:
    """Format the path of a field, as in ``db.hosts[0]``."""
    steps = (f"[{step}]" if isinstance(step, int) else f".{step}" for step in path)
    return printable("".join(steps).removeprefix(".").replace(".[...]", "[...]"))


def rejections_in(error: Exception, value: object) -> list[Rejection]:
    """Describe the error that the validation of ``value`` has raised."""
    if type(error).__module__.startswith("pydantic_core") and hasattr(error, "errors"):
        return [_of_pydantic(details) for details in error.errors()]
    if isinstance(error, msgspec.ValidationError):
        return _of_msgspec(error, value)
    is_usual = type(error) in (TypeError, ValueError)
    reason = _IS_REJECTED if is_usual else f"{_IS_REJECTED} with {type(error).__name__}"
    return [Rejection((), reason, _unless_quoting(str(error), value), is_from_validator=True)]


def is_from_validator(details: Mapping[str, Any]) -> bool:
    """Return whether a validator has raised one of the errors in pydantic's ``ValidationError``."""
    is_custom = "url" not in details and not details["type"].endswith("_type")
    return is_custom or details["type"] in ("value_error", "assertion_error")


def _of_pydantic(details: Mapping[str, Any]) -> Rejection:
    path = details["loc"]
    if details["type"] == "missing":
        return Rejection(path, IS_MISSING)
    rule = re.fullmatch(r"[\w ]+? (should .*)", details["msg"])
    if rule is None or "url" not in details:  # Only pydantic's own errors have a URL.
        message = details["msg"].removeprefix("Value error, ")
        message = _unless_quoting(message, details["input"])
        return Rejection(path, _IS_REJECTED, message, is_from_validator=True)
    if expected := re.match(r"should be (a valid [^,:]*)", rule[1]):
        return Rejection(path, f"is not {expected[1]}")
    return Rejection(path, rule[1].split(":")[0] if "error" in details.get("ctx", ()) else rule[1])


def _of_msgspec(error: msgspec.ValidationError, value: object) -> list[Rejection]:
    parts = _MSGSPEC_ERROR.fullmatch(str(error))
    assert parts is not None, "the pattern matches any text"
    message, is_about_name, location = parts.groups("")
    steps = _MSGSPEC_STEP.findall(location)
    path = tuple(int(index) if index else name or member for name, index, member in steps)
    if isinstance(cause := error.__cause__, Exception):  # It is the application's, or pydantic's.
        return [each._replace(path=path + each.path) for each in rejections_in(cause, value)]
    if missing := re.fullmatch(r"Object missing required field `(.*)`", message):
        return [Rejection((*path, missing[1]), IS_MISSING)]
    if is_about_name:
        reason = "has a member with an invalid name"
    elif expected := re.fullmatch(r"Expected `(\w+)(?: \| null)?`, got `\w+`", message):
        reason = f"is not a valid {_TYPE_NAMES.get(expected[1], expected[1])}"
    elif message.startswith("Expected "):
        reason = f"should be {message.removeprefix('Expected ')}"
    elif message.startswith(("Invalid enum value", "Invalid value")):
        reason = "is not one of the allowed values"
    else:
        return [Rejection(path, "is invalid", _unless_quoting(message, value))]
    return [Rejection(path, reason)]


# --- Quotations ------------------------------------------------------------------------------


def without_quotations(rejections: list[Rejection], private: object) -> list[Rejection]:
    """Drop the messages that quote any of these nested values: a validator sees other fields."""
    distinctive = (text for text in _texts_of(private) if len(text) > _CHANCE_CHARACTERS)
    dropped = _quoting((rejection.message for rejection in rejections), distinctive)
    return [each._replace(message="") if each.message in dropped else each for each in rejections]


def _texts_of(value: object) -> list[str]:
    """Return the text of each scalar in nested values, in lower case."""
    if isinstance(value, dict | list):
        members = value.values() if isinstance(value, dict) else value
        return [text for member in members for text in _texts_of(member)]
    text = repr(value)[2:-1] if isinstance(value, bytes) else str(value)
    # A message may have the text itself, or its repr().
    return [each for each in {text.strip().lower(), repr(text.strip())[1:-1].lower()} if each]


def _unless_quoting(message: str, value: object) -> str:
    """Return the start of a message, or "" if that contains a part of a value."""
    message = message[:_MESSAGE_CHARACTERS_MAX]
    return "" if _quoting([message], _texts_of(value)) else message


def _quoting(messages: Iterable[str], texts: Iterable[str]) -> set[str]:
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
