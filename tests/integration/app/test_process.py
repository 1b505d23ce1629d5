"""A node as a process: crash recovery, start-up errors and shutdown."""

import json
import os
import re
import resource
import signal
import socket
from pathlib import Path

import httpx
import pytest

from tests.support.cli.command_line import CommandLine
from tests.support.net.dead_endpoint import dead_endpoint
from tests.support.processes.nodes import (
    PYTHON,
    SERVE,
    SLOW,
    NodeProcess,
    ProcessCluster,
    kill_together,
)
from tests.support.processes.ports import free_port
from tests.support.wait import eventually


def test_a_single_node_keeps_what_it_acknowledged_through_kill_9(node: NodeProcess) -> None:
    node.start()
    for number in range(20):
        assert node.put(f"k{number}", number).status_code == 200
    term = node.request("GET", "/cluster/info").json()["info"]["currentTerm"]
    node.stop(signal.SIGKILL)
    node.start()
    for number in range(20):
        assert node.request("GET", f"/key/k{number}").json()["value"] == number
    assert node.request("GET", "/cluster/info").json()["info"]["currentTerm"] > term


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_a_signal_stops_a_node_despite_an_idle_client(
    node: NodeProcess, number: signal.Signals
) -> None:
    node.command = SERVE
    node.start()
    with httpx.Client() as idle:  # a kept-alive connection must not delay the end
        idle.get(f"http://{node.environ['REST_ADDRESS']}/livez")
        assert node.stop(number) == 0
    assert "Traceback" not in node.log


def test_a_segmentation_fault_logs_the_stacks(node: NodeProcess) -> None:
    node.start()
    resource.prlimit(node.process.pid, resource.RLIMIT_CORE, (0, 0))
    assert node.stop(signal.SIGSEGV) == -signal.SIGSEGV
    assert "in run_serve" in node.log.partition("Fatal Python error: Segmentation fault")[2]


def test_sighup_does_not_stop_a_node(node: NodeProcess) -> None:
    """A logrotate rule may send SIGHUP at any time, including during start-up."""
    node.command = SERVE
    node.launch()
    status = Path(f"/proc/{node.process.pid}/status")
    eventually("SIGHUP is caught", lambda: _catches(status.read_text(), signal.SIGHUP))
    node.process.send_signal(signal.SIGHUP)
    eventually("clients are served", lambda: "started" in node.log and _is_alive(node))
    node.process.send_signal(signal.SIGHUP)
    assert _is_alive(node)
    assert node.stop() == 0


SIGHUP_AT_IMPORT = """
import runpy, signal, sys

def send(event, arguments):
    if event == "import" and arguments[0] in ("argparse", "asyncio", "grpc"):
        signal.raise_signal(signal.SIGHUP)

sys.addaudithook(send)
runpy.run_module("kvorum.cli.main", run_name="__main__")
"""


def test_sighup_is_caught_before_the_slow_imports(node: NodeProcess) -> None:
    node.command = (PYTHON, "-c", SIGHUP_AT_IMPORT, "serve")
    node.start()


def test_systemd_is_notified_without_a_quorum(node: NodeProcess) -> None:
    name = f"kvorum-test-{os.getpid()}"
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.bind(f"\0{name}")
        systemd.settimeout(60)
        node.launch(NOTIFY_SOCKET=f"@{name}", OTHER_NODES=f"localhost:{free_port()}")
        ready, status = systemd.recv(4096).decode().split("\n")
        assert ready == "READY=1"
        assert status.startswith("STATUS=not ready: ")
        assert node.request("GET", "/readyz").status_code == 503
        assert node.stop() == 0


def test_a_node_ends_with_the_terminal_that_it_was_started_in(node: NodeProcess) -> None:
    terminal, node.terminal = os.openpty()
    node.launch()
    os.close(node.terminal)
    eventually("clients are served", lambda: "started" in node.log and _is_alive(node))
    os.close(terminal)
    assert node.exit_code() == 0


