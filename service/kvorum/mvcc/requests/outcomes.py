"""The outcome table, which ensures that each request ID is applied only once (thesis §6.3).

A client that retries with the same request ID gets the original outcome for as long as it is
retained. Each batch carries the leader's log time and limits on count and age, so every replica
evicts the same outcomes after the same entry. Log time never decreases.

From format level 4, the count limit also implies a memory limit of ``OUTCOME_BYTES`` per outcome.
Most outcomes are smaller, but an error message may quote a key.
"""

from array import array
from bisect import bisect_left
from collections import deque
from collections.abc import Collection, Iterator, Sequence
from itertools import count, repeat
from operator import attrgetter
from typing import Final

from msgspec import msgpack

from kvorum.mvcc.commands import UNSTAMPED, Stamp
from kvorum.mvcc.hashing import PRIME, outcome_digest, success_digests
from kvorum.mvcc.types import SUCCESS_MESSAGE, Branches, Exceeded, Outcome, Result, Status

SEGMENT_OUTCOMES: Final = 1024
"""The number of outcomes at which a new segment is started."""
OUTCOME_BYTES: Final = 512
"""The memory allowed per outcome, on average."""
OVERHEAD_BYTES: Final = 300
"""The approximate memory of an outcome, excluding its request ID and message."""
_SUCCESS: Final = Status.SUCCESS  # Cached, because enum member lookup is slow.
_time_ms_of: Final = attrgetter("time_ms")


class _Segment:
    """A run of consecutive outcomes. It is append-only, so views can share it."""

    __slots__ = ("digests", "indexes", "outcomes")

    def __init__(self) -> None:
        self.outcomes: list[Outcome] = []
        self.indexes = array("Q")  # each outcome's log index
        self.digests = array("Q")


