"""Clusters, backup processes, a target and a clock in memory, with a model of what happened.

The clusters are real state machines, and the processes real followers whose steps are called in
turn. Time passes only when a test says so.
"""

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, nullcontext
from itertools import count
from pathlib import Path

import msgspec
from msgspec import Struct

from kvorum.backup.age import Keys
from kvorum.backup.archive import Archive, Point, Users
from kvorum.backup.choice import Request
from kvorum.backup.files import File, FileMissing, files_of
from kvorum.backup.follower import Follower, FollowOptions
from kvorum.backup.location import Names
from kvorum.backup.ports import MARKS
from kvorum.backup.targets import Upload
from kvorum.client import errors as client_errors
from kvorum.client.wire.feeds import BackupHead
from kvorum.errors import Compacted, FutureRevision
from kvorum.mvcc import commands
from kvorum.mvcc.changes import BatchHead, decode_frame, encode_batch
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import Record
from kvorum.raft.membership import Membership
from kvorum.raft.types import EntryId, Index, NodeId, Term
from kvorum.restore.load import first_revision, new_restore_id
from kvorum.storage.snapshot_file import Head, SnapshotWriter
from kvorum.util.reporting import ToolError
from tests.simulator.memory_fs import MemoryFileSystem

EPOCH_MS = 1_800_000_000_000
BUMP = 10**9


class Clock:
    """True time, and a wall clock that is ``skew_ms`` ahead of it."""

    def __init__(self) -> None:
        self.now_ms = EPOCH_MS
        self.skews = [(EPOCH_MS, 0)]  # the true time of each step, and the skew after it

    def step(self, skew_ms: int) -> None:
        self.skews.append((self.now_ms, skew_ms))

    def unix_ms(self) -> int:
        return self.now_ms + self.skews[-1][1]

    def monotonic_ms(self) -> int:
        return self.now_ms - EPOCH_MS

    def moments_of(self, unix_ms: int) -> list[int]:
        """Return the true times at which the wall clock showed a time."""
        ends = [start for start, _ in self.skews[1:]] + [self.now_ms]
        return [
            unix_ms - skew
            for (start, skew), end in zip(self.skews, ends, strict=True)
            if start <= unix_ms - skew <= end
        ]


class Target:
    """Files in a dict. ``unreadable`` files fail as if the store were overloaded.

    It rejects files whose names end with one of ``too_large``, as if it were nearly full.
    """

    doubt = ""

    def __init__(self) -> None:
        self.contents: dict[str, bytes] = {}
        self.unreadable: set[str] = set()
        self.too_large: tuple[str, ...] = ()
        self.allows_deletes = True
        self.listed = self.reads = 0  # names, and files

    @property
    def files(self) -> list[File]:
        return files_of(self.contents)

    def check_usable(self, names: Names, *, needs_names: bool) -> None:
        pass

    def keep(self, stream: Upload, name: str, _progress: object) -> None:
        if name.endswith(self.too_large):
            raise ToolError(f"{name} cannot be written: the target is full")
        self.contents[name] = b"".join(iter(lambda: stream.read(1 << 20), b""))

    def names(self, prefix: str, after: str = "") -> list[str]:
        found = sorted(name for name in self.contents if name.startswith(prefix) and name > after)
        self.listed += len(found)
        return found

    def read(self, name: str) -> Iterator[bytes]:
        self.reads += 1
        if name in self.unreadable:
            raise ToolError(f"{name} cannot be read: status 429")
        if name not in self.contents:
            raise FileMissing(f"{name} does not exist")
        yield self.contents[name]

    def remove(self, name: str) -> None:
        if not self.allows_deletes:
            raise ToolError(f"{name} cannot be removed: access denied")
        self.contents.pop(name, None)

    def shown(self, name: str) -> str:
        return name

    def damage(self, name: str, offset: int = -5) -> None:
        content = bytearray(self.contents[name])
        content[offset % len(content)] ^= 0x10
        self.contents[name] = bytes(content)


