"""The input and output of imports, exports and migrations."""

from collections.abc import Callable
from contextlib import AbstractContextManager
from typing import Protocol

STANDARD_INPUT = "-"

Progress = Callable[[int], None]
"""A callback that receives the total amount of work done so far."""


class Reporter(Protocol):
    def warn(self, text: str) -> None: ...

    def failure(self, key: str, reason: str, line: int = 0) -> None:
        """Report an entry that was not copied. ``line`` is 0 unless it comes from a file."""

    def progress(self, what: str, total: int | None) -> AbstractContextManager[Progress]: ...
