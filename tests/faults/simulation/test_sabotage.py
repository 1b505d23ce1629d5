"""The simulator detects a node that breaks a guarantee, and names the guarantee.

``tests/faults/mutants`` has many more injected bugs. These tests show that each kind of check
works.
"""

import pickle
import re
from asyncio import Future
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from kvorum.mvcc import state_machine
from kvorum.mvcc.requests.outcomes import Outcomes
from kvorum.node.auth.permissions import UserPermissions
from kvorum.node.kv.reads import ReadService
from kvorum.node.types import KeyQuery, ReadResult
from kvorum.raft.state import State
from tests.simulator import simulate
from tests.simulator.memory_fs import MemoryFile
from tests.simulator.sim_clients import ClientOptions
from tests.simulator.sim_cluster import ClusterOptions
from tests.simulator.sim_faults import FaultOptions
from tests.simulator.simulation import Failed, Focus, run_seed

SEEDS = range(3, 18)  # The first two are slow.
SECONDS = 30.0


def answers_at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    """Send votes and acknowledgements without waiting for the disk."""
    monkeypatch.setattr(State, "send_after_sync", State.send)


def disk_lies(monkeypatch: pytest.MonkeyPatch) -> None:
    """Make durable writes skip the sync."""

    def write(file: MemoryFile, buffers: list[bytes], offset: int) -> None:
        file.write(buffers, offset)

    monkeypatch.setattr(MemoryFile, "write_durably", write)


def reads_locally(monkeypatch: pytest.MonkeyPatch) -> None:
    """Patch reads to use local state without confirming leadership."""

    def get(service: ReadService, request_id: str, key: bytes) -> Future[ReadResult]:
        future: Future[ReadResult] = Future()
        future.set_result(service._get(KeyQuery(request_id, key), None))
        return future

    monkeypatch.setattr(ReadService, "get", get)


def forgets_requests(monkeypatch: pytest.MonkeyPatch) -> None:
    """Disable deduplication, so that a retried request is executed again."""

    def add(outcomes: Outcomes, *_: object) -> None:
        outcomes.forgotten_index = 0

    monkeypatch.setattr(Outcomes, "add", add)


def believes_old_rights(monkeypatch: pytest.MonkeyPatch) -> None:
    """Apply authorized writes even if their permission was revoked in the meantime."""
    monkeypatch.setattr(state_machine, "_is_outdated", lambda _batch, _users: False)


@pytest.mark.parametrize(
    ("sabotage", "verdict"),
    [
        (answers_at_once, "durable before"),
        (disk_lies, "survives a crash|CorruptLog|UnreadableLog"),
        (reads_locally, "not linearizable|revision"),
        (forgets_requests, "executed|log says|outcome"),
        pytest.param(
            believes_old_rights,
            "not in the log|log says|without permission",
            marks=pytest.mark.long,
        ),
    ],
)
def test_each_sabotage_is_detected(
    sabotage: Callable[[pytest.MonkeyPatch], None], verdict: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A bug can break several guarantees, and the seed decides which check fails first."""
    sabotage(monkeypatch)
    assert any(re.search(verdict, violation) for violation in violations())


def violations() -> Iterator[str]:
    """Yield the first violation of each seed that has one."""
    for seed in SEEDS:
        try:
            run_seed(seed, seconds=SECONDS, focus=Focus(workloads=()))
        except Failed as failure:
            yield str(failure)


def hunt(**focus: Any) -> None:
    for seed in SEEDS:
        run_seed(seed, seconds=SECONDS, focus=Focus(workloads=(), **focus))


def test_a_read_without_permission_is_detected(monkeypatch: pytest.MonkeyPatch) -> None:
    """This needs no faults, only many reads while their user is banned."""
    monkeypatch.setattr(UserPermissions, "check_key", lambda _permissions, _key: None)
    cluster = ClusterOptions(nodes=1, clients=ClientOptions(clients=0, coordinators=0, guests=6))
    with pytest.raises(Failed, match="guest was banned"):
        hunt(faults=FaultOptions(kinds=()), configure=lambda _: cluster)


def test_a_failure_travels_between_processes() -> None:
    failure = pickle.loads(pickle.dumps(Failed(7, "what broke")))
    assert str(failure) == "seed 7: what broke"


def test_the_command_line_reports_a_failed_seed(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    answers_at_once(monkeypatch)
    assert simulate.main(["--seed=1", "--seconds=20"]) == 1
    assert capsys.readouterr().out.splitlines()[-1].startswith("seed 1: InvariantBroken: ")


def test_the_command_line_reports_totals(capsys: pytest.CaptureFixture[str]) -> None:
    assert simulate.main(["--first=3", "--seeds=2", "--seconds=5", "--jobs=1"]) == 0
    first, *_, last = capsys.readouterr().out.splitlines()
    assert first == "seeds from 3 on"
    assert last.startswith("2 seeds, 0.0 virtual hours, ")
