"""Continuing the retained histories of a full backup through the change feed (format level 12).

The feed has every event, and the frames of :mod:`.retained_frames`. The replay builds the rows from
them as a node does.
"""

from collections.abc import Iterable

from kvorum.mvcc.history.attribution import Attributions
from kvorum.mvcc.history.prefix_history import PrefixHistory
from kvorum.mvcc.history.retained_frames import Authors, DeclarationsFrame, RetainedFrame
from kvorum.mvcc.history.retention import Retention
from kvorum.mvcc.types import Event, RetentionDeclaration, Start, StartReason, prefix_range

_ERASURES = (StartReason.FORGET, StartReason.DECLARED)


class RetainedReplay:
    """Continues the histories of a full backup through batches, without changing the originals.

    For each batch, call :meth:`add_frame` and :meth:`add_event`, and then :meth:`end_batch`.
    """

    def __init__(self, histories: Iterable[PrefixHistory]) -> None:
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
        may then be the very accident that the restore is to undo, so only erasures and new
        declarations are applied.
        """
        retention = self.retention
        declared = () if self._declared is None else self._declared.histories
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
