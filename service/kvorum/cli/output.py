"""Output formatting: JSON, aligned tables, and progress reports.

Control characters in stored text are escaped before they reach a terminal.
"""
# ruff: noqa: PLC0414  # Commands import all formatting helpers from here.

from collections.abc import Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass
from importlib.util import find_spec
from math import inf
from queue import Empty, SimpleQueue
from time import monotonic
from typing import Final

import msgspec

from kvorum.bulk.writers import value_fields as value_fields
from kvorum.cli.console import Console
from kvorum.client.model import KeyValue
from kvorum.util.reporting import Progress
from kvorum.util.text import counted as counted
from kvorum.util.text import json_line as json_line
from kvorum.util.text import on_one_line
from kvorum.util.text import printable as printable
from kvorum.util.text import shortened as shortened
from kvorum.util.text import width_of as width_of


def printable_lines(text: str) -> str:
    """Escape unprintable characters, but keep newlines and tabs."""
    return printable(text, keep=frozenset("\n\t"))


def columns(rows: Iterable[Sequence[str]], widths: list[int] | None = None) -> list[str]:
    """Format rows as aligned lines.

    ``widths`` has the minimum width of each column, and is updated for the next rows of the table.
    """
    table = [[printable(cell) for cell in row] for row in rows]
    wide = [max(map(width_of, column)) for column in zip(*table, strict=True)]
    if widths:
        wide = widths[:] = list(map(max, wide, widths))
    return ["  ".join(map(_padded, row, wide)).rstrip() for row in table]


def _padded(cell: str, width: int) -> str:
    return cell + " " * (width - width_of(cell))


def json_block(value: object) -> str:
    """Encode a value as indented JSON."""
    return msgspec.json.format(msgspec.json.encode(value), indent=2).decode()


def as_fields(item: KeyValue) -> dict[str, object]:
    """Return a key's JSON fields, named as in REST responses."""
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
    """Return a value as text: JSON on one line, UTF-8 as it is, or a summary of binary data."""
    if item.is_json:
        return on_one_line(item.raw).decode(errors="replace")
    try:
        return item.raw.decode()
    except UnicodeDecodeError:
        return f"({len(item.raw)} bytes of {item.content_type})"


# --- Interruptible waits ---------------------------------------------------------------------

SIGNAL_POLL_S: Final = 0.2
"""The longest single wait. A signal that arrives just before a wait is handled after it."""


class InterruptibleEvent:
    """A replacement for ``threading.Event`` whose wait is safe to interrupt with Ctrl-C.

    If a signal arrives just before ``Event.wait`` blocks, it can fail with "release unlocked lock"
    or leave a lock held. Each notification ends one wait.
    """

    def __init__(self) -> None:
        self.is_set = False
        self._waits = SimpleQueue[None]()

    def set(self) -> None:
        """Set the flag and end one wait. Any thread may call this."""
        self.is_set = True
        self._waits.put(None)

    def wait(self, timeout_s: float | None = None) -> bool:
        """Wait for a notification. Return False on timeout."""
        end_s = inf if timeout_s is None else monotonic() + timeout_s
        while True:
            left_s = max(0.0, end_s - monotonic())
            try:
                self._waits.get(timeout=min(left_s, SIGNAL_POLL_S))
            except Empty:
                if left_s <= SIGNAL_POLL_S:
                    return False
            else:
                return True


# --- Progress and failure reports on stderr --------------------------------------------------

LINES_EVERY_S = 5.0
FAILURES_SHOWN_MAX = 100


@contextmanager
def progress(console: Console, what: str, total: int | None) -> Iterator[Progress]:
    """Show a progress bar on a terminal, or periodic lines elsewhere. ``total`` may be unknown."""
    if not console.stderr.isatty() or find_spec("rich") is None:  # kvorum-client lacks rich
        yield _progress_lines(console, what, total)
        return
    from rich.console import Console as RichConsole  # noqa: PLC0415  # slow to import
    from rich.progress import Progress as RichProgress  # noqa: PLC0415

    with RichProgress(console=RichConsole(file=console.stderr), transient=True) as bar:
        task = bar.add_task(what, total=total)
        yield lambda done: bar.update(task, completed=done)


def _progress_lines(console: Console, what: str, total: int | None) -> Progress:
    of_total, reported_s = "" if total is None else f" of {total}", monotonic()

    def report(done: int) -> None:
        nonlocal reported_s
        if monotonic() - reported_s >= LINES_EVERY_S:
            reported_s = monotonic()
            console.warn(f"kvorum: {what}: {done}{of_total}")

    return report


@dataclass
class ConsoleReporter:
    """The reporter that prints to stderr. It prints one line per failure, up to a limit."""

    console: Console
    as_json: bool = False
    _count = 0

    def warn(self, text: str) -> None:
        self.console.warn(f"kvorum: {printable(text)}")

    def progress(self, what: str, total: int | None) -> AbstractContextManager[Progress]:
        return progress(self.console, what, total)

    def failure(self, key: str, reason: str, line: int = 0) -> None:
        fields = {"line": line, "key": key, "error": reason}
        parts = (f"line {line}" if line else "", shortened(printable(key), 80), printable(reason))
        self.add(
            {name: value for name, value in fields.items() if value}, ": ".join(filter(None, parts))
        )

    def add(self, fields: object, text: str) -> None:
        """Print a failure: ``fields`` in JSON mode, otherwise ``text``."""
        self._count += 1
        if self._count <= FAILURES_SHOWN_MAX:
            self.console.warn(json_line(fields) if self.as_json else f"kvorum: {text}")

    def finish(self) -> None:
        """Print how many failures were not shown."""
        if self._count > FAILURES_SHOWN_MAX and not self.as_json:
            self.warn(f"and {self._count - FAILURES_SHOWN_MAX} more")
