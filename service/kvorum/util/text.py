"""Helpers for text in messages and files: escaping, truncation, counts and JSON."""

import json
import os
import re
from collections.abc import Collection
from itertools import accumulate, takewhile
from typing import TextIO
from unicodedata import category, east_asian_width

import msgspec

_check = msgspec.json.Decoder(msgspec.Raw).decode
ELLIPSIS = "…"
_HIDDEN_SPACES = re.compile(r"^\s+|\s+\Z|[^\S \u3000]")
"""Spaces at either end of a text, and others that look like U+0020. U+3000 is twice as wide."""
_BEYOND_ASCII = re.compile(r"[^\x00-\x7e]+")


def without_passwords(text: str) -> str:
    """Mask the credentials of each URL, also of one that was read as a path and lost a slash."""
    return re.sub(r"(\w:/{1,2})[^\s/:]*:\S*@", r"\1***@", text)


def printable(text: str, *, keep: frozenset[str] = frozenset()) -> str:
    r"""Replace control characters, line separators and surrogates with escapes such as ``\x1b``."""
    if text.isprintable():
        return text
    return "".join(
        char if char in keep or char.isprintable() or category(char) == "Zs" else _escaped(char)
        for char in text
    )


def printable_key(key: str) -> str:
    r"""Escape what :func:`printable` does, and the spaces that hide in a key, as in ``a\x20``."""
    if key.isprintable() and " " not in key:  # No other whitespace counts as printable.
        return key
    return printable(_HIDDEN_SPACES.sub(lambda found: "".join(map(_escaped, found[0])), key))


def _escaped(char: str) -> str:
    return r"\x20" if char == " " else char.encode("unicode_escape").decode("ascii")


def prefix_end(prefix: str) -> str | None:
    """Return the first key after all keys with this prefix, or None if there is none."""
    if not (stem := prefix.rstrip("\U0010ffff")):
        return None
    following = ord(stem[-1]) + 1
    return stem[:-1] + chr(0xE000 if following == 0xD800 else following)


def ends_in_separator(prefix: str) -> bool:
    """Return whether a prefix ends between two names, unlike ``shop`` and ``shop/*``.

    ``%2F`` is the slash in the name of a lock.
    """
    last = prefix[-1:]
    return prefix.endswith("%2F") or not (last in ("", "*") or category(last)[0] in "LMN")


def counted(count: int, noun: str, nouns: str = "") -> str:
    """Format a count with its noun, such as ``1 key`` or ``2 keys``."""
    return f"{count} {noun if count == 1 else nouns or f'{noun}s'}"


def counted_voters(count: int, margin: int | None = None) -> str:
    """Describe a number of voters, and how many can fail: ``margin``, or else any minority."""
    spare = (count - 1) // 2 if margin is None else max(margin, 0)
    return f"{counted(count, 'voter')}, of which {spare} may fail"


def width_of(text: str) -> int:
    """Return the width in terminal cells. Wide characters take two, combining marks none."""
    return len(text) if text.isascii() else sum(map(_cells, text))


def _cells(char: str) -> int:
    if east_asian_width(char) in "WF":
        return 2
    return 0 if category(char) in {"Mn", "Me"} else 1


def shortened(text: str, width: int) -> str:
    """Truncate text to ``width`` terminal cells, ending with an ellipsis if it is cut."""
    if width_of(text) <= width:
        return text
    ends = accumulate(map(_cells, text))
    return text[: sum(1 for _ in takewhile(lambda end: end < width, ends))] + ELLIPSIS


def printable_json(text: str) -> str:
    """Escape what :func:`printable` does in JSON text, whose encoder escapes only U+0000 to U+001F.

    The result decodes to the same value.
    """
    if text.isascii() and "\x7f" not in text:
        return text
    return _BEYOND_ASCII.sub(lambda found: _json_escaped(found[0]), text)


def _json_escaped(text: str) -> str:
    if text.isprintable():
        return text
    return "".join(char if printable(char) == char else json.dumps(char)[1:-1] for char in text)


def json_line(value: object) -> str:
    """Encode a value as one line of JSON, even if it contains stored multi-line JSON."""
    return on_one_line(msgspec.json.encode(value)).decode()


def on_one_line(raw: bytes) -> bytes:
    """Remove the whitespace between the tokens of multi-line JSON."""
    return msgspec.json.format(raw, indent=-1) if b"\n" in raw or b"\r" in raw else raw


def json_text(text: str) -> bytes:
    """Return the text as bytes. Raise ValueError unless it is one JSON value (NaN is invalid)."""
    try:
        raw = text.strip().encode()
        _check(raw)
    except (msgspec.DecodeError, RecursionError) as error:
        raise ValueError(str(error)) from error
    return raw


def common_prefix(texts: Collection[str]) -> str:
    """Return the longest text that all of ``texts`` start with."""
    first, last = min(texts, default=""), max(texts, default="")
    for index, character in enumerate(first):
        if character != last[index]:
            return first[:index]
    return first


def takes_escapes(stream: TextIO) -> bool:
    """Return whether a stream is a terminal that can be redrawn and coloured.

    CI jobs and editors set TERM=dumb for a terminal that only appends text.
    """
    return stream.isatty() and os.environ.get("TERM") not in ("dumb", "unknown")


MESSAGE_BYTES_MAX = 256

_UNPRINTABLE = r"[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f\ud800-\udfff]"


def check_message(text: str) -> str:
    """Return ``text`` if it is a valid message. Otherwise raise ``ValueError`` with the reason."""
    if not text.isprintable() and (found := re.search(_UNPRINTABLE, text)):
        raise ValueError(
            f"the message must be UTF-8 text without control characters, but contains {found[0]!a}"
        )
    size_bytes = len(text.encode())
    if size_bytes > MESSAGE_BYTES_MAX:
        raise ValueError(
            f"the message has {size_bytes} bytes, but the limit is {MESSAGE_BYTES_MAX}; shorten it"
        )
    return text
