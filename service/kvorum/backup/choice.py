"""Choosing the files for a restore, or rejecting a request that they cannot satisfy exactly.

Timelines and log indexes decide. The clock only translates a time into an index: every file's name
is a *reading* of the backup machine's clock at some index. A time is restored only if the readings
on both sides of it agree. A series whose clock was wrong, as the series before and after it show,
is *misdated* and gives no readings.
"""

from collections import defaultdict
from collections.abc import Collection, Sequence
from itertools import pairwise

from msgspec import Struct

from kvorum.backup.files import File, Start, position, time_text
from kvorum.backup.timelines import Run, Timeline, tips_of
from kvorum.util.reporting import InvalidOption, ToolError

TOLERANCE_MS = 1000
"""Clocks and the bounds of a time may differ by this much before a time counts as uncertain."""


class Request(Struct, frozen=True):
    """A point to restore: a revision, a Unix time, or else the newest state.

    ``chain`` is a timeline's label, or the start of the names of the full backups to use.
    """

    revision: int | None = None
    time_ms: int | None = None
    chain: str = ""

    def __str__(self) -> str:
        if self.revision is not None:
            return f"revision {self.revision}"
        return "the newest state" if self.time_ms is None else time_text(self.time_ms)


class Plan(Struct, frozen=True):
    """Load the first intact file in ``fulls``, and replay ``segments`` up to the index ``goal``."""

    timeline: Timeline
    fulls: Sequence[File]
    segments: Sequence[File]
    goal: int
    misdated: Collection[str] = ()  # series to replay without regard to their times


class OutOfRange(ToolError):
    """No chain has the requested point. ``is_later`` is set if all of them end before it."""

    def __init__(self, request: Request, *, is_later: bool = False) -> None:
        super().__init__(f"{request} cannot be restored")
        self.is_later = is_later


def selected(timelines: Sequence[Timeline], chain: str) -> list[Timeline]:
    """Return the timelines that ``--chain`` leaves."""
    return [
        timeline
        for timeline in timelines
        if any(_matches(timeline, file, chain) for file in timeline.files)
    ]


def _matches(timeline: Timeline, file: File, chain: str) -> bool:
    return not chain or chain == timeline.label or file.name.startswith(chain)


def choose(timelines: Sequence[Timeline], request: Request) -> Plan:
    """Plan a restore. Raises ToolError if no state, or more than one, fits the request."""
    timelines = selected(timelines, request.chain)
    revision, time_ms = request.revision, request.time_ms
    if revision is not None:
        found = [
            timeline
            for timeline in timelines
            if timeline.first.revision <= revision <= timeline.end.revision
        ]
        is_later = all(timeline.end.revision < revision for timeline in timelines)
    elif time_ms is not None:
        spans = [[file.time_ms for file in readings_of(timeline)] for timeline in timelines]
        found = [
            timeline
            for timeline, times in zip(timelines, spans, strict=True)
            if min(times) <= time_ms <= max(times)
        ]
        is_later = all(max(times) < time_ms for times in spans)
    else:
        found, is_later = tips_of(timelines), False
    if not found:
        raise OutOfRange(request, is_later=is_later)
    if len(found) > 1:
        raise InvalidOption(
            f"{request} is ambiguous, because the target has the timelines of several clusters; "
            "choose one with --chain",
            hint="\n  ".join(f"--chain {described(timeline)}" for timeline in found),
        )
    if revision is not None:
        return _to_revision(found[0], request, revision)
    if time_ms is not None:
        return _to_time(found[0], request, time_ms)
    return _to_end(found[0], request)


def described(timeline: Timeline) -> str:
    first, end = timeline.first, timeline.end
    return (
        f"{timeline.label} (revisions {first.revision} to {end.revision}, "
        f"{time_text(first.time_ms)} to {time_text(end.time_ms)})"
    )


def _fulls(timeline: Timeline, run: Run, request: Request) -> list[File]:
    """Return the full backups of a run that the request allows, newest first."""
    return [full for full in reversed(run.fulls) if _matches(timeline, full, request.chain)]


def _to_end(timeline: Timeline, request: Request) -> Plan:
    runs = timeline.runs
    usable = [at for at, run in enumerate(runs) if _fulls(timeline, run, request)]
    if not usable:
        raise ToolError(f"{timeline.label} has no full backup")
    run, following = runs[usable[-1]], runs[usable[-1] + 1 :]
    fulls = _fulls(timeline, run, request)
    # --chain may name a full backup from before a gap, and then means the state at that gap.
    is_chosen = not _matches(timeline, timeline.end, request.chain)
    if following and (not is_chosen or timeline.is_lost_before(following[0])):
        raise ToolError(
            f"the newest changes cannot be restored: a segment or full backup before "
            f"{following[0].first.name} is missing",
            hint=f"To restore the state of {time_text(run.end.time_ms)}, pass --chain "
            f"{fulls[0].name} --until-revision {run.end.revision}.",
        )
    return Plan(timeline, fulls, run.segments, run.end.index)


def _to_revision(timeline: Timeline, request: Request, revision: int) -> Plan:
    for run in reversed(timeline.runs):
        fulls = [full for full in _fulls(timeline, run, request) if full.revision <= revision]
        if fulls and revision <= run.end.revision:
            # Users may change between this revision and the next.
            goal = next(
                (segment for segment in run.segments if segment.revision > revision), run.end
            )
            return Plan(timeline, fulls, run.segments, goal.index)
    raise OutOfRange(request)


