"""The result of a run, and its text. This module does no I/O."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence

from msgspec import Struct

from bench.pauses.probe import SNAPSHOT, Span

TARGET_S = 0.1
_EXPLAINED_MAX = 20


class Phase(Struct, frozen=True):
    """The writer's puts during one part of the load. ``long_waits`` are those above the target."""

    span: Span
    puts: int
    p99_s: float
    longest_s: float
    long_waits: Sequence[Span]


class Run(Struct, frozen=True):
    """One run on a new cluster. ``activity`` has the slow work of each probed process."""

    system: str
    leader: int
    elections: int
    bytes_per_s: float
    phases: Sequence[Phase]
    activity: Mapping[str, Sequence[Span]]


def summarize_phase(span: Span, waits: Sequence[Span]) -> Phase:
    """Summarize the waits that overlap ``span``. There must be one."""
    within = [wait for wait in waits if _overlap_s(wait, span) > 0]
    took_s = sorted(wait.took_s for wait in within)
    long_waits = [wait for wait in within if wait.took_s > TARGET_S]
    return Phase(span, len(within), took_s[len(within) * 99 // 100], took_s[-1], long_waits)


def describe_run(run: Run) -> Iterator[str]:
    """Yield the lines for a run: its snapshots, and its longest waits with their circumstances."""
    start_s = run.phases[0].span.start_s
    yield (
        f"{run.system}: node {run.leader} led first, {run.elections} elections, "
        f"{run.bytes_per_s / 1e6:.1f} MB/s"
    )
    for process, spans in run.activity.items():
        times = [
            f"{span.start_s - start_s:.1f} to {span.end_s - start_s:.1f} s"
            for span in spans
            if span.what == SNAPSHOT and span.end_s > start_s
        ]
        if times:
            yield f"  {process} wrote a {SNAPSHOT} from {', '.join(times)}"
    for phase in run.phases:
        yield (
            f"  {phase.span.what}: {phase.span.took_s:.0f} s, {len(phase.long_waits)} of "
            f"{phase.puts} waits above {_ms(TARGET_S)}, p99 {_ms(phase.p99_s)}, "
            f"longest {_ms(phase.longest_s)}"
        )
        longest = sorted(phase.long_waits, key=lambda wait: -wait.took_s)[:_EXPLAINED_MAX]
        for wait in sorted(longest, key=lambda wait: wait.start_s):
            yield f"    at {wait.start_s - start_s:.2f} s: {_ms(wait.took_s)}"
            for process, spans in run.activity.items():
                if during := _activity_during(wait, spans):
                    yield f"      {process}: {during}"


def _activity_during(wait: Span, spans: Sequence[Span]) -> str:
    """List what overlapped a wait and for how long, the longest first."""
    totals_s = defaultdict[str, float](float)
    for span in spans:
        if (overlap_s := _overlap_s(wait, span)) > 0:
            totals_s[span.what] += overlap_s
    ranked = sorted(totals_s, key=totals_s.__getitem__, reverse=True)
    return ", ".join(f"{what} {_ms(totals_s[what])}" for what in ranked)


def summary_table(runs: Sequence[Run]) -> Iterator[str]:
    """Yield a Markdown table with a row for each system and phase, and a figure for each run."""
    rows = defaultdict[tuple[str, str], list[Phase]](list)
    for run in runs:
        for phase in run.phases:
            rows[phase.span.what, run.system].append(phase)
    yield f"| load | system | longest wait, ms | waits above {_ms(TARGET_S)} | p99, ms | took, s |"
    yield "|---|---|--:|--:|--:|--:|"
    for (load, system), phases in sorted(rows.items()):
        columns = (
            [phase.longest_s * 1000 for phase in phases],
            [len(phase.long_waits) for phase in phases],
            [phase.p99_s * 1000 for phase in phases],
            [phase.span.took_s for phase in phases],
        )
        cells = (", ".join(f"{figure:.0f}" for figure in column) for column in columns)
        yield f"| {load} | {system} | {' | '.join(cells)} |"


def _overlap_s(first: Span, second: Span) -> float:
    return min(first.end_s, second.end_s) - max(first.start_s, second.start_s)


def _ms(seconds: float) -> str:
    return f"{seconds * 1000:.0f} ms"
