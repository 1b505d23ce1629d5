"""Format results as tables for the terminal, the manual and the full report."""

from collections.abc import Callable, Iterator, Sequence
from itertools import starmap
from statistics import median

from bench.clusters.systems import ETCD, KVORUM
from bench.load.dialects import LOADS
from bench.report.results import SAMPLES_MIN, Results, Row, ratio
from bench.report.targets import (
    BEFORE,
    DURING,
    FULL_STORE,
    FULL_STORE_RATIOS,
    INTERFACES,
    KUBERNETES,
    KUBERNETES_MEASURES,
    ONE_K,
    PAUSE,
    PLAIN,
    Verdict,
    go_rows,
    handover_rows,
    judge,
)

type Line = tuple[str, ...]
RATES: Line = (
    "load",
    "kvorum per s",
    "etcd per s",
    "ratio",
    "p50 ms",
    "p99 ms",
    "CPU µs",
)
OTHERS: Line = ("what", "measure", "kvorum", "etcd", "ratio")
HEADLINES: Line = ("summary", "result", "lowest–highest")
SUMMARY: Line = ("load", "unit", "kvorum", "etcd", "kvorum / etcd")
SUMMARY_ROWS = (
    *((load, at, "per second") for load, at, _ in go_rows()),
    *((load, at, "µs") for load, at in handover_rows()),
    *((KUBERNETES, at, measure) for at, measure in KUBERNETES_MEASURES),
    *((FULL_STORE, row.at(), measure) for row, measure, _ in FULL_STORE_RATIOS),
    (PAUSE, "kill -9 of the leader, 3 nodes", "s"),
)
"""The load, variant and measure of each row that the manual shows."""
_UNITS = {"µs": "CPU µs per handover"}
GAPS: Line = ("load", "kvorum per s", "compared with", "its rate", "ratio")
OVERVIEW: Line = ("interface", "loads", "faster in", "median ratio", "lowest", "in the load")
AIMED: Line = ("target", "wanted", "found", "spread", "")
LEGEND = (
    "Values are medians, with the lowest and highest round in brackets. Latencies and the "
    "CPU time of all nodes per request are given as kvorum / etcd."
)
BEGIN, END = "<!-- figures: begin -->", "<!-- figures: end -->"
GAPS_BEGIN, GAPS_END = "<!-- interfaces: begin -->", "<!-- interfaces: end -->"
_WORDS = {True: "met", False: "MISSED", None: "not measured"}


def spread(values: Sequence[float]) -> str:
    """Format the median and, if the values differ, their range: ``8,120 (7,900–8,300)``."""
    shown = number(median(values))
    low, high = number(min(values)), number(max(values))
    return shown if low == high else f"{shown} ({low}–{high})"


def number(value: float) -> str:
    """Format a value with at least three significant digits."""
    if value >= 100:
        return f"{value:,.0f}"
    return f"{value:.1f}" if value >= 10 else f"{value:.3g}"


def rates(results: Results) -> Iterator[Line]:
    """Yield a line for each closed-loop workload, and one for each additional contender."""
    for row in results.rows:
        if not _is_rate(row):
            continue
        others = [name for name in row.values if name not in {KVORUM, ETCD}]
        ours, theirs = row.values[KVORUM], row.values[ETCD]
        latencies = (_pair(results, row, measure) for measure in ("p50 ms", "p99 ms", "µs"))
        yield (name_of(row), spread(ours), spread(theirs), _ratio(ours, theirs), *latencies)
        for name in others:
            found = row.values[name]
            is_ours = name in {ONE_K, PLAIN}
            of_kvorum, of_others = (spread(found), "") if is_ours else ("", spread(found))
            yield (f"… {name}", of_kvorum, of_others, _ratio(ours, found), "", "", "")


