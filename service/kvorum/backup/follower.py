"""A continuous backup, as three steps that :mod:`kvorum.backup.process` repeats on three threads.

A node's history can be shorter than one upload, so the steps must not wait for each other:

- ``poll`` queues the next batch of changes, and records the newest restorable point in the cluster.
- ``store`` writes the queue as segments.
- ``maintain`` checks that the target has a chain up to the last stored segment. It takes a full
  backup if not, or if one is due. Then it deletes old chains, which makes room if that failed, and
  merges old segments.

All state is in the target and the cluster, so a process can be killed at any time.
"""

from collections.abc import Callable, Iterable

from msgspec import Struct
from msgspec.structs import replace

from kvorum.backup.age import Keys
from kvorum.backup.catalog import Catalog
from kvorum.backup.choice import described
from kvorum.backup.feed import Feed, Position, touches_mark
from kvorum.backup.files import File
from kvorum.backup.location import PREFIX, Names
from kvorum.backup.ports import RESTORABLE_KEY, Clock, FollowedCluster, Log
from kvorum.backup.single import LAST_KEY, record_of
from kvorum.backup.targets import Target, VerifyingStream, store_download
from kvorum.backup.timelines import MERGED_SEGMENTS, Timeline, expired, mergeable, tips_of
from kvorum.backup.writer import IDLE_MS, Writer
from kvorum.client.errors import ClientError
from kvorum.util.logs import Throttle
from kvorum.util.reporting import ToolError
from kvorum.util.shell import in_backticks, option
from kvorum.util.sizes import size_text
from kvorum.util.text import counted

_REPEAT_WARNING_S = 60
_MERGING_MS = 300_000
"""A backlog of segments is merged for this long before the chain is checked again."""


class FollowOptions(Struct, frozen=True, kw_only=True):
    max_lag_ms: int
    full_every_ms: int
    prefix: str = PREFIX
    keep: int | None = None
    recipients: Keys = ()
    merged_segments: int = MERGED_SEGMENTS  # 0: do not merge


class _Coverage(Struct, frozen=True):
    """The finding that the changes after a gap, or after a start, have a full backup."""

    timeline: str
    gap_index: int
    abandoned_ms: int | None  # when the target's oldest other tip ended


def _named(timelines: Iterable[Timeline], name: str) -> Timeline | None:
    return next((timeline for timeline in timelines if name in timeline.ids), None)


