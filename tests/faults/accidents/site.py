"""Three simulated machines, the copies that exist of them, and a client that writes to them.

The set-up leaves behind what a cluster collects over the years: a disk image of each machine, two
snapshots with memory, and the disks of a rehearsal. A supervisor restarts nodes that exit.

A snapshot with memory is a paused process with its disk. Its successor runs on a copy of that disk
and keeps its incarnation, so that to its peers the two are one process.
"""

import asyncio
from contextlib import suppress
from itertools import count
from pathlib import Path
from random import Random

from msgspec import Struct
from msgspec.structs import replace

from kvorum.errors import KvorumError
from kvorum.mvcc.format_level import PROGRESS_LEVEL
from kvorum.raft.membership import AddLearner, address_of
from kvorum.testing.checks import Invariants
from kvorum.testing.memory_fs import no_fault
from kvorum.testing.sim_boot import DATA, SNAPSHOTS, Tenant
from kvorum.testing.sim_clock import LoopClock, SkewedClock
from kvorum.testing.sim_cluster import NODE_OPTIONS, ClusterOptions, SimulatedCluster
from kvorum.testing.sim_disk import SimulatedDisk
from kvorum.testing.sim_node import SimulatedMachine

AWAY = Path("/away")
UNREAD_KEY = b"unread"
"""The key whose value is damaged in memory."""
UNREAD_VALUE = b"10"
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


def name_of(member):
    """Return the SELF_ID of the node at a member's address, such as N1 for n1."""
    return address_of(member).upper()


class _NoInvariants(Invariants):
    """Raft's invariants assume that no disk goes back in time, so they are not checked."""

    def heard(self, _messages):
        pass


class MemorySnapshot(Struct):
    process: object
    node: object
    transport: object
    disk: SimulatedDisk
    clock: SkewedClock
    taken_s: float


class Machine(SimulatedMachine):
    """A machine whose disk may be exchanged at any time.

    ``is_suspect`` means that its data is empty, unreadable or a copy, and has not served since.
    """

    def __init__(self, *args, **kwargs):
        super().__init__(*args, **kwargs)
        self.is_suspect = self.has_led_as_suspect = False
        self.replaced_in_error = self.has_exited = False
        self.image = self.rehearsal = self.first_image = self.transport = None
        self.memory_snapshots = []
        self._predecessor = None

    def _after_callback(self, node):
        self.has_led_as_suspect |= self.is_suspect and node.is_leader

    def start(self, ended):
        self.is_damaged = True  # It may find damage, or that it runs on a copy.
        self._durable = None
        super().start(ended)

    def _member(self, booted, transport):
        member, self.transport = super()._member(booted, transport), transport
        self.is_suspect |= not member.raft.log.last_index
        uid = f"{self._random.getrandbits(64):016x}"  # for the next directory that is created
        self.tenant = replace(self.tenant, assigned=None, uid=uid)
        if self._predecessor is not None:
            progress, earlier = member.integrity.progress, self._predecessor.integrity.progress
            progress.incarnation, progress.started_at = earlier.incarnation, earlier.started_at
            progress._options = replace(member.options, incarnation=earlier.incarnation)
            self._predecessor = None
        return member

    def _assemble(self, options, origin, ports):
        options = replace(options, node_id=name_of(options.member))
        return super()._assemble(options, origin, replace(ports, name_of=name_of))

    def new_transport(self, options, process, assigned):
        options = replace(options, node_id=name_of(options.member_id))
        return super().new_transport(options, process, assigned)

    def _restart_with_new_id(self, process, assignment):
        if self.process is process and assignment.discards_data:
            self.replaced_in_error |= not self.is_suspect
        super()._restart_with_new_id(process, assignment)

    def examine(self):
        pass

    @property
    def fs(self):
        return self.disk.fs

    def use_disk(self, fs):
        """Stop the node, and give the machine a copy of another disk."""
        self.crash(power=False)
        self.disk.fs = fs.after_exit()
        self.tenant = replace(self.tenant, assigned=None)

    def snapshot_memory(self):
        """Pause the process for good, and leave the machine off, with a copy of its disk."""
        process, node, fs = self.process, self.node, self.fs.after_exit()
        process.gate.shut()
        self._network.leave(self.name)
        taken = MemorySnapshot(
            process, node, self.transport, self.disk, self.clock, self._loop.time()
        )
        self.memory_snapshots.append(taken)
        self.buried.append(process)
        self.process = self.node = None
        self._predecessor = node.member
        self.disk = SimulatedDisk(self.name, self._random, self._trace)
        self.disk.fs = fs
        self.clock = SkewedClock(LoopClock(self._loop), taken.clock.monotonic_s())

    def revert(self):
        """Replace the machine with its newest unused snapshot, whose clock has stood still."""
        self.crash(power=True)
        taken = self.memory_snapshots.pop()
        self.buried.remove(taken.process)
        self.process, self.node, self.transport = taken.process, taken.node, taken.transport
        self.disk, self.clock = taken.disk, taken.clock
        self.clock._shown_s -= self._loop.time() - taken.taken_s
        self.tenant = replace(self.tenant, assigned=None)
        self._network.join(self.name, self.transport)
        self.process.gate.open()

    def has_snapshot(self):
        return self.fs.exists(SNAPSHOTS) and bool(self.fs.names(SNAPSHOTS))

    def has_damaged_memory(self):
        record = self.node and self.node.machine.get(UNREAD_KEY)
        return bool(record) and record.value != UNREAD_VALUE

    def is_in_place(self):
        """Return whether the directory at the node's path is the one that the node has open."""
        return self.node.member.integrity.scrubber._files._log._writer.is_in_place()

    def is_intact(self):
        """Return whether the node runs, and no accident has left a trace on it."""
        if self.node is None or self.is_suspect:
            return False
        return self.is_in_place() and not self.has_damaged_memory()


