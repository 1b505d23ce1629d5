"""Format the gate's results, and read them back."""

import re
from collections.abc import Iterable, Mapping

from tools.gate.schedule import Outcome, Result
from tools.gate.steps import COMPILE, Step

_OUTCOMES = "|".join(outcome.value for outcome in Outcome)
_ROW = re.compile(rf"^\| (\S+) +\|[^|]*\| ({_OUTCOMES}) +\|", re.MULTILINE)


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
        f"| {' | '.join(map(str.ljust, row, widths, strict=False))} |"
        for row in (header, rule, *rows)
    )


def has_passed(outcomes: Iterable[Outcome]) -> bool:
    return all(outcome is Outcome.PASSED for outcome in outcomes)


def verdict(commit: str, outcomes: Mapping[str, Outcome]) -> str:
    """Return one line that counts the outcomes, and names each step that has not passed."""
    totals = []
    for outcome in Outcome:
        names = [name for name in outcomes if outcomes[name] is outcome]
        listed = f" ({', '.join(names)})" if names and outcome is not Outcome.PASSED else ""
        totals.append(f"{len(names)} {outcome.value.lower()}{listed}")
    state = "has passed" if has_passed(outcomes.values()) else "has NOT passed"
    return f"{commit} {state} the gate: {', '.join(totals)}"


def report(commit: str, results: Mapping[Step, Result]) -> str:
    """Return the verdict, the table and the samples, as the message of a release's tag."""
    outcomes = {step.name: result.outcome for step, result in results.items()}
    parts = [verdict(commit, outcomes), table(results)]
    if samples := [f"- {step.name}: {step.sample.description}" for step in results if step.sample]:
        parts += ["These steps cover only a fixed sample:", "\n".join(samples)]
    return "\n\n".join(parts) + "\n"


def parse_outcomes(text: str) -> dict[str, Outcome]:
    """Return the outcome of each step in a report's table."""
    return {name: Outcome(outcome) for name, outcome in _ROW.findall(text)}
