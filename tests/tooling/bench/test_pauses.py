"""The benchmark of a writer's waits counts the long ones, and shows what overlapped each."""

import asyncio
import os
import threading
from pathlib import Path

import pytest

from bench.pauses import probe
from bench.pauses.probe import SNAPSHOT, Span, timed_call, watch_loop
from bench.pauses.results import Run, describe_run, summarize_phase, summary_table
from bench.pauses.runner import Plan, measure_kvorum

WAITS = [Span(9, 9.5, "put"), Span(11, 11.09, "put"), Span(12, 12.25, "put")]
PHASE = summarize_phase(Span(10, 20, "steady writes"), WAITS)
ACTIVITY = {
    "node 1": [Span(1, 2, SNAPSHOT), Span(12.2, 15, SNAPSHOT), Span(11.9, 12.1, "sync")],
    "node 2": [Span(13, 14, "sync")],
}
RUN = Run("new", leader=2, elections=0, bytes_per_s=6e6, phases=[PHASE], activity=ACTIVITY)


def test_a_long_wait_is_shown_with_what_overlapped_it() -> None:
    assert list(describe_run(RUN)) == [
        "new: node 2 led first, 0 elections, 6.0 MB/s",
        "  node 1 wrote a snapshot or backup from 2.2 to 5.0 s",
        "  steady writes: 10 s, 1 of 2 waits above 100 ms, p99 250 ms, longest 250 ms",
        "    at 2.00 s: 250 ms",
        "      node 1: sync 100 ms, snapshot or backup 50 ms",
    ]


def test_the_table_has_a_figure_for_each_run() -> None:
    _, _, row = summary_table([RUN, RUN])
    assert row == "| steady writes | new | 250, 250 | 1, 1 | 250, 250 | 10, 10 |"


def test_a_slow_file_call_is_named(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(probe, "SLOW_S", -1)
    spans: list[Span] = []
    with (tmp_path / "1.snap.tmp").open("wb") as file:
        assert timed_call(spans.append, os.pwritev, file.fileno(), [b"abc"], 0) == 3
    assert [span.what for span in spans] == ["MainThread thread in pwritev(.snap.tmp)"]


async def test_a_stall_of_the_event_loop_is_recorded() -> None:
    spans = asyncio.Queue[Span]()
    watching = asyncio.create_task(watch_loop(spans.put_nowait))
    await asyncio.sleep(0)
    threading.Event().wait(0.1)
    assert (await spans.get()).took_s >= 0.09
    watching.cancel()


@pytest.mark.long
@pytest.mark.timeout(600)
def test_the_snapshots_of_real_nodes_are_recorded(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SNAPSHOT_BYTES", "1000000")
    plan = Plan(keys=1000, seconds=2, backups=1, data_dirs=[tmp_path] * 3, scratch_dir=tmp_path)
    run = measure_kvorum(plan, None)
    assert [phase.span.what for phase in run.phases] == ["steady writes", "backups"]
    for node in ("node 1", "node 2", "node 3"):
        assert SNAPSHOT in {span.what for span in run.activity[node]}
    assert list(tmp_path.iterdir()) == []
