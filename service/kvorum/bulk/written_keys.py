"""The names of the keys that an import has written, for an undo that needs no input."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from threading import Lock

from kvorum.bulk.journal import shows_no_effect
from kvorum.bulk.selection import Selection, named
from kvorum.util.shell import shell_line

NAMES_BYTES_MAX = 100_000
"""Linux limits one argument, such as that of `sh -c`, to 128 KiB."""


class WrittenKeys:
    """The keys that were or may have been written, as long as a command line can name them all.

    Several threads may send writes. Ask for the :meth:`selection` after they have ended.
    """

    def __init__(self, bytes_max: int) -> None:
        self._names: set[str] | None = set()  # None once they do not fit
        self._free_bytes = bytes_max
        self._lock = Lock()

    @contextmanager
    def sending(self, names: Sequence[str]) -> Iterator[None]:
        """Remember the keys of the block's write, unless its error shows that it had no effect."""
        is_rejected = False
        try:
            yield
        except Exception as error:
            is_rejected = shows_no_effect(error)
            raise
        finally:
            if not is_rejected:
                self._add(names)

    def selection(self) -> Selection | None:
        """Return the keys, or None if there are none or a command cannot name them."""
        return named(sorted(self._names)) if self._names else None

    def _add(self, names: Sequence[str]) -> None:
        with self._lock:
            if self._names is None:
                return
            added = set(names) - self._names
            self._names |= added
            self._free_bytes -= sum(len(shell_line([name]).encode()) + 1 for name in added)
            if self._free_bytes < 0 or any("\0" in name for name in added):
                self._names = None
