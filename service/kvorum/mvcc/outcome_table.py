"""The executed-commands table: each request id is applied once (thesis §6.3).

A client that retries under the same request id gets the first outcome for as
long as it is kept. How long that is comes from the log: every batch brings the
leader's time and two limits, and every replica drops the same outcomes after
the same entry. Time never goes back here.

The limit on their number implies one on the memory that they take: ``OUTCOME_BYTES`` for each.
Most take less, but the message of a refusal may repeat a key. Level 3 does not have that bound.
"""

from array import array
from bisect import bisect_left
from collections import deque
from collections.abc import Collection, Iterator, Sequence
from operator import attrgetter
from typing import Final

from kvorum.mvcc.commands import UNSTAMPED, Stamp
from kvorum.mvcc.hashing import PRIME, outcome_digest, success_digests
from kvorum.mvcc.types import SUCCESS_MESSAGE, Outcome, Status

SEGMENT_OUTCOMES: Final = 1024
"""When it has as many, the next ones begin another."""
OUTCOME_BYTES: Final = 512
"""What outcomes may take on average."""
OVERHEAD_BYTES: Final = 300
"""Roughly what one takes beside its request id and message."""
_SUCCESS: Final = Status.SUCCESS  # fetching a member of an enum costs more than a name
_time_ms_of: Final = attrgetter("time_ms")


class _Segment:
    """Neighbours in time; grows at its end and is never changed otherwise, so views share it."""

    __slots__ = ("digests", "indexes", "outcomes")

    def __init__(self) -> None:
        self.outcomes: list[Outcome] = []
        self.indexes = array("Q")  # of their entries, in the same order
        self.digests = array("Q")