class Clone(Machine):
    """A copy of a machine at another address. It calls its peers, but none of them dials it."""

    def new_transport(self, options, process, _assigned):
        transport = super().new_transport(options, process, lambda _: None)
        transport.address = self.name
        return transport


class Cluster(SimulatedCluster):
    def _machine(self, name, members, kind=Machine):
        self.invariants = _NoInvariants()
        tenant = Tenant(name, self.new_uid(), tuple(members), True)
        if "limits_repairs" in Tenant.__struct_fields__:
            tenant = replace(tenant, limits_repairs=True)
        return kind(
            tenant,
            self.options.node,
            network=self.network,
            invariants=self.invariants,
            random=self.random,
            trace=self.trace,
            restart=self.start,
        )

    def _clear(self, machine, process):
        if machine.process is process:
            machine.has_exited = True
            machine.crash(power=False)
            asyncio.get_running_loop().call_later(RESTART_S, self.start, machine)


def move(fs, source, target):
    """Rename a directory, even under a running node, or delete it if ``target`` is None."""
    fault, fs.fault = fs.fault, no_fault
    if target is not None:
        fs.make_directory(target)
    for name in fs.names(source):
        if source / name in fs._directories:
            move(fs, source / name, target and target / name)
        elif target is None:
            fs.remove(source / name)
        else:
            fs.rename(source / name, target / name)
    fs.remove_directory(source)
    for directory in (source, target or source, Path("/")):
        fs.sync_directory(directory)
    fs.fault = fault


