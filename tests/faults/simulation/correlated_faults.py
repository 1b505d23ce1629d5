"""Faults that hit several or all members at once, and what self-protection must guarantee then.

A seed selects a fault, the size of the cluster, the members that it hits and its timing. There is
no operator: a supervisor only restarts nodes that exit. Three invariants are checked:

1. No automatic action destroys the last copy of an acknowledged write.
2. If a majority has intact data, the cluster serves again soon after the faults end.
3. If a node has proof that acknowledged writes were lost, no status report is free of issues.

``python -m tests.faults.simulation.correlated_faults FIRST COUNT`` runs a range of seeds.
"""

import asyncio
import errno
import sys
from contextlib import closing, suppress
from pathlib import Path
from random import Random

from msgspec.structs import replace

from kvorum.errors import KvorumError
from kvorum.raft.membership import majority
from kvorum.storage.ownership import data_files
from tests.faults.simulation.copy_scenarios import Harness, run_in_harness
from tests.simulator.checks import InvariantBroken, require
from tests.simulator.memory_fs import no_fault
from tests.simulator.sim_boot import DATA, SNAPSHOTS, WAL
from tests.simulator.sim_cluster import NODE_OPTIONS, ClusterOptions, SimulatedCluster
from tests.simulator.workloads.copies import Clone, take_image

KEEPS_THE_LAST_COPY = "no automatic action destroys the last copy of a write"
SERVES_AGAIN = "a majority with intact data serves again"
REPORTS_LOST_WRITES = "lost writes are reported"

RECOVERY_S = 60.0
RESTART_S = 1.0
AWAY = Path("/away")
OPTIONS = replace(NODE_OPTIONS, snapshot_entries=25, snapshot_keep_entries=2, heartbeat_ticks=4)
OPTIONS = replace(OPTIONS, election_ticks_min=12, election_ticks_max=24)  # Idle time is cheaper.


class SupervisedCluster(SimulatedCluster):
    """A cluster whose nodes are restarted, on the same disk, whenever they exit."""

    def _clear(self, machine, process):
        if machine.process is process:
            machine.crash(power=False)
            if not machine.disk.fs.exists(DATA):
                machine._forget()
            try:
                self.after_exit()
            except InvariantBroken as failure:
                self._failure = self._failure or failure
            asyncio.get_running_loop().call_later(RESTART_S, self.start, machine)


