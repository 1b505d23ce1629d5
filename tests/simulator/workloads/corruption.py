"""Bits that flip in the memory and in the files of running nodes.

Until a node detects damaged memory, it serves it. While other clients run, the fault therefore hits
only a key that none of them reads; backups and snapshots must still exclude it. The epilogue then
damages any one part of a node, and requires the node to stop serving or to heal in time.
"""

import asyncio
from collections.abc import Callable, Mapping
from contextlib import closing
from math import inf
from random import Random
from typing import ClassVar, Final

from msgspec.structs import replace

from kvorum.errors import SnapshotDamaged
from kvorum.mvcc.commands import AddUser
from kvorum.mvcc.format_level import USERS_LEVEL
from kvorum.mvcc.restore import Restore
from kvorum.mvcc.types import Status
from kvorum.node.integrity.scrub import SHARE
from kvorum.raft.types import Index
from kvorum.storage.inspection import Damage, read_log, read_snapshots
from kvorum.storage.segment import RECORDS_OFFSET
from kvorum.storage.snapshot_file import SnapshotScan
from tests.simulator.checks import require
from tests.simulator.memory_faults import FLIPS, flip_entry, flip_value
from tests.simulator.memory_fs import no_fault
from tests.simulator.sim_boot import SNAPSHOTS, WAL
from tests.simulator.sim_cluster import ClusterOptions
from tests.simulator.sim_disk import USUAL_SYNC_S
from tests.simulator.sim_faults import Action
from tests.simulator.sim_node import RunningNode, SimulatedMachine
from tests.simulator.workloads.base import Workload

_KEY: Final = b"corruption/unread"
_LAST_KEY: Final = b"corruption/last"
_FILES: Final = {"log file": (WAL, ".wal"), "snapshot file": (SNAPSHOTS, ".snap")}
PARTS: Final = (*FLIPS, "log entry", *_FILES)
_RECOVERY_S: Final = 90.0
_LEASE_MS: Final = 600_000
_SCRUB_FILE_S: Final = 3 * USUAL_SYNC_S[1] * SHARE
"""The longest scrub of a simulated file: three disk jobs, and the pause that they cause."""


