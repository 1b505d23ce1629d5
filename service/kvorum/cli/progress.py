"""Reports of progress and failures on stderr."""

from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from importlib.util import find_spec
from time import monotonic

lazy from rich.console import Console as RichConsole
lazy from rich.progress import Progress as RichProgress

from kvorum.cli.output import json_line
from kvorum.cli.stdio import Console
from kvorum.util.reporting import Progress
from kvorum.util.text import printable, shortened, takes_escapes

LINES_EVERY_S = 5.0
FAILURES_SHOWN_MAX = 100


@contextmanager
def progress(console: Console, what: str, total: int | None) -> Iterator[Progress]:
    """Show a progress bar on a terminal, or periodic lines elsewhere. ``total`` may be unknown."""
    if not takes_escapes(console.stderr) or find_spec("rich") is None:  # not in kvorum-client
        yield _progress_lines(console, what, total)
        return
    bar = RichProgress(console=RichConsole(file=console.stderr), transient=True)
    with console.showing_bar(), bar:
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


class ConsoleReporter:
    """The reporter that prints to stderr. It prints one line per failure, up to a limit."""

    def __init__(
        self, console: Console, as_json: bool = False, shows_progress: bool = True
    ) -> None:
        self.console = console
        self.as_json = as_json
        self.shows_progress = shows_progress
        self._count = 0

    def warn(self, text: str) -> None:
        self.console.warn(f"kvorum: {printable(text)}")

    def warning(self, text: str) -> None:
        """Print a warning that is a JSON line in JSON mode, and does not count as a failure."""
        if self.as_json:
            self.console.warn(json_line({"warning": text}))
        else:
            self.warn(text)

    def progress(self, what: str, total: int | None) -> AbstractContextManager[Progress]:
        if not self.shows_progress:
            return nullcontext(lambda _done: None)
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
