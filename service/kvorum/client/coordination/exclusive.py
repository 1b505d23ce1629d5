"""A guard for objects that keep the state of one caller, such as an iterator."""

import os


class Exclusive:
    """Admits one caller at a time, and raises ``RuntimeError(message)`` for any other.

    It is thread-safe without a lock, so a signal handler can use it. A forked child finds it free.
    """

    def __init__(self, message: str) -> None:
        self._message = message
        self._callers: dict[int, object] = {}  # Keyed by process ID.

    def enter(self) -> None:
        caller = object()
        if self._callers.setdefault(os.getpid(), caller) is not caller:
            raise RuntimeError(self._message)

    def leave(self) -> None:
        self._callers.pop(os.getpid(), None)

    def __enter__(self) -> None:
        self.enter()

    def __exit__(self, _kind: object, _error: object, _trace: object) -> None:
        self.leave()