class Outcomes:
    """The results (outcomes) of recent requests by request ID, kept to deduplicate retries.

    They are in log order. ``now_ms`` is the greatest log time of any batch. Outcomes recorded at or
    below ``forgotten_index`` may have been evicted.
    """

    __slots__ = (
        "_by_id",
        "_first",
        "_segments",
        "_sum",
        "_text_bytes",
        "forgotten_index",
        "now_ms",
    )

    def __init__(self, *, now_ms: int = 0, forgotten_index: int = 0) -> None:
        self._by_id: dict[str, Outcome] = {}
        # The order is kept separately, because finding the first item of a dict gets slower with
        # every item removed from its front.
        self._segments: deque[_Segment] = deque((_Segment(),))
        self._first = 0  # position of the oldest in the first segment
        self._sum = 0
        self._text_bytes = 0  # of request IDs, messages and results; a character counts as 1
        self.now_ms = now_ms
        self.forgotten_index = forgotten_index

    def __len__(self) -> int:
        return len(self._by_id)

    def __iter__(self) -> Iterator[tuple[Outcome, int]]:
        """Iterate over the outcomes and their log indexes, oldest first."""
        return self.view()

    @property
    def digest(self) -> int:
        """The hash of all retained request outcomes, which is part of the state hash."""
        return self._sum % PRIME

    @property
    def size_bytes(self) -> int:
        """The approximate memory that the stored request outcomes use."""
        return self._text_bytes + OVERHEAD_BYTES * len(self._by_id)

    def count_since(self, oldest_allowed_ms: int, least: int) -> int:
        """Count the request outcomes stored since ``oldest_allowed_ms``, or ``least`` if more.

        The cost is proportional to the number of older outcomes.
        """
        left, first = len(self._by_id), self._first
        for segment in self._segments:
            outcomes = segment.outcomes
            older = bisect_left(outcomes, oldest_allowed_ms, first, key=_time_ms_of) - first
            left -= older
            if left <= least or first + older < len(outcomes):
                break
            first = 0
        return max(left, least)

    def get(self, request_id: str) -> Outcome | None:
        return self._by_id.get(request_id)

    def are_new(self, request_ids: Collection[str]) -> bool:
        """Return whether these request IDs are distinct and none has a stored outcome yet."""
        return len(set(request_ids)) == len(request_ids) and self._by_id.keys().isdisjoint(
            request_ids
        )

    def add(self, outcome: Outcome, index: int) -> None:
        """Record the outcome of a new request ID, produced at ``now_ms`` by log entry ``index``."""
        assert outcome.request_id not in self._by_id, "a request id has one outcome"
        self._by_id[outcome.request_id] = outcome
        segment = self._segment()
        segment.outcomes.append(outcome)
        segment.indexes.append(index)
        digest = outcome_digest(outcome, index)
        segment.digests.append(digest)
        self._sum += digest
        self._text_bytes += len(outcome.request_id) + len(outcome.message)
        if outcome.result is not None:
            self._text_bytes += _result_bytes(outcome.result)

    def add_puts(
        self, request_ids: Sequence[str], fingerprints: list[int], first_revision: int, index: int
    ) -> list[Outcome]:
        """Record and return the outcomes of successful new puts at consecutive revisions."""
        now_ms = self.now_ms
        # The fields in order. Calling the class from C is faster than a comprehension.
        status, message, revisions = (
            repeat(_SUCCESS),
            repeat(SUCCESS_MESSAGE),
            count(first_revision),
        )
        rest = repeat(now_ms), repeat(1), repeat(None), fingerprints
        outcomes = list(map(Outcome, request_ids, status, message, revisions, *rest, strict=False))
        digests = success_digests(request_ids, fingerprints, first_revision, index, now_ms)
        self._by_id.update(zip(request_ids, outcomes, strict=True))
        segment = self._segment()
        segment.outcomes += outcomes
        segment.indexes.extend([index] * len(outcomes))
        segment.digests.extend(digests)
        self._sum += sum(digests)
        self._text_bytes += sum(map(len, request_ids)) + len(SUCCESS_MESSAGE) * len(outcomes)
        return outcomes

    def advance_time(self, stamp: Stamp) -> int:
        """Advance the clock, ``now_ms``, to a new batch's log time, and return it.

        Call this before the batch's commands run.
        """
        self.now_ms = max(self.now_ms, stamp.time_ms)
        return self.now_ms

    def evict(self, stamp: Stamp, *, by_bytes: bool = False) -> None:
        """Drop the oldest request outcomes beyond the count and age limits in ``stamp``.

        With ``by_bytes``, their total size is limited too. The cost is O(evicted). Call this after
        the batch, so that the batch is deduplicated against itself and everything retained so far.
        An unstamped batch evicts nothing: no leader appends one, and its zeros are not limits.
        """
        if stamp == UNSTAMPED:
            return
        surplus = len(self._by_id) - stamp.outcomes_count_max
        oldest_allowed_ms = self.now_ms - stamp.outcomes_age_s_max * 1000
        while self._by_id and self._drop_from_first_segment(surplus, oldest_allowed_ms):
            surplus = len(self._by_id) - stamp.outcomes_count_max
        bytes_max = stamp.outcomes_count_max * OUTCOME_BYTES
        while by_bytes and self._by_id and self.size_bytes > bytes_max:
            self._drop_from_first_segment(1, oldest_allowed_ms)

    def _segment(self) -> _Segment:
        """Return the segment to append the next outcome to, starting one if the last is full."""
        segment = self._segments[-1]
        if len(segment.outcomes) >= SEGMENT_OUTCOMES:
            segment = _Segment()
            self._segments.append(segment)
        return segment

    def _drop_from_first_segment(self, surplus: int, oldest_allowed_ms: int) -> bool:
        """Evict up to ``surplus`` outcomes, and any that are too old, from the oldest segment.

        Return whether the segment became empty.
        """
        segment, first, by_id = self._segments[0], self._first, self._by_id
        outcomes = segment.outcomes
        if surplus <= 0 and outcomes[first].time_ms >= oldest_allowed_ms:
            return False
        end = min(first + max(surplus, 0), len(outcomes))
        if end < len(outcomes) and outcomes[end].time_ms < oldest_allowed_ms:
            end = bisect_left(outcomes, oldest_allowed_ms, end, key=_time_ms_of)
        text_bytes = 0
        for outcome in outcomes[first:end]:
            del by_id[outcome.request_id]
            text_bytes += len(outcome.request_id) + len(outcome.message)
            if outcome.result is not None:
                text_bytes += _result_bytes(outcome.result)
        if end > first:
            self._text_bytes -= text_bytes
            self.forgotten_index = segment.indexes[end - 1]
            self._sum -= sum(segment.digests[first:end])
            self._first = end
        if end < len(outcomes):
            return False
        self._segments.popleft()
        self._first = 0
        if not self._segments:
            self._segments.append(_Segment())
        return True

    def view(self) -> Iterator[tuple[Outcome, int]]:
        """Iterate over the current outcomes, oldest first, unaffected by later changes."""
        segments = tuple(self._segments)
        return _read(segments, self._first, len(segments[-1].outcomes))

    def drain(self) -> Iterator[None]:
        """Discard all stored outcomes one segment at a time, yielding to avoid a long pause."""
        while self._segments:
            for outcome in self._segments.popleft().outcomes:
                self._by_id.pop(outcome.request_id, None)
            yield


def _result_bytes(result: Result) -> int:
    """Return the size of a result, beyond what ``OVERHEAD_BYTES`` covers."""
    if isinstance(result, Branches):
        return 8 * len(result.nested)
    return len(msgpack.encode(result)) if isinstance(result, Exceeded) else 0


def _read(segments: tuple[_Segment, ...], first: int, end: int) -> Iterator[tuple[Outcome, int]]:
    """Yield outcomes from position ``first`` of the first segment to ``end`` of the last."""
    for segment in segments[:-1]:
        yield from zip(segment.outcomes[first:], segment.indexes[first:], strict=True)
        first = 0
    last = segments[-1]
    yield from zip(last.outcomes[first:end], last.indexes[first:end], strict=True)
