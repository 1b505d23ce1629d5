"""The benchmark of interfaces works with today's clients, and scores no load that does nothing."""

import asyncio
import subprocess
import sys
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from pkgutil import resolve_name

import msgspec
import pytest
from msgspec.structs import replace

from bench.__main__ import DOCUMENT, parse, planned
from bench.interfaces import loads
from bench.interfaces.applications import DATACLASS, FOLDER, MODEL, SCHEMA, running_application
from bench.interfaces.loads import Job
from bench.interfaces.steps import BUSY, BUSY_KEYS, DRIVERS, EFFORT, check_revisions, interface_plan
from bench.interfaces.worker import finish
from bench.load.checking import WrongDataError
from bench.load.dialects import Keys
from bench.report.results import SAMPLES_MIN, Row
from bench.report.tables import SUMMARY_ROWS, for_terminal, replace_figures
from bench.report.targets import ASYNCIO, CLI, PYTHON
from kvorum.client import Client
from kvorum.mvcc.folders import folder_of
from tests.support.processes.nodes import NodeProcess
from tests.tooling.bench.samples import RESULTS
from tools.ensure_programs import ROOT

STEPS = {
    f"{step.interface}-{step.feature.load}": step
    for step in interface_plan()
    if not step.feature.application
}
FEATURES = {step.feature.load: step.feature for step in interface_plan()}
GAPS = [
    Row("Python: put", "200 bytes", "per second", {"kvorum": [120.0], "aetcd": [10.0]}),
    Row("CLI: get", "200 bytes", "per second", {"kvorum": [2.0], "etcdctl": [10.0]}),
    Row("REST: revert", "50 keys", "per second", {"kvorum": [30.0], "kvorum, 5 keys": [10.0]}),
]


@pytest.fixture(scope="module")
def url(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    node = NodeProcess(tmp_path_factory.mktemp("node"))
    node.start()
    yield node.url
    node.close()


async def call_once(job: Job) -> None:
    driver = resolve_name(f"bench.interfaces.{job.driver}")(job)
    call = await getattr(loads, job.load)(driver, job)
    await call(0)
    closed = driver.client.close()
    if driver.is_async:
        await closed


@pytest.mark.parametrize("name", STEPS)
def test_each_load_passes_its_checks_with_kvorum(name: str, url: str, tmp_path: Path) -> None:
    step = STEPS[name]
    keys = Keys(f"{name}/", count=1, value_bytes=64)
    job = Job(DRIVERS[step.interface], step.feature.load, url, keys, 0, 1, 1, str(tmp_path))
    with Client(url) as client:
        before = client.put(*job.pair(0)).revision
        run = asyncio.run if step.interface == ASYNCIO else finish
        run(call_once(replace(job, revision=before)))
        assert client.put("last", 0).revision - 1 - before >= step.feature.revisions


@pytest.mark.parametrize("kind", [DATACLASS, MODEL, SCHEMA])
def test_each_application_is_listed_and_accepts_the_writes(
    kind: str, url: str, tmp_path: Path
) -> None:
    keys = Keys(f"{kind.replace(' ', '-')}/{FOLDER}", count=1, value_bytes=64)
    job = Job(DRIVERS[CLI], "instances", url, keys, 0, 1, 1, str(tmp_path))
    with Client(url) as client:
        client.put(*job.pair(0))
        with running_application(kind, url, keys, 1, tmp_path):
            finish(call_once(job))
            client.put(*job.pair(0))


@pytest.mark.parametrize("interface", [PYTHON, ASYNCIO])
def test_a_worker_reports_the_calls_that_it_has_made(interface: str, url: str) -> None:
    job = Job(DRIVERS[interface], "put", url, Keys("worker/"), 0, size=3, callers=3, scratch="")
    command = [sys.executable, "-m", "bench.interfaces.worker", msgspec.json.encode(job).decode()]
    with Client(url) as client:
        before = client.put("last", 0).revision
        printed = subprocess.check_output(command, input="0\n0.05\n", text=True, cwd=ROOT)
        created = client.put("last", 0).revision - 1 - before
    first, second = (int(line.split()[0]) for line in printed.splitlines())
    assert (first, second) == (3, created - 3)


class Idle:
    """A driver that does nothing, and returns an empty result."""

    def __getattr__(self, name: str) -> object:
        async def nothing(*_: object) -> bytes:
            return b""

        return nothing

    async def watch(self, *_: object) -> AsyncIterator[int]:
        yield 0


@pytest.mark.parametrize("load", [name for name in FEATURES if not FEATURES[name].revisions])
def test_a_read_that_returns_nothing_fails(load: str) -> None:
    job = Job("", load, "", Keys("k/", count=1, value_bytes=64), 1, 1, 1, "")
    call = finish(getattr(loads, load)(Idle(), job))
    with pytest.raises((ValueError, StopAsyncIteration)):
        finish(call(0))


def test_a_put_under_a_quota_has_one(url: str) -> None:
    job = Job(DRIVERS[PYTHON], "put_with_quota", url, Keys("limited/"), 0, 1, 1, "")
    finish(call_once(job))
    with Client(url) as client:
        assert "limited/" in [quota.prefix for quota in client.quotas.list()]


def test_writes_that_create_too_few_revisions_fail() -> None:
    with pytest.raises(WrongDataError, match="9 revisions instead of at least 10"):
        check_revisions("put", 9, 10)


def test_rows_are_selected_by_title() -> None:
    steps, effort = planned(parse(["run", "--only", "interfaces", "--rows", "^cli: (ls|lock)"]))
    assert [step.title for step in steps] == [
        "CLI: ls, 200 keys",
        "CLI: ls, 20,000 keys",
        "CLI: lock and unlock, 1 caller",
    ]
    assert effort == EFFORT
    assert effort.rounds >= SAMPLES_MIN
    with pytest.raises(ValueError, match=r"(?s)no row matches 'nothing'.*CLI: ls, 200 keys"):
        planned(parse(["run", "--only", "interfaces", "--rows", "nothing"]))


def test_the_busy_rows_write_to_64_folders() -> None:
    steps, _ = planned(parse(["run", "--only", "interfaces", "--rows", "busy folders"]))
    assert {(step.setup, step.keys(step.size)) for step in steps} == {(BUSY, BUSY_KEYS)}
    assert len({folder_of(BUSY_KEYS.name(n).encode()) for n in range(BUSY_KEYS.count)}) == 64


def test_the_worst_gap_is_printed_first() -> None:
    table = for_terminal(replace(RESULTS, rows=GAPS)).splitlines()[-3:]
    assert [line.split()[-1] for line in table] == ["0.20", "3.00", "12.00"]


def test_the_manual_takes_the_table_from_one_run() -> None:
    text = DOCUMENT.read_text(encoding="utf-8")
    table = [Row(*names, {"kvorum": [1.0] * 5, "etcd": [1.0] * 5}) for names in SUMMARY_ROWS]
    listing = Row("CLI: ls", "9 keys", "per second", {"kvorum": [14.0], "etcdctl": [10.0]})
    run = replace(RESULTS, rows=[*GAPS, listing], earlier=[replace(RESULTS, rows=table)])
    page = replace_figures(text, run)
    assert "| CLI | 2 | 1 | 0.80 | 0.20 | get, 200 bytes |" in page
    assert "| REST |" not in page, "its only row compares kvorum with itself"
    with pytest.raises(ValueError, match="one run of all rows"):
        replace_figures(text, replace(RESULTS, rows=GAPS[:1], earlier=[run, *run.earlier]))
