"""What the check has said about questions, so that it does not run again once a write is stored."""

from hashlib import blake2b
from time import monotonic

from kvorum.util.timed_commands import Finished

FRESH_S = 120.0
"""How long a result counts. That covers the longest wait of a write for its applications."""
_RESULTS_MAX = 256
"""The oldest are forgotten beyond this. One question has at most 64 steps."""


class RecentChecks:
    """The passes and the confirmed failures of the check on contents that were not stored."""

    def __init__(self) -> None:
        self.last_s = 0.0
        """How long the last check took that has finished, whether for a question or not."""
        self._results: dict[bytes, tuple[Finished, float]] = {}

    def add(self, content: bytes, result: Finished) -> None:
        digest = _digest(content)
        self._results.pop(digest, None)
        self._results[digest] = result, monotonic() + FRESH_S
        if len(self._results) > _RESULTS_MAX:
            del self._results[next(iter(self._results))]

    def recall(self, content: bytes, *, is_question: bool) -> Finished | None:
        """Return the result for a content, if there is one. It serves stored keys only once.

        Another question gets no failure, because an operator may have removed its cause, such as a
        missing certificate file, and now repeats the write.
        """
        digest = _digest(content)
        result, until_s = self._results.get(digest, (None, 0.0))
        if result is None or monotonic() >= until_s:
            return None
        if is_question:
            return None if result.code else result
        del self._results[digest]
        return result

    def clear(self) -> None:
        self._results.clear()


def _digest(content: bytes) -> bytes:
    return blake2b(content).digest()
