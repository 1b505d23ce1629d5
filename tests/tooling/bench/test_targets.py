"""Benchmark targets: their verdicts, and that the full plan measures each one."""

from msgspec.structs import replace

from bench.failover import Failover
from bench.go_client import GoClient, Kubernetes
from bench.million import Million, Restart
from bench.plan import QUICK, chosen, full_plan, quick_plan
from bench.python_client import PythonClient
from bench.results import Row
from bench.secured import Secured
from bench.targets import (
    BEFORE,
    DURING,
    GO_LOADS,
    KUBERNETES,
    KUBERNETES_MEASURES,
    MILLION,
    PAUSE,
    RESIDENT,
    SERVING,
    SERVING_AT,
    SNAPSHOT,
    SNAPSHOT_AT,
    TARGETS,
    judge,
)
from bench.throughput import Throughput
from bench.watching import Watching
from tests.tooling.bench.samples import RESULTS


def verdicts(*rows: Row) -> dict[str, bool | None]:
    found = judge(replace(RESULTS, rows=list(rows)))
    return {verdict.target.title: verdict.is_met for verdict in found}


def test_every_target_is_measured_by_a_step_of_the_full_plan() -> None:
    measured: set[tuple[str, str]] = set()
    for step in full_plan():
        match step:
            case Throughput() | GoClient() | PythonClient() | Secured():
                measured.add((step.load, step.at))
            case Failover():
                measured.add((PAUSE, step.at))
            case Watching():
                measured.add((step.load, step.at))
            case Kubernetes():
                measured |= {(step.load, at) for at, _ in KUBERNETES_MEASURES}
            case Restart():
                measured |= {(RESIDENT, MILLION), (SERVING, SERVING_AT)}
            case Million():
                measured |= {(SNAPSHOT, SNAPSHOT_AT), ("put", f"64 connections, {MILLION}")}
            case _:
                raise AssertionError(step)
    assert {(target.load, target.at) for target in TARGETS} <= measured


def test_unmeasured_targets_have_no_verdict() -> None:
    assert set(verdicts().values()) == {None}


def test_more_is_better_for_rates_and_less_for_latencies() -> None:
    good = Row(GO_LOADS["put"], "64 clients", "per second", {"kvorum": [30.0], "etcd": [10.0]})
    slow = Row(KUBERNETES, "write", "p99 ms", {"kvorum": [1.1], "etcd": [1.0]})
    found = verdicts(good, slow)
    assert found["Go client: put, 64 clients: rate"] is True
    assert found[f"{KUBERNETES}, write: p99 ms"] is False


def test_the_worst_trial_counts_where_the_worst_is_bounded() -> None:
    trials = [0.5] * 19 + [1.6]
    row = Row(PAUSE, "kill -9 of the leader, 3 nodes", "s", {"kvorum": trials})
    found = verdicts(row)
    assert found["no writes after kill -9 of the leader, median"] is True
    assert found["no writes after kill -9 of the leader, worst"] is False


def test_kvorum_is_compared_with_itself() -> None:
    values = {BEFORE: [100.0, 100.0], DURING: [79.0, 79.0]}
    found = verdicts(Row(SNAPSHOT, SNAPSHOT_AT, "per second", values))
    assert found["put during a snapshot of 1 M keys against before: rate"] is False


def test_the_quick_form_takes_less_than_two_minutes() -> None:
    steps = quick_plan()
    start_s = sum(scene.start_s for scene in {step.scene for step in steps})
    assert start_s + sum(step.takes_s(QUICK) for step in steps) < 120


def test_a_choice_keeps_the_order_and_names_what_there_is() -> None:
    steps = chosen(full_plan(), ["get", "put"])
    assert [step.group for step in steps] == ["put"] * 4 + ["get"] * 4
    assert chosen(steps, []) == steps
