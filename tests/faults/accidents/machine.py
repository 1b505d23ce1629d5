"""A simulated machine whose disk, mounts and memory are subject to accidents.

A snapshot with memory is a paused process with its disk. Its successor runs on a copy of that disk
and keeps its incarnation, so that to its peers the two are one process.
"""

import asyncio
import errno
import os
from contextlib import contextmanager, suppress
from functools import partial
from itertools import count
from pathlib import Path
from types import SimpleNamespace

from msgspec import Struct
from msgspec.structs import replace

from kvorum.app.formation import hold_formation
from kvorum.errors import KvorumError
from kvorum.mvcc.types import prefix_range
from kvorum.node.restrictions import Cause
from kvorum.raft.membership import address_of
from kvorum.restore.load import load_directory
from kvorum.storage.datadir import DAMAGED
from kvorum.storage.layout import IDENTITY
from kvorum.storage.ownership import data_files
from kvorum.version import VERSION
from tests.simulator.memory_fs import no_fault
from tests.simulator.sim_boot import DATA, SNAPSHOTS, WAL
from tests.simulator.sim_clock import LoopClock, SkewedClock
from tests.simulator.sim_disk import SimulatedDisk
from tests.simulator.sim_node import SimulatedMachine

AWAY, LOG_AWAY = Path("/away"), Path("/log-away")
VOLUMES = {AWAY: DATA, LOG_AWAY: WAL}
"""Where a volume is while it is not mounted, and its mount point."""
UNREAD_KEY = b"unread"
"""The key whose value is damaged in memory."""
UNREAD_VALUE = b"10"


def name_of(member):
    """Return the SELF_ID of the node at a member's address, such as N1 for n1."""
    return address_of(member).upper()


# --- Directories ---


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
    for directory in (source, source.parent, target or source, Path("/")):
        fs.sync_directory(directory)
    fs.fault = fault


def copy_from(other, fs, directory):
    """Copy a directory from another disk to the same path, which must be free."""
    fault, fs.fault = fs.fault, no_fault
    fs.make_directory(directory)
    fs.sync_directory(directory.parent)
    for path in (directory / name for name in other.names(directory)):
        if other.status(path).is_directory:
            copy_from(other, fs, path)
        else:
            fs.replace(path, other.read(path))
    fs.fault = fault


def move_aside(fs, directory):
    """Move a directory to where neither the node nor a later accident finds it."""
    if fs.exists(directory):
        places = (Path(f"/aside-{number}") for number in count())
        move(fs, directory, next(place for place in places if not fs.exists(place)))


def mount_volumes(fs):
    """Mount the volumes that are away, which hides whatever is at their mount points."""
    for volume, mount_point in VOLUMES.items():
        if _can_mount(fs, volume):
            move_aside(fs, mount_point)
            move(fs, volume, mount_point)


def _can_mount(fs, volume):
    return fs.exists(volume) and fs.exists(VOLUMES[volume].parent)


def keys_of(state):
    page = state.range(prefix_range(b"<"), limit=1 << 20, bytes_max=1 << 40)
    return {key for key, _ in page.items}


def read_directory(fs, path=DATA):
    """Load a data directory as the commands do, from a copy. Return None if it has no data."""
    with suppress(KvorumError, OSError):
        return load_directory(fs.after_exit(), path, lambda *_: None)
    return None


def keys_in_directory(fs, path=DATA):
    backup = read_directory(fs, path)
    return set() if backup is None else keys_of(backup.machine)


def keys_behind_unreadable_logs(machine):
    """Return the keys that repairs have set aside because a log was damaged."""
    keys, names = set(), machine.fs.names(DATA) if machine.fs.exists(DATA) else []
    for archive in (DATA / name for name in names if name.startswith(DAMAGED)):
        fs = machine.fs.after_exit()
        backup = read_directory(fs, archive)
        if backup is not None and not backup.damage:
            continue
        keys |= keys_in_directory(fs, archive)
    return keys


class _WithPermissions:
    """A process's view of a file system. Open files stay usable when access is denied."""

    def __init__(self, disk, fs):
        self._disk = disk
        self._fs = fs
        fs.leads_to = partial(self._call, partial(type(fs).leads_to, fs))  # Open files call it.

    def __getattr__(self, name):
        return partial(self._call, getattr(self._fs, name))

    def _call(self, operation, path, *args, **kwargs):
        if self._disk.is_denied and path.is_relative_to(DATA):
            raise OSError(errno.EACCES, os.strerror(errno.EACCES), str(path))
        return operation(path, *args, **kwargs)