# --- Times -----------------------------------------------------------------------------------


def misdated_series(timeline: Timeline) -> set[str]:
    """Return the series that are dated outside the period that their two neighbours leave."""
    by_series = defaultdict(list)
    for segment in timeline.segments:
        by_series[segment.series].append(segment)
    spans = sorted(
        ((files[0], files[-1]) for files in by_series.values()),
        key=lambda span: (span[0].index, span[1].index, span[0].time_ms),
    )
    misdated, before = set(), spans[0][1] if spans else timeline.first
    for (first, last), (after, _) in pairwise(spans[1:]):
        is_between = before.index <= first.index and last.index <= after.index
        is_ahead = first.time_ms > after.time_ms + TOLERANCE_MS
        is_behind = last.time_ms < before.time_ms - TOLERANCE_MS
        if is_between and before.time_ms <= after.time_ms and (is_ahead or is_behind):
            misdated.add(first.series)
        else:
            before = last
    return misdated


def readings_of(timeline: Timeline) -> list[File]:
    """Return the files whose times can be trusted. There is at least one."""
    misdated = misdated_series(timeline)
    return [file for file in timeline.files if file.series not in misdated]


def _to_time(timeline: Timeline, request: Request, time_ms: int) -> Plan:
    misdated, readings = misdated_series(timeline), readings_of(timeline)
    earlier = [file for file in readings if file.time_ms <= time_ms]
    # A full backup is dated after its snapshot was taken, so it may lack earlier writes.
    later = [file for file in readings if file.time_ms >= time_ms and not file.is_full]
    if not later:
        raise OutOfRange(request)
    low, high = earlier[-1], later[0]
    segments = [
        file for file in timeline.segments if file.series not in misdated or file.index <= low.index
    ]
    if doubts := _doubts(timeline, earlier, later, time_ms):
        revisions = [file.revision for file in (low, high, *doubts)]
        raise uncertain(request, "the backup machine's clock stepped", revisions)
    for run in timeline.runs:
        fulls = [
            full
            for full in _fulls(timeline, run, request)
            if full.index <= high.index
            and (full.index <= low.index if full.series in misdated else full.time_ms <= time_ms)
        ]
        if fulls and high.index <= run.end.index:
            return Plan(timeline, fulls, segments, high.index, misdated)
    raise OutOfRange(request)


def _doubts(
    timeline: Timeline, earlier: Sequence[File], later: Sequence[File], time_ms: int
) -> list[File]:
    """Return files which show that the clock skipped a time, or passed it more than once."""
    low, high = earlier[-1], later[0]
    surely_earlier = [file for file in earlier if file.time_ms < time_ms - TOLERANCE_MS]
    surely_later = [file for file in later if file.time_ms > time_ms + TOLERANCE_MS]
    overtaken = [file for file in surely_later[:1] if file.index < low.index]
    overtaking = [file for file in surely_earlier[-1:] if file.index > high.index]
    if overtaken or overtaking:
        return overtaken + overtaking
    if high.start is not Start.UNKNOWN and any(file.series == high.series for file in earlier):
        return []  # One process watched a steady clock pass this time.
    if high.start is Start.CLOCK_STEP:
        return [high]
    trusted = {file.series for file in (*earlier, *later)}
    return [
        *(file for file in later if file.time_ms < high.time_ms - TOLERANCE_MS),
        *(
            file
            for file in timeline.segments
            if file.series not in trusted and low.index < file.index <= high.index
        ),
    ]


def uncertain(request: Request, reason: str, revisions: Collection[int]) -> ToolError:
    return ToolError(
        f"the state at {request} is uncertain, because {reason}. It was between revisions "
        f"{min(revisions)} and {max(revisions)}",
        hint="Choose a revision with --until-revision.",
    )


# --- What a target can restore ---------------------------------------------------------------


class Range(Struct, rename="camel"):
    """A period in which every revision can be restored."""

    from_time: str
    to_time: str
    from_revision: int
    to_revision: int
    cluster_id: str
    full_backups: list[str]
    timeline: str
    restored_from: str | None


def ranges_of(timelines: Sequence[Timeline]) -> list[Range]:
    ranges = []
    for timeline in timelines:
        misdated, origin = misdated_series(timeline), timeline.origin
        for run in (run for run in timeline.runs if run.fulls):
            first, end = run.fulls[0], run.end
            files = [file for file in (*run.fulls, *run.segments) if file.index >= first.index]
            dated = [file for file in files if file.series not in misdated] or files
            ranges.append(
                Range(
                    time_text(dated[0].time_ms),
                    time_text(max(dated, key=position).time_ms),
                    first.revision,
                    end.revision,
                    end.cluster_id,
                    [full.name for full in run.fulls],
                    timeline.label,
                    f"{end.prefix}-{origin.ancestors[-1]}" if origin else None,
                )
            )
    return ranges


def missing_files(timelines: Sequence[Timeline]) -> list[str]:
    """Describe the holes that lost files have left after a full backup."""
    return [
        f"a segment is missing between {before.end.name} and {run.first.name}"
        for timeline in timelines
        for before, run in pairwise(timeline.runs)
        if timeline.fulls
        and timeline.fulls[0].index <= before.end.index
        and timeline.is_lost_before(run)
    ]