def test_a_node_under_nohup_outlives_its_terminal(node: NodeProcess) -> None:
    """The node inherits an ignored SIGHUP, as under ``nohup``."""
    before = signal.signal(signal.SIGHUP, signal.SIG_IGN)
    try:
        terminal, node.terminal = os.openpty()
        node.launch()
    finally:
        signal.signal(signal.SIGHUP, before)
    os.close(node.terminal)
    eventually("clients are served", lambda: "started" in node.log and _is_alive(node))
    os.close(terminal)
    node.process.send_signal(signal.SIGHUP)
    assert _is_alive(node)
    assert node.stop() == 0


def _catches(status: str, number: signal.Signals) -> bool:
    """Return whether ``status``, the text of /proc/PID/status, shows a handler for the signal."""
    (caught,) = [line.split()[1] for line in status.splitlines() if line.startswith("SigCgt")]
    return bool(int(caught, 16) >> (number - 1) & 1)


def _is_alive(node: NodeProcess) -> bool:
    try:
        return node.request("GET", "/livez").status_code == 200
    except httpx.ConnectError:
        return False


def test_a_drained_node_serves_and_ends_its_connections(node: NodeProcess) -> None:
    """Clients that have not noticed the drain are still served, and then reconnect."""
    node.start()
    url = f"http://{node.environ['REST_ADDRESS']}"
    drain = f"/cluster/members/{node.environ['SELF_ID']}/drain"
    with httpx.Client(base_url=url) as client:
        assert "connection" not in client.get("/key/x").headers
        client.post(drain, json={"seconds": 600}).raise_for_status()
        assert client.get("/readyz").status_code == 503
        for path in ("/key/x?consistency=stale", "/key/x", "/cluster/info"):
            put = client.put("/key/x", json={"value": 1})
            assert put.status_code in (200, 201)
            assert put.headers["connection"] == "close"
            got = client.get(path)
            assert (got.status_code, got.headers["connection"]) == (200, "close")
        client.post(drain, json={"seconds": 0}).raise_for_status()
        assert client.get("/readyz").status_code == 200
        assert "connection" not in client.get("/key/x").headers


def test_a_state_mismatch_keeps_a_node_from_serving_after_a_restart(node: NodeProcess) -> None:
    node.start()
    node.put("k", 1)
    node.stop()
    mark = Path(node.environ["DATA_DIR"], "mismatch.json")
    mark.write_text(json.dumps({"member_id": node.environ["SELF_ADDRESS"], "index": 3}))
    node.launch()
    eventually("it listens", lambda: _listens(node))
    ready = node.request("GET", "/readyz")
    assert ready.status_code == 503
    assert "its state at index 3 differs from the majority's" in ready.text
    assert node.request("GET", "/key/k?consistency=stale").status_code == 503
    node.stop()
    mark.unlink()
    node.start()
    assert node.request("GET", "/key/k").json()["value"] == 1


def test_a_signal_stops_a_node_whose_clients_wait_for_a_majority(node: NodeProcess) -> None:
    """A request that waits for a leader gets a response, and no traceback is logged."""
    node.launch(OTHER_NODES=f"localhost:{free_port()},localhost:{free_port()}", **SLOW)
    eventually("it listens", lambda: _listens(node))
    with socket.create_connection(_rest_address(node)) as client:
        client.sendall(b"GET /key/k HTTP/1.1\r\nhost: localhost\r\n\r\n")
        assert node.stop() == 0
    assert "Traceback" not in node.log


def test_a_node_without_a_leader_ends_idle_connections(node: NodeProcess) -> None:
    """Otherwise clients behind a load balancer would stay on this node."""
    node.launch(OTHER_NODES=f"localhost:{free_port()},localhost:{free_port()}")
    eventually("it listens", lambda: _listens(node))
    with socket.create_connection(_rest_address(node), timeout=30) as client:
        client.sendall(b"GET /livez HTTP/1.1\r\nhost: localhost\r\n\r\n")
        response = b""
        while piece := client.recv(1 << 16):
            response += piece
    assert response.startswith(b"HTTP/1.1 200 ")
    assert b"connection: close" not in response


def _rest_address(node: NodeProcess) -> tuple[str, int]:
    host, port = node.environ["REST_ADDRESS"].split(":")
    return host, int(port)


