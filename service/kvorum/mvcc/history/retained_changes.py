"""Retained histories in the change feed of continuous backups (format level 12).

A batch of :mod:`kvorum.mvcc.changes` already has every event, and a replay knows the record that
each one replaces. While any prefix is declared, a batch therefore adds only the declarations, and
the times, authors and changesets of its revisions. The replay builds the rows as a node does.
"""

from collections.abc import Iterable, Iterator, Sequence
from itertools import batched, chain

from kvorum.mvcc.history.attribution import Attributions, Run
from kvorum.mvcc.history.changesets import LabelRow
from kvorum.mvcc.history.prefix_history import PrefixHistory
from kvorum.mvcc.history.retention import Retention
from kvorum.mvcc.space.declarations import Declarations
from kvorum.mvcc.types import Event, RetentionDeclaration, Row, Start, StartReason, prefix_range

_FRAME_ROWS = 512
_ERASURES = (StartReason.FORGET, StartReason.DECLARED)


class DeclarationsFrame(Row, frozen=True, tag=19):
    """The declarations after a batch, each with the start of its history.

    The messages of the revisions after ``charged_after`` count toward their budgets. ``quotas``
    has the prefixes that have one.
    """

    histories: Sequence[tuple[RetentionDeclaration, Start]]
    charged_after: int
    quotas: Sequence[tuple[bytes, int]] = ()


class Authors(Row, frozen=True, tag=20):
    """The runs of revisions with one time and author that cover a batch."""

    rows: Sequence[Run]


class Changesets(Row, frozen=True, tag=21):
    """The labels of a batch's revisions."""

    rows: Sequence[LabelRow]


RetainedFrame = DeclarationsFrame | Authors | Changesets


def retained_frames(
    retention: Retention, declarations: Declarations, attributions: Attributions, after: int
) -> Iterator[RetainedFrame]:
    """Return the frames for the revisions after ``after``. Later changes do not affect them."""
    quotas = declarations.quotas
    if not retention.histories:
        return iter([DeclarationsFrame((), attributions.charged_after, quotas)] if quotas else [])
    histories = [(history.declaration, history.start) for history in retention.histories]
    runs = batched(attributions.view(after + 1), _FRAME_ROWS, strict=False)
    labels = batched(attributions.labels.view(after).rows, _FRAME_ROWS, strict=False)
    declared = DeclarationsFrame(histories, attributions.charged_after, quotas)
    return chain((declared,), map(Authors, runs), map(Changesets, labels))


class RetainedReplay:
    """Continues the histories of a full backup through batches, without changing the originals.

    For each batch, call :meth:`add_frame` and :meth:`add_event`, and then :meth:`end_batch`.
    """

    def __init__(
        self, histories: Iterable[PrefixHistory], quotas: Sequence[tuple[bytes, int]]
    ) -> None:
        self.quotas = quotas
        self.retention = Retention([history.copy() for history in histories])
        self._start_batch()

    def _start_batch(self) -> None:
        self._declared: DeclarationsFrame | None = None
        self._attributions = Attributions()
        self._events: list[tuple[Event, int]] = []

    @property
    def needs_events(self) -> bool:
        """Whether the current batch can add rows."""
        return bool(self.retention.histories or (self._declared and self._declared.histories))

    def add_frame(self, frame: RetainedFrame) -> None:
        if isinstance(frame, DeclarationsFrame):
            self._declared = frame
            self._attributions.charged_after = frame.charged_after
        elif isinstance(frame, Authors):
            for run in frame.rows:
                self._attributions.add(*run)
        else:
            for revision, label in frame.rows:
                self._attributions.labels.add(revision, label)

    def add_event(self, event: Event, time_ms: int) -> None:
        """Add the next event, unless it is beyond the point to restore."""
        self._events.append((event, time_ms))

    def end_batch(self, begin: Start, revision: int, *, is_whole: bool) -> None:
        """Apply the current batch, which leads from ``begin`` to ``revision``.

        Unless ``is_whole``, the point to restore is before the batch's end. Its limits and starts
        may then be the very accident that the restore is to undo, so only erasures, new
        declarations and raised quotas are applied.
        """
        retention = self.retention
        declared = () if self._declared is None else self._declared.histories
        quotas = {} if self._declared is None else dict(self._declared.quotas)
        if not is_whole:
            for prefix, quota_bytes in self.quotas:
                quotas[prefix] = max(quota_bytes, quotas.get(prefix, 0))
        self.quotas = sorted(quotas.items())
        prefixes = {declaration.prefix for declaration, _ in declared}
        for history in retention.histories:
            if is_whole and history.declaration.prefix not in prefixes:
                retention.remove(history)
        if self._declared is None and self._events:  # It does not say what these continue.
            retention.start_changesets(revision)
        for declaration, start in declared:
            if is_whole or (start.reason in _ERASURES and start.revision <= revision):
                self._follow(declaration, start, begin)
        retention.replay(self._events, self._attributions)
        self._start_batch()

    def _follow(self, declaration: RetentionDeclaration, start: Start, begin: Start) -> None:
        retention = self.retention
        history = retention.named(declaration.prefix)
        if history is None:
            for other in retention.overlapping(prefix_range(declaration.prefix)):
                retention.remove(other)
            # A full backup from before level 12 lacks the rows up to this batch.
            start = start if start.revision >= begin.revision else begin
        retention.declare(declaration, start.revision, start.time_ms)
        history = retention.named(declaration.prefix)
        if history is not None and start.revision >= history.start.revision:
            retention.move_start(history, start)
