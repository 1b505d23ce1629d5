"""Format the gate's results."""

from collections import Counter
from collections.abc import Mapping

from tools.gate.schedule import Outcome, Result
from tools.gate.steps import COMPILE, Step


def duration(seconds: float | None) -> str:
    if seconds is None:
        return ""
    return f"{seconds:.0f} s" if seconds < 120 else f"{seconds / 60:.0f} min"


def table(results: Mapping[Step, Result]) -> str:
    """Return a Markdown table that is aligned for a terminal."""
    header = ("step", "build", "result", "time", "detail")
    rows = [
        (
            step.name,
            "" if step == COMPILE else step.build.value,
            result.outcome.value,
            duration(result.duration_s),
            result.detail,
        )
        for step, result in results.items()
    ]
    widths = [max(map(len, column)) for column in zip(header, *rows, strict=True)]
    rule = tuple("-" * width for width in widths)
    return "\n".join(
        f"| {' | '.join(map(str.ljust, row, widths))} |" for row in (header, rule, *rows)
    )


def totals(results: Mapping[Step, Result]) -> str:
    counts = Counter(result.outcome for result in results.values())
    return ", ".join(f"{counts[outcome]} {outcome.value.lower()}" for outcome in Outcome)