class Follower:
    """The steps of a continuous backup. Each returns whether it succeeded, and reports failures."""

    def __init__(
        self,
        cluster: FollowedCluster,
        target: Target,
        options: FollowOptions,
        *,
        clock: Clock,
        reporter: Log,
        new_token: Callable[[], str],
    ) -> None:
        """``new_token`` returns a few random letters and digits."""
        self._cluster, self._target, self._options = cluster, target, options
        self._clock, self._reporter, self._new_token = clock, reporter, new_token
        self._catalog = Catalog(target, options.prefix, clock, reporter)
        self._template = File(options.prefix, 0, "", 0, 0, is_encrypted=bool(options.recipients))
        self._feed = Feed(
            cluster,
            self._catalog,
            self._template,
            clock=clock,
            reporter=reporter,
            new_token=new_token,
        )
        self.writer = Writer(target, self._catalog, clock, options.recipients, options.max_lag_ms)
        self.is_stopping = False
        """Set this to make ``maintain`` return after its full backup."""
        self._download: VerifyingStream | None = None
        self._coverage: _Coverage | None = None
        self._record_due_ms = 0
        self._has_record = False  # whether the cluster is known to have RESTORABLE_KEY
        self._marked_series = ""
        self._mark_due_ms: int | None = None  # when to check that the cluster has its mark
        self._warnings = Throttle(_REPEAT_WARNING_S, lambda: self._clock.monotonic_ms() / 1000)

    @property
    def is_restorable(self) -> bool:
        """Whether the changes that are being fetched are known to have a full backup."""
        position, coverage = self._feed.position, self._coverage
        if position is None or coverage is None:
            return False
        return (coverage.timeline, coverage.gap_index) == (
            position.last.timeline,
            position.gap_index,
        )

    @property
    def is_finishing_full(self) -> bool:
        """Whether a full backup is downloaded, and only needs to be made durable and verified."""
        return self._download is not None and self._download.backup is not None

    # --- Changes -----------------------------------------------------------------------------

    def start(self) -> None:
        """Fetch and queue a batch, such as the first. Raises ClientError or ToolError."""
        file, batch = self._feed.poll()
        self.writer.add(file, batch)
        if file.series != self._marked_series or touches_mark(file, batch):
            self._marked_series, self._mark_due_ms = file.series, 0
        now_ms = self._clock.monotonic_ms()
        if self._mark_due_ms is not None and now_ms >= self._mark_due_ms:
            is_marked = self._attempt("writing the timeline's key", self._feed.renew_mark)
            self._mark_due_ms = None if is_marked else now_ms + IDLE_MS

    def poll(self) -> bool:
        if self.writer.is_full or not self._attempt("reading changes", self.start):
            return False
        now_ms = self._clock.monotonic_ms()
        if self.is_restorable and now_ms >= self._record_due_ms and self.writer.stored:
            self._record_due_ms = now_ms + IDLE_MS
            self._attempt(f"writing {RESTORABLE_KEY}", self._record)
        elif not self._has_record and now_ms >= self._record_due_ms:
            self._record_due_ms = now_ms + IDLE_MS
            self._attempt(f"writing {RESTORABLE_KEY}", self._record_nothing)
        return True

    def _record_nothing(self) -> None:
        """Give the metric a value, so that its alert fires if this process never succeeds."""
        if all(key != RESTORABLE_KEY for key, _, _ in self._cluster.records()):
            self._cluster.put(RESTORABLE_KEY, {"time": 0, "revision": 0})
        self._has_record, self._record_due_ms = True, 0

    def _record(self) -> None:
        """Record the newest restorable time, which stays behind while a history is abandoned."""
        stored, coverage = self.writer.stored, self._coverage
        if stored is not None and coverage is not None and stored.timeline == coverage.timeline:
            time_ms = min(stored.time_ms, coverage.abandoned_ms or stored.time_ms)
            record: dict[str, object] = {"time": time_ms // 1000, "revision": stored.revision}
            self._cluster.put(RESTORABLE_KEY, record)

    def store(self, *, everything: bool = False) -> bool:
        while self.writer.is_due or (everything and not self.writer.is_empty):
            if not self._attempt("storing changes", self.writer.store):
                return False
        return True

    # --- Full backups ------------------------------------------------------------------------

    def maintain(self) -> bool:
        """Return False if a full backup is still needed."""
        has_chain = self._attempt("the full backup", self._ensure_chain) and self.is_restorable
        if not self.is_stopping:
            self._attempt("deleting old backups", self._remove_expired)
            if self._options.merged_segments:
                self._attempt("merging segments", self._merge)
        return has_chain

    def check(self) -> None:
        """Find out whether the changes are restorable, without a full backup if they are not."""
        self._attempt("listing the target", self._newest_full)

    def _newest_full(self) -> File | None:
        """Return the newest full backup that leads to the last stored segment, if there is one."""
        position, stored = self._position(), self.writer.stored
        if self._catalog.is_stale:
            self._catalog.refresh()
        timelines, name = self._catalog.timelines(), position.last.timeline
        own = _named(timelines, name)
        goal = max(position.gap_index, stored.index if stored and stored.timeline == name else 0)
        runs = [run for run in own.runs if run.fulls] if own else []
        if own is None or not runs or runs[-1].end.index < goal:
            if self.is_restorable:
                self._reporter.warn("a full backup or a segment is missing from the target")
            self._coverage = None
            return None
        if own.origin is not None:
            self._catalog.set_origin(name, own.origin)
            self._catalog.store_origin(name)
        others = [tip for tip in tips_of(timelines) if tip is not own]
        ends_ms = [min(tip.end.time_ms, own.first.time_ms) for tip in others]
        coverage = _Coverage(name, position.gap_index, min(ends_ms, default=None))
        if coverage != self._coverage:
            self._coverage, self._record_due_ms = coverage, 0
            for other in others:
                self._reporter.warn(
                    f"this cluster does not continue {described(other)}. {self._rescue(other)} "
                    "Restores need --chain, and the backup is reported as behind, until you "
                    f"restore that timeline or move the files *-{other.end.timeline}* elsewhere"
                )
        return runs[-1].fulls[-1]

    def _ensure_chain(self) -> None:
        full = self._newest_full()
        if full is None or abs(self._clock.unix_ms() - full.time_ms) >= self._options.full_every_ms:
            try:
                self._take_full()
            finally:
                self._download = None
            self._newest_full()

    def _take_full(self) -> None:
        before, started_ms = self._position(), self._clock.unix_ms()
        full = self._template

        def name_of(stream: VerifyingStream) -> str:
            nonlocal full
            head, now = stream.head, self._position()
            is_behind = (
                head.applied_index < before.gap_index or head.revision < before.last.revision
            )
            is_other = stream.cluster_id != before.last.cluster_id
            if is_behind or is_other or now.last.timeline != before.last.timeline:
                raise ToolError("it is not from the cluster whose changes are being stored")
            time_ms = self._clock.monotonic_ms() + now.offset_ms + 2  # on the series' clock
            full = replace(
                full,
                time_ms=time_ms,
                series=now.last.series,
                revision=head.revision,
                index=head.applied_index,
            )
            self._catalog.expect(full)
            self._download = stream
            return full.name

        self._target.check_usable(Names(self._options.prefix), needs_names=True)
        self._catalog.store_origin(before.last.timeline)
        with self._cluster.backup() as offer:
            name, content = store_download(
                offer, self._target, name_of, self._options.recipients, self._reporter
            )
        self._catalog.add(full)
        record = record_of(started_ms // 1000, name, content)
        self._attempt(f"writing {LAST_KEY}", lambda: self._cluster.put(LAST_KEY, record))
        size = f"{size_text(content.size_bytes)}, {counted(content.keys, 'key')}"
        self._reporter.event("full", f"stored {name}: {size} at revision {full.revision}", full)
        self._report_replaced()

    def _report_replaced(self) -> None:
        """Name the timelines that retention leaves to the operator, because they use space."""
        if self._options.keep is None or (own := self._own()) is None:
            return
        for other in self._catalog.timelines():
            if own.supersedes(other):
                self._reporter.warn(
                    f"--keep does not delete {described(other)}, which is from before a restore. "
                    f"{self._rescue(other)} Its files are *-{other.end.timeline}*"
                )

    def _rescue(self, other: Timeline) -> str:
        """Say how to read the writes that only another timeline has."""
        source = [*option("--from", self._target.shown("")), *option("--chain", other.label)]
        command = in_backticks("kvorum", "export", "lost.jsonl", *source, "--changes")
        return f"It may be the only copy of writes that this cluster lacks; {command} saves them."

    def _position(self) -> Position:
        assert self._feed.position is not None, "the follower has started"
        return self._feed.position

    # --- Old files ---------------------------------------------------------------------------

    def _own(self) -> Timeline | None:
        return _named(self._catalog.timelines(), self._position().last.timeline)

    def _expired(self) -> list[File]:
        keep, now_ms = self._options.keep, self._clock.unix_ms()
        if keep is None or (own := self._own()) is None:
            return []
        since_ms = now_ms - (keep - 1) * self._options.full_every_ms
        return expired(own, keep, since_ms, now_ms + IDLE_MS)

    def _remove_expired(self) -> None:
        if not self._expired():
            return
        self._catalog.refresh()  # The files that are to remain may have been lost since.
        was_restorable = self.is_restorable
        for file in self._expired():
            if was_restorable and not self.is_restorable:
                return  # A full backup is more urgent.
            self._catalog.remove(file)
            if file.is_full:
                self._reporter.event("removed", f"removing {file.name} with its changes", file)

    def _merge(self) -> None:
        own, started_ms = self._own(), self._clock.monotonic_ms()
        for group in mergeable(own, self._options.merged_segments) if own else ():
            if not self.is_restorable or self._clock.monotonic_ms() > started_ms + _MERGING_MS:
                return
            self.writer.merge(group, self._new_token())

    def _attempt(self, step: str, work: Callable[[], object]) -> bool:
        """Run a step and return whether it succeeded. Report a lasting failure once a minute."""
        try:
            work()
        except (ClientError, ToolError) as error:
            if self._warnings.allows(step):
                self._reporter.warn(f"{step} failed, and will be retried: {error}")
            return False
        if self._warnings.reset(step):
            self._reporter.warn(f"{step} works again")
        return True