def _listens(node: NodeProcess) -> bool:
    try:
        return node.request("GET", "/livez").status_code == 200
    except httpx.TransportError:
        return False


@pytest.mark.parametrize("variable", ["REST_ADDRESS", "SELF_ADDRESS"])
def test_a_port_in_use_is_named_with_its_variable(node: NodeProcess, variable: str) -> None:
    with socket.create_server(("localhost", 0)) as taken:
        address = f"localhost:{taken.getsockname()[1]}"
        output = node.refuses_to_start(**{variable: address})
    assert variable in output
    assert address in output
    assert "in use" in output


def test_a_second_process_on_one_data_directory_is_rejected(
    node: NodeProcess, tmp_path: Path
) -> None:
    node.start()
    (tmp_path / "second").mkdir()
    second = NodeProcess(tmp_path / "second")
    output = second.refuses_to_start(DATA_DIR=node.environ["DATA_DIR"])
    assert f"in use by process {node.process.pid}" in output
    assert node.put("still", "works").status_code == 200


def test_another_id_on_the_same_data_is_rejected(node: NodeProcess) -> None:
    node.start()
    node.stop()
    output = node.refuses_to_start(SELF_ID="Node-2")
    assert "'Node-1'" in output
    assert "'Node-2'" in output


def test_the_members_are_those_of_the_log_whatever_other_nodes_says(node: NodeProcess) -> None:
    node.start()
    node.put("k", 1)
    node.stop()
    with dead_endpoint() as one, dead_endpoint() as two:
        strangers = ",".join(endpoint.removeprefix("http://") for endpoint in (one, two))
        node.start(OTHER_NODES=strangers)
    assert node.request("GET", "/key/k").json()["value"] == 1
    [member] = node.request("GET", "/cluster/members").json()["members"]
    assert member["address"] == node.environ["SELF_ADDRESS"]
    assert "OTHER_NODES" in node.log


def test_changing_other_nodes_after_the_first_start_logs_a_warning(node: NodeProcess) -> None:
    """The data directory keeps the members of the first start."""
    wrong, right = (f"localhost:{free_port()}" for _ in range(2))
    for other in (wrong, right):
        node.launch(OTHER_NODES=other)
        eventually("it listens", lambda: _listens(node))
        assert ("empty DATA_DIR" in node.log) is (other == right)
        assert node.stop() == 0
    assert wrong in node.log


def test_another_address_is_rejected(node: NodeProcess) -> None:
    node.start()
    node.stop()
    output = node.refuses_to_start(SELF_ADDRESS="localhost:1", LISTEN_ADDRESS="localhost:1")
    assert "SELF_ADDRESS is localhost:1" in output
    assert "set it back" in output


def test_the_advice_for_changed_addresses_needs_no_quorum(tmp_path: Path) -> None:
    backup, command_line = str(tmp_path / "moved.snapshot"), CommandLine("")
    with ProcessCluster(tmp_path) as cluster:
        cluster.start_all()
        source = cluster.leader()
        assert source.put("kept", 1).status_code == 200
        kill_together(cluster.nodes)
        addresses = [f"localhost:{free_port()}" for _ in cluster.nodes]
        for node, address in zip(cluster.nodes, addresses, strict=True):
            others = ",".join(other for other in addresses if other != address)
            node.environ |= {"SELF_ADDRESS": address, "OTHER_NODES": others}

        advice = re.findall(r"`kvorum (snapshot [^`]*)`", source.refuses_to_start())
        names = {"FILE": backup, "DATA_DIR": source.environ["DATA_DIR"]}
        status, save, restore = ([names.get(word, word) for word in one.split()] for one in advice)
        output, code = command_line.shown(*status)
        assert code == 0
        assert {"term", "index"} <= set(output.split())
        assert command_line.shown(*save)[1] == 0
        restore_id: list[str] = []
        for node in cluster.nodes:
            settings = tmp_path / "node.env"
            used = ("SELF_ID", "SELF_ADDRESS", "OTHER_NODES", "DATA_DIR")
            settings.write_text("".join(f"{name}={node.environ[name]}\n" for name in used))
            output, code = command_line.shown(*restore, *restore_id, "--env-file", str(settings))
            assert code == 0, output
            restore_id = restore_id or re.findall(r"--restore-id \S+", output)[0].split()

        for node in cluster.nodes:
            node.launch()
        cluster.await_ready((1, 2, 3))
        assert cluster.leader().request("GET", "/key/kept").json()["value"] == 1


