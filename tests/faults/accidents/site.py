"""The simulated machines, the copies that exist of them, and a client that writes to them.

The set-up leaves behind what a cluster collects over the years: a backup, two disk images of each
machine, two snapshots with memory, and the disks of a rehearsal. A supervisor restarts nodes that
exit.
"""

import asyncio
from contextlib import closing, suppress
from itertools import count
from pathlib import Path
from random import Random

from msgspec import Struct
from msgspec.structs import replace

from kvorum.errors import KvorumError, Stopped
from kvorum.mvcc.commands import AddUser
from kvorum.mvcc.format_level import PROGRESS_LEVEL
from kvorum.raft.membership import AddLearner, majority
from kvorum.restore.load import load_backup, new_restore_id, restore_backup
from tests.faults.accidents.machine import UNREAD_KEY, UNREAD_VALUE, Clone, Machine
from tests.faults.accidents.raft_checks import RaftChecks
from tests.simulator.memory_fs import MemoryFileSystem
from tests.simulator.sim_boot import DATA, SEGMENT_BYTES, Tenant
from tests.simulator.sim_cluster import NODE_OPTIONS, ClusterOptions, SimulatedCluster

POLL_S = 0.25
RESTART_S = 1.0
MEMORY_SNAPSHOTS = 2
OPTIONS = replace(
    NODE_OPTIONS,
    tick_s=0.1,  # Long ticks make idle time cheap.
    heartbeat_ticks=2,
    election_ticks_min=5,
    election_ticks_max=8,
    snapshot_entries=1 << 40,
    snapshot_keep_entries=2,
    scrub_interval_s=3600.0,
    state_check_interval_s=2.0,
)


_LEASE_TTL_MS = 24 * 3600 * 1000
_RESTORED_AT_US = 1_780_000_000_000_000


class Setup(Struct, frozen=True, kw_only=True):
    """How a cluster came about, and whether it has WAIT_FOR_ALL_NODES.

    A grown cluster began as a single node. Neither its id nor that of a restored one follows from
    the settings. If ``differs_in`` lists kinds of steps, sequences without one are not searched.
    """

    voters: int = 3
    waits_for_all_nodes: bool = True
    is_grown: bool = False
    is_restored: bool = False
    differs_in: tuple[str, ...] = ()


DEFAULT_SETUP = "formed"
SETUPS = {
    DEFAULT_SETUP: Setup(),
    "no_wait": Setup(
        waits_for_all_nodes=False,
        differs_in=("delete", "away", "empty_disk", "start_unmounted", "late_mount"),
    ),
    "grown": Setup(waits_for_all_nodes=False, is_grown=True),
    "restored": Setup(is_restored=True),
    "five": Setup(voters=5),
}


class Cluster(SimulatedCluster):
    def __init__(self, setup, trace):
        self._setup = setup
        self.checks = RaftChecks()
        options = ClusterOptions(nodes=setup.voters, spares=1, node=OPTIONS)
        super().__init__(options, Random(1), trace)

    def _machine(self, name, members, kind=Machine):
        return kind(
            Tenant(name, self.new_uid(), tuple(members), True, limits_repairs=True),
            self.options.node,
            network=self.network,
            invariants=self.checks,
            random=self.random,
            trace=self.trace,
            restart=self.start,
            waits_for_all_nodes=self._setup.waits_for_all_nodes,
            on_suspect=self._on_suspect,
        )

    def _note(self, messages):
        """Do nothing. Each machine checks its own messages, since clones share their ids."""

    def _on_suspect(self):
        if sum(machine.is_suspect for machine in self.machines) >= majority(self._setup.voters):
            self.checks.allow_fork()

    def _ended(self, machine, process, task):
        if machine.process is process and not task.cancelled():
            machine.last_error = str(task.exception())
        super()._ended(machine, process, task)

    def _clear(self, machine, process):
        if machine.process is process:
            cannot_start = machine.node is None and "Permission denied" in machine.last_error
            machine.has_exited |= not cannot_start
            machine.crash(power=False)
            asyncio.get_running_loop().call_later(RESTART_S, self.start, machine)


def load_file(raw):
    """Load the bytes of a backup file."""
    fs, path = MemoryFileSystem(), Path("/backup")
    fs.replace(path, raw)
    return load_backup(fs, path, lambda *_: None)


