"""Today's mirrors share an application with workers and nodes of 0.10.0, which have no types."""

import os
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from kvorum.client import Client
from tests.compat.released.kept import V_0_10, Released, Unpacker
from tests.support.cli.command_line import CommandLine
from tests.support.processes.nodes import SERVE, NodeProcess

OLD_WORKER = """
from dataclasses import dataclass
from kvorum.client import Client
from kvorum.client.sync import recorder

@dataclass
class Settings:
    rate: int

recorder.FLUSH_S = 60
with Client.from_env() as client:
    with client.mirror("app/", type=Settings, application=("shop", "v1")) as mirror:
        print(mirror.current.rate)
"""


@dataclass
class Settings:
    rate: int


@pytest.fixture(scope="module")
def release(unpacked: Unpacker) -> Released:
    return unpacked(V_0_10)


@pytest.fixture
def node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[NodeProcess]:
    monkeypatch.setattr("kvorum.client.sync.recorder.FLUSH_S", 60)
    monkeypatch.setattr("kvorum.cli.keys.verdicts.WAIT_S", 60)
    one = NodeProcess(tmp_path)
    try:
        yield one
    finally:
        one.close()


def old_rate(release: Released, node: NodeProcess) -> int:
    """Start and stop a worker of 0.10.0, and return the setting that it saw."""
    environ = os.environ | {"PYTHONPATH": str(release.path), "KVORUM_ENDPOINT": node.url}
    command = [sys.executable, "-P", "-c", OLD_WORKER]
    return int(subprocess.check_output(command, env=environ, timeout=100))


def new_rate(client: Client) -> int:
    with client.mirror("app/", type=Settings, application=("shop", "v1")) as mirror:
        return mirror.current.rate


def test_old_and_new_workers_keep_their_copies(release: Released, node: NodeProcess) -> None:
    node.start()
    with Client(node.url) as client:
        client.put("app/rate", 1)
        assert old_rate(release, node) == 1
        client.put("app/rate", "x")
        assert new_rate(client) == 1

        client.put("app/rate", 2)
        assert new_rate(client) == 2
        client.put("app/rate", "x")
        assert old_rate(release, node) == 1

        client.put("app/rate", 3)
        assert old_rate(release, node) == 3
        assert client.count(prefix="_mirrors/app/@shop/copy/v1/") == 2
        client.put("app/rate", "x")
        assert new_rate(client) == 3


def test_an_old_node_reports_a_new_workers_verdict(release: Released, node: NodeProcess) -> None:
    node.command = SERVE
    node.start(PYTHONPATH=str(release.path))
    with Client(node.url) as client:
        valid = client.put("app/rate", 1).revision
        with client.mirror("app/", type=Settings, application=("shop", "v1")):
            warning = CommandLine(node.url)("put", "app/rate", "x").err
            assert "rejects this change: rate is not a valid integer" in warning
            assert warning.endswith(f"app/rate --to {valid + 1}\n")
            assert "rollback" not in CommandLine(node.url)("put", "app/other", "1").err
            assert new_rate(client) == 1