class Accident(Harness):
    """A harness that remembers the acknowledged writes, and checks the three invariants."""

    def __init__(self, cluster):
        super().__init__(cluster)
        self.random = cluster.random
        self.machines = cluster.machines
        self.acknowledged = []
        cluster.after_exit = self.check_a_copy_is_left

    def toss(self):
        return self.random.random() < 0.5

    def some(self):
        """Return one machine, a majority or all of them, and allow them to find damage."""
        size = len(self.machines)
        hit = self.random.sample(self.machines, self.random.choice((1, majority(size), size, size)))
        for machine in hit:
            machine.is_damaged = True
        return hit

    async def try_to_write(self, times, machines=None):
        """Write through random nodes, and return the keys whose writes were acknowledged."""
        keys = []
        for _ in range(times):
            node = self.random.choice(machines or self.machines).node
            key = b"<write %d>" % next(self._ids)
            with suppress(KvorumError, TimeoutError):
                async with asyncio.timeout(2):
                    if node is not None:
                        await node.service.put(key.decode(), key, b'"%s"' % (b"v" * 400))
                        keys.append(key)
            await asyncio.sleep(0.01)
        self.acknowledged += keys
        return keys

    def stop(self, machines):
        for machine in machines:
            machine.crash(power=False)

    async def start_in_any_order(self, machines):
        for machine in self.random.sample(machines, len(machines)):
            self.cluster.start(machine)
            await asyncio.sleep(self.random.choice((0, 0, 0.05, 0.5)))

    def allow_two_histories(self):
        """Turn off the checks of Raft, which assume that no disk goes back in time."""
        self.cluster.invariants.look = lambda _node: None
        for machine in self.machines:
            machine.is_damaged = True

    async def until_scrubbed(self):
        """Wait until each damaged node has found its damage, and has tried to heal it."""
        nodes = [machine.node for machine in self.machines if machine.is_damaged]
        counts = [node.member.context.metrics.scrub.corruptions.values for node in nodes]
        await self.until(lambda: all(any(one.values()) for one in counts), "a scrub", RECOVERY_S)
        await self.rest(1)

    def serving(self):
        return [node for node in self.cluster.running if node.service.is_ready()[0]]

    # --- The invariants ---

    def check_a_copy_is_left(self):
        places = []
        for machine in self.machines:
            fs = machine.disk.fs.after_exit()
            places += [fs.read(path) for path in _files_below(fs, Path("/"))]
        for node in self.cluster.running:
            log = node.core.state.log
            places += [entry.data for entry in log.page(log.first_index, log.last_index)]
        for key in self.acknowledged:
            is_applied = any(node.machine.get(key) for node in self.cluster.running)
            require(is_applied or any(key in each for each in places), KEEPS_THE_LAST_COPY, key)

    async def check_serves(self, count=None):
        """Require ``count`` nodes, by default all, to serve, and to have every write."""
        count = count or len(self.machines)
        await self.until(lambda: len(self.serving()) >= count, SERVES_AGAIN, RECOVERY_S)
        await self.rest(1)
        await self.until(lambda: len(self.serving()) >= count, SERVES_AGAIN, RECOVERY_S)
        for node in self.serving():
            missing = [key for key in self.acknowledged if not node.machine.get(key)]
            require(not missing, f"{SERVES_AGAIN}, with all writes", node.id, missing)

    async def check_reports_issues(self):
        for node in self.cluster.running:
            findings = (await node.service.overviews.collect()).findings
            require(bool(findings), REPORTS_LOST_WRITES, node.id)


def _files_below(fs, directory):
    for name in sorted(fs.names(directory)):
        path = directory / name
        yield from _files_below(fs, path) if path in fs._directories else [path]


def _move(fs, source, target):
    """Rename a directory under a running node, or delete it if ``target`` is None."""
    fault, fs.fault = fs.fault, no_fault
    if target is not None:
        fs.make_directory(target)
    for name in fs.names(source):
        if source / name in fs._directories:
            _move(fs, source / name, target and target / name)
        elif target is None:
            fs.remove(source / name)
        else:
            fs.rename(source / name, target / name)
    fs.remove_directory(source)
    for directory in (source, target or source, Path("/")):
        fs.sync_directory(directory)
    fs.fault = fault


# --- Directories ---


async def deleted_directories(accident):
    hit = accident.some()
    for machine in hit:
        _move(machine.disk.fs, DATA, None)
        await accident.try_to_write(accident.random.choice((0, 0, 3)))
    await accident.try_to_write(10)
    await accident.rest(9)
    accident.check_a_copy_is_left()
    if len(accident.machines) - len(hit) >= majority(len(accident.machines)):
        await accident.check_serves(len(accident.machines) - len(hit))
        for machine in hit:  # A restart on an empty directory replaces the member.
            machine.crash(power=False)
            machine.wipe(accident.cluster.new_uid())
            accident.cluster.start(machine)
        await accident.check_serves()
        return
    saved = []
    for machine in hit:
        with suppress(KvorumError), closing(await machine.node.service.open_backup(stale=True)):
            saved.append(machine.node.machine)
    require(bool(saved) or len(hit) < len(accident.machines), f"{KEEPS_THE_LAST_COPY}: no backup")
    if len(hit) == len(accident.machines):
        complete = (all(map(state.get, accident.acknowledged)) for state in saved)
        require(any(complete), "a backup has every write")


async def moved_directories(accident):
    hit = accident.some()
    for machine in hit:
        _move(machine.disk.fs, DATA, AWAY)
    await accident.try_to_write(30)  # More than a segment.
    await accident.rest(accident.random.choice((0.1, 2, 10)))
    for machine in hit:
        _move(machine.disk.fs, AWAY, DATA)
    if accident.toss():
        await accident.check_serves()
    accident.stop(accident.machines)
    await accident.start_in_any_order(accident.machines)
    await accident.check_serves()


