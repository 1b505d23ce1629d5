"""Strict parsing of paths and query strings, and the selection of keys that they express.

Litestar's parsers are lenient: they collapse ``a//b`` to ``a/b``, which are different keys here,
and they replace invalid percent-encoding instead of rejecting it.
"""

import re
from collections.abc import Container
from typing import Final
from urllib.parse import quote_from_bytes, unquote, unquote_to_bytes

from kvorum.errors import InvalidRequest, TooLarge
from kvorum.mvcc.types import EVERYTHING, KeyRange, prefix_range, single_key
from kvorum.rest.types import Selection

KEY_ROUTE: Final = "/key/{key}"
PARAMETERS_MAX: Final = 20
SELECTORS: Final = "key, prefix, or start and end"

_BROKEN_ESCAPE: Final = re.compile(rb"%(?![0-9A-Fa-f]{2})")
_SECONDS: Final = re.compile(rb"[0-9]{1,8}(?:\.[0-9]{1,6})?")
_EXCERPT_MAX: Final = 40
_EMPTY_NAME: Final = re.compile(
    r"/(?:leases|locks|elections|cluster/members|auth/(?:users|roles|tokens))/"
)
_NO_ROUTE: Final = "/-/-/"
SELECT_ALL: Final = "all"
"""The flag that widens a delete to everything. An unset variable must not set it."""


# --- Paths -----------------------------------------------------------------------------


def canonical_path(raw_path: bytes) -> bytes:
    """Normalize a URL path that a client or proxy may have altered.

    A base URL that ends in a slash doubles the first one, any letter may be percent-encoded, and
    some proxies decode the slashes in a lock's name.
    """
    if raw_path.startswith(b"/key/"):
        return raw_path
    path = b"/" + raw_path.lstrip(b"/") if raw_path.startswith(b"//") else raw_path
    if b"%" in path:
        resource, slash, rest = path[1:].partition(b"/")
        path = b"/" + unquote_to_bytes(resource) + slash + rest
    for prefix in (b"/locks/", b"/elections/"):
        if path.startswith(prefix):
            rest = path[len(prefix) :].removesuffix(b"/")
            name = rest.removesuffix(b"/observe")
            return prefix + name.replace(b"/", b"%2F") + rest[len(name) :]
    return path


def routing_path(path: bytes) -> str:
    """Convert a canonical path to the one that Litestar routes by.

    Each key, request id and name becomes one segment. Path parameters stay percent-encoded until
    :func:`percent_decode` is applied to them. A path with an empty segment, as an unset variable
    leaves it, matches no route: Litestar would drop the segment, and so select another resource.
    """
    for prefix in (b"/key/", b"/increment/", b"/command/"):
        if path.startswith(prefix):
            return prefix.decode() + quote_from_bytes(path[len(prefix) :], "%")
    routed = _quote_names(path)
    if _EMPTY_NAME.fullmatch(routed):
        routed += "/"
    return routed.replace("//", _NO_ROUTE)


def _quote_names(path: bytes) -> str:
    if path.startswith((b"/locks/", b"/elections/")):
        return quote_from_bytes(path, "%/")
    if b"%" not in path and path.isascii():
        return path.decode("ascii")
    if not path.startswith(b"/auth/"):
        return unquote(path.decode("latin-1")).replace("%", "%25")
    parts = path.split(b"/")[1:]
    has_names = unquote_to_bytes(parts[1]) in (b"users", b"roles")
    return "".join(
        [
            "/" + quote_from_bytes(part, "%")
            if has_names and number in (2, 4)
            else "/" + quote_from_bytes(unquote(part.decode("latin-1")).encode(), "")
            for number, part in enumerate(parts)
        ]
    )


def percent_decode(text: bytes, name: str) -> bytes:
    """Decode percent-encoded UTF-8. ``name`` identifies the text in errors."""
    text = text.replace(b"%2F", b"/")  # The usual escape. No other one can overlap it.
    if b"%" in text:
        if _BROKEN_ESCAPE.search(text):
            raise InvalidRequest(
                f"{name} has a % that is not followed by two hexadecimal digits; write %25 for a "
                "percent sign"
            )
        text = unquote_to_bytes(text)
    if not text.isascii():
        try:
            text.decode()
        except UnicodeDecodeError as error:
            raise InvalidRequest(
                f"{name} is not UTF-8 at byte {error.start}; percent-encode its UTF-8 form"
            ) from error
    return text


def check_length(text: bytes, name: str, bytes_max: int) -> bytes:
    """Return ``text``, or raise ``TooLarge`` if it exceeds ``bytes_max``."""
    if len(text) > bytes_max:
        raise TooLarge(f"{name} has {len(text)} bytes; at most {bytes_max} are allowed")
    return text


# --- Query strings ---------------------------------------------------------------------


