"""The clock and the log of a continuous backup, which tests replace."""

import time
from typing import Protocol

from kvorum.backup.files import File
from kvorum.util.reporting import Reporter


class Clock:
    def unix_ms(self) -> int:
        """Return the wall clock's time, which can step in either direction."""
        return time.time_ns() // 1_000_000

    def monotonic_ms(self) -> int:
        return time.monotonic_ns() // 1_000_000


class Log(Reporter, Protocol):
    def event(self, kind: str, text: str, file: File) -> None:
        """Log a step of a continuous backup."""
