"""Deciding which files of a continuous backup to delete, and which segments to merge."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import takewhile

from kvorum.backup.files import File
from kvorum.backup.timelines import Timeline

MERGED_SEGMENTS = 240
"""The segments in a merged file: 20 minutes at the default lag, or 2 hours without writes."""


def expired(
    timelines: Sequence[Timeline], own: Timeline, keep: int, since_ms: int, now_ms: int
) -> list[File]:
    """Return the files to delete, full backups first, so that no chain is left with a hole.

    Only ``own``, which must be restorable to its end, and the timelines that it supersedes lose
    files. Their ``keep`` newest chains remain, and as many more as it takes to reach back to
    ``since_ms``: a burst of unscheduled full backups must not displace the history. The last chain
    of a timeline that nothing continues always remains.
    """
    pool = [*(one for one in timelines if own.supersedes(one)), own]
    fulls = [full for timeline in pool for full in timeline.fulls]
    old = takewhile(lambda full: not since_ms < full.time_ms <= now_ms, fulls)
    gone = set(fulls[: max(0, min(len(fulls) - keep, len(list(old)) - 1))])
    segments = []
    for timeline in pool:
        is_continued = any(other.continues(timeline) for other in timelines)
        if not is_continued:
            gone.difference_update(timeline.fulls[-1:])
        if kept := [full for full in timeline.fulls if full not in gone]:
            segments += [one for one in timeline.segments if one.index < kept[0].index]
        elif is_continued:
            segments += timeline.segments
    return [full for full in fulls if full in gone] + segments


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
        for segment in segments[1:-1]:
            if segment.merge_token:
                continue
            if group and (len(group) == size or not _follows(segment, group[-1])):
                yield from [group] * (len(group) > 1)
                group = []
            group.append(segment)
        if len(group) == size or (len(group) > 1 and segments[-1].index < settled_index):
            yield group


def _follows(segment: File, previous: File) -> bool:
    is_alike = segment.is_encrypted == previous.is_encrypted
    return is_alike and segment.from_index <= previous.index and segment.time_ms >= previous.time_ms
