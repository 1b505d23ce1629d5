"""How backups, restores, imports, exports, rollouts and commands report progress and errors.

::

    ToolError             anything else, including a file that cannot be read at the moment
      InvalidOption       the caller must change or add an option
      InProgress          another run is writing the same file
      ClusterUnavailable  the cluster cannot be reached, has no leader, or is lagging
      UnknownOutcome      a change may or may not have been made
"""

from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractContextManager
from typing import Protocol

type Progress = Callable[[int], None]
"""A callback that receives the total amount of work done so far."""


def reporting(parts: Iterable[bytes], on_progress: Progress) -> Iterator[bytes]:
    """Yield the parts, and report their total size after each."""
    size_bytes = 0
    for part in parts:
        yield part
        size_bytes += len(part)
        on_progress(size_bytes)


class Reporter(Protocol):
    def warn(self, text: str) -> None: ...

    def failure(self, key: str, reason: str, line: int = 0) -> None:
        """Report an entry that was not copied. ``line`` is 0 unless it comes from a file."""

    def progress(self, what: str, total: int | None) -> AbstractContextManager[Progress]: ...


class ToolError(Exception):
    """An operation failed. ``hint`` says what to do next."""

    def __init__(self, text: str, *, hint: str = "") -> None:
        super().__init__(text)
        self.hint = hint


class InvalidOption(ToolError):
    pass


class InProgress(ToolError):
    pass


class ClusterUnavailable(ToolError):
    pass


class UnknownOutcome(ToolError):
    pass
