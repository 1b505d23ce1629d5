"""Output and errors name the admin socket, not the default endpoint that it stands in for."""

import json
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest

from kvorum.client import AsyncClient, Unavailable
from tests.support.cli.command_line import CommandLine
from tests.support.processes.nodes import NodeProcess


@pytest.fixture
def node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[NodeProcess]:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))  # no saved login
    users = tmp_path / "users"
    users.mkdir()
    (users / "root").write_text("correct horse battery\n")
    node = NodeProcess(tmp_path)
    try:
        node.start(AUTH_SETUP_DIR=str(users))
        yield node
    finally:
        node.close()


def test_commands_name_the_socket(node: NodeProcess, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(node.environ["DATA_DIR"])
    run = CommandLine("")
    run.environ["DATA_DIR"] = "."
    run("put", "a", "1")
    assert "a = 1" in run("watch", "a", "--from-revision", "1", "--changes", "1").out
    shown = [run.shown("status", "--once")[0], run.shown("status", "--once", "-o", "json")[0]]
    node.stop(signal.SIGKILL)  # This leaves the socket's file behind.
    for command in (["get", "a"], ["status", "--once"], ["snapshot", "save", "../backup"]):
        printed, code = run.shown(*command, "--timeout", "200ms")
        assert code == 5, printed
        shown.append(printed)
    for printed in shown:
        assert "unix:kvorum.sock" in printed
        assert "localhost:8081" not in printed


def test_the_endpoint_of_a_status_can_be_used_again(node: NodeProcess, tmp_path: Path) -> None:
    too_long = tmp_path / ("d" * 120)
    too_long.symlink_to(node.environ["DATA_DIR"])
    local = CommandLine("")
    local.environ["DATA_DIR"] = str(too_long)
    status = local.shown("status", "-o", "json")[0]
    endpoint = f"unix:{Path(node.environ['DATA_DIR']).resolve()}/kvorum.sock"
    assert f'"endpoint": {json.dumps(endpoint)}' in status
    for given in (endpoint, f"unix:{too_long}/kvorum.sock"):
        CommandLine(node.url)("put", "a", "1", "--endpoint", given)
        assert "root" in CommandLine(given)("whoami").out
        assert endpoint in CommandLine(given).shown("status", "-o", "json")[0]


async def test_the_client_names_the_socket(tmp_path: Path) -> None:
    socket = tmp_path / "kvorum.sock"
    async with AsyncClient(socket_file=socket, timeout_s=0.2) as client:
        with pytest.raises(Unavailable) as raised:
            await client.get("a")
    assert f"unix:{socket}" in str(raised.value)
    assert "localhost" not in str(raised.value)
