"""Timelines: which files belong to one history, and how the histories in a target are related.

A *timeline* is the history of one cluster from its creation or restore. Its files are ordered by
log index, never by time. It may have gaps, so it consists of *runs* of connected files. A *chain*
is a full backup and the segments of its run after it.

The backup process leaves a *mark*, a key named after the timeline, in the cluster. Marks are
restored with the other keys and vanish with them, so they show what a cluster continues when the
stream of changes breaks:

- a mark with the cluster's own ID: the same timeline, after a gap;
- only marks with other IDs: those timelines, through a restore that a ``TimelineOrigin`` records;
- no mark: nothing. The cluster was emptied, or is another one.

A restore is an operator's decision, so it *supersedes* the timelines that ended before it. The
others are the *tips*. A target has one newest state only if it has one tip.

Format 1 recorded none of this, so the relations of its series are inferred from their names.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from itertools import takewhile

from msgspec import Struct
from msgspec.structs import replace

from kvorum.backup.files import File, Start, TimelineOrigin, origin_name, origin_owner, position
from kvorum.mvcc.changes import BatchHead

_RESTORED_REVISION_MIN = 10**9
"""Only a restore takes a cluster's revision this high between two series of format 1."""
_RECORD_SLACK_MS = 60_000
MERGED_SEGMENTS = 240
"""The segments in a merged file: 20 minutes at the default lag, or 2 hours without writes."""


@dataclass
class Run:
    """Files of a timeline without a hole between them, in the order of their positions."""

    first: File
    end: File
    fulls: list[File] = field(default_factory=list)
    segments: list[File] = field(default_factory=list)


class Timeline:
    """The files of one history. It has several ``ids`` only if they are series of format 1."""

    def __init__(self, files: Iterable[File], origin: TimelineOrigin | None = None) -> None:
        self.files = sorted(files, key=position)
        self.origin = origin
        self.first, self.end = self.files[0], self.files[-1]
        self.ids = frozenset(file.timeline for file in self.files)
        self.fulls = [file for file in self.files if file.is_full]
        self.segments = [file for file in self.files if not file.is_full]

    @property
    def label(self) -> str:
        """The name that ``--chain`` accepts."""
        return f"{self.end.prefix}-{self.end.timeline}"

    @property
    def has_format_1(self) -> bool:
        return any(file.start is Start.UNKNOWN for file in self.files)

    @property
    def ancestry(self) -> frozenset[str]:
        return self.ids.union(self.origin.ancestors if self.origin else ())

    @cached_property
    def runs(self) -> list[Run]:
        runs: list[Run] = []
        for file in sorted(self.files, key=lambda file: (file.from_index, file.is_full)):
            if not runs or file.from_index > runs[-1].end.index:
                runs.append(Run(file, file))
            run = runs[-1]
            run.end = max(run.end, file, key=position)
            (run.fulls if file.is_full else run.segments).append(file)
        for run in runs:
            run.segments.sort(key=position)
        return runs

    def is_lost_before(self, run: Run) -> bool:
        """Return whether the hole before a run is due to lost files, and not to a gap."""
        first = run.first
        if first.is_full or run is self.runs[0]:
            return False
        if any(file.follows_gap and file.from_index == first.from_index for file in run.segments):
            return False
        return first.start is not Start.UNKNOWN or any(
            file.series == first.series and file.index < first.from_index for file in self.files
        )

    def supersedes(self, other: Timeline) -> bool:
        """Return whether this timeline started with a restore after the end of ``other``."""
        if self.origin is None or other is self or other.end.prefix != self.end.prefix:
            return False
        return any(self.origin.ends.get(name, -1) >= other.end.index for name in other.ids)


