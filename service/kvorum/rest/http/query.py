"""The part of a URL behind the question mark, decoded when somebody asks for a parameter.

Names and values are percent-encoded UTF-8, and ``+`` is a space, as forms and most clients
write it. Parameters that are left when all known ones were taken are refused:
:meth:`Query.refuse_others`.
"""

from urllib.parse import unquote_to_bytes

from kvorum.errors import InvalidRequest
from kvorum.mvcc.types import KeyRange
from kvorum.rest.http.key_selection import CHOICES, Selection, select
from kvorum.rest.http.paths import broken_escape

PARAMETERS_MAX = 20
REVISION_MAX = (1 << 63) - 1
LIST_LIMIT, LIST_LIMIT_MAX = 100, 1000
PREVIEW_MAX = 1000
_SHOWN_MAX = 40  # characters of what the client sent


class Query:
    """Parameters by name; reading one takes it out."""

    __slots__ = ("_values",)

    def __init__(self, raw: bytes) -> None:
        """Raises ``InvalidRequest`` for too many parameters."""
        self._values: dict[bytes, list[bytes]] = {}
        pairs = [pair for pair in raw.split(b"&") if pair]
        if len(pairs) > PARAMETERS_MAX:
            raise InvalidRequest(f"the query has more than {PARAMETERS_MAX} parameters")
        for pair in pairs:
            name, _, value = pair.partition(b"=")
            self._values.setdefault(_plain(name), []).append(value)

    def take(self, name: str) -> bytes | None:
        """Its decoded bytes, UTF-8; None if absent. Raises ``InvalidRequest``."""
        values = self._values.pop(name.encode("ascii"), None)
        if values is None:
            return None
        if any(value != values[0] for value in values):
            raise InvalidRequest(f"{name} is given twice with different values; give it once")
        return _decoded(name, values[0])

    def flag(self, name: str) -> bool:
        """``true`` or ``false``, in any case; a name alone means true, none at all false."""
        value = self.take(name)
        if value is None or value.lower() == b"false":
            return False
        if value.lower() in (b"", b"true"):
            return True
        raise InvalidRequest(f"{name}={_shown(value)} is neither true nor false")

    def text(self, name: str) -> str | None:
        """None if absent."""
        value = self.take(name)
        return None if value is None else value.decode()

    def choices(self, name: str, possible: tuple[str, ...]) -> tuple[str, ...]:
        """Those that a list with commas names; all if absent."""
        value = self.text(name)
        if value is None:
            return possible
        chosen = tuple(value.split(","))
        for choice in chosen:
            if choice not in possible:
                raise InvalidRequest(
                    f"{name}: {choice[:_SHOWN_MAX]!r} is unknown; choose among "
                    + ", ".join(possible)
                )
        return chosen

    def whole(self, name: str, low: int, high: int) -> int | None:
        """A whole number; None if absent."""
        value = self.take(name)
        if value is None:
            return None
        number = int(value) if value.isdigit() and len(value) <= 19 else -1
        if not low <= number <= high:
            raise InvalidRequest(f"{name}={_shown(value)} must be a whole number, {low} to {high}")
        return number

    def page(self) -> tuple[str, int]:
        """``after`` and ``limit`` of a list."""
        after = self.text("after") or ""
        return after, self.limit()

    def limit(self) -> int:
        """Of the items of a list."""
        return self.whole("limit", 1, LIST_LIMIT_MAX) or LIST_LIMIT

    def preview(self) -> int:
        """Characters of each value to be shown; 0 if absent: all of it."""
        return self.whole("preview", 1, PREVIEW_MAX) or 0

    def revision(self) -> int:
        """0 if absent: now."""
        return self.whole("revision", 1, REVISION_MAX) or 0

    def selection(self, key_bytes_max: int) -> Selection | None:
        """``key``, ``prefix``, or ``start`` and ``end``; None if none of them is there."""
        return select(
            key=self.take("key"),
            prefix=self.take("prefix"),
            start=self.take("start"),
            end=self.take("end"),
            key_bytes_max=key_bytes_max,
        )

    def key_range(self, key_bytes_max: int) -> KeyRange:
        """The same where nothing at all would be a mistake."""
        selection = self.selection(key_bytes_max)
        if selection is None:
            raise InvalidRequest(f"the query does not say which keys; give {CHOICES}")
        return selection.range

    def is_stale(self) -> bool:
        """``consistency``, of which the last counts."""
        values = self._values.pop(b"consistency", None) or [b"linearizable"]
        chosen = [_plain(value) for value in values]
        for value in chosen:
            if value not in (b"linearizable", b"stale"):
                raise InvalidRequest(
                    f"consistency={_shown(value)} is unknown; choose linearizable or stale"
                )
        return chosen[-1] == b"stale"

    def refuse(self, *names: str, instead: str) -> None:
        """Raises ``InvalidRequest`` if one of these is there: ``instead`` says what to do."""
        for name in names:
            if name.encode("ascii") in self._values:
                raise InvalidRequest(f"{name} is no parameter of this request; {instead}")

    def refuse_all_but(self, names: tuple[str, ...]) -> None:
        """Raises ``InvalidRequest`` if there is another one."""
        for name in names if self._values else ():
            self._values.pop(name.encode("ascii"), None)
        if self._values:
            self.refuse_others(_there_are(names))

    def refuse_others(self, known: str) -> None:
        """Raises ``InvalidRequest`` if anything is left; ``known`` says what there is."""
        for name in self._values:
            raise InvalidRequest(f"{_shown(name)} is no parameter of this request; {known}")


def _there_are(names: tuple[str, ...]) -> str:
    if len(names) < 2:
        return f"there is {names[0]}" if names else "there are none"
    return f"there are {', '.join(names[:-1])} and {names[-1]}"


def _plain(name: bytes) -> bytes:
    return unquote_to_bytes(name.replace(b"+", b" "))


def _decoded(name: str, value: bytes) -> bytes:
    position = broken_escape(value)
    if position is not None:
        raise InvalidRequest(
            f"{name} has a % that two hexadecimal digits do not follow; "
            "write %25 for a percent sign"
        )
    decoded = _plain(value)
    if not decoded.isascii():
        try:
            decoded.decode()
        except UnicodeDecodeError as error:
            raise InvalidRequest(
                f"{name} is not UTF-8 at byte {error.start}; percent-encode its UTF-8 form"
            ) from error
    return decoded


def _shown(value: bytes) -> str:
    return repr(value.decode("utf-8", "replace")[:_SHOWN_MAX])
