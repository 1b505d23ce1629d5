"""The clock and the output of backups and restores."""

import time
from collections.abc import Callable
from contextlib import AbstractContextManager
from typing import Protocol

from kvorum.backup.files import File

Progress = Callable[[int], None]
"""A callback that receives the total amount of work done so far."""


class Clock(Protocol):
    def unix_ms(self) -> int:
        """Return the wall clock's time, which can step in either direction."""

    def monotonic_ms(self) -> int: ...


class SystemClock:
    def unix_ms(self) -> int:
        return time.time_ns() // 1_000_000

    def monotonic_ms(self) -> int:
        return time.monotonic_ns() // 1_000_000


class Reporter(Protocol):
    def warn(self, text: str) -> None: ...

    def event(self, kind: str, text: str, file: File) -> None:
        """Log a step of a continuous backup."""

    def progress(self, what: str, total: int | None) -> AbstractContextManager[Progress]: ...