def timelines_of(files: Iterable[File], origins: Mapping[str, TimelineOrigin]) -> list[Timeline]:
    """Group files into timelines. ``origins`` are keyed by their file names."""
    groups: dict[str, dict[str, list[File]]] = defaultdict(lambda: defaultdict(list))
    for file in files:
        groups[file.prefix][file.timeline].append(file)
    timelines = []
    for prefix, by_id in sorted(groups.items()):
        found = [Timeline(group) for _, group in sorted(by_id.items())]
        inferred = _inferred([series for series in found if series.has_format_1])
        for timeline in (*inferred, *(series for series in found if not series.has_format_1)):
            stored = (origins.get(origin_name(prefix, name)) for name in sorted(timeline.ids))
            if origin := next(filter(None, stored), timeline.origin):
                timeline.origin = _supplemented(origin, timeline, origins)
            timelines.append(timeline)
    return sorted(timelines, key=lambda timeline: (timeline.end.prefix, timeline.end.revision))


def _supplemented(
    origin: TimelineOrigin, timeline: Timeline, origins: Mapping[str, TimelineOrigin]
) -> TimelineOrigin:
    """Return a timeline's origin, with each end as far as any process had fetched."""
    owners = {(timeline.end.prefix, name) for name in timeline.ids}
    parts = [origin, *(stored for name, stored in origins.items() if origin_owner(name) in owners)]
    ends = {other: max(part.ends.get(other, 0) for part in parts) for other in origin.ends}
    return replace(origin, ends=ends)


def _inferred(series: Sequence[Timeline]) -> list[Timeline]:
    """Join series of format 1 into timelines, and give those of restored clusters an origin."""
    timelines: list[Timeline] = []
    for new in sorted(series, key=lambda timeline: timeline.first.time_ms):
        first = new.segments[0] if new.segments else new.first
        own = [timeline for timeline in timelines if timeline.end.cluster_id == first.cluster_id]
        if own and not any(_is_behind(first, file) for file in own[-1].files):
            timelines[timelines.index(own[-1])] = Timeline(
                (*own[-1].files, *new.files), own[-1].origin
            )
            continue
        ended = [timeline for timeline in timelines if timeline.end.time_ms <= first.time_ms]
        if ended and not own and first.revision >= _RESTORED_REVISION_MIN:
            ends = {timeline.end.timeline: timeline.end.index for timeline in ended}
            parent = max(ended, key=lambda timeline: timeline.end.revision)
            new.origin = TimelineOrigin(tuple(sorted(parent.ancestry)), 0, ends)
        timelines.append(new)
    return timelines


def _is_behind(later: File, file: File) -> bool:
    """Return whether ``later`` cannot be from the same history as a file that is dated earlier."""
    if file.time_ms >= later.time_ms:
        return False
    is_log_behind = 0 < later.log_ms < file.log_ms
    return later.index < file.index or later.revision < file.revision or is_log_behind


def tips_of(timelines: Collection[Timeline]) -> list[Timeline]:
    """Return the timelines that none of the others supersedes."""
    return [
        timeline
        for timeline in timelines
        if not any(other.supersedes(timeline) for other in timelines)
    ]


def route(segments: Iterable[File], index: int, goal: int) -> list[File]:
    """Return the fewest segments that lead from a log index to ``goal``, or as far as possible."""
    path: list[File] = []
    best: File | None = None
    for segment in sorted(segments, key=lambda file: file.from_index):
        if segment.from_index > index and best is not None:
            path.append(best)
            index, best = best.index, None
        if index >= goal or segment.from_index > index:
            return path
        if segment.index > (index if best is None else best.index):
            best = segment
    return path if best is None else [*path, best]


# --- What a cluster continues ----------------------------------------------------------------


class Mark(Struct, frozen=True):
    timeline: str
    revision: int  # at which it was created


class Marks(Struct, frozen=True):
    """The keys that backup processes have written into a cluster.

    ``records`` are the Unix time and revision in the keys that the metrics read. They are the only
    trace that a process of format 1 leaves.
    """

    timelines: Sequence[Mark] = ()  # oldest first
    records: Sequence[tuple[int, int]] = ()

    def has(self, ids: Collection[str]) -> bool:
        return any(mark.timeline in ids for mark in self.timelines)

    def completed(self, timelines: Iterable[Timeline]) -> list[Mark]:
        """Return the marks, preceded by those that the records stand for."""
        implied = [
            Mark(timeline.end.timeline, revision)
            for timeline in timelines
            if timeline.has_format_1 and not self.has(timeline.ids)
            for time_ms, revision in self.records
            if timeline.first.revision <= revision <= timeline.end.revision
            and timeline.first.time_ms - _RECORD_SLACK_MS <= time_ms <= timeline.end.time_ms
        ]
        return [*implied, *self.timelines]