class Site:
    """The cluster, and the writes that it has acknowledged.

    ``victims`` are the three machines that accidents hit, with the first leader first. A ``grown``
    cluster began as a single node, and that node is first instead.
    """

    def __init__(self, trace, *, grown=False):
        options = ClusterOptions(nodes=3, spares=1, node=OPTIONS)
        self.cluster = Cluster(options, Random(1), trace)
        self.trace = trace
        self.is_grown = grown
        self.victims = self.cluster.machines[:3]
        self.spare = self.cluster.machines[3]
        self.clones = []
        self.acknowledged = set()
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

    async def wait_for(self, condition, timeout_s):
        """Return whether the condition became true in time."""
        for _ in range(round(timeout_s / POLL_S)):
            if condition():
                return True
            await self.sleep(POLL_S)
        return bool(condition())

    def inside(self, machine, work):
        """Run a coroutine in the process of a node. If the process is killed, it never ends."""
        context = machine.process.gate.context
        task = asyncio.get_running_loop().create_task(work, context=context)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    def start(self, machines):
        for machine in machines:
            self.cluster.start(machine)

    def restart(self, machines):
        for machine in machines:
            machine.crash(power=True)
        self.start(machines)

    def clone(self, machine):
        clone = self.cluster._machine(machine.name, machine.tenant.members, Clone)
        clone.name = f"{machine.name}-clone{len(self.clones)}"
        clone.use_disk(machine.fs)
        self.clones.append(clone)
        self.cluster.start(clone)

    def move_aside(self, machine):
        """Move the data directory to where neither the node nor a later accident finds it."""
        if machine.fs.exists(DATA):
            move(machine.fs, DATA, Path(f"/aside-{next(self._numbers)}"))

    # --- Writes ---

    def start_writes(self):
        """Send a write to each node that takes itself for a leader, without waiting."""
        leaders = [each for each in self.machines if each.node and each.node.is_leader]
        for machine in leaders:
            self.inside(machine, self._write(machine.node, b"<write %d>" % next(self._numbers)))
        return bool(leaders)

    async def _write(self, node, key):
        with suppress(KvorumError):  # It was rejected, or its outcome is unknown.
            await node.service.put(key.decode(), key, b"1")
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
        if self.is_grown:
            await self._grow()
        else:
            await self._start_all()
        await self.cluster.leader.node.service.put("unread", UNREAD_KEY, UNREAD_VALUE)
        for _ in range(2):
            await self._write_some()
            await self.take_snapshots(self.victims)
        await self._write_some()
        await self.sleep(1.5)
        await self._rehearse()
        for _ in range(MEMORY_SNAPSHOTS):
            await self._start_all()
            await self._write_some()
            await self.sleep(1.5)
            for machine in self.victims:
                machine.snapshot_memory()
                machine.image = machine.fs.after_exit()
        await self._start_all()
        await self._write_some()
        await self.sleep(1.5)
        for machine in self.victims:
            machine.is_suspect = machine.has_led_as_suspect = False
        if not self.is_grown:
            self.victims.sort(key=lambda machine: machine is not self.cluster.leader)

    async def _start_all(self):
        self.start(self.machines)
        assert await self.wait_for(self.is_healthy, 20), "the set-up starts a cluster"
        assert self.cluster.leader.node.machine.level >= PROGRESS_LEVEL

    async def _grow(self):
        first, *others = self.victims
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
            await self.inside(serving[0], change)
        except KvorumError:
            return False
        machine.is_vacant = False
        self.start([machine])
        return True

    async def _rehearse(self):
        """Run copies of all disks elsewhere, until they are ahead of what the originals reach."""
        acknowledged = set(self.acknowledged)
        self.rehearsal_index = self.cluster.leader.node.core.state.log.last_index + 1
        for machine in self.victims:
            machine.crash(power=False)
        originals = [machine.fs.after_exit() for machine in self.victims]
        for _ in range(MEMORY_SNAPSHOTS + 3):
            await self._start_all()
            await self._write_some(4)
            await self.sleep(1.5)
            for machine in self.victims:
                machine.crash(power=False)
        for machine, original in zip(self.victims, originals, strict=True):
            machine.rehearsal = machine.fs.after_exit()
            machine.use_disk(original)
        self.acknowledged, self.rehearsed = acknowledged, self.acknowledged - acknowledged

    def close(self):
        self.cluster.close()
        for clone in self.clones:
            clone.bury()
        for machine in self.victims:
            for taken in machine.memory_snapshots:
                taken.disk.bury()