async def _download(node, stale):
    raw = b""
    with closing(await node.service.open_backup(stale=stale)) as backup:
        while piece := await backup.read(len(raw), 1 << 20):
            raw += piece
    return raw


async def _add_user_and_lease(node):
    granting = node.service.grant_lease("grant", "session", _LEASE_TTL_MS)
    await asyncio.gather(granting, node.service.users.change(AddUser("app")))


class Site:
    """The cluster, and the writes that it has acknowledged.

    ``victims`` are the three machines that accidents hit, with the first leader first. In a grown
    cluster, the node that it began with is first instead.
    """

    def __init__(self, trace, setup):
        self.cluster = Cluster(setup, trace)
        self.trace = trace
        self.setup = setup
        *self.founders, self.spare = self.cluster.machines
        self.victims = self.founders[:3]
        self.clones = []
        self.backup = b""
        self.acknowledged = set()
        self.revisions = {}  # of the acknowledged writes, by key
        self.rehearsed = set()  # the writes of the rehearsal, which nobody wants back
        self.rehearsal_index = 0  # where its history begins to differ
        self._numbers = count()
        self._tasks = set()

    @property
    def machines(self):
        return [machine for machine in self.cluster.machines if not machine.is_vacant]

    def serving(self):
        return [each for each in self.machines if each.node and each.node.service.is_ready()[0]]

    def is_healthy(self):
        return len(self.serving()) == len(self.machines)

    async def sleep(self, seconds):
        await asyncio.sleep(seconds)
        self.cluster.check()

    async def wait_for(self, condition, timeout_s, poll_s=POLL_S):
        """Return whether the condition became true in time."""
        for _ in range(round(timeout_s / poll_s)):
            if condition():
                return True
            await self.sleep(poll_s)
        return bool(condition())

    def inside(self, machine, work):
        """Run a coroutine in the process of a node. If the process is killed, it never ends."""
        context = machine.process.gate.context
        task = asyncio.get_running_loop().create_task(work, context=context)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    async def call(self, machine, work):
        """Return the result of a request to a node. Raise ``Stopped`` if its process ends first."""
        task, gone = self.inside(machine, work), asyncio.get_running_loop().create_future()
        machine.process.when_gone(lambda: gone.set_result(None))
        await asyncio.wait([task, gone], return_when=asyncio.FIRST_COMPLETED)
        if not task.done():
            raise Stopped("the connection was reset")
        return task.result()

    def start(self, machines):
        for machine in machines:
            self.cluster.start(machine)

    def restart(self, machines):
        for machine in machines:
            machine.crash(power=True)
        self.start(machines)

    def clone(self, machine, disk):
        clone = self.cluster._machine(machine.name, machine.tenant.members, Clone)
        clone.name = f"{machine.name}-clone{len(self.clones)}"
        clone.use_disk(disk)
        self.clones.append(clone)
        self.cluster.start(clone)

    async def save(self, machine):
        """Return the bytes of a backup, as ``kvorum snapshot save [--stale]`` does, or None."""
        for stale in (False, True):
            if machine.node is not None:
                with suppress(KvorumError):
                    return await self.call(machine, _download(machine.node, stale))
        return None

    def stop_all(self):
        for machine in (*self.machines, *self.clones):
            machine.crash(power=False)

    def restore(self, load):
        """Restore the backup that ``load`` returns on every machine, and start the new cluster."""
        self.stop_all()
        restore_id = new_restore_id(_RESTORED_AT_US, next(self._numbers))
        for machine in self.machines:
            machine.empty()
            machine.is_suspect = False
            restore_backup(
                machine.fs,
                load(),
                DATA,
                node_id=machine.name,
                address=machine.name,
                members=[each.name for each in self.machines],
                uid=self.cluster.new_uid(),
                bump_revision=0,
                restore_id=restore_id,
                with_users=True,
                segment_bytes=SEGMENT_BYTES,
            )
        self.cluster.checks.begin_history()
        self.start(self.machines)

    # --- Writes ---

    def start_writes(self):
        """Send a write to each node that takes itself for a leader, without waiting."""
        leaders = [each for each in self.machines if each.node and each.node.is_leader]
        for machine in leaders:
            self.inside(machine, self._write(machine.node, b"<write %d>" % next(self._numbers)))
        return bool(leaders)

    async def _write(self, node, key):
        with suppress(KvorumError):  # It was rejected, or its outcome is unknown.
            outcome = await node.service.put(key.decode(), key, b"1")
            self.revisions[key] = outcome.revision
            self.acknowledged.add(key)

    async def _write_some(self, times=3):
        for _ in range(times):
            assert self.start_writes(), "the set-up has a leader"
            await self.sleep(0.05)

    async def take_snapshots(self, machines):
        tasks = [self.inside(each, each.node.member.driver.taker.take()) for each in machines]
        if tasks:
            await asyncio.wait(tasks, timeout=1)

    # --- Set-up ---

    async def set_up(self):
        if self.setup.is_grown:
            await self._grow()
        else:
            await self._start_all()
        await self.cluster.leader.node.service.put("unread", UNREAD_KEY, UNREAD_VALUE)
        self.backup = await self.save(self.cluster.leader)
        if self.setup.is_restored:
            for machine in self.founders:
                machine.foreign_disk = machine.fs.after_exit()
            self.restore(lambda: load_file(self.backup))
            await self._start_all()
        for _ in range(2):
            await self._write_some()
            await self.take_snapshots(self.founders)
        await self._write_some()
        await self.sleep(1.5)
        await self._rehearse()
        for machine in self.founders:
            machine.is_suspect = machine.has_led_as_suspect = False
        self.cluster.checks.begin_history()
        for _ in range(MEMORY_SNAPSHOTS):
            await self._start_all()
            await self._write_some()
            await self.sleep(1.5)
            for machine in self.founders:
                machine.snapshot_memory()
                machine.older_image, machine.image = machine.image, machine.fs.after_exit()
        for place, machine in enumerate(self.founders):
            machine.foreign_disk = machine.foreign_disk or self.founders[place - 1].image
        await self._start_all()
        self.inside(self.cluster.leader, _add_user_and_lease(self.cluster.leader.node))
        await self._write_some()
        await self.sleep(1.5)
        state = self.cluster.leader.node.machine
        assert (len(state.users.users), state.lease_count) == (1, 1), "no copy has these"
        if not self.setup.is_grown:
            leader = self.cluster.leader
            self.victims = sorted(self.founders, key=lambda machine: machine is not leader)[:3]

    async def _start_all(self):
        self.start(self.machines)
        assert await self.wait_for(self.is_healthy, 20), "the set-up starts a cluster"
        assert self.cluster.leader.node.machine.level >= PROGRESS_LEVEL

    async def _grow(self):
        first, *others = self.founders
        first.tenant = replace(first.tenant, members=(first.name,))
        for machine in others:
            machine.is_vacant = True
        await self._start_all()
        await self._write_some()
        await self.sleep(1.5)
        first.first_image = first.fs.after_exit()
        for machine in others:
            assert await self.add_member(machine), "the set-up adds a member"
            await self._start_all()
        first.tenant = replace(first.tenant, members=others[0].tenant.members)

    async def add_member(self, machine):
        """Add a voter and start its node. Return False if the cluster does not accept that."""
        if not (serving := self.serving()):
            return False
        change = serving[0].node.service.change_members(AddLearner(machine.name, promote=True))
        try:
            await self.call(serving[0], change)
        except KvorumError:
            return False
        machine.is_vacant = False
        self.start([machine])
        return True

    async def _rehearse(self):
        """Run copies of all disks elsewhere, until they are ahead of what the originals reach."""
        acknowledged = set(self.acknowledged)
        self.rehearsal_index = self.cluster.leader.node.core.state.log.last_index + 1
        self.stop_all()
        originals = [machine.fs.after_exit() for machine in self.founders]
        for _ in range(MEMORY_SNAPSHOTS + 3):
            await self._start_all()
            await self._write_some(4)
            await self.sleep(1.5)
            self.stop_all()
        for machine, original in zip(self.founders, originals, strict=True):
            machine.rehearsal = machine.fs.after_exit()
            machine.use_disk(original)
        self.acknowledged, self.rehearsed = acknowledged, self.acknowledged - acknowledged

    def close(self):
        self.cluster.close()
        for clone in self.clones:
            clone.bury()
        for machine in self.founders:
            for taken in machine.memory_snapshots:
                taken.disk.bury()
