"""``LocalCluster``, used as an application's tests would use it."""

import os
import resource
import signal
import subprocess
import sys
from pathlib import Path
from textwrap import dedent

import pytest

from kvorum.client import Client
from kvorum.client.errors import Compacted, PermissionDenied
from kvorum.testing.cluster import LocalCluster
from tests.support.wait import eventually

WITHOUT_LINUX = """
import os, socket, time
for module, names in {
    os: "posix_fallocate posix_fadvise fdatasync O_PATH O_DIRECT RWF_DSYNC eventfd "
    "pidfd_open pipe2 sched_getaffinity sched_setaffinity",
    socket: "TCP_KEEPIDLE TCP_USER_TIMEOUT TCP_QUICKACK TCP_CORK SO_PEERCRED",
    time: "CLOCK_BOOTTIME",
}.items():
    for name in names.split():
        vars(module).pop(name, None)
os.process_cpu_count = os.cpu_count
"""


@pytest.fixture(scope="module")
def node():
    with LocalCluster() as cluster:
        yield cluster


def test_reset_removes_keys_leases_locks_and_history(node: LocalCluster) -> None:
    with Client(node.endpoints) as client:
        first = client.put("key", 1).revision
        client.put("key", 2, lease=client.leases.grant(60).id)
        client.put("_hidden/key", b"\xff")
        lock = client.lock("job")
        lock.acquire()
        node.reset()
        assert client.count() == 0
        assert not list(client.leases.list())
        with pytest.raises(Compacted):
            client.get("key", revision=first)
        node.reset()


def test_a_segmentation_fault_is_in_the_logs(node: LocalCluster) -> None:
    [(url, process)] = node._processes.items()
    resource.prlimit(process.pid, resource.RLIMIT_CORE, (0, 0))
    process.send_signal(signal.SIGSEGV)
    process.wait()
    node.kill(url)
    node.restart()
    assert "Fatal Python error: Segmentation fault" in node.logs()


def test_reset_removes_users_and_authentication(node: LocalCluster) -> None:
    with Client(node.endpoints) as client:
        client.users.add("root", password="correct horse battery", roles=["root"])
        client.put("key", 1)
        client.users.set_mode("on", root_password="correct horse battery")
        node.reset()
        assert client.users.list() == ()
        assert client.count() == 0


def test_failover_and_restart_without_linux_calls(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "sitecustomize.py").write_text(WITHOUT_LINUX)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path), prepend=os.pathsep)
    monkeypatch.setenv("DATA_DIR", str(tmp_path / "of the application"))
    with LocalCluster(3) as cluster, Client(cluster.endpoints) as client:
        killed = cluster.kill_leader()
        client.put("key", "written without one node")
        assert cluster.leader() != killed
        cluster.kill_leader()
        with pytest.raises(RuntimeError, match="majority"):
            cluster.kill_leader()
        cluster.restart()
        with Client(killed) as restarted:
            assert restarted.value("key") == "written without one node"
    assert not (tmp_path / "of the application").exists()


def test_the_unittest_example_ignores_the_configured_cluster(tmp_path: Path) -> None:
    page = (Path(__file__).parents[3] / "examples/testing.md").read_text()
    example = page.partition("In unittest:\n\n```python\n")[2].partition("```")[0]
    (tmp_path / "test_example.py").write_text(example)
    environ = {**os.environ, "KVORUM_ENDPOINT": "not a URL", "KVORUM_TOKEN_FILE": "missing"}
    command = [sys.executable, "-m", "unittest", "test_example.VisitsTest"]
    subprocess.run(command, cwd=tmp_path, env=environ, check=True)


def test_an_invalid_setting_is_reported() -> None:
    with (
        pytest.raises(RuntimeError, match="QUOTA_BYTES"),
        LocalCluster(settings={"QUOTA_BYTES": "plenty"}),
    ):
        pass


@pytest.fixture
def separate_command(tmp_path: Path) -> str:
    """Return a PATH whose ``kvorum`` runs the real one as its child, as some launchers do."""
    (launcher := tmp_path / "kvorum").write_text(
        f'#!/bin/sh\n"{Path(sys.executable).with_name("kvorum")}" "$@"\nexit $?\n'
    )
    launcher.chmod(0o755)
    return str(tmp_path)


def test_a_node_of_a_separate_command_is_killed_and_restarted(
    separate_command: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PATH", separate_command)
    monkeypatch.setitem(sys.modules, "litestar", None)
    with LocalCluster() as cluster, Client(cluster.endpoints) as client:
        client.put("key", 1)
        cluster.kill_leader()
        assert client.cluster.status(timeout_s=0.2)[0].error
        cluster.restart()
        assert client.value("key") == 1


@pytest.mark.parametrize("has_server", [True, False])
def test_reset_returns_to_the_applications_file(
    has_server: bool, separate_command: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    if not has_server:
        monkeypatch.setenv("PATH", separate_command)
        monkeypatch.setitem(sys.modules, "litestar", None)
    monkeypatch.setenv("KVORUM_TOKEN_FILE", "missing")
    monkeypatch.chdir(tmp_path)
    Path("shop.yaml").write_text(
        "applications:\n"
        "  shop: {readWrite: [shop/], retention: {shop/: {bytes: 1MiB}}}\n"
        "  ann: {existing: true, read: [shop/]}\n"
    )
    with LocalCluster(applications="shop.yaml") as cluster:
        token = cluster.token("shop")
        with Client(cluster.endpoints, token=cluster.token("root")) as root:
            root.put("shop/key", 1)
            cluster.reset()
            assert cluster.token("shop") == token
            assert [(kept.prefix, kept.changes) for kept in root.retention.list()] == [("shop/", 0)]
            root.users.tokens.revoke(root.users.tokens.list("shop")[0].id)
        cluster.reset()
        with Client(cluster.endpoints, token=cluster.token("shop")) as shop:
            shop.put("shop/key", 1)
            with pytest.raises(PermissionDenied):
                shop.put("other/key", 1)
        with Client(cluster.endpoints, token=cluster.token("ann")) as ann:
            assert ann.value("shop/key") == 1


def test_a_cluster_without_an_applications_file_has_no_tokens(node: LocalCluster) -> None:
    with pytest.raises(ValueError, match="create it with applications=FILE"):
        node.token("root")


@pytest.mark.parametrize("has_server", [True, False])
def test_nodes_exit_when_the_test_process_is_killed(
    has_server: bool, separate_command: str, tmp_path: Path
) -> None:
    program = f"""
        import sys
        from kvorum.testing.cluster import LocalCluster
        if not {has_server}:
            sys.modules["litestar"] = None
        with LocalCluster() as cluster:
            print(cluster.endpoints[0], flush=True)
            input()
    """
    command, pipe = [sys.executable, "-c", dedent(program)], subprocess.PIPE
    environ = {**os.environ, "TMPDIR": str(tmp_path), "PATH": separate_command}
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, text=True, env=environ) as process:
        url = process.stdout.readline().strip()
        process.kill()
    with Client(url) as client:
        eventually("the node exits", lambda: client.cluster.status(timeout_s=0.2)[0].error)