class Query:
    """A query string. Reading a parameter validates it and removes it from :attr:`unread`.

    As in HTML forms, ``+`` is a space.
    """

    __slots__ = ("unread",)

    def __init__(self, raw: bytes) -> None:
        self.unread: dict[bytes, list[bytes]] = {}
        pairs = [pair for pair in raw.replace(b"+", b" ").split(b"&") if pair]
        if len(pairs) > PARAMETERS_MAX:
            raise InvalidRequest(f"the query has more than {PARAMETERS_MAX} parameters")
        for pair in pairs:
            name, _, value = pair.partition(b"=")
            self.unread.setdefault(unquote_to_bytes(name), []).append(value)

    @staticmethod
    def only(raw: bytes, names: Container[bytes]) -> Query:
        """Parse the parameters with these names, and ignore all others."""
        pairs = [pair for pair in raw.split(b"&") if pair.partition(b"=")[0] in names]
        return Query(b"&".join(pairs))

    def take(self, name: str) -> bytes | None:
        """Consume a query parameter, and return its UTF-8 bytes, or None if it is absent."""
        values = self.unread.pop(name.encode("ascii"), None)
        if values is None:
            return None
        if any(value != values[0] for value in values):
            raise InvalidRequest(f"{name} is given twice with different values; give it once")
        return percent_decode(values[0], name)

    def flag(self, name: str) -> bool:
        """Parse ``true`` or ``false``, in any case. No value means true, except for ``all``."""
        value = self.take(name)
        if value is None or value.lower() == b"false":
            return False
        if value.lower() == b"true" or (not value and name != SELECT_ALL):
            return True
        raise InvalidRequest(f"{name}={excerpt(value)} must be true or false")

    def integer(self, name: str, low: int, high: int) -> int | None:
        value = self.take(name)
        if value is None:
            return None
        digits = value.removeprefix(b"-") if low < 0 else value
        number = int(value) if digits.isdigit() and len(digits) <= 19 else low - 1
        if not low <= number <= high:
            raise InvalidRequest(f"{name}={excerpt(value)} must be an integer, {low} to {high}")
        return number

    def seconds(self, name: str) -> float | None:
        value = self.take(name)
        if value is None:
            return None
        if not _SECONDS.fullmatch(value):
            raise InvalidRequest(f"{name}={excerpt(value)} must be a number of seconds, as in 2.5")
        return float(value)

    def choice(self, name: str, choices: tuple[str, ...]) -> str | None:
        """Return a parameter's value, which must be in ``choices``. The last occurrence wins."""
        chosen = None
        for value in self.unread.pop(name.encode("ascii"), []):
            chosen = _check_choice(name, unquote_to_bytes(value), choices)
        return chosen

    def choices(self, name: str, choices: tuple[str, ...]) -> list[str]:
        """Parse a comma-separated list of ``choices``, which is empty if absent."""
        value = self.take(name)
        parts = [] if value is None else value.split(b",")
        return [_check_choice(name, part, choices) for part in parts]

    def is_stale(self) -> bool:
        return self.choice("consistency", ("linearizable", "stale")) == "stale"


def _check_choice(name: str, value: bytes, choices: tuple[str, ...]) -> str:
    text = value.decode("latin-1")
    if text not in choices:
        raise InvalidRequest(f"{name}={excerpt(value)} is unknown; choose {' or '.join(choices)}")
    return text


def excerpt(value: bytes) -> str:
    """Quote the start of client input for an error message."""
    return repr(value.decode("utf-8", "replace")[:_EXCERPT_MAX])


# --- Key selection ---------------------------------------------------------------------


def select(
    key: bytes | None,
    prefix: bytes | None,
    start: bytes | None,
    end: bytes | None,
    key_bytes_max: int,
    *,
    path: str = "",
) -> Selection | None:
    """Convert ``key``, ``prefix`` or ``start``/``end`` to a key range, or None if all are absent.

    ``path`` locates them in a JSON body for errors, as in ``then[0].get.``.
    """
    if key is not None and len(key) > key_bytes_max:
        check_length(key, f"{path}key", key_bytes_max)
    if prefix is None and start is None and end is None:
        if key == b"":
            raise InvalidRequest(f"{path}key is empty")
        return None if key is None else Selection(single_key(key), is_single=True)
    check_length(prefix or b"", f"{path}prefix", key_bytes_max)
    # The successor of the longest key is that key plus a zero byte.
    check_length(start or b"", f"{path}start", key_bytes_max + 1)
    check_length(end or b"", f"{path}end", key_bytes_max + 1)
    if key is not None or (prefix is not None and (start is not None or end is not None)):
        raise InvalidRequest(
            f"{path[:-1] or 'the request'} selects keys in several ways; give {SELECTORS}"
        )
    if prefix is not None:
        return Selection(prefix_range(prefix))
    if end and (start or b"") >= end:
        raise InvalidRequest(f"{path}start is not before {path}end, so the range is empty")
    return Selection(KeyRange(start or b"", end or None))


def select_explicitly(
    key: str | None,
    prefix: str | None,
    start: str | None,
    end: str | None,
    key_bytes_max: int,
    *,
    everything: bool,
    path: str = "",
) -> Selection:
    """Select the keys of a delete or a grant. An unset variable must not widen the selection."""
    bounds = {"prefix": prefix, "start": start, "end": end}
    for name, bound in bounds.items():
        if bound == "":
            raise InvalidRequest(
                f"{path}{name} is empty, so nothing was changed; omit start or end for an open "
                "range, or set all to true for every key"
            )
    encoded = [None if text is None else text.encode() for text in (key, prefix, start, end)]
    selection = select(encoded[0], encoded[1], encoded[2], encoded[3], key_bytes_max, path=path)
    if (selection is None) is not everything:
        raise InvalidRequest(
            f"{path[:-1] or 'the request'} needs either {SELECTORS}; or all set to true for "
            "every key"
        )
    return selection or Selection(EVERYTHING)
