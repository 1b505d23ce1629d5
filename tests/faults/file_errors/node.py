"""A sole voter on real files and in virtual time, which starts as the process does."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, ExitStack, asynccontextmanager, closing, suppress
from functools import partial
from pathlib import Path

from msgspec.structs import replace
from prometheus_client import CollectorRegistry, generate_latest

from kvorum.app.process import disk_sample
from kvorum.app.repair import open_or_stand_in, open_repair_files, scratch_directory
from kvorum.node.consensus.snapshots import load_state
from kvorum.node.member import Member, Ports
from kvorum.node.ports import origin_of
from kvorum.raft.types import NodeId
from kvorum.storage.datadir import DataDirectory, open_storage
from kvorum.storage.fs import OsFileSystem
from kvorum.telemetry.metrics.all_metrics import MemberMetrics
from tests.simulator.sim_clock import LoopClock
from tests.support.node.fakes import OPTIONS, SELF, RecordingPeers
from tests.support.storage.inline_worker import InlineWorker

FS = OsFileSystem()
SEGMENT_BYTES = 4096
SCRUB_INTERVAL_S = 2.0
_OPTIONS = replace(
    OPTIONS,
    tick_s=0.25,
    heartbeat_ticks=1,
    election_ticks_min=2,
    election_ticks_max=3,
    request_timeout_s=1.0,
    scrub_interval_s=SCRUB_INTERVAL_S,
)


def open_directory(path: Path) -> closing[DataDirectory]:
    return closing(
        DataDirectory.open(
            FS,
            path,
            node_id=OPTIONS.node_id,
            address=SELF,
            cluster_id=OPTIONS.cluster_id,
            members=(SELF,),
            uid=OPTIONS.uid,
            segment_bytes=SEGMENT_BYTES,
        )
    )


class Node:
    """A running member. ``damage`` says why it runs on a stand-in for its log, if it does."""

    def __init__(self, directory, storage, repairs, damage) -> None:
        self.directory, self.storage, self.damage = directory, storage, damage
        identity, found = directory.identity, storage.recovered
        members = () if damage else identity.members
        origin = origin_of(
            members, storage.snapshot, storage.state, found.hard_state, found.entries
        )
        ports = Ports(
            log=storage.log,
            snapshots=storage.snapshots,
            files=storage.files,
            repairs=repairs,
            peers=RecordingPeers(),
            clock=LoopClock(asyncio.get_running_loop()),
            random_ticks=min,
            name_of=str,
        )
        options = replace(_OPTIONS, member=NodeId(identity.member_id), uid=identity.uid)
        self._registry = CollectorRegistry()
        self.member = Member(options, origin, ports, MemberMetrics(self._registry))
        self.task = asyncio.create_task(self.member.run())

    async def run_for(self, seconds: float) -> None:
        """Let time pass. Raises the error that would end the process."""
        await asyncio.wait([self.task], timeout=seconds)
        if self.task.done():
            self.task.result()

    async def until_ready(self) -> None:
        async with asyncio.timeout(60):
            while not self.member.service.is_ready()[0]:
                await self.run_for(_OPTIONS.tick_s)
            await self.member.service.catch_up()

    def report(self) -> None:
        """Produce what probes, scrapes and peers ask for."""
        self.member.service.is_ready()
        self.member.integrity.quarantine.condition()
        disk_sample(self.directory, self.storage)
        generate_latest(self._registry)

    def keys(self) -> set[bytes]:
        return {key for key, _ in self.member.machine.store}

    async def stop(self) -> None:
        if self.task.cancel():
            with suppress(asyncio.CancelledError):
                await self.task


@asynccontextmanager
async def started(path: Path) -> AsyncIterator[Node]:
    """Run a node on a data directory. Raises StartError."""
    worker = InlineWorker()
    open_in = partial(
        open_storage,
        FS,
        load=load_state,
        log_worker=worker,
        snapshot_worker=worker,
        segment_bytes=SEGMENT_BYTES,
    )
    async with AsyncExitStack() as stack:
        directory = stack.enter_context(open_directory(path))
        scratch = stack.enter_context(ExitStack())
        storage, damage = await open_or_stand_in(
            directory, open_in, scratch_directory, scratch, auto_repair=True
        )
        stack.push_async_callback(storage.close)
        repairs = open_repair_files(directory, worker, damage, auto_repair=True, now_s=lambda: 1e9)
        node = Node(directory, storage, repairs, damage)
        stack.push_async_callback(node.stop)
        yield node


async def served_keys(path: Path) -> set[bytes]:
    """Start a node on a data directory, and return the keys that it serves."""
    async with started(path) as node:
        assert node.damage is None, node.damage
        await node.until_ready()
        return node.keys()
