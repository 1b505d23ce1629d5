"""The table of request outcomes (:mod:`kvorum.mvcc.requests.outcomes`), stored oldest first."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from kvorum.mvcc.format_level import FINGERPRINTS_LEVEL, FIRST_LEVEL, RESULTS_LEVEL
from kvorum.mvcc.hashing import PRIME, outcome_digest
from kvorum.mvcc.head import Head
from kvorum.mvcc.requests.outcomes import Outcomes
from kvorum.mvcc.table import (
    Count,
    Frozen,
    Loader,
    State,
    Table,
    in_blocks,
    require_intact,
)
from kvorum.mvcc.types import SUCCESS_MESSAGE, Outcome, Result, Row, Status

OutcomeRow = tuple[str, Status, str, Count, Count, Count, Count]
"""An outcome's fields up to ``changed``, and the index of the log entry that produced it."""


class OutcomeBlock(Row, frozen=True, tag=1):
    rows: Sequence[OutcomeRow]


class ResultBlock(Row, frozen=True, tag=9):
    """Takes the place of an :class:`OutcomeBlock` if one of its outcomes has a typed result."""

    rows: Sequence[OutcomeRow]
    results: Sequence[Result | None]


class FingerprintBlock(Row, frozen=True, tag=13):
    """Takes the place of either if one of the outcomes has a fingerprint or a changeset."""

    rows: Sequence[OutcomeRow]
    results: Sequence[Result | None]
    fingerprints: Sequence[Count]
    changesets: Sequence[Count]


class _Outcomes(Table[Outcomes]):
    blocks = frozendict(
        {
            OutcomeBlock: FIRST_LEVEL,
            ResultBlock: RESULTS_LEVEL,
            FingerprintBlock: FINGERPRINTS_LEVEL,
        }
    )
    hash_position = 4

    def create(self) -> Outcomes:
        return Outcomes()

    def digests(self, state: State) -> Sequence[int]:
        outcomes = state[self]
        return [len(outcomes), outcomes.digest, outcomes.now_ms, outcomes.forgotten_index]

    def freeze(self, state: State) -> Frozen:
        outcomes = state[self]
        batches = verified_outcomes(in_blocks(outcomes.view()), outcomes.digest)
        return Frozen(past=map(_outcome_block, batches))

    def load(self, state: State, head: Head) -> Loader:
        state[self] = Outcomes(now_ms=head.time_ms, forgotten_index=head.forgotten_index)
        return _OutcomesLoader(state[self], head.outcome_count)

    def forget(self, state: State, key: bytes) -> None:
        """Do nothing: outcomes hold no records, only the results of counters until eviction."""

    def for_backup(self, state: State) -> Outcomes:
        """Return an empty table that treats all earlier outcomes as evicted."""
        return Outcomes(now_ms=state.time_ms, forgotten_index=state.applied_index)

    def drain(self, state: State) -> Iterator[None]:
        return state[self].drain()


OUTCOMES: Final = _Outcomes()


def _outcome_block(outcomes: Sequence[tuple[Outcome, int]]) -> Row:
    rows = [
        (
            outcome.request_id,
            outcome.status,
            outcome.message,
            outcome.revision,
            outcome.time_ms,
            outcome.changed,
            index,
        )
        for outcome, index in outcomes
    ]
    results = [outcome.result for outcome, _ in outcomes]
    fingerprints = [outcome.fingerprint for outcome, _ in outcomes]
    changesets = [outcome.changeset for outcome, _ in outcomes]
    if any(fingerprints) or any(changesets):
        return FingerprintBlock(rows, results, fingerprints, changesets)
    return ResultBlock(rows, results) if any(results) else OutcomeBlock(rows)


def verified_outcomes(
    batches: Iterable[Sequence[tuple[Outcome, int]]], digest: int
) -> Iterator[Sequence[tuple[Outcome, int]]]:
    """Yield batches of request outcomes with their log indexes, which must have this hash."""
    found = 0
    for outcomes in batches:
        found += sum(outcome_digest(outcome, index) for outcome, index in outcomes)
        yield outcomes
    require_intact(found % PRIME == digest, "request outcomes")


class _OutcomesLoader:
    def __init__(self, outcomes: Outcomes, count: int) -> None:
        self._outcomes = outcomes
        self._count = count
        self._newest_index = 0  # log index of the last outcome loaded

    def finish(self) -> None:
        if len(self._outcomes) != self._count:
            raise ValueError(f"it has {len(self._outcomes)} outcomes, but declares {self._count}")

    def add(self, block: OutcomeBlock | ResultBlock | FingerprintBlock) -> None:
        results: Sequence[Result | None] = [None] * len(block.rows)
        fingerprints: Sequence[int] = [0] * len(block.rows)
        changesets = fingerprints
        if not isinstance(block, OutcomeBlock):
            results = block.results
        if isinstance(block, FingerprintBlock):
            fingerprints, changesets = block.fingerprints, block.changesets
        for row, result, fingerprint, changeset in zip(
            block.rows, results, fingerprints, changesets, strict=True
        ):
            self._add_outcome(row, result, fingerprint, changeset)

    def _add_outcome(
        self, row: OutcomeRow, result: Result | None, fingerprint: int, changeset: int
    ) -> None:
        request_id, status, message, revision, time_ms, changed, index = row
        if self._outcomes.get(request_id) is not None:
            raise ValueError(f"request id {request_id!r} has two outcomes")
        if index < self._newest_index:
            raise ValueError("outcomes are not in the order of the log")
        self._newest_index = index
        if message == SUCCESS_MESSAGE:
            message = SUCCESS_MESSAGE  # Share one string among all outcomes.
        outcome = Outcome(
            request_id, status, message, revision, time_ms, changed, result, fingerprint, changeset
        )
        self._outcomes.add(outcome, index)