class OutcomeTable:
    """Outcomes by request id, oldest first.

    ``now_ms`` is the greatest time that any batch brought; outcomes recorded at or
    below ``forgotten_index`` may be gone.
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
        # Beside the dict, because finding the first item of a dict that is
        # emptied from its front takes longer with every item removed.
        self._segments: deque[_Segment] = deque((_Segment(),))
        self._first = 0  # position of the oldest in the first segment
        self._sum = 0
        self._text_bytes = 0  # of request ids and messages, a byte for each character
        self.now_ms = now_ms
        self.forgotten_index = forgotten_index

    def __len__(self) -> int:
        return len(self._by_id)

    def __iter__(self) -> Iterator[tuple[Outcome, int]]:
        """What is kept with the indexes of its entries, oldest first; not while adding."""
        return self.view()

    @property
    def digest(self) -> int:
        """Of all that is kept (:mod:`kvorum.mvcc.hashing`)."""
        return self._sum % PRIME

    @property
    def size_bytes(self) -> int:
        """Roughly what they take in memory."""
        return self._text_bytes + OVERHEAD_BYTES * len(self._by_id)

    def count_since(self, born_min_ms: int, least: int) -> int:
        """How many are no older than that, but ``least`` if there are fewer; O(older)."""
        count, first = len(self._by_id), self._first
        for segment in self._segments:
            outcomes = segment.outcomes
            older = bisect_left(outcomes, born_min_ms, first, key=_time_ms_of) - first
            count -= older
            if count <= least or first + older < len(outcomes):
                break
            first = 0
        return max(count, least)

    def get(self, request_id: str) -> Outcome | None:
        return self._by_id.get(request_id)

    def are_new(self, request_ids: Collection[str]) -> bool:
        """Whether none of them has an outcome, nor stands here twice."""
        return len(set(request_ids)) == len(request_ids) and self._by_id.keys().isdisjoint(
            request_ids
        )

    def add(self, outcome: Outcome, index: int) -> None:
        """Keep the first outcome of a request id, made at ``now_ms`` by entry ``index``."""
        assert outcome.request_id not in self._by_id, "a request id has one outcome"
        self._by_id[outcome.request_id] = outcome
        segment = self._segment()
        segment.outcomes.append(outcome)
        segment.indexes.append(index)
        digest = outcome_digest(outcome, index)
        segment.digests.append(digest)
        self._sum += digest
        self._text_bytes += len(outcome.request_id) + len(outcome.message)

    def add_puts(
        self, request_ids: Sequence[str], first_revision: int, index: int
    ) -> list[Outcome]:
        """Keep that each of these, which are new, put one key, at revisions in a row."""
        now_ms = self.now_ms
        outcomes = [
            Outcome(request_id, _SUCCESS, SUCCESS_MESSAGE, revision, now_ms, 1)
            for revision, request_id in enumerate(request_ids, first_revision)
        ]
        digests = success_digests(request_ids, first_revision, index, now_ms)
        self._by_id.update(zip(request_ids, outcomes, strict=True))
        segment = self._segment()
        segment.outcomes += outcomes
        segment.indexes.extend([index] * len(outcomes))
        segment.digests.extend(digests)
        self._sum += sum(digests)
        self._text_bytes += sum(map(len, request_ids)) + len(SUCCESS_MESSAGE) * len(outcomes)
        return outcomes

    def advance_time(self, stamp: Stamp) -> int:
        """Take over a batch's time before its commands run; returns ``now_ms``."""
        self.now_ms = max(self.now_ms, stamp.time_ms)
        return self.now_ms

    def evict(self, stamp: Stamp, *, by_bytes: bool = False) -> None:
        """Drop what is over the stamp's limits after its batch; O(dropped).

        Only after the batch, so that it deduplicates against itself and against
        all that was kept until now. A batch without a stamp drops nothing: no
        leader appends one, and zeros must not be read as "keep none".
        """
        if stamp == UNSTAMPED:
            return
        surplus = len(self._by_id) - stamp.outcomes_count_max
        born_min_ms = self.now_ms - stamp.outcomes_age_s_max * 1000
        while self._by_id and self._drop_from_first_segment(surplus, born_min_ms):
            surplus = len(self._by_id) - stamp.outcomes_count_max
        bytes_max = stamp.outcomes_count_max * OUTCOME_BYTES
        while by_bytes and self._by_id and self.size_bytes > bytes_max:
            self._drop_from_first_segment(1, born_min_ms)

    def _segment(self) -> _Segment:
        """With room for more."""
        segment = self._segments[-1]
        if len(segment.outcomes) >= SEGMENT_OUTCOMES:
            segment = _Segment()
            self._segments.append(segment)
        return segment

    def _drop_from_first_segment(self, surplus: int, born_min_ms: int) -> bool:
        """Drop the oldest while one is surplus or too old; whether the segment was used up."""
        segment, first, by_id = self._segments[0], self._first, self._by_id
        outcomes = segment.outcomes
        end = min(first + max(surplus, 0), len(outcomes))
        if end < len(outcomes) and outcomes[end].time_ms < born_min_ms:
            end = bisect_left(outcomes, born_min_ms, end, key=_time_ms_of)
        text_bytes = 0
        for outcome in outcomes[first:end]:
            del by_id[outcome.request_id]
            text_bytes += len(outcome.request_id) + len(outcome.message)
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
        """What is kept now, oldest first, whatever comes and goes from here on."""
        segments = tuple(self._segments)
        return _read(segments, self._first, len(segments[-1].outcomes))

    def drain(self) -> Iterator[None]:
        """Give the outcomes back to memory, a segment at each step: all at once takes long."""
        while self._segments:
            for outcome in self._segments.popleft().outcomes:
                self._by_id.pop(outcome.request_id, None)
            yield


def _read(segments: tuple[_Segment, ...], first: int, end: int) -> Iterator[tuple[Outcome, int]]:
    """From position ``first`` of the first segment to ``end`` of the last."""
    for segment in segments[:-1]:
        yield from zip(segment.outcomes[first:], segment.indexes[first:], strict=True)
        first = 0
    last = segments[-1]
    yield from zip(last.outcomes[first:end], last.indexes[first:end], strict=True)