def test_a_damaged_log_is_named_and_left_alone(node: NodeProcess) -> None:
    node.start()
    for number in range(5):
        node.put("k", number)
    node.stop(signal.SIGKILL)
    damaged = bytearray(node.wal.read_bytes())
    at = damaged.find(b"localhost")
    damaged[at] ^= 1
    node.wal.write_bytes(damaged)
    output = node.refuses_to_start()
    assert str(node.wal) in output
    assert "byte" in output
    assert node.wal.read_bytes() == damaged


def test_a_torn_tail_is_cut_with_a_warning(node: NodeProcess) -> None:
    """The second half of the last record is missing, as after a power cut during a write."""
    node.start()
    node.put("kept", "x" * 3000)
    node.put("torn", "y" * 3000)
    node.stop(signal.SIGKILL)
    content = bytearray(node.wal.read_bytes())
    end = len(content.rstrip(b"\0"))
    torn_from = (end - 1500) // 512 * 512
    content[torn_from:] = bytes(len(content) - torn_from)
    node.wal.write_bytes(content)
    node.start()
    assert '"level":"warning"' in node.log
    assert node.request("GET", "/key/kept").status_code == 200
    assert node.request("GET", "/key/torn").status_code == 404


@pytest.mark.provokes("cannot write the log.*File too large")
def test_a_log_that_cannot_be_written_ends_the_process(node: NodeProcess) -> None:
    """EFBIG stands in for a full disk. Writes that are not durable are not acknowledged."""
    node.start(WAL_SEGMENT_BYTES=str(64 << 10))
    for number in range(3):
        assert node.put(f"before{number}", number).status_code == 200
    resource.prlimit(node.process.pid, resource.RLIMIT_FSIZE, (60_000, 60_000))
    acknowledged = _acknowledged_until_it_fails(node)
    assert 0 < len(acknowledged) < 10
    assert node.exit_code() == 1
    (stopped,) = (line for line in node.log.splitlines() if '"level":"critical"' in line)
    assert "cannot write the log" in json.loads(stopped)["message"], "not only in a traceback"
    node.start()
    for number in acknowledged:
        assert node.request("GET", f"/key/k{number}").status_code == 200


def _acknowledged_until_it_fails(node: NodeProcess) -> list[int]:
    acknowledged = []
    for number in range(100):
        try:
            response = node.put(f"k{number}", "x" * 10_000)
        except httpx.TransportError:
            break
        if response.status_code != 200:
            assert response.status_code in (503, 504), response.text
            break
        acknowledged.append(number)
    return acknowledged


def test_metrics_report_the_state_of_the_node(node: NodeProcess) -> None:
    node.start()
    node.put("k", 1)
    shown = node.request("GET", "/metrics").text
    for line in (
        "kvorum_is_leader 1.0",
        "kvorum_has_leader 1.0",
        "kvorum_keys 1.0",
        'kvorum_http_requests_total{method="PUT",route="/key/{key}",status="200"} 1.0',
        "kvorum_leader_changes_total 1.0",
    ):
        assert line in shown
    assert "kvorum_wal_fsync_duration_seconds_bucket" in shown


def test_a_new_cluster_waits_for_all_nodes_and_names_the_missing_one(tmp_path: Path) -> None:
    with ProcessCluster(tmp_path, 3) as cluster:
        for node in cluster.nodes:
            del node.environ["WAIT_FOR_ALL_NODES"]
        cluster[1].launch()
        cluster[2].launch()
        reason = f"waiting for {cluster[3].environ['SELF_ADDRESS']}"

        def status() -> str:
            return CommandLine(cluster[1].url)("status", "--once", code=None).out

        eventually("the status names the third node", lambda: f"{reason}\n" in status())
        assert "one more failure" not in status()
        assert reason in cluster[1].readiness()
        assert "WAIT_FOR_ALL_NODES=false" in cluster[1].log
        cluster[3].start()
