"""Random logs that reach the limits of the folders' histories."""

from random import Random

from msgspec.structs import replace

from kvorum.mvcc.commands import (
    ChangesetWrite,
    Command,
    Compact,
    CompactShared,
    Delete,
    DeleteOp,
    ForgetKey,
    InChangeset,
    LeaseGrant,
    LeaseRevoke,
    Put,
    PutOp,
    RemoveRetention,
    SetRetention,
    Txn,
    encode_batch,
    encode_command,
)
from kvorum.mvcc.format_level import TEAMS_LEVEL, encode_level
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.thresholds import Thresholds
from kvorum.mvcc.types import KeyRange, Label, prefix_range, single_key
from kvorum.raft.types import Entry, EntryKind, Index, Term
from tests.support.mvcc.dated_log import STAMP, UNIX_MS

FOLDERS = (b"a/", b"b/", b"busy/", b"busy/", b"busy/", b"/c/", b"", b"_locks/")
PREFIXES = (b"a/", b"a/1", b"b", b"busy/2")
SELECTIONS = (
    *map(prefix_range, (*FOLDERS, b"b", b"a/1", b"unused/")),
    *map(single_key, (b"1", b"a/1", b"busy/2", b"unused/1")),
    KeyRange(b"a/2", b"b/2"),
)


class RandomLog:
    """A log of all kinds of writes, under limits that a few of them reach."""

    def __init__(self, random: Random) -> None:
        self.random = random
        self.thresholds = Thresholds(
            folder_histories_max=random.choice((2, 4, 8, 256)),
            empty_folders_kept=random.choice((0, 1, 2)),
        )
        self.machine = StateMachine()
        self.machine.use_thresholds(self.thresholds)
        self.entries: list[Entry] = []
        self._folders = list(FOLDERS)
        if random.random() < 0.3:  # These exceed the limit of all histories together.
            self._folders += [b"many-%d/" % number for number in range(40)]
        elif random.random() < 0.4:  # Most entries then write only one folder.
            self._folders += [b"busy/"] * 100
        self._erasures = random.choice((0.0, 0.01, 0.04))
        self._stamp = replace(
            STAMP,
            history_revisions_max=random.choice((3, 20, 1000)),
            history_bytes_max=random.choice((12_000, 30_000, 100_000)),
            history_age_s_max=random.choice((20, 1000)),
        )

    def upgrade(self, level: int) -> None:
        self.machine.apply_level(self._append(EntryKind.LEVEL, encode_level(level)), level)

    def write(self) -> None:
        self._advance_time()
        if self.random.random() < 0.02:
            self._stamp = replace(self._stamp, history_bytes_max=self.random.choice((8000, 60_000)))
        self._write_commands(self.random.choice((0, 1, 1, 3, 10)))

    def _advance_time(self) -> None:
        time_ms = self._stamp.time_ms + self.random.choice((0, 100, 1000))
        self._stamp = replace(self._stamp, time_ms=time_ms, unix_ms=UNIX_MS + time_ms)

    def _write_commands(self, count: int) -> None:
        index = len(self.entries) + 1
        commands = [encode_command(self._command(f"{index}-{each}")) for each in range(count)]
        data = encode_batch(commands, self._stamp)
        self.machine.apply(self._append(EntryKind.COMMANDS, data), data)

    def _append(self, kind: EntryKind, data: bytes) -> int:
        index = Index(len(self.entries) + 1)
        self.entries.append(Entry(term=Term(1), index=index, kind=kind, data=data))
        return index

    def _command(self, request_id: str) -> Command:
        random, revision = self.random, self.machine.revision
        recent = max(0, revision - random.choice((0, 2, 10, 50)))
        if random.random() < self._erasures:
            removal = RemoveRetention(request_id, random.choice(PREFIXES))
            forget = ForgetKey(request_id, self._key())
            return random.choice((Compact(request_id, recent), forget, removal))
        if random.random() < 0.03:
            return SetRetention(request_id, random.choice(PREFIXES), random.choice((2000, 50_000)))
        if random.random() < 0.02 and self.machine.level >= TEAMS_LEVEL:
            return CompactShared(request_id, recent)
        write = self._write(request_id)
        if random.random() < 0.3:
            label = Label(random.choice((0, recent)), random.choice(("", "deploy", "🚀")))
            return InChangeset(write, label)
        return write

    def _write(self, request_id: str) -> ChangesetWrite:
        random = self.random
        value = b"1" * random.choice((1, 1, 1, 1, 400))
        kind = random.randrange(12)
        if kind == 0:
            keys = prefix_range(random.choice(self._folders))
            return Txn(request_id, (), (DeleteOp(keys.start, keys.end or b""),))
        if kind == 1:
            names = dict.fromkeys(self._key() for _ in range(random.randint(2, 5)))
            return Txn(request_id, (), tuple(PutOp(name, value) for name in names))
        if kind == 2:
            return Delete(request_id, self._key())
        if kind == 3:  # These folders are often empty.
            key = b"pr-%d/k" % random.randrange(12)
            return Put(request_id, key, value, ttl_ms=random.choice((100, 1500)))
        return Put(request_id, self._key(), value, ttl_ms=random.choice((*[0] * 9, 1500)))

    def _key(self) -> bytes:
        return self.random.choice(self._folders) + b"%d" % self.random.randrange(4)


class BusyLog(RandomLog):
    """A log of mostly plain puts, which fill the histories of 40 folders or more.

    Two folders get a third of the writes, so they also reach the limit of a single history.
    """

    BYTES_MAX = 1_500_000

    def __init__(self, random: Random) -> None:
        super().__init__(random)
        self.thresholds = Thresholds(folder_histories_max=random.choice((40, 256)))
        self.machine.use_thresholds(self.thresholds)
        teams = [b"team-%d/" % number for number in range(random.choice((40, 64, 300)))]
        self._folders = teams + [b"a/", b"busy/"] * (len(teams) // 4)
        self._erasures = 0.0
        self._stamp = replace(
            STAMP,
            history_revisions_max=random.choice((30, 700)),
            history_bytes_max=self.BYTES_MAX,
        )

    def write(self) -> None:
        self._advance_time()
        self._write_commands(self.random.choice((1, 1, 24, 24, 100)))

    def _command(self, request_id: str) -> Command:
        random, kind = self.random, self.random.random()
        lease = f"lease-{random.randrange(3)}"
        if kind < 0.03:
            return super()._command(request_id)
        if kind < 0.04:
            grant, revoke = LeaseGrant(request_id, lease, 9000), LeaseRevoke(request_id, lease)
            return random.choice((grant, grant, revoke))
        value = b"1" * random.choice((1, 200, 200, 900))
        return Put(request_id, self._key(), value, lease=lease if kind < 0.1 else "")