class Corruption(Workload):
    """Scrubs on every node, the faults that they must find, and the checks that they do."""

    parts: ClassVar[tuple[str, ...]] = tuple(part for part in PARTS if part != "member")
    """The epilogue's choices. An update of a damaged member record would change the state hash."""
    detection_s: ClassVar[float] = 90.0
    """The time allowed for detection, in addition to two passes over the damaged node's files."""

    @classmethod
    def configure(cls, options: ClusterOptions, random: Random) -> ClusterOptions:
        node = replace(options.node, scrub_interval_s=random.choice((0.3, 2.0)))
        return replace(options, node=node)

    def start(self) -> None:
        self._is_written = False
        self.add_client(self._write_once, pause_s=0.5)

    async def _write_once(self) -> None:
        if not self._is_written:
            self._is_written = True  # Overwriting a damaged value would change the state hash.
            await self.write(lambda service, request_id: service.put(request_id, _KEY, b"10"))

    def fault_kinds(self) -> Mapping[str, Action]:
        return {"flip in memory": self._flip_in_memory, "flip under a node": self._flip_on_disk}

    def _victim(self) -> SimulatedMachine | None:
        """Return a running machine that the cluster can do without."""
        machine = self.faults.machine()
        return machine if machine.node and self.operator.may_lose_disk(machine) else None

    def _flip_in_memory(self) -> None:
        machine = self._victim()
        node = machine and machine.node
        if machine and node and not node.machine.is_applying and node.machine.get(_KEY):
            self.cluster.trace.fault("flip in memory", machine.name)
            machine.is_damaged = True
            flip_value(node.machine, _KEY)

    def _flip_on_disk(self) -> None:
        if machine := self._victim():
            self._flip_file(machine, self.random.choice(list(_FILES)))

    def _flip_file(self, machine: SimulatedMachine, part: str) -> None:
        """Flip a bit in a file that the node may have open."""
        fs, (directory, suffix) = machine.disk.fs, _FILES[part]
        first = RECORDS_OFFSET if directory is WAL else 0
        fault, fs.fault = fs.fault, no_fault
        paths = [directory / name for name in sorted(fs.names(directory)) if name.endswith(suffix)]
        contents = [(path, fs.read(path).rstrip(b"\0")) for path in paths]
        if used := [(path, content) for path, content in contents if len(content) > first]:
            path, content = self.random.choice(used)
            offset = self.random.randrange(first, len(content))
            with closing(fs.open(path)) as file:
                file.write_durably([bytes((content[offset] ^ 1,))], offset)
            machine.is_damaged = True
            self.cluster.trace.fault("flip under a node", machine.name, path.name, offset)
        fs.fault = fault

    async def finish(self) -> None:
        """Write until the restarted nodes have passed a state check, and serve again."""
        while not (self._are_all_serving() and self.operator.is_at_rest()):
            await self._tick()

    def _are_all_serving(self) -> bool:
        return all(node.member.restrictions.reason is None for node in self.cluster.running)

    async def _tick(self) -> None:
        request_id = self.new_id()
        await self.attempt(lambda service: service.put(request_id, b"corruption/tick", b"1"))
        await asyncio.sleep(0.2)

    async def epilogue(self) -> None:
        part, machine = self.random.choice(self.parts), self.faults.victim()
        assert machine is not None, "the cluster has recovered"
        node = machine.node
        if node is None or not await self._prepare(node, part):
            return
        self.counts[f"damaged {part}"] += 1
        if part in _FILES:
            await self._check_heals(machine, node, part)
        else:
            await self._check_stops(machine, node, part)
        machine.crash(power=True)
        self.cluster.start(machine)
        await self.cluster.until(lambda: machine.node, _RECOVERY_S, "a start after corruption")
        async with asyncio.timeout(_RECOVERY_S):
            await self.finish()

    async def _prepare(self, node: RunningNode, part: str) -> bool:
        """Create the data to be damaged. Return False if the seed's limits do not allow that."""
        service, machine = node.service, node.machine
        if part == "user" and not machine.users.users:
            await service.formats.require(USERS_LEVEL, "a user")
            await service.users.change(AddUser("corruption", "hash", ()))
        for value in (b"10", b"20"):
            ttl_ms = _LEASE_MS if part == "lease" else 0
            outcome = await service.put(self.new_id(), _LAST_KEY, value, ttl_ms=ttl_ms)
            if outcome.status is not Status.SUCCESS:
                return False
        await asyncio.sleep(1)  # Every node has stored and applied it.
        if part == "log entry":
            return node.core.state.log.size_bytes(node.core.state.log.first_index) > 0
        return part != "past value" or machine.compacted_revision < machine.revision

    async def _check_stops(self, machine: SimulatedMachine, node: RunningNode, part: str) -> None:
        log, index = node.core.state.log, inf
        if part == "log entry":
            index = flip_entry(log)
            self.cluster.invariants.entry_damaged(node.id, index)
        else:
            FLIPS[part](node.machine, _LAST_KEY)
        if self.random.random() < 0.5:
            taker = node.member.driver.taker
            node.gate.call_soon(taker.request_snapshot, Index(node.machine.applied_index + 1))
        await self._until(  # An entry that is dropped from memory can do no harm.
            machine,
            lambda: node.member.restrictions.reason or log.first_index > index,
            f"a damaged {part} is detected",
        )
        await asyncio.sleep(1)  # A snapshot that was being written has ended.
        if machine.node is node:
            _require_loadable_snapshots(machine)

    async def _check_heals(self, machine: SimulatedMachine, node: RunningNode, part: str) -> None:
        self._flip_file(machine, part)
        await self._until(
            machine, lambda: not _has_damaged_file(machine), f"a damaged {part} is replaced"
        )
        require(node.member.restrictions.reason is None, "a node that can heal keeps serving")

    async def _until(
        self, machine: SimulatedMachine, condition: Callable[[], object], what: str
    ) -> None:
        """Wait for the scrubs of ``machine`` to make ``condition`` true.

        The current pass may have read the damaged data already, so the next one must end too. The
        condition is too costly to check at every tick, as the cluster's ``until`` would.
        """
        files = sum(len(machine.disk.fs.names(directory)) for directory in (WAL, SNAPSHOTS))
        deadline_s = self.loop.time() + self.detection_s + 2 * files * _SCRUB_FILE_S
        while not condition():
            self.cluster.check()
            require(self.loop.time() < deadline_s, what)
            await asyncio.sleep(0.5)


def _has_damaged_file(machine: SimulatedMachine) -> bool:
    fs = machine.disk.durable()
    return any(isinstance(found, Damage) for found in read_log(fs, WAL)) or any(
        found.damage for found in read_snapshots(machine.disk.fs, SNAPSHOTS)
    )


def _require_loadable_snapshots(machine: SimulatedMachine) -> None:
    fs = machine.disk.fs
    for found in read_snapshots(fs, SNAPSHOTS):
        if found.damage:  # An earlier fault has hit the file.
            continue
        restore = Restore()
        with closing(SnapshotScan(fs, found.path, None)) as scan:
            try:
                for block in iter(scan.next_block, None):
                    restore.add(block)
                restore.finish()
            except SnapshotDamaged as damage:
                require(False, "damaged memory never reaches a snapshot", damage)
