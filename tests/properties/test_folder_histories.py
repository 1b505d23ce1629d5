"""Folder histories and retained histories on random logs, against the simulator's model.

Each log starts at format level 11 and is upgraded twice. One replica applies it in the smallest
steps, and another is replaced by its own snapshot now and then. In the end, it is backed up and
restored.
"""

from random import Random

import pytest
from msgspec.structs import replace

from kvorum.mvcc import changes
from kvorum.mvcc.commands import (
    ChangesetWrite,
    Command,
    Compact,
    CompactShared,
    Delete,
    DeleteOp,
    ForgetKey,
    InChangeset,
    Put,
    PutOp,
    RemoveRetention,
    SetRetention,
    Txn,
    encode_batch,
    encode_command,
)
from kvorum.mvcc.format_level import CHANGESETS_LEVEL, FAIR_SHARING_LEVEL, TEAMS_LEVEL, encode_level
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.thresholds import Thresholds
from kvorum.mvcc.types import KeyRange, Label, prefix_range, single_key
from kvorum.raft.types import Entry, EntryKind, Index, Term
from tests.simulator.history_checks import CheckedReplica, check_changesets, check_restored
from tests.simulator.oracle import Oracle
from tests.support.mvcc.dated_log import STAMP, UNIX_MS, blocks_of, loaded

ENTRIES = 120
FOLDERS = (b"a/", b"b/", b"busy/", b"busy/", b"busy/", b"/c/", b"", b"_locks/")
PREFIXES = (b"a/", b"a/1", b"b", b"busy/2")
SELECTIONS = (
    *map(prefix_range, (*FOLDERS, b"b", b"a/1", b"unused/")),
    *map(single_key, (b"1", b"a/1", b"busy/2", b"unused/1")),
    KeyRange(b"a/2", b"b/2"),
)
NO_LIMIT = 1 << 62


class RandomLog:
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
        random, index = self.random, len(self.entries) + 1
        time_ms = self._stamp.time_ms + random.choice((0, 100, 1000))
        self._stamp = replace(self._stamp, time_ms=time_ms, unix_ms=UNIX_MS + time_ms)
        if random.random() < 0.02:
            self._stamp = replace(self._stamp, history_bytes_max=random.choice((8000, 60_000)))
        count = random.choice((0, 1, 1, 3, 10))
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


@pytest.mark.parametrize("seed", range(20))
def test_histories_agree_with_the_model_across_snapshots_and_restores(seed: int) -> None:
    random = Random(seed)
    log = RandomLog(random)
    log.upgrade(CHANGESETS_LEVEL)
    upgrade_at, backup_at = random.choice((0, 15)), random.randrange(20, 80)
    upgrades = {upgrade_at: TEAMS_LEVEL, upgrade_at + random.choice((0, 30)): FAIR_SHARING_LEVEL}
    hashes, feed, base, fed = {}, b"", StateMachine(), 0
    for number in range(ENTRIES):
        if number in upgrades:
            log.upgrade(upgrades[number])
        log.write()
        machine = log.machine
        hashes[machine.applied_index] = machine.state_hash
        if number == backup_at:
            base, fed = loaded(blocks_of(machine, with_past=False)), machine.revision
        elif number > backup_at and (random.random() < 0.3 or number == ENTRIES - 1):
            frames = changes.encode_batch(machine, fed, None, cluster_id="c", now_ms=0)
            feed += changes.encode_frame(changes.Received(0, 0)) + b"".join(frames)
            fed = machine.revision
        elif number < backup_at and random.random() < 0.2:
            machine.adopt(loaded(blocks_of(machine)))
        if number >= backup_at:
            machine.hold_history(fed)

    oracle = Oracle(log.entries, log.thresholds)
    replica = CheckedReplica(oracle, random, replace(log.thresholds, step_keys=2), SELECTIONS)
    for entry in log.entries:
        replica.apply(entry)
        assert hashes.get(entry.index, replica.machine.state_hash) == replica.machine.state_hash
    machine = loaded(blocks_of(log.machine))
    check_changesets(oracle, machine, range(1, machine.revision + 1))

    for restored in (machine, loaded(blocks_of(log.machine, with_past=False))):
        restored.rebase(1000)
        check_restored(oracle, loaded(blocks_of(restored)), log.machine.revision, len(log.entries))
    for until in (random.randint(base.revision, fed), fed):
        replay = changes.Replay(base, 0, until, NO_LIMIT)
        replay.add(memoryview(feed))
        restored = replay.finish()
        restored.rebase(1000)
        index = len(log.entries) if until == fed else None
        check_restored(oracle, loaded(blocks_of(restored)), until, index)
