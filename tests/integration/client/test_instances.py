"""Real nodes ask a running mirror about each write, and know which settings it has."""

import asyncio
import os
import signal
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, closing, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from uuid import uuid4

import pytest

from kvorum.client import Client, Instance, SettingsRejected, txn
from kvorum.testing.cluster import LocalCluster
from tests.support.cli.command_line import CommandLine
from tests.support.client.scripted import call, client_of, entered
from tests.support.net.tls_proxy import LOCAL
from tests.support.processes.nodes import NodeProcess, ProcessCluster
from tests.support.processes.secured import require_tls
from tests.support.tasks import cancel_and_join
from tests.support.wait import eventually, soon


@dataclass
class Settings:
    rate: int
    note: str = ""


@pytest.fixture(autouse=True)
def _patient_start(monkeypatch: pytest.MonkeyPatch) -> None:
    for package in ("aio", "sync"):
        monkeypatch.setattr(f"kvorum.client.{package}.mirror.INSTANCE_WAIT_S", 60)


@pytest.fixture
def other(url: str) -> Iterator[Client]:
    with Client(url) as opened:
        yield opened


@pytest.fixture
def prefix(other: Client) -> str:
    name = f"{uuid4().hex}/"
    other.put(f"{name}rate", 1)
    return name


@asynccontextmanager
async def running(kind: str, url: str, prefix: str, **options: Any) -> AsyncIterator[Any]:
    """Yield the mirror of an application that has a client of its own."""
    async with entered(client_of(kind, url, **options)) as client:
        mirror = client.mirror(prefix, type=Settings, application=("shop", "v1"))
        yield await call(mirror.start, wait_s=60)


def instances(client: Client, prefix: str) -> list[Instance]:
    return [each for group in client.mirrors(prefix).groups for each in group.instances]


def await_in_force(client: Client, prefix: str, revision: int) -> None:
    def is_in_force() -> bool:
        listed = instances(client, prefix)
        return [(each.state, each.revision >= revision) for each in listed] == [("inForce", True)]

    eventually(f"one instance has revision {revision}", is_in_force)


def is_refused(client: Client, prefix: str) -> bool:
    try:
        client.put(f"{prefix}rate", "5O")
    except SettingsRejected:
        return True
    return False


async def test_a_typo_is_refused_and_a_change_is_awaited(
    kind: str, url: str, other: Client, prefix: str
) -> None:
    key = f"{prefix}rate"
    async with running(kind, url, prefix) as mirror, entered(client_of(kind, url)) as writer:
        with pytest.raises(SettingsRejected, match="rate is not a valid integer") as caught:
            await call(writer.put, key, "5O")
        [application] = caught.value.report.applications
        assert (application.name, application.problems[0].key) == ("shop v1", key)
        with pytest.raises(SettingsRejected, match="rate is missing"):
            await call(writer.batch, [txn.put(f"{prefix}note", "a"), txn.delete(key)])
        assert (other.get(key).version, mirror.error) == (1, None)

        written = await call(writer.put, key, 2)
        found = await call(writer.mirrors, prefix, revision=written.revision, wait_s=None)
        assert (written.unchecked, found.rollout, mirror.current.rate) == (False, "complete", 2)
        assert [each.pid for each in found.groups[0].instances] == [os.getpid()]

        written = await call(writer.put, key, "5O", skip_check=True)
        found = await call(writer.mirrors, prefix, revision=written.revision, wait_s=None)
        assert (found.rollout, found.groups[0].problems[0].key) == ("rejected", key)
    await call(eventually, "the instance is gone", lambda: not instances(other, prefix))


async def test_a_write_from_a_callback_is_checked(kind: str, url: str, prefix: str) -> None:
    results = []

    def note(settings: Settings) -> None:
        if not settings.note:
            results.append(client.put(f"{prefix}note", "seen"))

    async def note_async(settings: Settings) -> None:
        if not settings.note:
            results.append(await client.put(f"{prefix}note", "seen"))

    async with entered(client_of(kind, url)) as client:
        mirror = client.mirror(prefix, type=Settings, application=("shop", "v1"))
        mirror.on_change(note if kind == "sync" else note_async)
        await call(mirror.start, wait_s=60)
        await call(client.put, f"{prefix}rate", 2)
        await soon(lambda: results)
    assert not results[0].unchecked


