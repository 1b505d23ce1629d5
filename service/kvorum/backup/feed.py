"""Fetching a cluster's changes, and deciding which timeline and series they belong to.

The feed continues after the last stored segment if the cluster still has that history. Otherwise
the marks in the cluster decide whether this is a gap, a restore or a new history
(:mod:`kvorum.backup.timelines`). A step of the wall clock starts a new series, so that the times
within one series are comparable.
"""

from collections.abc import Callable, Sequence

from msgspec import Struct
from msgspec.structs import replace

from kvorum.backup.catalog import Catalog
from kvorum.backup.choice import TOLERANCE_MS
from kvorum.backup.files import File, Start, TimelineOrigin, series_name, time_text
from kvorum.backup.ports import MARKS, Clock, FollowedCluster, Log, read_marks
from kvorum.backup.timelines import Timeline, identify, origin_of
from kvorum.client.errors import ClientError, Compacted, FutureRevision
from kvorum.mvcc.changes import (
    BatchHead,
    Frame,
    Received,
    declarations_frame,
    decode_frame,
    encode_frame,
)
from kvorum.util.reporting import ToolError

_UNINTERRUPTED_MS = 1000
"""No cluster is replaced by another one between two polls that are this close."""
_DISTINCT_LOG_MS = 600_000
"""Two clusters that are younger may reach a revision at the same log time by chance."""


def touches_mark(file: File, batch: bytes) -> bool:
    """Return whether a batch may write or delete the mark of a file's timeline."""
    return (MARKS + file.timeline).encode() in batch


class Position(Struct, frozen=True):
    """Where the feed is. A chain must reach ``gap_index`` for the later changes to be of use."""

    last: File  # describes a segment that has only the last batch
    gap_index: int
    offset_ms: int  # the series' clock minus the monotonic clock


class _Fetched(Struct, frozen=True):
    head: BatchHead
    frames: memoryview
    offset_ms: int
    asked_ms: int  # Unix time
    arrived_ms: int


class _Broken(Exception):
    """The cluster cannot continue after a segment. ``has_diverged`` if it never had that state."""

    def __init__(self, *, has_diverged: bool) -> None:
        super().__init__()
        self.has_diverged = has_diverged


