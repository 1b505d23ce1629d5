"""All recipes keep their guarantees through a leader kill, a partition and a paused process.

Each test runs two processes of ``recipe_worker``, which uses every recipe with both clients. The
first one leads and holds a permit when the fault starts, and the second one waits for both.
"""

import asyncio
import json
import signal
import sys
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, suppress
from functools import partial
from pathlib import Path
from typing import Any
from uuid import uuid4

import pytest

from kvorum.client import AsyncClient, Client, PermissionDenied
from kvorum.client.txn import put
from tests.support.cli.command_line import CommandLine
from tests.support.client.scripted import KINDS
from tests.support.processes.nodes import NodeProcess, ProcessCluster
from tests.support.wait import eventually

ROOT = Path(__file__).resolve().parents[3]
SHORT_TTL_S = 2
LONG_TTL_S = 30


class Link:
    """TCP relays to the nodes. While cut, they hold all data, and deliver it late afterwards."""

    def __init__(self, stack: AsyncExitStack) -> None:
        self._stack = stack
        self._is_up = asyncio.Event()
        self._relays: list[asyncio.Task[Any]] = []
        self.cut, self.heal = self._is_up.clear, self._is_up.set
        self.heal()

    async def endpoints(self, cluster: ProcessCluster) -> str:
        urls = []
        for node in cluster.nodes:
            server = await asyncio.start_server(partial(self._accept, node), "127.0.0.1", 0)
            self._stack.callback(server.close)
            urls.append(f"127.0.0.1:{server.sockets[0].getsockname()[1]}")
        return ",".join(urls)

    def _accept(self, node: NodeProcess, *client: Any) -> None:
        self._relays.append(asyncio.create_task(self._relay(node, *client)))

    async def _relay(self, node: NodeProcess, reader: Any, writer: Any) -> None:
        upstream = await asyncio.open_connection(*node.environ["REST_ADDRESS"].split(":"))
        await asyncio.gather(self._copy(reader, upstream[1]), self._copy(upstream[0], writer))

    async def _copy(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(ConnectionError):
            while data := await reader.read(1 << 16):
                await self._is_up.wait()
                writer.write(data)
        await self._is_up.wait()
        writer.close()

    async def close(self) -> None:
        self.heal()
        await asyncio.gather(*self._relays)


class WorkerProcess:
    def __init__(self, process: asyncio.subprocess.Process, output: Path) -> None:
        self.process = process
        self._output = output

    def values(self, kind: str, event: str) -> list[Any]:
        assert self.process.returncode in (None, 0), "the worker failed"
        lines = map(json.loads, self._output.read_text().split("\n")[:-1])
        return [value for *source, value in lines if source == [kind, event]]

    async def reported(self, event: str, *value: object) -> None:
        """Wait until both clients have reported an event, with ``value`` if one is given."""

        def is_reported(kind: str) -> bool:
            found = self.values(kind, event)
            return value[0] in found if value else bool(found)

        await asyncio.to_thread(
            eventually,
            f"{self._output.name}: {event} {value}",
            lambda: all(map(is_reported, KINDS)),
        )

    async def close(self) -> None:
        if self.process.returncode is None:
            self.process.kill()
        await self.process.wait()


class Scenario:
    def __init__(self, cluster: ProcessCluster, stack: AsyncExitStack, directory: Path) -> None:
        self.cluster = cluster
        self.client = stack.enter_context(Client(cluster.endpoints, timeout_s=60))
        self.prefix = uuid4().hex
        self.prefixes = [f"{self.prefix}/{kind}" for kind in KINDS]
        self.link = Link(stack)
        stack.push_async_callback(self.link.close)
        self._stack = stack
        self._directory = directory

    async def start(self, endpoints: str, ttl_s: int) -> None:
        """Start both workers; ``endpoints`` and ``ttl_s`` are those of the first."""
        self.start_revision = self.configure(a=0, b=0)
        for prefix in self.prefixes:  # The test holds the other permit throughout.
            self._stack.enter_context(self.client.semaphore(prefix, 2, ttl_s=LONG_TTL_S))
        self.first = await self._worker("first", endpoints, ttl_s)
        await self.first.reported("leading")
        await self.first.reported("permit")
        self.second = await self._worker("second", self.cluster.endpoints, LONG_TTL_S)
        await self.second.reported("update")

    async def _worker(self, name: str, endpoints: str, ttl_s: int) -> WorkerProcess:
        output = self._directory / name
        with output.open("w") as file:
            process = await asyncio.create_subprocess_exec(
                *(sys.executable, "-m", "tests.integration.client.recipe_worker"),
                *(endpoints, self.prefix, name, str(ttl_s)),
                stdout=file,
                cwd=ROOT,
            )
        worker = WorkerProcess(process, output)
        self._stack.push_async_callback(worker.close)
        return worker

    def configure(self, **fields: object) -> int:
        writes = [
            put(f"{prefix}/config/{name}", value)
            for prefix in self.prefixes
            for name, value in fields.items()
        ]
        return self.client.batch(writes).revision

    def registered(self, name: str) -> list[object]:
        return [self.client.value(f"{prefix}/workers/{name}", None) for prefix in self.prefixes]

    async def finish(self) -> None:
        """Check that the workers recover, stop them, and check the guarantees."""
        workers = (self.first, self.second)
        self.configure(a=9, b=9)
        for worker in workers:
            await worker.reported("config", [9, 9])
        await asyncio.to_thread(
            eventually, "registered", lambda: self.registered("first") == ["first"] * 2
        )
        self.configure(finish=True)
        assert [await worker.process.wait() for worker in workers] == [0, 0]
        assert self.registered("first") == self.registered("second") == [None, None]
        for kind, prefix in zip(KINDS, self.prefixes, strict=True):
            ticks, counts, sums = (
                sorted(value for worker in workers for value in worker.values(kind, event))
                for event in ("once", "increment", "update")
            )
            assert [tick for tick, is_first in ticks if is_first] == [*range(1, ticks[-1][0] + 1)]
            assert counts == sums == [*range(1, len(ticks) + 1)]
            assert self.client.value(f"{prefix}/counter") == len(ticks)
            assert self.client.value(f"{prefix}/sum") == len(ticks)
            for worker in workers:
                seen = worker.values(kind, "config")
                assert seen == sorted(seen)
                assert all(a == b for a, b in seen)
            tokens = self._history(f"{prefix}/fenced")
            assert tokens
            assert tokens == sorted(tokens)

    def _history(self, key: str) -> list[int]:
        self.client.put(key, None)
        with self.client.watch(key, from_revision=self.start_revision) as changes:
            return list(iter(lambda: next(changes).events[0].item.value, None))


@pytest.fixture
async def scenario(three_nodes: ProcessCluster, tmp_path: Path) -> AsyncIterator[Scenario]:
    async with AsyncExitStack() as stack:
        yield Scenario(three_nodes, stack, tmp_path)


async def test_nothing_is_lost_when_the_cluster_leader_is_killed(scenario: Scenario) -> None:
    await scenario.start(scenario.cluster.endpoints, LONG_TTL_S)
    scenario.cluster.kill(scenario.cluster.leader())
    scenario.configure(a=1, b=1)
    for worker in (scenario.first, scenario.second):
        await worker.reported("config", [1, 1])
    for kind in KINDS:
        assert not scenario.first.values(kind, "stopped")
        assert not scenario.second.values(kind, "leading") + scenario.second.values(kind, "permit")
    await scenario.finish()
    await scenario.first.reported("permit valid", True)
    await scenario.second.reported("permit")


@pytest.mark.parametrize("fault", ["partition", pytest.param("pause", marks=pytest.mark.long)])
async def test_another_worker_takes_over(scenario: Scenario, fault: str) -> None:
    await scenario.start(await scenario.link.endpoints(scenario.cluster), SHORT_TTL_S)
    first, second = scenario.first, scenario.second
    if fault == "partition":
        scenario.link.cut()
    else:
        first.process.send_signal(signal.SIGSTOP)
    scenario.configure(a=1, b=1)
    await second.reported("leading")
    await second.reported("permit")
    await asyncio.to_thread(
        eventually, "the registration expires", lambda: scenario.registered("first") == [None, None]
    )
    if fault == "partition":  # It notices without hearing from the cluster.
        await first.reported("stopped")
        await first.reported("permit lost")
    for prefix in scenario.prefixes:
        token = scenario.client.elections.show(prefix).holder.token
        await asyncio.to_thread(
            eventually,
            "a fenced write",
            lambda p=prefix, t=token: scenario.client.value(f"{p}/fenced", 0) == t,
        )
    scenario.link.heal()
    first.process.send_signal(signal.SIGCONT)
    await first.reported("stopped")
    await first.reported("permit lost")
    await scenario.finish()
    await first.reported("permit valid", False)


async def test_recipes_need_only_an_application_grant_and_survive_a_restore(tmp_path: Path) -> None:
    node, password = NodeProcess(tmp_path), "correct horse battery"
    try:
        node.start()
        with Client(node.url) as admin:
            admin.users.roles.add("app")
            for prefix in ("app/", "_locks/app%2F", "_elections/app%2F"):
                admin.users.roles.grant("app", "both", prefix=prefix)
            admin.users.add("root", password, roles=["root"])
            admin.users.add("ann", password, roles=["app"])
            token = admin.users.tokens.create("test", user="ann").text
            admin.users.set_mode("on", root_password=password)
        async with AsyncClient(node.url, token=token) as client:
            assert await client.once("app/report", 1)
            with pytest.raises(PermissionDenied):
                await client.once("other/report", 1)
            async with client.semaphore("app/pool", 1):
                waiter = asyncio.create_task(client.semaphore("app/pool", 1).acquire())
                assert await client.run_as_leader("app/job", lambda: "done") == "done"
            await (await waiter).release()
            await client.put("app/config/colour", "green")
            with Client(node.url, user="root", password=password) as root:
                with root.cluster.snapshot() as backup:
                    (tmp_path / "backup").write_bytes(b"".join(backup))
                await client.put("app/config/later", True)
            async with client.mirror("app/config") as config, client.register("app/me", 1, 2):
                await asyncio.to_thread(_restore, node, tmp_path / "backup")
                await asyncio.to_thread(
                    eventually, "the mirror reloads", lambda: config.current == {"colour": "green"}
                )
                with Client(node.url, token=token) as reader:
                    await asyncio.to_thread(
                        eventually, "it registers again", lambda: reader.value("app/me", None)
                    )
    finally:
        node.close()


def _restore(node: NodeProcess, backup: Path) -> None:
    node.stop()
    node.environ["DATA_DIR"] += "-restored"
    settings = backup.with_name("node.env")
    settings.write_text("".join(f"{name}={value}\n" for name, value in node.environ.items()))
    printed, code = CommandLine(node.url).shown(
        "snapshot", "restore", str(backup), "--env-file", str(settings)
    )
    assert code == 0, printed
    node.start()
