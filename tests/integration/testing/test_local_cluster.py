"""``LocalCluster`` and the pytest plugin, used as an application's tests would use them."""

import os
import subprocess
import sys
from pathlib import Path
from textwrap import dedent

import pytest

from kvorum.client import AsyncClient, Client
from kvorum.client.errors import Compacted
from kvorum.testing.cluster import LocalCluster
from tests.support.wait import eventually

UNRELATED_PLUGINS = [f"-pno:{name}" for name in ("anyio", "asyncio", "faker", "schemathesis")]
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
    page = (Path(__file__).parents[3] / "docs/how-to/connect-an-application.md").read_text()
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


def test_nodes_exit_when_the_test_process_is_killed(tmp_path: Path) -> None:
    program = """
        from kvorum.testing.cluster import LocalCluster
        with LocalCluster() as cluster:
            print(cluster.endpoints[0], flush=True)
            input()
    """
    command, pipe = [sys.executable, "-c", dedent(program)], subprocess.PIPE
    environ = {**os.environ, "TMPDIR": str(tmp_path)}
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, text=True, env=environ) as process:
        url = process.stdout.readline().strip()
        process.kill()
    with Client(url) as client:
        eventually("the node exits", lambda: client.cluster.status(timeout_s=0.2)[0].error)


@pytest.mark.parametrize("_round", range(2))
async def test_fixtures_share_one_empty_store(
    _round: int,
    kvorum_client: Client,
    kvorum_async_client: AsyncClient,
    kvorum_url: str,
) -> None:
    assert await kvorum_async_client.increment("runs") == 1
    assert kvorum_client.value("runs") == 1
    assert os.environ["KVORUM_ENDPOINT"] == kvorum_url


def run_pytest(directory: Path, *options: str, **variables: str) -> str:
    command = [sys.executable, "-m", "pytest", "-q", "-Werror", *UNRELATED_PLUGINS, *options]
    environ = {**os.environ, "KVORUM_ENDPOINT": "http://production.invalid", "KVORUM_USER": "me"}
    done = subprocess.run(
        command, cwd=directory, env=environ | variables, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def test_the_plugin_imports_nothing_until_a_fixture_is_used(tmp_path: Path) -> None:
    tests = """
        import sys

        def test_modules():
            loaded = {name for name in sys.modules if name.startswith("kvorum")}
            assert loaded == {
                "kvorum", "kvorum.util", "kvorum.util.client_hooks",
                "kvorum.testing", "kvorum.testing.pytest_plugin"
            }
    """
    (tmp_path / "test_app.py").write_text(dedent(tests))
    assert "1 passed" in run_pytest(tmp_path)


def test_xdist_workers_get_separate_stores(tmp_path: Path) -> None:
    tests = """
        import pytest
        from kvorum.client import Client

        @pytest.mark.parametrize("number", range(20))
        def test_counter(number, kvorum_url):
            with Client.from_env() as client:
                assert [client.increment("counter") for _ in range(3)] == [1, 2, 3]
    """
    (tmp_path / "test_app.py").write_text(dedent(tests))
    assert "20 passed" in run_pytest(tmp_path, "-n2")


def test_module_level_clients_use_the_test_nodes(node: LocalCluster, tmp_path: Path) -> None:
    application = """
        import os
        from kvorum.client import AsyncClient, Client

        kv, explicit = Client.from_env(), Client(os.environ["KVORUM_ENDPOINT"])
        async_kv = AsyncClient.from_env()
        kv.put("written on import", 1)
        settings = kv.mirror("settings/").start()
        kv.register("me", "up").start()
    """
    tests = """
        import asyncio, app, pytest

        @pytest.mark.parametrize("number", range(2))
        def test_one_node(kvorum_client, number):
            assert app.settings.current == {}
            app.kv.increment("settings/n"), app.explicit.increment("settings/n")
            assert asyncio.run(app.async_kv.increment("settings/n")) == 3
            assert [item.key for item in kvorum_client.range()] == ["me", "settings/n"]

        @pytest.mark.parametrize("number", [1, 2])
        def test_session(kvorum_session_client, number):
            assert app.kv.increment("n") == kvorum_session_client.value("n") == number

        def test_three_nodes(kvorum_cluster):
            assert len(app.kv.cluster.members().members) == 3

        def test_session_again(kvorum_session_url):
            assert app.kv.value("n") == 2
    """
    (tmp_path / "app.py").write_text(dedent(application))
    (tmp_path / "test_app.py").write_text(dedent(tests))
    (tmp_path / "grpc.py").write_text("raise SystemExit('a node imported the project')")
    with Client(node.endpoints) as developers:
        revision = developers.put("last", 1).revision
        environ = {"KVORUM_ENDPOINT": node.endpoints[0], "KVORUM_USER": "", "PYTHONPATH": "."}
        assert "6 passed" in run_pytest(tmp_path, **environ)
        assert developers.put("last", 2).revision == revision + 1


def test_the_example_application() -> None:
    options = "-pno:cacheprovider", "-Wignore:Using `httpx` with `starlette.testclient`"
    assert "6 passed" in run_pytest(Path(__file__).parents[3] / "examples", *options)
