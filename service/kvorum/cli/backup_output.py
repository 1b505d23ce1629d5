"""Printing the warnings, progress and errors of :mod:`kvorum.backup`."""

from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, field

from kvorum.backup.errors import BackupError, InProgress, InvalidOption, NodesLagging
from kvorum.backup.files import File, time_text
from kvorum.backup.ports import Clock
from kvorum.cli.console import Console, Exit
from kvorum.cli.errors import CommandFailed
from kvorum.cli.output import Progress, json_line, progress
from kvorum.restore.errors import RestoreError

_CODES: dict[type, Exit] = {
    InvalidOption: Exit.USAGE,
    InProgress: Exit.CONFLICT,
    NodesLagging: Exit.UNAVAILABLE,
}


@contextmanager
def translating_errors() -> Iterator[None]:
    """Convert a backup's or restore's error to a CommandFailed with the exit code for its type."""
    try:
        yield
    except (BackupError, RestoreError) as error:
        code = _CODES.get(type(error), Exit.FAILED)
        raise CommandFailed(code, str(error), hint=error.hint) from error


@dataclass(frozen=True)
class ConsoleReporter:
    """A reporter that prints. With a ``clock``, it starts each line with the time, as in a log."""

    console: Console
    clock: Clock | None = None
    as_json: bool = field(default=False, kw_only=True)

    def warn(self, text: str) -> None:
        self.console.warn(" ".join(filter(None, ("kvorum:", self._time(), text))))

    def event(self, kind: str, text: str, file: File) -> None:
        time = self._time()
        fields = {"time": time, "event": kind, "name": file.name, "revision": file.revision}
        self.console.log(json_line(fields) if self.as_json else f"{time} {text}")

    def progress(self, what: str, total: int | None) -> AbstractContextManager[Progress]:
        return progress(self.console, what, total)

    def _time(self) -> str:
        return "" if self.clock is None else time_text(self.clock.unix_ms())