class Log(list[str]):
    """A reporter that collects the warnings."""

    def warn(self, text: str) -> None:
        self.append(text)

    def event(self, kind: str, text: str, file: File) -> None:
        pass

    def progress(self, _what: str, _total: int | None) -> AbstractContextManager[Callable]:
        return nullcontext(lambda _done: None)


class State(Struct):
    """A cluster's state after a log entry, from the true time ``since_ms`` on."""

    since_ms: int
    index: int
    revision: int
    records: dict[bytes, Record]
    users: set[str]


class Offer(Struct):
    head: BackupHead
    content: bytes

    def __iter__(self) -> Iterator[bytes]:
        yield self.content


class RecordingCluster:
    """A state machine that remembers every state it had."""

    def __init__(
        self,
        clock: Clock,
        cluster_id: str,
        machine: StateMachine,
        parent: RecordingCluster | None = None,
    ) -> None:
        self.clock, self.id, self.machine, self.parent = clock, cluster_id, machine, parent
        self.states: list[State] = []
        self.timelines: set[str] = set()  # those that processes have created for it
        self.followed_ms: int | None = None
        self._zero_ms = clock.now_ms - machine.time_ms - 1  # the true time of log time 0
        self._note()

    @property
    def root(self) -> RecordingCluster:
        return self if self.parent is None else self.parent.root

    @property
    def log_ms(self) -> int:
        return self.clock.now_ms - self._zero_ms

    def stall(self, duration_ms: int) -> None:
        """Let time pass while log time is paused, as in an outage."""
        self.clock.now_ms += duration_ms
        self._zero_ms += duration_ms

    def apply(self, command: Callable[[str], commands.Command]) -> int:
        self.clock.now_ms += 7
        machine = self.machine
        index = machine.applied_index
        stamp = commands.Stamp(self.log_ms, 1000, 10**6, 10**6, 10**6, 1 << 30)
        made = msgspec.structs.replace(command(f"{self.id}-{index}"), after_index=index)
        entry = commands.encode_batch([commands.encode_command(made)], stamp, index)
        machine.apply(index + 1, entry)
        self._note()
        self.clock.now_ms += 7
        return machine.revision

    def write(self, key: str, value: object = 1) -> int:
        return self.apply(lambda id_: commands.Put(id_, key.encode(), msgspec.json.encode(value)))

    def delete(self, key: str) -> int:
        return self.apply(lambda id_: commands.Delete(id_, key.encode()))

    def toggle_user(self, name: str) -> None:
        change = commands.DeleteUser if name in self.machine.users.users else commands.AddUser
        self.apply(lambda id_: commands.ChangeUsers(id_, change(name)))

    def compact(self) -> None:
        self.apply(lambda id_: commands.Compact(id_, self.machine.revision))

    def _note(self) -> None:
        machine = self.machine
        position = self.clock.now_ms, machine.applied_index, machine.revision
        self.states.append(State(*position, dict(machine.store), set(machine.users.users)))


class Address:
    """What a backup process connects to. The cluster behind it can be replaced."""

    def __init__(self, cluster: RecordingCluster) -> None:
        self.cluster = cluster

    def changes(self, after: int | None, users_index: int | None) -> tuple[BatchHead, memoryview]:
        cluster = self.cluster
        start = cluster.machine.revision if after is None else after
        try:
            frames = encode_batch(
                cluster.machine, start, users_index, cluster_id=cluster.id, now_ms=cluster.log_ms
            )
        except (Compacted, FutureRevision) as error:
            raise getattr(client_errors, type(error).__name__)(str(error)) from error
        return decode_frame(memoryview(b"".join(frames)))

    def backup(self) -> AbstractContextManager[Offer]:
        machine, fs, path = self.cluster.machine, MemoryFileSystem(), Path("/backup")
        last = EntryId(Term(1), Index(machine.applied_index))
        writer = SnapshotWriter(fs, path, Head(self.cluster.id, last, Membership((NodeId("n"),))))
        frozen = machine.freeze(with_past=False)
        for block in frozen.blocks():
            writer.write(block)
        frozen.close()
        writer.finish()
        content = fs.open_to_read(path).read(0, 1 << 30)
        return nullcontext(Offer(BackupHead("node", "", machine.revision, len(content)), content))

    def records(self) -> list[tuple[str, bytes, int]]:
        return [
            (key.decode(), record.value, record.create_revision)
            for key, record in self.cluster.states[-1].records.items()
            if key.startswith(b"_backups/")
        ]

    def put(self, key: str, value: dict[str, object]) -> None:
        cluster = self.cluster
        cluster.write(key, value)
        if key.startswith(MARKS):
            cluster.timelines.add(key.removeprefix(MARKS))
            cluster.followed_ms = cluster.followed_ms or cluster.clock.now_ms