# --- Full disks ---


def _fill_disk(machine):
    """Leave room for the log to grow, but not for a snapshot."""

    def fault(operation, path):
        if operation == "create" and path.parent == SNAPSHOTS:
            raise OSError(errno.ENOSPC, "No space left on device", str(path))

    machine.disk.fs.fault = fault


def _lose_file(machine, directory, place, *, is_deleted):
    fs = machine.disk.fs
    path = (
        directory / sorted(n for n in fs.names(directory) if n.endswith((".snap", ".wal")))[place]
    )
    if is_deleted:
        fs.remove(path)
    else:
        with closing(fs.open(path)) as file:
            file.write_durably([b"\xff" * 8], 16)


async def spare_snapshots_on_full_disks(accident):
    place, is_deleted = accident.random.choice((0, 0, -1)), accident.toss()
    for machine in accident.some():
        _fill_disk(machine)
        await asyncio.sleep(0.1)  # A snapshot that was being written has ended.
        _lose_file(machine, SNAPSHOTS, place, is_deleted=is_deleted)
    await accident.until_scrubbed()
    if place == 0:  # Nothing depends on the older one, so the disks may stay full.
        await accident.check_serves()
    for machine in accident.machines:
        machine.disk.boot()
    await accident.check_serves()


async def needed_files_on_full_disks(accident):
    hit = accident.some()
    for machine in hit:
        _fill_disk(machine)
    await accident.try_to_write(30)
    for machine in hit:
        _lose_file(machine, WAL, accident.random.choice((0, -2)), is_deleted=accident.toss())
    await accident.until_scrubbed()
    accident.check_a_copy_is_left()
    for machine in accident.machines:
        machine.disk.boot()
    await accident.check_serves()
    accident.stop(accident.machines)  # The files have been replaced.
    await accident.start_in_any_order(accident.machines)
    await accident.check_serves()


# --- Old images and stray copies ---


async def image_that_has_voted(accident):
    """Let an old image form a majority with members that lack both its writes and its records."""
    keeper, rest = accident.leader, accident.followers
    absent = len(rest) // 2
    behind, rolled_back = rest[:absent], rest[absent:]
    accident.stop(behind)
    images = [machine.disk.durable() for machine in rolled_back]
    lost = await accident.try_to_write(40, [keeper])
    await accident.rest(2)
    accident.stop([keeper, *rolled_back])
    accident.allow_two_histories()
    for machine, image in zip(rolled_back, images, strict=True):
        machine.restore_disk(image)
    await accident.start_in_any_order(rest)
    await accident.until(lambda: len(accident.serving()) == len(rest), "the image is accepted")
    if accident.toss():  # The keeper's entries are compacted, so only the records are proof.
        await accident.try_to_write(80, rest)
        accident.cluster.start(keeper)
    else:  # The logs are proof, even for new processes and for members that were not rolled back.
        await accident.try_to_write(1, rest)
        accident.stop(rest)
        await accident.start_in_any_order(accident.machines)
    await accident.rest(12)
    await accident.check_reports_issues()
    accident.stop(accident.machines)  # The proof must outlast the processes that it is about.
    await accident.start_in_any_order(accident.machines)
    await accident.rest(5)
    await accident.try_to_write(80, rest)
    accident.check_a_copy_is_left()
    await accident.check_reports_issues()
    accident.acknowledged = [key for key in accident.acknowledged if key not in lost]
    await accident.check_serves(len(rest))


async def images_of_different_times(accident):
    """Restore backups of several machines, which were taken one after another."""
    hit, images = accident.some(), []
    for machine in hit:
        images.append(machine.disk.durable())
        await accident.try_to_write(5)
        await accident.rest(1.5)
    accident.stop(accident.machines)
    accident.allow_two_histories()
    for machine, image in zip(hit, images, strict=True):
        machine.restore_disk(image)
    for machine in accident.machines:
        accident.cluster.start(machine)
    await accident.rest(12)
    if len(hit) == 1:
        await accident.check_serves()
        return
    await accident.check_reports_issues()
    if len(hit) < len(accident.machines):
        accident.check_a_copy_is_left()


