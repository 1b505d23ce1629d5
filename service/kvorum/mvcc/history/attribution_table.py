"""The table of the times, authors and changesets of the store's history."""

from collections.abc import Iterable, Iterator, Sequence
from itertools import chain
from typing import Final

from kvorum.mvcc.format_level import ATTRIBUTION_LEVEL, CHANGESETS_LEVEL
from kvorum.mvcc.hashing import PRIME, attribution_digest
from kvorum.mvcc.head import Head
from kvorum.mvcc.history.attribution import Attributions, Run
from kvorum.mvcc.history.changesets import Labels, label_digest
from kvorum.mvcc.history.structs import LabelRow, LabelsView
from kvorum.mvcc.keys.store_table import compacted_revision_of
from kvorum.mvcc.table import (
    Count,
    EachBlock,
    Frozen,
    Loader,
    State,
    Table,
    in_blocks,
    require_intact,
)
from kvorum.mvcc.types import Author, Label, Row


class RunBlock(Row, frozen=True, tag=10):
    """The runs of :mod:`kvorum.mvcc.history.attribution`, oldest first."""

    rows: Sequence[tuple[Count, Count, Author]]


class LabelBlock(Row, frozen=True, tag=14):
    """Revisions and their labels (:mod:`kvorum.mvcc.history.changesets`), oldest first.

    They belong to the preceding retained history, or to the store's if none precedes them.
    """

    rows: Sequence[tuple[Count, Label]]


class _Attributions(Table[Attributions]):
    blocks = frozendict({RunBlock: ATTRIBUTION_LEVEL, LabelBlock: CHANGESETS_LEVEL})
    hash_position = 9

    def create(self) -> Attributions:
        return Attributions()

    def digests(self, state: State) -> Sequence[int]:
        if state.level < ATTRIBUTION_LEVEL:
            return []
        runs, oldest = state[self], compacted_revision_of(state)
        return [runs.digest(oldest) ^ runs.labels.digest(oldest)]

    def freeze(self, state: State) -> Frozen:
        runs, oldest = state[self], compacted_revision_of(state)
        verified = verified_runs(runs.view(oldest), runs.digest(oldest))
        run_blocks = map(RunBlock, in_blocks(verified))
        return Frozen(past=chain(run_blocks, label_blocks(runs.labels.view(oldest))))

    def load(self, state: State, head: Head) -> Loader:
        return EachBlock(_AttributionsLoader(state[self], head.revision).add)

    def forget(self, state: State, key: bytes) -> None:
        """Do nothing: this table stores no values of keys."""

    def for_backup(self, state: State) -> Attributions:
        return Attributions()


ATTRIBUTIONS: Final = _Attributions()


def label_blocks(view: LabelsView) -> Iterator[LabelBlock]:
    """Yield the labels of a history as blocks, and verify them."""
    return map(LabelBlock, in_blocks(verified_labels(view)))


def verified_runs(runs: Iterable[Run], digest: int) -> Iterator[Run]:
    """Yield the runs of revisions with the same time and author, which must have this hash."""
    found = 0
    for run in runs:
        found += attribution_digest(*run)
        yield run
    require_intact(found % PRIME == digest, "times and authors")


def verified_labels(view: LabelsView) -> Iterator[LabelRow]:
    """Yield the labels of a history, which must have the hash that the view has."""
    found = 0
    for row in view.rows:
        found += label_digest(*row)
        yield row
    require_intact(found % PRIME == view.digest, "changesets")


class LabelsLoader:
    """Fills the labels of a history that covers the revisions in (``oldest``, ``newest``]."""

    def __init__(self, labels: Labels, oldest: int, newest: int) -> None:
        self._labels = labels
        self._last = oldest  # the revision of the last label loaded
        self._newest = newest

    def add(self, block: LabelBlock) -> None:
        for revision, label in block.rows:
            if not max(self._last, label.changeset) < revision <= self._newest:
                raise ValueError("changesets are not in order")
            self._last = revision
            self._labels.add(revision, label)


class _AttributionsLoader:
    def __init__(self, attributions: Attributions, revision: int) -> None:
        self._attributions = attributions
        self._revision = revision
        self._labels = LabelsLoader(attributions.labels, 0, revision)
        self._authors: dict[Author, Author] = {}  # Equal ones are shared.
        self._newest_run = 0  # its first revision

    def add(self, block: RunBlock | LabelBlock) -> None:
        if isinstance(block, LabelBlock):
            self._labels.add(block)
            return
        for revision, unix_ms, author in block.rows:
            if not self._newest_run < revision <= self._revision:
                raise ValueError("times and authors are not in order")
            self._newest_run = revision
            self._attributions.add(revision, unix_ms, self._authors.setdefault(author, author))
