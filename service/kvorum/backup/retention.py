"""Deciding which files of a continuous backup to delete, and which segments to merge."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import takewhile

from kvorum.backup.files import File, position
from kvorum.backup.timelines import Timeline

MERGED_SEGMENTS = 240
"""The segments in a merged file: 20 minutes at the default lag, or 2 hours without writes."""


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
