"""Each restart and new leader gets a mark with its node and time, whatever the time range."""

import json
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.deploy.dashboards.panels import FILES, annotations, load
from tests.deploy.rules.rule_file import promtool

SCRAPE_S = 15
FIRST_S, END_S = 1800, 5400
"""The range in which the queries are evaluated. The series begin at 0."""
EVENTS_S = (2701, 2920, 3307, 3599, 3600)
"""Times all over a step of 15 minutes, and at different distances from a scrape."""
STEPS = pytest.mark.parametrize("step_s", [60, 900], ids=["hour", "day"])

type Series = Callable[[int], int | None]
"""Returns the value at a second, or None if the scrape fails."""


class Node(NamedTuple):
    """A node's series by metric, and the second at which it must have its only mark, if any."""

    series: Mapping[str, Series]
    mark_s: int | None = None


def assert_marks(name: str, nodes: Mapping[str, Node], step_s: int, path: Path) -> None:
    values = {"__interval_ms": f"{step_s}000", "__interval": f"{step_s}s"}
    values |= {"namespace": ".*", "job": "kvorum"}
    (query,) = {mark.filled(values) for mark in annotations() if mark.panel == name}
    steps = f"({query})[{END_S - FIRST_S}s:{step_s}s]"  # Once in each step, as Grafana does it.
    tests = [promtool_test(steps, instance, node) for instance, node in nodes.items()]
    file = path / "marks.yaml"
    file.write_text(json.dumps({"tests": tests}), encoding="utf-8")
    promtool("test", "rules", file)


def promtool_test(steps: str, instance: str, node: Node) -> dict[str, object]:
    """Build a test that both the earliest and the latest mark are at the expected time."""
    label = f'instance="{instance}"'
    marks = [{"labels": f"{{{label}}}", "value": node.mark_s * 1000}] if node.mark_s else []
    return {
        "name": instance,
        "interval": f"{SCRAPE_S}s",
        "input_series": [
            {"series": f'{metric}{{job="kvorum", {label}}}', "values": scraped(series)}
            for metric, series in node.series.items()
        ],
        "promql_expr_test": [
            {"expr": f"{extreme}({steps})", "eval_time": f"{END_S}s", "exp_samples": marks}
            for extreme in ("min_over_time", "max_over_time")
        ],
    }


def scraped(series: Series) -> str:
    values = map(series, range(0, END_S + 1, SCRAPE_S))
    return " ".join("stale" if value is None else str(value) for value in values)


def changing(before: int, after: int, at_s: int, *, down_s: int = 0) -> Series:
    """Return a series that changes at ``at_s``, and is then missing for ``down_s``."""
    return lambda second: before if second < at_s else after if second >= at_s + down_s else None


def process(start: Series, mark_s: int | None = None) -> Node:
    return Node({"process_start_time_seconds": start}, mark_s)


def voter(term: Series, is_leader: Series, mark_s: int | None = None) -> Node:
    return Node({"kvorum_term": term, "kvorum_is_leader": is_leader}, mark_s)


@STEPS
def test_each_restart_is_marked(step_s: int, tmp_path: Path) -> None:
    nodes = {
        "running": process(lambda _: 0),
        "unreachable": process(changing(0, 0, 2000, down_s=2000)),
        "slow-to-start": process(changing(0, 3590, 3590, down_s=300), mark_s=3590),
    }
    for start_s in EVENTS_S:
        nodes[f"at-{start_s}"] = process(changing(0, start_s, start_s, down_s=3), start_s)
    assert_marks("Restart", nodes, step_s, tmp_path)


@STEPS
def test_each_new_leader_is_marked(step_s: int, tmp_path: Path) -> None:
    next_term = changing(1, 2, 3000)
    with_a_gap = changing(1, 1, 2400, down_s=600)
    nodes = {
        "follower": voter(next_term, lambda _: 0),
        "deposed": voter(next_term, changing(1, 0, 3000)),
        "unreachable": voter(with_a_gap, with_a_gap),
        "re-elected": voter(next_term, lambda _: 1, mark_s=3000),
        "scraped-as-candidate": voter(changing(1, 2, 2985), changing(0, 1, 3000), mark_s=3000),
        "restarted": voter(changing(1, 2, 2400, down_s=600), with_a_gap, mark_s=3000),
        "brief": voter(next_term, lambda second: int(second == 3000), mark_s=3000),
    }
    for at_s in EVENTS_S:
        next_scrape_s = at_s + -at_s % SCRAPE_S
        nodes[f"at-{at_s}"] = voter(changing(1, 2, at_s), changing(0, 1, at_s), next_scrape_s)
    assert_marks("New leader", nodes, step_s, tmp_path)


@pytest.mark.parametrize("path", FILES, ids=lambda path: path.stem)
def test_a_mark_names_its_event_and_node(path: Path) -> None:
    shown = [
        (mark["titleFormat"], mark["textFormat"], mark["useValueForTime"])
        for mark in load(path)["annotations"]["list"]
    ]
    assert shown == [("New leader", "{{instance}}", True), ("Restart", "{{instance}}", True)]