async def test_an_instance_works_with_tls(kind: str, tmp_path: Path) -> None:
    with closing(NodeProcess(tmp_path)) as node:
        node.start(**require_tls(node, tmp_path))
        ca_file = tmp_path / "ca.crt"
        with Client(node.url, ca_file=ca_file) as writer:
            writer.put("app/rate", 1)
            async with running(kind, node.url, "app/", ca_file=ca_file):
                assert await call(is_refused, writer, "app/")
                await call(await_in_force, writer, "app/", writer.put("app/a/", 2).revision)


async def test_an_instance_moves_to_another_node(three_nodes: ProcessCluster) -> None:
    prefix = f"{uuid4().hex}/"
    first, *others = sorted(three_nodes.nodes, key=lambda node: node is not three_nodes.leader())
    with Client([node.url for node in others]) as writer:
        writer.put(f"{prefix}rate", 1)
        async with running("sync", ",".join(node.url for node in (first, *others)), prefix):
            assert is_refused(writer, prefix)
            first.stop(signal.SIGKILL)
            await_in_force(writer, prefix, writer.put(f"{prefix}rate", 2).revision)
            assert is_refused(writer, prefix)


class Network:
    """The connections from an application to a node, which a partition holds up."""

    def __init__(self, node_url: str) -> None:
        self.is_whole = asyncio.Event()
        self.is_whole.set()
        self._node_port = int(node_url.rpartition(":")[2])
        self._pumps: list[asyncio.Task[None]] = []

    @asynccontextmanager
    async def url(self) -> AsyncIterator[str]:
        async with await asyncio.start_server(self._forward, LOCAL, 0) as server:
            try:
                yield f"http://{LOCAL}:{server.sockets[0].getsockname()[1]}"
            finally:
                await self.heal()

    async def heal(self) -> None:
        """End the partition, and the connections whose data it has dropped."""
        pumps, self._pumps = self._pumps, []
        await cancel_and_join(*pumps)
        self.is_whole.set()

    async def _forward(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        from_node, to_node = await asyncio.open_connection(LOCAL, self._node_port)
        for source, sink in ((reader, to_node), (from_node, writer)):
            self._pumps.append(asyncio.create_task(self._pump(source, sink)))

    async def _pump(self, source: asyncio.StreamReader, sink: asyncio.StreamWriter) -> None:
        with closing(sink), suppress(OSError):
            while part := await source.read(1 << 16):
                await self.is_whole.wait()
                sink.write(part)


async def test_an_instance_catches_up_after_a_partition_and_a_compaction(
    url: str, other: Client, prefix: str
) -> None:
    other.put(f"{prefix}note", "old")
    network = Network(url)
    async with network.url() as relayed, running("async", relayed, prefix) as mirror:
        network.is_whole.clear()
        deleted = await call(other.delete, f"{prefix}note")
        assert deleted.unchecked
        other.cluster.compact(other.put(f"{prefix[:-1]}-other", 1).revision)
        assert other.mirrors(prefix).rollout == "incomplete"
        await network.heal()
        await call(await_in_force, other, prefix, deleted.revision)
        assert mirror.current == Settings(1)
        assert await call(is_refused, other, prefix)


async def test_an_instance_follows_a_restore(tmp_path: Path) -> None:
    backup, env_file = str(tmp_path / "backup"), tmp_path / "restored.env"
    with closing(NodeProcess(tmp_path)) as node:
        node.start()
        with Client(node.url) as writer:
            writer.put("app/rate", 1)
            async with running("sync", node.url, "app/") as mirror:
                CommandLine(node.url)("snapshot", "save", backup)
                lost = writer.put("app/rate", 2).revision
                await_in_force(writer, "app/", lost)
                node.stop()
                environ = {**node.environ, "DATA_DIR": str(tmp_path / "restored")}
                env_file.write_text("".join(f"{name}={environ[name]}\n" for name in environ))
                CommandLine(node.url)("snapshot", "restore", backup, "--env-file", str(env_file))
                node.start(DATA_DIR=environ["DATA_DIR"])
                await_in_force(writer, "app/", lost + 1)
                assert mirror.current == Settings(1)
                assert is_refused(writer, "app/")


def test_a_test_cluster_is_reset_although_an_application_needs_its_keys() -> None:
    with LocalCluster() as cluster, Client(cluster.endpoints) as client:
        client.put("app/rate", 1)
        client.mirror("app/", type=Settings, application=("shop", "v1")).start(wait_s=60)
        assert is_refused(client, "app/")
        cluster.reset()
        assert client.count(prefix="app/") == 0
