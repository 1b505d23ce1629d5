"""Printing the warnings, progress and errors of imports, exports and migrations."""

from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager

from kvorum.bulk.errors import BulkError, InvalidOption, PartlyApplied
from kvorum.cli.console import Exit
from kvorum.cli.errors import CommandFailed, partial_failure
from kvorum.cli.output import FailureReporter, Progress, printable, progress, shortened


@contextmanager
def translating_errors() -> Iterator[None]:
    """Convert a BulkError to a CommandFailed with the exit code for its type."""
    try:
        yield
    except PartlyApplied as partly:
        raise partial_failure(partly.error, str(partly), hint=partly.hint) from partly.error
    except BulkError as error:
        code = Exit.USAGE if isinstance(error, InvalidOption) else Exit.FAILED
        raise CommandFailed(code, str(error), hint=error.hint) from error


class ConsoleReporter(FailureReporter):
    """The :class:`kvorum.bulk.ports.Reporter` that prints to stderr."""

    def warn(self, text: str) -> None:
        self._console.warn(f"kvorum: {printable(text)}")

    def failure(self, key: str, reason: str, line: int = 0) -> None:
        fields = {"line": line, "key": key, "error": reason}
        parts = (f"line {line}" if line else "", shortened(printable(key), 80), printable(reason))
        self.add(
            {name: value for name, value in fields.items() if value}, ": ".join(filter(None, parts))
        )

    def progress(self, what: str, total: int | None) -> AbstractContextManager[Progress]:
        return progress(self._console, what, total)