class Disk(SimulatedDisk):
    """``is_denied`` means that the node's user may not enter the data directory."""

    is_denied = False

    def boot(self):
        return _WithPermissions(self, super().boot())


# --- Machines ---


class MemorySnapshot(Struct):
    process: object
    node: object
    transport: object
    disk: Disk
    clock: SkewedClock
    taken_s: float


class Machine(SimulatedMachine):
    """A machine whose disk may be exchanged at any time.

    ``is_suspect`` means that its data is empty, unreadable or a copy, and has not served since.
    ``on_suspect`` is called before a node runs on such data. ``last_error`` is why it last exited.
    """

    def __init__(self, *args, waits_for_all_nodes, on_suspect, **kwargs):
        super().__init__(*args, **kwargs)
        self.disk = Disk(self.name, self._random, self._trace)
        self.is_suspect = self.has_led_as_suspect = False
        self.replaced_in_error = self.has_exited = False
        self.new_volumes = set()  # mounted since its node started
        self._before_mount = None  # the process whose directory a mount has hidden, and its disk
        self.last_error = ""
        self.copied_at_s = 0.0  # when it was last given an old disk or memory
        self.rehearsed_as = None  # the member whose rehearsal's disk it has been given
        self.image = self.rehearsal = self.first_image = self.transport = None
        self.older_image = None
        self.foreign_disk = None  # has the log of another data directory
        self.memory_snapshots = []
        self._waits_for_all_nodes = waits_for_all_nodes
        self._on_suspect = on_suspect
        self._predecessor = self._formation = self._last_member = None
        self._has_other_data = self._started_unmounted = False

    # --- The node ---

    def start(self, ended):
        self.new_volumes = set()
        self._started_unmounted = self.fs.exists(AWAY)
        self.is_damaged = True  # It may find damage, or that it runs on a copy.
        if self._has_other_data:
            self._forget_data()
        super().start(ended)

    def _forget_data(self):
        self._invariants.disk_lost(self._last_member)
        self._durable, self._has_other_data = None, False

    def _member(self, booted, transport):
        member, self.transport = super()._member(booted, transport), transport
        self._last_member = member.raft.node
        self.is_suspect |= not member.raft.log.last_index
        if self.is_suspect:
            self._on_suspect()
        uid = f"{self._random.getrandbits(64):016x}"  # for the next directory that is created
        self.tenant = replace(self.tenant, assigned=None, uid=uid)
        if self._waits_for_all_nodes and booted.identity.members and booted.damage is None:
            self._hold_formation(member, sorted(set(booted.identity.members) - {self.tenant.name}))
        if self._predecessor is not None:
            progress, earlier = member.integrity.progress, self._predecessor.integrity.progress
            progress.incarnation, progress.started_at = earlier.incarnation, earlier.started_at
            progress._options = replace(member.options, incarnation=earlier.incarnation)
            self._predecessor = None
        return member

    def _hold_formation(self, member, awaited):
        """Apply WAIT_FOR_ALL_NODES as the process does."""
        if not member.raft.log.last_index:
            member.restrictions.add(Cause.FORMATION_HELD)
            node = SimpleNamespace(member=member, transport=self.transport)
            no_restore = SimpleNamespace(why_not_to_form=lambda: "")
            self._formation = asyncio.ensure_future(hold_formation(node, awaited, no_restore))
            self._formation.add_done_callback(lambda task: task.cancelled() or task.result())

    def _assemble(self, options, origin, ports):
        options = replace(
            options, node_id=name_of(options.member), waits_for_all_nodes=self._waits_for_all_nodes
        )
        return super()._assemble(options, origin, replace(ports, name_of=name_of))

    def new_transport(self, options, process, assigned):
        # Only nodes that state a release exchange the reports that `kvorum status` is made of.
        options = replace(options, node_id=name_of(options.member_id), release=VERSION)
        transport = super().new_transport(options, process, assigned)
        send = transport.send

        def check_and_send(messages):
            self._invariants.heard(self.node, messages)
            send(messages)

        transport.send = check_and_send
        return transport

    def _after_callback(self, node):
        self.has_led_as_suspect |= self.is_suspect and node.is_leader
        if self._continues_history(node):
            self._invariants.compare(node)
        self._invariants.look(node)

    def _continues_history(self, node):
        return not (self.is_suspect and node.id == self.rehearsed_as)

    def _take(self, assignment):
        self.replaced_in_error |= assignment.discards_data and not self.is_suspect
        super()._take(assignment)

    @property
    def member(self):
        return self._last_member

    # --- Its disk ---

    @property
    def fs(self):
        return self.disk.fs

    def note_other_data(self):
        """Expect that the next process lacks what this one has made durable."""
        self._has_other_data = True

    def use_disk(self, fs):
        """Stop the node, and give the machine a copy of another disk."""
        self.crash(power=False)
        self.disk.fs, self.disk.is_denied = fs.after_exit(), False
        self.copied_at_s = self._loop.time()
        self.note_other_data()
        self.tenant = replace(self.tenant, assigned=None)

    def move(self, source, target):
        move(self.fs, source, target)
        self.note_other_data()

    def empty(self):
        """Stop the node, and move its data directory away."""
        self.crash(power=False)
        move_aside(self.fs, DATA)
        self.disk.is_denied = False
        self.note_other_data()
        self.tenant = replace(self.tenant, assigned=None)

    def lacks_volume(self):
        return any(_can_mount(self.fs, volume) for volume in VOLUMES)

    def is_inaccessible(self):
        return self.lacks_volume() or self.disk.is_denied

    def make_accessible(self):
        """Mount the volumes, and correct the permissions."""
        self.disk.is_denied = False
        if self.lacks_volume():
            # A node that has run on another directory since gets an old copy back.
            self.is_suspect |= self.fs.exists(DATA)
            self.new_volumes.update(filter(self.fs.exists, VOLUMES))
            if self.node is not None and self.is_in_place():
                self._before_mount = self.process, self.fs.after_exit()
            mount_volumes(self.fs)
            self.note_other_data()
            self.is_suspect |= self.node is not None and not self.is_in_place()

    def runs_under_mount(self):
        """Return whether the node's own volume now hides the directory that the node runs on."""
        has_volume = AWAY in self.new_volumes and self.fs.exists(DATA / IDENTITY)
        return has_volume and self.node is not None and self._started_unmounted

    def keys_under_mount(self):
        """Return the keys in the directory that the node runs on, if a mount now hides that."""
        process, fs = self._before_mount or (None, None)
        return keys_in_directory(fs) if process and process is self.process else set()

    @contextmanager
    def full_disk(self):
        """Leave room for the log to grow, but not for a snapshot."""

        def fault(operation, path):
            if operation == "create" and path.parent == SNAPSHOTS:
                raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC), str(path))

        fs, usual = self.fs, self.fs.fault
        fs.fault = fault
        try:
            yield
        finally:
            fs.fault = usual

    def has_snapshot(self):
        return bool(data_files(self.fs, SNAPSHOTS))

    def is_in_place(self):
        """Return whether the directory at the node's path is the one that the node has open."""
        writer = self.node.member.integrity.scrubber._files._log._writer
        return writer.is_in_place() and self.fs.exists(DATA / IDENTITY)

    # --- Its memory ---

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
        self.disk = Disk(self.name, self._random, self._trace)
        self.disk.fs = fs
        self.clock = SkewedClock(LoopClock(self._loop), taken.clock.monotonic_s())

    def revert(self):
        """Replace the machine with its newest unused snapshot, whose clock has stood still."""
        self.crash(power=True)
        self._forget_data()
        taken = self.memory_snapshots.pop()
        self.buried.remove(taken.process)
        self.process, self.node, self.transport = taken.process, taken.node, taken.transport
        self.disk, self.clock, self.copied_at_s = taken.disk, taken.clock, self._loop.time()
        self.clock._shown_s -= self._loop.time() - taken.taken_s
        self.tenant = replace(self.tenant, assigned=None)
        self._last_member, self.is_suspect = taken.node.id, True
        self.new_volumes, self._started_unmounted = set(), False
        self._on_suspect()
        self._network.join(self.name, self.transport)
        self.process.gate.open()

    def has_damaged_memory(self):
        record = self.node and self.node.machine.get(UNREAD_KEY)
        return bool(record) and record.value != UNREAD_VALUE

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

    def _continues_history(self, _node):
        return False
