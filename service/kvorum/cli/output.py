"""What commands print: JSON for programs, aligned columns for people, bytes as they are.

Stored text is not sent to a terminal as it is: control characters are shown as escapes.
"""

import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from importlib.util import find_spec
from itertools import accumulate, takewhile
from math import inf
from queue import Empty, SimpleQueue
from time import monotonic
from typing import Final, TypeVar
from unicodedata import category, east_asian_width

import msgspec

from kvorum.cli.console import Console
from kvorum.client.model import KeyValue

# --- output

ELLIPSIS = "…"
_KEPT = frozenset("\n\t")


def printable(text: str, *, keep: frozenset[str] = frozenset()) -> str:
    r"""Control characters, other line ends and halves of pairs as escapes such as ``\x1b``."""
    if text.isprintable():
        return text
    return "".join(
        char
        if char in keep or char.isprintable() or category(char) == "Zs"
        else char.encode("unicode_escape", "backslashreplace").decode("ascii")
        for char in text
    )


def printable_lines(text: str) -> str:
    """The same, with its lines and tabs left."""
    return printable(text, keep=_KEPT)


def counted(count: int, noun: str, nouns: str = "") -> str:
    """``1 key``, ``2 keys``."""
    return f"{count} {noun if count == 1 else nouns or f'{noun}s'}"


def width_of(text: str) -> int:
    """In cells of a terminal: Chinese characters take two, accents of their own none."""
    return len(text) if text.isascii() else sum(map(_cells, text))


def _cells(char: str) -> int:
    if east_asian_width(char) in "WF":
        return 2
    return 0 if category(char) in {"Mn", "Me"} else 1


def shortened(text: str, width: int) -> str:
    """At most ``width`` cells of a terminal."""
    if width_of(text) <= width:
        return text
    ends = accumulate(map(_cells, text))
    return text[: sum(1 for _ in takewhile(lambda end: end < width, ends))] + ELLIPSIS


def columns(rows: Iterable[Sequence[str]], widths: Sequence[int] = ()) -> list[str]:
    """Rows as aligned lines, each column at least as wide as ``widths`` says."""
    table = [[printable(cell) for cell in row] for row in rows]
    if not table:
        return []
    measured = [max(map(width_of, column)) for column in zip(*table, strict=True)]
    wide = [max(pair) for pair in zip(measured, widths or measured, strict=True)]
    return ["  ".join(map(_padded, row, wide)).rstrip() for row in table]


def _padded(cell: str, width: int) -> str:
    return cell + " " * (width - width_of(cell))


def json_line(value: object) -> str:
    """On one line, for programs that read line by line, even if a stored value has several."""
    return _on_one_line(msgspec.json.encode(value)).decode()


def _on_one_line(raw: bytes) -> bytes:
    """JSON of several lines without the white space between its parts; nothing else changes."""
    return msgspec.json.format(raw, indent=-1) if b"\n" in raw or b"\r" in raw else raw


def json_block(value: object) -> str:
    """Indented, so that people can read it too."""
    return msgspec.json.format(msgspec.json.encode(value), indent=2).decode()


def value_fields(item: KeyValue) -> dict[str, object]:
    """``value``, or ``valueBase64`` and ``contentType``; nothing if it was not asked for.

    JSON is passed on unchanged, so numbers keep all their digits.
    """
    if item.is_json:
        return {"value": msgspec.Raw(item.raw)} if item.raw else {}
    return {"valueBase64": item.raw, "contentType": item.content_type}


def as_fields(item: KeyValue) -> dict[str, object]:
    """A key in the form of the REST answers."""
    fields: dict[str, object] = {
        "key": item.key,
        **({} if item.key_bytes is None else {"keyBase64": item.key_bytes}),
        **value_fields(item),
        "createRevision": item.create_revision,
        "modRevision": item.mod_revision,
        "version": item.version,
    }
    return fields | {"lease": item.lease} if item.lease else fields


def value_text(item: KeyValue) -> str:
    """The value on one line: JSON as it is kept, bytes described."""
    if item.is_json:
        return _on_one_line(item.raw).decode(errors="replace")
    try:
        text = item.raw.decode()
    except UnicodeDecodeError:
        return f"({len(item.raw)} bytes of {item.content_type})"
    return text


# --- notice:
# What the main thread waits for while Ctrl-C may come at any moment.

_TURN_S: Final = 0.2
"""A signal that comes right before a wait blocks is seen when it ends, so none is longer."""


class Notice:
    """As a ``threading.Event`` whose wait can always be interrupted.

    An Event's cannot: a signal right before it blocks ends as "release unlocked lock", or leaves a
    lock taken. Each notice ends one wait.
    """

    def __init__(self) -> None:
        self.is_given = False
        self._waits = SimpleQueue[None]()

    def give(self) -> None:
        """From any thread."""
        self.is_given = True
        self._waits.put(None)

    def wait(self, timeout_s: float | None = None) -> bool:
        """False if nobody gave it within that time."""
        end_s = inf if timeout_s is None else monotonic() + timeout_s
        while True:
            left_s = max(0.0, end_s - monotonic())
            try:
                self._waits.get(timeout=min(left_s, _TURN_S))
            except Empty:
                if left_s <= _TURN_S:
                    return False
            else:
                return True


# --- progress:
# How far an import or export is, and what failed in it; on stderr.

LINES_EVERY_S = 5.0
FAILURES_TOLD = 100

T = TypeVar("T")


Progress = Callable[[int], None]
"""Told after each step how many are done by now."""


@contextmanager
def progress(console: Console, what: str, total: int | None) -> Iterator[Progress]:
    """A bar on a terminal, else a line now and then. ``total`` None: nobody knows."""
    if not console.stderr.isatty() or find_spec("rich") is None:  # the client alone has no rich
        yield _Lines(console, what, total, time.monotonic)
        return
    from rich.console import Console as RichConsole  # noqa: PLC0415  # slow, and seldom needed
    from rich.progress import Progress as RichProgress  # noqa: PLC0415  # as above

    with RichProgress(console=RichConsole(file=console.stderr), transient=True) as bar:
        task = bar.add_task(what, total=total)
        yield lambda done: bar.update(task, completed=done)


@contextmanager
def made_by_node(console: Console, backup: AbstractContextManager[T]) -> Iterator[T]:
    """As ``with backup``, with a bar that moves on a terminal until that is entered."""
    with ExitStack() as stack:
        with progress(console, "a node makes it", None):
            inner = stack.enter_context(backup)
        yield inner


class _Lines:
    def __init__(
        self, console: Console, what: str, total: int | None, clock: Callable[[], float]
    ) -> None:
        self._console = console
        self._what = what
        self._of = "" if total is None else f" of {total}"
        self._clock = clock
        self._told_s = clock()

    def __call__(self, done: int) -> None:
        now_s = self._clock()
        if now_s - self._told_s >= LINES_EVERY_S:
            self._told_s = now_s
            self._console.warn(f"kvorum: {self._what}: {done}{self._of}")


class FailureLines:
    """A line for each failure, up to a number: who has thousands of them knows by then."""

    def __init__(self, console: Console, *, as_json: bool) -> None:
        self._console = console
        self._as_json = as_json
        self._count = 0

    def tell(self, fields: object, text: str) -> None:
        """``fields`` are for programs."""
        self._count += 1
        if self._count <= FAILURES_TOLD:
            self._console.warn(json_line(fields) if self._as_json else f"kvorum: {text}")

    def tell_rest(self) -> None:
        """How many more there were."""
        if self._count > FAILURES_TOLD and not self._as_json:
            self._console.warn(f"kvorum: and {self._count - FAILURES_TOLD} more")