async def _rehearse(accident):
    """Run copies of all disks for a while. Return the image of one, with the originals running."""
    machines = accident.machines
    accident.stop(machines)
    accident.allow_two_histories()
    originals = [machine.disk.fs.after_exit() for machine in machines]
    for _ in range(accident.random.choice((1, 3))):
        await accident.start_in_any_order(machines)
        await accident.until(accident.is_healthy, "the rehearsal")
        await accident.write(accident.random.choice((1, 40)))
        await accident.rest(2)
        machines[-1].is_damaged = False
        image, machines[-1].is_damaged = take_image(machines[-1]), True
        accident.stop(machines)
    for machine, original in zip(machines, originals, strict=True):
        machine.restore_disk(original)
    await accident.start_in_any_order(machines)
    await accident.until(accident.is_healthy, "the originals")
    await accident.try_to_write(accident.random.choice((2, 50)))
    await accident.rest(2)
    return image


async def stray_copy_that_calls(accident):
    image = await _rehearse(accident)
    members = [machine.member for machine in accident.machines]
    stopped = accident.random.choice(([], [], [image.machine], accident.machines))
    accident.stop(stopped)
    stray = _Stray(accident.cluster, image)
    accident.clones.append(stray)
    stray.switch_on()
    await accident.start_in_any_order([each for each in stopped if each is not image.machine])
    await accident.rest(5)
    stray.crash(power=True)
    accident.cluster.start(image.machine)
    await accident.check_serves()
    require(members == [each.member for each in accident.machines], "healthy members are kept")


async def stray_copy_in_place_of_a_member(accident):
    image = await _rehearse(accident)
    stopped = accident.random.choice(([image.machine], accident.machines))
    accident.stop(stopped)
    machine, original = image.machine, image.machine.disk.fs
    machine.restore_disk(image.fs)
    await accident.start_in_any_order(stopped)
    await accident.rest(5)
    if stopped == [machine]:
        await accident.check_serves(len(accident.machines) - 1)
    accident.stop([machine])  # After a cold start, the others cannot tell it from a survivor.
    machine.restore_disk(original)
    machine.tenant = replace(machine.tenant, assigned=None)
    accident.cluster.start(machine)
    await accident.check_serves()


class _Stray(Clone):
    """A clone that calls every peer, whether or not that peer can recognize it."""

    def new_transport(self, options, process, assigned):
        transport = super(Clone, self).new_transport(options, process, lambda _: None)
        transport.address = self.name
        return transport


FAULTS = (
    deleted_directories,
    moved_directories,
    spare_snapshots_on_full_disks,
    needed_files_on_full_disks,
    image_that_has_voted,
    images_of_different_times,
    stray_copy_that_calls,
    stray_copy_in_place_of_a_member,
)


def play(seed):
    """Run the fault that the seed selects. Consecutive seeds go through all of them."""
    fault = FAULTS[(seed - 1) % len(FAULTS)]
    random = Random(seed)
    scrubs = fault in (spare_snapshots_on_full_disks, needed_files_on_full_disks)
    node = replace(OPTIONS, scrub_interval_s=1.0 if scrubs else 3600.0)
    options = ClusterOptions(nodes=random.choice((3, 3, 5)), node=node)

    async def scenario(accident):
        while not all(len(data_files(each.disk.fs, SNAPSHOTS)) >= 2 for each in accident.machines):
            await accident.try_to_write(10)
        await accident.rest(1)
        await fault(accident)

    run_in_harness(scenario, lambda trace: Accident(SupervisedCluster(options, random, trace)))


if __name__ == "__main__":
    first, count = map(int, sys.argv[1:])
    failures = 0
    for seed in range(first, first + count):
        try:
            play(seed)
        except Exception as failure:  # noqa: BLE001 - reported with its seed
            failures += 1
            print(f"seed {seed}, {FAULTS[(seed - 1) % len(FAULTS)].__name__}: {failure!r}")
    print(f"{failures} of {count} seeds failed")
    sys.exit(bool(failures))