def others(results: Results) -> Iterator[Line]:
    """Yield a line for each measurement that the table of rates does not show."""
    shown = {name_of(row) for row in results.rows if _is_rate(row)}
    for row in results.rows:
        if name_of(row) in shown or _is_interface(row):
            continue
        ours, theirs = row.values.get(KVORUM, ()), row.values.get(ETCD, ())
        told = [
            f"{name}: {spread(row.values[name])}" for name in (BEFORE, DURING) if name in row.values
        ]
        yield (
            name_of(row),
            {"per second": "per s"}.get(row.measure, row.measure),
            ", ".join(told) or (spread(ours) if ours else ""),
            spread(theirs) if theirs else "",
            _ratio(ours, theirs) or _ratio(row.values.get(DURING, ()), row.values.get(BEFORE, ())),
        )


def gaps(results: Results) -> list[Line]:
    """Return a line for each row of the interfaces, with the lowest ratio to its peer first."""
    lines = []
    for row in filter(_is_interface, results.rows):
        [peer] = row.values.keys() - {KVORUM}
        ours, theirs = row.values[KVORUM], row.values[peer]
        medians = number(median(ours)), number(median(theirs))
        lines.append((name_of(row), medians[0], peer, medians[1], _ratio(ours, theirs)))
    return sorted(lines, key=lambda line: float(line[-1].split()[0]))


def overview(results: Results) -> Iterator[Line]:
    """Yield a line for each interface, which sums up its comparisons with etcd."""
    for interface in INTERFACES:
        ratios = [
            (float(shown.split()[0]), name.removeprefix(f"{interface}: "))
            for name, _, peer, _, shown in gaps(results)
            if name.startswith(f"{interface}: ") and not peer.startswith(KVORUM)
        ]
        if ratios:
            values = [value for value, _ in ratios]
            faster = sum(value > 1 for value in values)
            lowest, slowest = min(ratios)
            figures = f"{median(values):.2f}", f"{lowest:.2f}"
            yield (interface, str(len(values)), str(faster), *figures, slowest)


def _is_interface(row: Row) -> bool:
    return row.load.partition(": ")[0] in INTERFACES


def _is_rate(row: Row) -> bool:
    """Return whether the row is a throughput measured for both kvorum and etcd."""
    return row.measure == "per second" and {KVORUM, ETCD} <= row.values.keys()


def name_of(row: Row) -> str:
    """Return a row's label: the title of its workload and its variant."""
    load = LOADS.get(row.load)
    return f"{load.title if load else row.load}, {row.at}"


def _pair(results: Results, rate: Row, measure: str) -> str:
    """Format the medians of kvorum and etcd side by side: ``1.9 / 4.2``."""
    row = results.row(rate.load, rate.at, measure)
    if row is None:
        return ""
    return " / ".join(number(median(row.values[name])) for name in (KVORUM, ETCD))


def _ratio(ours: Sequence[float], theirs: Sequence[float]) -> str:
    found = ratio(ours, theirs)
    if found is None:
        return ""
    shown = f"{found.median:.2f}"
    return shown if found.low == found.high else f"{shown} ({found.low:.2f}–{found.high:.2f})"


def aimed(verdicts: Sequence[Verdict]) -> Iterator[Line]:
    for verdict in verdicts:
        target, value, of_rounds = verdict.target, verdict.value, verdict.spread
        yield (
            target.title,
            target.bound(),
            "" if value is None else target.shown(value),
            f"{of_rounds.low:.2f}–{of_rounds.high:.2f}" if of_rounds else "",
            _WORDS[verdict.is_met],
        )


def headlines(verdicts: Sequence[Verdict]) -> Iterator[Line]:
    """Yield the result of each target that the run measured."""
    for title, _, value, of_rounds, _ in aimed(verdicts):
        if value:
            yield title, value, of_rounds


def columns(head: Line, lines: Sequence[Line]) -> str:
    widths = [max(len(line[at]) for line in (head, *lines)) for at in range(len(head))]
    return "\n".join(
        "  ".join(cell.ljust(width) for cell, width in zip(line, widths, strict=True)).rstrip()
        for line in (head, tuple("-" * width for width in widths), *lines)
    )


def markdown(head: Line, lines: Sequence[Line]) -> str:
    rule = tuple("---" for _ in head)
    return "\n".join(f"| {' | '.join(line)} |" for line in (head, rule, *lines))


