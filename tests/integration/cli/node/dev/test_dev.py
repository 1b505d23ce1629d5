"""`kvorum dev` on fake nodes: start, leader, trouble, and a clean stop."""

import os
import signal
import sys
from collections.abc import Awaitable, Callable
from pathlib import Path

import pytest

from tests.integration.cli.node.dev.conftest import FAKE_NODE, FakeNodes, Supervised

pytestmark = pytest.mark.system

type StartDev = Callable[[], Awaitable[Supervised]]


def is_alive(pid: int) -> bool:
    try:
        os.kill(pid, 0)
    except ProcessLookupError:
        return False
    return True


@pytest.fixture
def fakes(directory: FakeNodes) -> FakeNodes:
    """Set up three fake nodes, of which only the third knows the leader."""
    for number, leader in ((1, ""), (2, ""), (3, "Node-2")):
        directory.serve(number, leader)
    return directory


async def test_leader_is_announced_and_a_signal_stops_everything(
    fakes: FakeNodes, start_dev: StartDev
) -> None:
    dev = await start_dev()
    await dev.read_until("Node-2 is the leader in term 4")
    await dev.read_until("Ctrl-C to stop all nodes")
    pids = [await fakes.pid(number) for number in (1, 2, 3)]
    assert all(is_alive(pid) for pid in pids)
    dev.process.send_signal(signal.SIGHUP)
    assert await dev.end() == 0
    assert not any(is_alive(pid) for pid in pids)
    assert dev.seen.endswith("kvorum: all nodes have stopped\n")
    assert "Traceback" not in dev.seen


async def test_dev_under_nohup_outlives_its_terminal(fakes: FakeNodes, start_dev: StartDev) -> None:
    """The command inherits an ignored SIGHUP, as under ``nohup``."""
    before = signal.signal(signal.SIGHUP, signal.SIG_IGN)
    try:
        dev = await start_dev()
    finally:
        signal.signal(signal.SIGHUP, before)
    await dev.read_until("Ctrl-C to stop all nodes")
    dev.process.send_signal(signal.SIGHUP)
    os.kill(await fakes.pid(1), signal.SIGKILL)
    await dev.read_until("2 of 3 nodes are running")
    dev.process.send_signal(signal.SIGTERM)
    assert await dev.end() == 0
    assert dev.seen.endswith("kvorum: all nodes have stopped\n")


async def test_next_steps_use_the_real_addresses(
    fakes: FakeNodes, start_dev: StartDev, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PATH", "/usr/bin:/bin")
    dev = await start_dev()
    await dev.read_until("Ctrl-C to stop all nodes")
    first, second, _ = fakes.rest_ports
    assert f"curl -X POST http://127.0.0.1:{first}/key/greeting" in dev.seen
    assert f"curl http://127.0.0.1:{second}/key/greeting" in dev.seen
    assert f"http://127.0.0.1:{first}/swagger/index.html" in dev.seen
    assert f'    export PATH="{Path(sys.executable).parent}:$PATH"' in dev.seen
    assert f"    export KVORUM_ENDPOINT=http://127.0.0.1:{first}" in dev.seen
    etcd = (await dev.read_until("export ETCDCTL_ENDPOINTS=(.*)"))[1].split(",")
    way_back = f"Restart it:        ETCD_ADDRESS={etcd[1]} {fakes.path}/run2.sh"
    assert f"kill -9 {await fakes.pid(2)}\n  {way_back}" in dev.seen
    assert f"tail -f {fakes.path}/data/*.log" in dev.seen


async def test_logs_use_the_human_format_and_the_previous_one_is_kept(
    fakes: FakeNodes, start_dev: StartDev
) -> None:
    old = fakes.path / "data" / "Node-1.log"
    old.parent.mkdir()
    old.write_text("the run before\n")
    dev = await start_dev()
    await dev.read_until("is the leader")
    assert await fakes.in_log(1, r"format (\w+)") == "human"
    assert old.with_name("Node-1.log.old").read_text() == "the run before\n"


async def test_a_killed_node_is_reported_and_the_others_keep_running(
    fakes: FakeNodes, start_dev: StartDev
) -> None:
    dev = await start_dev()
    await dev.read_until("Ctrl-C to stop all nodes")
    os.kill(await fakes.pid(3), signal.SIGKILL)
    await dev.read_until("Node-3 was killed by SIGKILL; 2 of 3 nodes are running")
    await dev.read_until("restart it with: ETCD_ADDRESS=\\S+ /.*/run3\\.sh")
    assert is_alive(await fakes.pid(1))


async def test_nodes_with_users_are_asked_by_their_sockets(
    directory: FakeNodes, start_dev: StartDev
) -> None:
    for number, port in enumerate(directory.rest_ports, 1):
        command = f"exec {sys.executable} {FAKE_NODE} {port} Node-2 data/Node-{number}/kvorum.sock"
        directory.write_script(number, command)
    dev = await start_dev()
    await dev.read_until("Node-2 is the leader in term 4")


async def test_failed_nodes_stop_dev_and_show_their_last_log_lines(
    fakes: FakeNodes, start_dev: StartDev
) -> None:
    third_is_up = "until grep -sq pid data/Node-3.log; do sleep 0.02; done"
    for number in (1, 2):
        fakes.write_script(number, f"{third_is_up}; echo 'kvorum: no space left'; exit 1")
    fakes.serve(3, "")
    dev = await start_dev()
    assert await dev.end() == 1
    for number in (1, 2):
        assert f"Node-{number} exited with code 1; " in dev.seen
        assert f"Node-{number} | kvorum: no space left" in dev.seen
    assert "; 1 of 3 nodes are running" in dev.seen
    assert dev.seen.count("2 nodes are needed for a leader; giving up") == 1
    assert not is_alive(await fakes.pid(3))


async def test_script_that_is_not_executable(fakes: FakeNodes, start_dev: StartDev) -> None:
    (fakes.path / "run2.sh").chmod(0o644)
    dev = await start_dev()
    assert await dev.end() == 1
    assert "Node-2 cannot be started: " in dev.seen
    assert "Traceback" not in dev.seen


async def test_second_signal_kills_what_does_not_stop(
    fakes: FakeNodes, start_dev: StartDev
) -> None:
    fakes.write_script(1, "trap '' TERM; echo pid $$; while :; do sleep 0.1; done")
    dev = await start_dev()
    await dev.read_until("is the leader")
    stubborn = await fakes.pid(1)
    dev.process.send_signal(signal.SIGINT)
    await dev.read_until("stopping")
    assert is_alive(stubborn)
    dev.process.send_signal(signal.SIGINT)
    assert await dev.end() == 0
    assert not is_alive(stubborn)
