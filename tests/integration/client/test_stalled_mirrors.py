"""A writer waits for a mirror that is blocked, also on another node, but not for a dead one."""

import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from uuid import uuid4

import httpx
import pytest

from kvorum.cli.keys import verdict_wait
from kvorum.client import Client
from tests.support.cli.command_line import CommandLine
from tests.support.processes.nodes import ProcessCluster
from tests.support.wait import eventually

APPLICATION = """
import asyncio, dataclasses, os, sys, time
from kvorum.client import AsyncClient, Client

kind, url, prefix = sys.argv[1:]

@dataclasses.dataclass
class Settings:
    rate: int

    def __post_init__(self):
        while os.path.exists("hold"):
            open("held", "w").close()
            time.sleep(0.02)  # Poll until the test, in another process, deletes the file.
        if self.rate < 0:
            raise ValueError("negative")

def mirror_of(client):
    return client.mirror(prefix, type=Settings, application=("shop", "v1"))

async def run():
    async with AsyncClient(url) as client, mirror_of(client):
        print(flush=True)
        await asyncio.to_thread(input)

if kind == "async":
    asyncio.run(run())
with Client(url) as client, mirror_of(client) as mirror:
    print(flush=True)
    input()
    mirror.catch_up(timeout_s=60)
    input()
"""


class Shop:
    """An application that is connected to one node, and a command line for another."""

    def __init__(self, cluster: ProcessCluster) -> None:
        self.own_url, self.url = (node.url for node in cluster.nodes[:2])
        self.prefix = f"{uuid4().hex} ü%/"
        self.key = f"{self.prefix}rate"
        self.kvorum = CommandLine(self.url)
        self.kvorum("put", self.key, "1")

    @contextmanager
    def running(self, kind: str) -> Iterator[subprocess.Popen[bytes]]:
        words = [sys.executable, "-c", APPLICATION, kind, self.own_url, self.prefix]
        pipe = subprocess.PIPE
        with subprocess.Popen(words, stdin=pipe, stdout=pipe, bufsize=0) as process:
            try:
                assert process.stdout.readline()
                self.await_connected(True)
                yield process
            finally:
                process.kill()

    def await_connected(self, state: bool) -> None:
        def states() -> list[bool | None]:
            response = httpx.get(
                f"{self.url}/verdicts",
                params={"prefix": self.prefix},
                headers={"X-Kvorum-Connections": "true"},
            )
            return [verdict["isConnected"] for verdict in response.json()["verdicts"]]

        eventually(f"isConnected is {state}", lambda: states() == [state])


@pytest.fixture
def shop(
    three_nodes: ProcessCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> Iterator[Shop]:
    """End the validator's hold once a command reports that it waits beyond its usual time."""

    def release(*_: object) -> str:
        Path("hold").unlink(missing_ok=True)
        return "waiting"

    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(verdict_wait, "_progress", release)
    shop = Shop(three_nodes)
    yield shop
    with Client(shop.url) as client:
        client.delete_range(prefix="_mirrors/")


def test_a_typo_is_taken_back_after_an_unexpected_stall(shop: Shop, kind: str) -> None:
    with shop.running(kind):
        Path("hold").touch()
        assert "It was taken back" in shop.kvorum("put", shop.key, "-1", code=1).err


def test_a_mirror_that_reads_again_is_awaited_and_a_killed_one_is_not(shop: Shop) -> None:
    with shop.running("sync") as process:
        Path("hold").touch()
        process.stdin.write(b"\n")
        eventually("the validation", Path("held").exists)
        assert "It was taken back" in shop.kvorum("put", shop.key, "-1", code=1).err
    shop.await_connected(False)
    assert "It may have stopped" in shop.kvorum("put", shop.key, "2").err


def test_a_blocked_mirror_whose_node_is_lost_does_not_count_as_stopped(
    shop: Shop, three_nodes: ProcessCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(verdict_wait, "CONNECTED_WAIT_S", 3)
    with shop.running("sync") as process:
        process.send_signal(signal.SIGSTOP)
        three_nodes.kill(three_nodes.nodes[0])
        shop.await_connected(None)
        assert "there is no verdict from shop v1" in shop.kvorum("put", shop.key, "-1", code=9).err