def identify(
    timelines: Sequence[Timeline], marks: Marks, head: BatchHead, diverged: Collection[str]
) -> str | None:
    """Return the timeline that a cluster is on, or None if it needs a new one.

    ``head`` must have been fetched after ``timelines`` were listed. The cluster is known not to
    continue the timelines in ``diverged``.
    """
    ends = {name: timeline.end for timeline in timelines for name in timeline.ids}
    own = [
        mark.timeline
        for mark in marks.completed(timelines)
        if mark.timeline.partition(".")[0] == head.cluster_id and mark.timeline not in diverged
    ]
    for name in reversed(own):
        if name in ends and head.index >= ends[name].index and head.revision >= ends[name].revision:
            return name
    # Processes that start at the same time each leave a mark, and all use the first.
    return next((name for name in own if name not in ends), None)


def origin_of(
    timelines: Sequence[Timeline], marks: Marks, cluster_id: str
) -> TimelineOrigin | None:
    """Describe a new timeline. Return None unless it was restored from one in the target."""
    inherited = [
        mark for mark in marks.completed(timelines) if mark.timeline.partition(".")[0] != cluster_id
    ]
    ancestors = tuple(dict.fromkeys(mark.timeline for mark in inherited))
    if not any(timeline.ancestry.intersection(ancestors) for timeline in timelines):
        return None
    revision = max(
        [mark.revision for mark in inherited] + [recorded for _, recorded in marks.records]
    )
    ends = {timeline.end.timeline: timeline.end.index for timeline in timelines}
    return TimelineOrigin(ancestors, revision, ends)


# --- Files to delete or merge ----------------------------------------------------------------


def expired(timeline: Timeline, keep: int, since_ms: int, now_ms: int) -> list[File]:
    """Return the files to delete, full backups first, so that no chain is left with a hole.

    The ``keep`` newest chains remain, and as many more as it takes to reach back to ``since_ms``:
    a burst of unscheduled full backups must not displace the history.

    A process deletes only from its own timeline. It cannot know whether its cluster has replaced
    the one that it was restored from, or is a copy of it, or was restored to the wrong point.
    """
    fulls = timeline.fulls
    if not fulls:
        return []
    old = list(takewhile(lambda full: not since_ms < full.time_ms <= now_ms, fulls))
    count = max(0, min(len(fulls) - keep, len(old) - 1))
    return fulls[:count] + [file for file in timeline.segments if file.index < fulls[count].index]


def mergeable(timeline: Timeline, size: int = MERGED_SEGMENTS) -> Iterator[list[File]]:
    """Yield groups of up to ``size`` consecutive segments of one series.

    The first and last segment of a series stay, because their names give its period and the point
    to resume from. A smaller group waits for more segments, unless ``size`` others are newer.
    """
    by_series = defaultdict(list)
    for segment in timeline.segments:
        by_series[segment.series].append(segment)
    settled_index = timeline.segments[-size].index if len(timeline.segments) >= size else 0
    for segments in by_series.values():
        group: list[File] = []
        for segment in _unmerged(segments[1:-1]):
            if group and (len(group) == size or not _follows(segment, group[-1])):
                yield from [group] * (len(group) > 1)
                group = []
            group.append(segment)
        if len(group) == size or (len(group) > 1 and segments[-1].index < settled_index):
            yield group


def _unmerged(files: Sequence[File]) -> list[File]:
    """Return the segments of a series that no merged file contains, even if they still exist."""
    segments, merged = [], None
    for file in sorted(files, key=lambda file: (position(file), file.merge_token), reverse=True):
        if file.merge_token:
            merged = file
        elif merged is None or not merged.covers(file):
            segments.append(file)
    return segments[::-1]


def _follows(segment: File, previous: File) -> bool:
    is_alike = segment.is_encrypted == previous.is_encrypted
    return is_alike and segment.from_index <= previous.index and segment.time_ms >= previous.time_ms