class Feed:
    """Fetches batches of changes. Only one thread may poll, but any may read ``position``."""

    def __init__(
        self,
        cluster: FollowedCluster,
        catalog: Catalog,
        template: File,
        *,
        clock: Clock,
        reporter: Log,
        new_token: Callable[[], str],
    ) -> None:
        self.position: Position | None = None
        self._cluster, self._catalog, self._template = cluster, catalog, template
        self._clock, self._reporter, self._new_token = clock, reporter, new_token
        self._users_index: int | None = None
        self._users: Frame | None = None
        self._declarations = b""

    def poll(self) -> tuple[File, bytes]:
        """Return the next batch, which is empty if nothing has changed, and its description.

        Raises ClientError or ToolError, after which the feed is where it was.
        """
        position = self.position
        if position is None:
            return self._resume(self._catalog.recent(), set()) or self._start_over(set())
        last = position.last
        try:
            fetched = self._fetch_after(last, self._users_index, position.offset_ms)
        except _Broken as broken:
            file, batch = self._start_over({last.timeline} if broken.has_diverged else set())
            if file.timeline != last.timeline:  # Another process may have recorded an earlier end.
                supplement = TimelineOrigin((), 0, {last.timeline: last.index})
                self._catalog.set_origin(file.timeline, supplement, self._new_token())
            return file, batch
        if abs(step_ms := fetched.offset_ms - position.offset_ms) <= TOLERANCE_MS:
            fetched = replace(fetched, asked_ms=max(fetched.asked_ms, last.time_ms))
            return self._advance(last, fetched, position.gap_index)
        self._reporter.warn(
            f"this machine's clock stepped by {step_ms / 1000:+.1f} s after revision "
            f"{last.revision}. Times that it skipped or repeated may need --until-revision"
        )
        last = replace(self._in_new_series(last, Start.CLOCK_STEP), time_ms=fetched.asked_ms)
        return self._advance(last, fetched, position.gap_index)

    def renew_mark(self) -> None:
        """Write the timeline's mark if the cluster lacks it. Call this right after a poll."""
        assert self.position is not None, "a poll has succeeded"
        last = self.position.last
        if not read_marks(self._cluster).has({last.timeline}):
            self._cluster.put(MARKS + last.timeline, {"revision": last.revision})

    def _fetch(self, after: int | None, users_index: int | None) -> _Fetched:
        started_ms = self._clock.monotonic_ms()
        asked_ms = self._clock.unix_ms()
        head, frames = self._cluster.changes(after, users_index)
        arrived_ms = asked_ms + self._clock.monotonic_ms() - started_ms + 2  # rounded up
        return _Fetched(head, frames, asked_ms - started_ms, asked_ms, arrived_ms)

    def _fetch_after(self, last: File, users_index: int | None, offset_ms: int | None) -> _Fetched:
        """Fetch the batch that continues ``last``. Raises _Broken if there is none."""
        try:
            fetched = self._fetch(last.revision, users_index)
        except (Compacted, FutureRevision) as error:
            raise _Broken(has_diverged=isinstance(error, FutureRevision)) from error
        head = fetched.head
        # A cluster that is created again with the same members has the same ID, but other times.
        is_comparable = bool(head.after_ms and last.log_ms)
        is_other = is_comparable and head.after_ms != last.log_ms
        if is_other or head.cluster_id != last.cluster_id or head.index < last.index:
            raise _Broken(has_diverged=True)
        is_uninterrupted = offset_ms is not None and (
            self._clock.monotonic_ms() + offset_ms - last.time_ms <= _UNINTERRUPTED_MS
        )
        is_proven = is_comparable and last.log_ms >= _DISTINCT_LOG_MS
        if is_uninterrupted or is_proven or last.start is Start.UNKNOWN:
            return fetched
        is_unmarked = not read_marks(self._cluster).has({last.timeline})
        if is_unmarked and not touches_mark(last, bytes(fetched.frames)):
            raise _Broken(has_diverged=False)
        return fetched

    def _resume(
        self, timelines: Sequence[Timeline], diverged: set[str]
    ) -> tuple[File, bytes] | None:
        """Continue the timeline that the cluster is on. Add those it is not on to ``diverged``."""
        for timeline in reversed(timelines):
            if not timeline.segments or timeline.ids & diverged:
                continue
            last = timeline.segments[-1]
            try:
                fetched = self._fetch_after(last, None, None)
            except _Broken as broken:
                diverged.update(timeline.ids if broken.has_diverged else ())
                continue
            self._reporter.event("resuming", f"resuming after revision {last.revision}", last)
            last = self._in_new_series(last, Start.RESTART)
            self._users = self._users_index = None
            last = replace(last, time_ms=min(last.time_ms, fetched.asked_ms))
            return self._advance(last, fetched, last.index)
        return None

    def _start_over(self, diverged: set[str]) -> tuple[File, bytes]:
        """List everything, as another process may be further. Resume, or else start a series."""
        self._catalog.refresh()
        if batch := self._resume(self._catalog.timelines(), diverged):
            return batch
        timelines = self._catalog.timelines(*([self.position.last] if self.position else ()))
        head = self._fetch(None, None).head
        timeline = self._claim(timelines, head, diverged)
        known = next((stored for stored in timelines if timeline in stored.ids), None)
        origin = None if known else origin_of(timelines, read_marks(self._cluster), head.cluster_id)
        fetched = self._fetch(None, None)
        now = fetched.head
        if now.cluster_id != head.cluster_id or now.index < head.index:
            raise ToolError("the cluster was replaced while the backup started")
        if known is not None:
            self._reporter.warn(
                f"cannot continue after revision {known.end.revision}: the history is compacted. "
                f"Nothing between {time_text(known.end.time_ms)} and the next full backup can be "
                "restored"
            )
        elif origin is not None:
            self._catalog.set_origin(timeline, origin)
            self._reporter.warn(
                f"the cluster was restored from the timeline {origin.ancestors[-1]}, and starts "
                f"the timeline {timeline}"
            )
        elif timelines:
            self._reporter.warn(
                "the cluster is a different one: it continues none of the timelines in the "
                f"target, and starts the timeline {timeline}"
            )
        self._users = self._users_index = None
        start = File("", fetched.asked_ms, timeline, now.revision, now.index)
        return self._advance(self._in_new_series(start, Start.GAP), fetched, now.index)

    def _claim(self, timelines: Sequence[Timeline], head: BatchHead, diverged: set[str]) -> str:
        """Return the cluster's timeline. If it has none, create one and leave its mark."""
        if found := identify(timelines, read_marks(self._cluster), head, diverged):
            return found
        new = f"{head.cluster_id}.{self._new_token()}"
        try:
            self._cluster.put(MARKS + new, {"revision": head.revision})
        except ClientError as error:  # A store that is full needs its backup all the more.
            self._reporter.warn(f"writing {MARKS}{new} failed, and will be retried: {error}")
        return identify(timelines, read_marks(self._cluster), head, diverged) or new

    def _in_new_series(self, last: File, start: Start) -> File:
        series = series_name(last.timeline, start, last.index, self._new_token())
        return replace(last, series=series)

    def _advance(self, last: File, fetched: _Fetched, gap_index: int) -> tuple[File, bytes]:
        head, rest = fetched.head, fetched.frames
        users_frame = b""
        if head.users_index != self._users_index:
            users, events = decode_frame(rest)
            if users != self._users:  # Logins move the index, but are not backed up.
                users_frame = bytes(rest[: len(rest) - len(events)])
            self._users, self._users_index, rest = users, head.users_index, events
        is_new = head.revision > last.revision
        file = replace(
            self._template,
            time_ms=fetched.asked_ms,
            series=last.series,
            revision=head.revision,
            index=head.index,
            after_index=last.index,
            log_ms=head.revision_ms if is_new else last.log_ms or head.revision_ms,
            has_users=bool(users_frame),
        )
        self.position = Position(file, gap_index, fetched.offset_ms)
        former, self._declarations = self._declarations, declarations_frame(rest)
        if not (is_new or users_frame or self._declarations != former):
            return file, b""
        received = encode_frame(Received(last.time_ms, fetched.arrived_ms))
        return file, b"".join((received, encode_frame(head), users_frame, rest))