class World:
    """A target, and up to several clusters and processes. ``cluster`` is at the first address."""

    def __init__(self, **options: object) -> None:
        self.clock, self.target, self.log = Clock(), Target(), Log()
        defaults = {"max_lag_ms": 1000, "full_every_ms": 10**8}
        self.options = FollowOptions(**defaults | options)
        self.identities: Keys = ()
        self.clusters: list[RecordingCluster] = []
        self.addresses = [Address(self._create(f"c{number}")) for number in range(2)]
        self.processes: dict[int, Follower] = {}
        self._tokens = (f"{number:06x}" for number in count(1))

    @property
    def cluster(self) -> RecordingCluster:
        return self.addresses[0].cluster

    def _create(self, cluster_id: str) -> RecordingCluster:
        self.clusters.append(RecordingCluster(self.clock, cluster_id, StateMachine(level=7)))
        return self.clusters[-1]

    def empty(self, address: int = 0) -> None:
        """Lose all disks. The new cluster has the ID that its members' addresses give."""
        self.clock.now_ms += 2000
        self.addresses[address].cluster = self._create(f"c{address}")

    def start(self, process: int = 0, address: int = 0) -> None:
        """Start a process, and kill the one that had this number."""
        self.processes[process] = follower = Follower(
            self.addresses[address],
            self.target,
            self.options,
            clock=self.clock,
            reporter=self.log,
            new_token=lambda: next(self._tokens),
        )
        follower.start()

    def run(self, rounds: int = 2, *, pause_ms: int = 600, maintains: bool = True) -> None:
        for _ in range(rounds):
            self.clock.now_ms += pause_ms
            for follower in self.processes.values():
                assert follower.poll(), self.log
                assert follower.store() or self.target.too_large, self.log
                assert not maintains or follower.maintain() or self.target.too_large, self.log

    def write(self, value: object) -> int:
        """Write the key ``k``, let the processes store it, and return its revision."""
        revision = self.cluster.write("k", value)
        self.run()
        return revision

    def archive(self) -> Archive:
        return Archive(self.target, self.identities, self.log)

    def read(self, **request: object) -> object:
        """Return the value of ``k`` at a point."""
        machine = self.archive().restore(Request(**request), Users.NONE).backup.machine
        return msgspec.json.decode(machine.get(b"k").value)

    def restore(self, request: Request, address: int = 0, users: Users = Users.AT_POINT) -> None:
        """Replace the cluster at an address with one from the target."""
        archive = self.archive()
        point = archive.restore(request, users)
        machine = point.backup.machine
        restore_id = new_restore_id(EPOCH_MS * 1000, 0)  # No clock helps the revisions to grow.
        restore_id = restore_id.pinned("0" * 8, (machine.revision, archive.highest_revision))
        highest = max(machine.revision, restore_id.highest_revision)
        machine.rebase(first_revision(highest, BUMP, restore_id.time_us) - machine.revision)
        machine.apply_level(machine.applied_index + 1, 7)
        self.clock.now_ms += 2000
        cluster = RecordingCluster(
            self.clock, f"r{len(self.clusters)}", machine, self.source_of(point)
        )
        self.clusters.append(cluster)
        self.addresses[address].cluster = cluster

    def owner_of(self, file: File) -> RecordingCluster:
        [owner] = (one for one in self.clusters if file.timeline in one.timelines)
        return owner

    def source_of(self, point: Point) -> RecordingCluster:
        return self.owner_of(point.full)