def for_terminal(results: Results) -> str:
    verdicts = judge(results)
    known = [verdict for verdict in verdicts if verdict.is_met is not None]
    parts = [describe(results), *_tables(results, columns)]
    if known:
        parts.append(columns(AIMED, list(aimed(known))))
    if len(known) < len(verdicts) and not gaps(results):
        parts.append(f"{len(verdicts) - len(known)} of {len(verdicts)} targets were not measured.")
    parts += [f"FAILED: {failure}" for failure in results.failures]
    return "\n\n".join(parts)


def summary(results: Results) -> Iterator[Line]:
    """Yield the ``SUMMARY_ROWS``. Raises ``ValueError`` if one has too few samples."""
    for load, at, measure in SUMMARY_ROWS:
        row = results.row(load, at, measure)
        ours, theirs = (row.values.get(name, ()) if row else () for name in (KVORUM, ETCD))
        if row is None or min(len(ours), len(theirs)) < SAMPLES_MIN:
            raise ValueError(
                f"the manual's table needs {SAMPLES_MIN} samples of both systems for every row, "
                f"from one run (`make bench TABLE=1`), but they are missing for: {load}, {at}"
            )
        medians = number(median(ours)), number(median(theirs))
        yield (name_of(row), _UNITS.get(measure, measure), *medians, _ratio(ours, theirs))


def for_document(results: Results) -> str:
    """Return the generated part of docs/internals/performance.md, including its markers.

    It shows the newest run that measured any of its rows.
    """
    runs = (run for run in (results, *results.earlier) if any(starmap(run.row, SUMMARY_ROWS)))
    run = next(runs, results)
    return "\n\n".join([BEGIN, describe(run), markdown(SUMMARY, list(summary(run))), END])


def for_report(results: Results) -> str:
    """Return a Markdown page with all tables of a run, and of the earlier runs that it keeps."""
    parts = [
        "# kvorum and etcd: full results",
        (
            "Generated by `python -m bench report FILE --write`. "
            "See the [method](../../docs/internals/performance.md#method)."
        ),
        "![Rates, ratios and pauses](shown.svg)",
        LEGEND,
    ]
    for run in (results, *results.earlier):
        parts += [f"## Commit {run.commit}, {run.began}", describe(run)]
        if lines := list(headlines(judge(run))):
            parts.append(markdown(HEADLINES, lines))
        parts += _tables(run, markdown)
    return "\n\n".join(parts) + "\n"


def _tables(results: Results, write: Callable[[Line, Sequence[Line]], str]) -> Iterator[str]:
    tables = (RATES, list(rates(results))), (OTHERS, list(others(results))), (GAPS, gaps(results))
    for head, lines in tables:
        if lines:
            yield write(head, lines)


def describe(results: Results) -> str:
    """Describe the date, commit, versions and machine of a run."""
    machine = results.machine
    form = "the quick form (`QUICK=1`), " if results.is_quick else ""
    if results.scale != 1:
        form += f"large stores at {results.scale:.0%} of their size, "
    versions = ", ".join(f"{name} {version}" for name, version in results.versions.items())
    return (
        f"{results.began}, {form}commit {results.commit}: {results.rounds} rounds of "
        f"{results.seconds:g} s. {versions}; Python {machine.python}. "
        f"{machine.processor}, {machine.cores} cores, {machine.memory_gib:.0f} GiB, "
        f"{machine.system}."
    )


def replace_figures(document: str, results: Results) -> str:
    """Replace the results between the document's markers. Raises ``ValueError`` without them."""
    document = _replace(document, BEGIN, END, for_document(results))
    runs = [run for run in (results, *results.earlier) if gaps(run)]
    if len(runs) > 1:
        raise ValueError("the manual's table of interfaces needs one run of all rows, without ROWS")
    for run in runs:
        parts = GAPS_BEGIN, describe(run), markdown(OVERVIEW, list(overview(run))), GAPS_END
        document = _replace(document, GAPS_BEGIN, GAPS_END, "\n\n".join(parts))
    return document


def _replace(document: str, begin: str, end: str, text: str) -> str:
    before, has_begin, rest = document.partition(begin)
    _, has_end, after = rest.partition(end)
    if not has_begin or not has_end:
        raise ValueError(f"the document has no {begin} and {end}")
    return f"{before}{text}{after}"
