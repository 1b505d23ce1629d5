"""Replaying batches of changes on a full backup gives exactly the state of any revision."""

from itertools import count
from random import Random

import pytest
from msgspec.structs import replace

from kvorum.errors import Compacted, FutureRevision
from kvorum.mvcc.changes import (
    END,
    UNKNOWN_TTL_MS,
    Received,
    Replay,
    encode_batch,
    encode_frame,
    lasting_users,
)
from kvorum.mvcc.commands import (
    AddRole,
    AddToken,
    AddUser,
    Begin,
    ChangeUsers,
    Command,
    Compact,
    Delete,
    DeleteOp,
    DeleteUser,
    LeaseGrant,
    LeaseRevoke,
    Mode,
    Put,
    PutOp,
    RemoveQuota,
    SetMode,
    SetQuota,
    SetRetention,
    Stamp,
    Txn,
    encode_command,
)
from kvorum.mvcc.commands import encode_batch as encode_entry
from kvorum.mvcc.format_level import CHANGESETS_LEVEL, TEAMS_LEVEL
from kvorum.mvcc.history.attribution import prefix_of
from kvorum.mvcc.history.event_history import NOT_HELD
from kvorum.mvcc.space.declaration_table import DECLARATIONS
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.table import BLOCK_ITEMS
from tests.support.mvcc.frozen_blocks import copy_of

UNLIMITED = 1 << 64
EPOCH_MS = 1_800_000_000_000
"""The Unix time at log time 0."""


class Followed:
    """A state machine, a full backup of it, and the batches that a backup process has stored."""

    def __init__(self, level: int = 7) -> None:
        self.machine = StateMachine(level=level)
        self.stamp = Stamp(0, 1000, 3600, 100_000, 3600, 1 << 20)
        self.ids = map(str, count())
        self.base, self.batches = copy_of(self.machine, with_past=False), list[bytes]()
        self.after, self.users_index, self.polled_ms = 0, None, 0

    def apply(self, command: Command, later_ms: int = 100) -> None:
        self.stamp = replace(self.stamp, time_ms=self.stamp.time_ms + later_ms)
        entry = encode_entry([encode_command(command)], self.stamp, self.machine.applied_index)
        self.machine.apply(self.machine.applied_index + 1, entry)

    def upgrade(self, level: int) -> None:
        self.machine.apply_level(self.machine.applied_index + 1, level)

    def put(self, key: bytes, later_ms: int = 100, **fields: object) -> None:
        self.apply(Put(next(self.ids), key, b"1", **fields), later_ms)

    def poll(self, stalled_ms: int = 0) -> None:
        """Store a batch. Log time is ``stalled_ms`` behind the backup process's clock."""
        machine, now_ms = self.machine, EPOCH_MS + self.machine.time_ms + stalled_ms
        frames = encode_batch(
            machine, self.after, self.users_index, cluster_id="c", now_ms=machine.time_ms
        )
        self.batches.append(encode_frame(Received(self.polled_ms, now_ms)) + b"".join(frames))
        self.after, self.users_index = machine.revision, machine.users.counters.changed_index
        self.polled_ms = now_ms

    def restored(self, revision: int = UNLIMITED, time_ms: int = UNLIMITED) -> StateMachine:
        replay = Replay(self.base, EPOCH_MS, revision, time_ms)
        for batch in self.batches:
            replay.add(memoryview(batch))
        replay.verify()
        return copy_of(replay.finish())  # A node must accept it as a snapshot.


def random_command(random: Random, name: str) -> Command:
    key, other = random.sample([b"a", b"a/1", b"a/2", b"b", b"\xff\xfe", b"\0"], 2)
    lease = random.choice(["one", "two"])
    return random.choice(
        [
            Put(name, key, b'{"n": 1.50}'),
            Put(name, key, random.randbytes(9), content_type="application/octet-stream"),
            Put(name, key, b"2", lease=lease),
            Put(name, key, b"3", ttl_ms=450),
            Delete(name, key),
            Txn(name, (), (PutOp(key, b"4"), PutOp(other, b"5"))),
            Txn(name, (), (DeleteOp(b"a", b"b"), PutOp(b"b", b"6"))),
            LeaseGrant(name, lease, 2000),
            LeaseRevoke(name, lease),
        ]
    )


@pytest.mark.parametrize("seed", range(4))
def test_every_revision_is_restored_exactly(seed: int) -> None:
    random, followed = Random(seed), Followed()
    machine = followed.machine
    followed.apply(Begin(""))
    for step in range(70):
        followed.apply(random_command(random, f"r{step}"))
        if step == 12:  # The full backup falls inside a batch.
            followed.base = copy_of(machine, with_past=False)
        elif random.random() < 0.2:
            followed.poll()
    followed.poll()
    assert machine.revision > followed.base.revision + 20
    for revision in range(followed.base.revision, machine.revision + 1):
        keys = {event.key for event in machine.events(0, 1000)}
        expected = {key: record for key in keys if (record := machine.get_at(key, revision))}
        restored = followed.restored(revision)
        assert (restored.revision, dict(restored.store)) == (revision, expected)
        attached = {(lease.id, key) for lease in restored.leases("", 99) for key in lease}
        assert attached == {(record.lease, key) for key, record in expected.items() if record.lease}


def test_overlapping_batches_of_two_processes_are_applied_once() -> None:
    followed = Followed()
    for after in (0, 0, 1, 3):
        followed.put(b"k")
        followed.after = after
        followed.poll()
    followed.batches.append(followed.batches[0])
    assert dict(followed.restored().store) == dict(followed.machine.store)


def test_a_skipped_batch_is_detected() -> None:
    followed = Followed()
    for key in (b"a", b"b", b"c"):
        followed.put(key)
        followed.poll()
    del followed.batches[1]
    with pytest.raises(ValueError, match="differ from those of the cluster at revision 3"):
        followed.restored()


def test_a_time_selects_revisions_within_a_batch() -> None:
    followed = Followed()
    for key in (b"a", b"b", b"c"):
        followed.put(key)
    followed.poll()
    found = [followed.restored(time_ms=EPOCH_MS + ms).revision for ms in (99, 100, 299, 300)]
    assert found == [0, 1, 2, 3]


def test_a_stall_of_log_time_never_makes_a_revision_earlier() -> None:
    followed = Followed()
    followed.put(b"a")
    followed.poll()
    followed.put(b"b")  # sent at 5200, after an election of 5 s
    followed.poll(stalled_ms=5000)
    assert [followed.restored(time_ms=EPOCH_MS + ms).revision for ms in (5199, 5200)] == [1, 2]


def test_leases_restart_but_the_ttl_of_a_key_runs_on() -> None:
    followed = Followed()
    for lease in ("kept", "empty", "brief"):
        followed.apply(LeaseGrant(lease, lease, 60_000))
    followed.put(b"a", lease="kept")
    followed.put(b"b", ttl_ms=50_000)
    followed.put(b"c", later_ms=20_000, lease="brief")
    followed.apply(LeaseRevoke("revoke", "brief"))
    followed.poll()
    restored = followed.restored(3)
    left = {lease.id: lease.deadline_ms - restored.time_ms for lease in restored.leases("", 9)}
    assert left == {"kept": 60_000, "ttl-2": 30_000, "brief": 60_000}


@pytest.mark.parametrize("is_remembered", [True, False])
def test_a_key_that_is_deleted_before_its_batch_keeps_its_ttl(*, is_remembered: bool) -> None:
    followed = Followed()
    followed.put(b"a", ttl_ms=10**9)
    followed.apply(Delete("mistake", b"a"))
    if not is_remembered:  # The node restarts from a snapshot.
        followed.machine = copy_of(followed.machine)
    followed.poll()
    replay = Replay(followed.base, EPOCH_MS, 1, UNLIMITED)
    replay.add(memoryview(followed.batches[0]))
    [lease] = replay.finish().leases("", 9)
    expected = (10**9, []) if is_remembered else (UNKNOWN_TTL_MS, [lease.id])
    assert (lease.ttl_ms, replay.guessed_leases) == expected


def test_users_are_those_of_the_restored_revision_without_logins() -> None:
    followed = Followed()
    followed.apply(ChangeUsers("add", AddUser("ann")))
    followed.apply(ChangeUsers("login", AddToken("login", "ann", b"x", idle_ms=60_000)))
    followed.apply(ChangeUsers("token", AddToken("service", "ann", b"y", name="job")))
    followed.put(b"a")
    followed.poll()
    followed.put(b"b")
    followed.apply(ChangeUsers("delete", DeleteUser("ann")))
    followed.poll()
    before = followed.restored(1).users
    assert (list(before.users), list(before.tokens.by_id)) == (["ann"], ["service"])
    assert not followed.restored(2).users.users


def test_a_restore_into_the_middle_of_a_batch_lowers_and_removes_no_quota() -> None:
    followed = Followed(TEAMS_LEVEL)
    for prefix in (b"lowered/", b"raised/", b"removed/"):
        followed.apply(SetQuota(next(followed.ids), prefix, 2000))
    followed.poll()
    for prefix, quota_bytes in ((b"new/", 1500), (b"raised/", 3000)):
        followed.apply(SetQuota(next(followed.ids), prefix, quota_bytes))
    followed.put(b"a")
    at_the_point = followed.machine.table(DECLARATIONS).quotas
    followed.apply(SetQuota(next(followed.ids), b"lowered/", 1024))
    followed.apply(RemoveQuota(next(followed.ids), b"removed/"))
    followed.put(b"b")
    followed.poll()
    assert followed.restored(1).table(DECLARATIONS).quotas == at_the_point
    at_the_end = followed.machine.table(DECLARATIONS).quotas
    assert followed.restored().table(DECLARATIONS).quotas == at_the_end


def test_a_large_auth_table_is_encoded_in_steps_as_it_was_at_the_start(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("kvorum.mvcc.changes.BLOCK_BYTES", 1000)
    followed = Followed()
    followed.apply(ChangeUsers("role", AddRole("reader")))
    for name in map(str, range(2 * BLOCK_ITEMS)):
        followed.apply(ChangeUsers(f"u{name}", AddUser(name, roles=("reader",))))
        followed.apply(ChangeUsers(f"t{name}", AddToken(name, name, b"x", name="job")))
    expected = encode_frame(lasting_users(followed.machine.users))
    items = encode_batch(followed.machine, 0, None, cluster_id="c", now_ms=0)
    followed.apply(ChangeUsers("delete", DeleteUser("7")))
    _head, *pieces = items
    assert b"".join(pieces) == expected + END
    assert (pieces.count(b""), max(map(len, pieces))) == (4, 1000)


def test_a_hold_keeps_a_delete_that_compacts_itself() -> None:
    followed = Followed()
    store = followed.machine.store
    for part in range(10):
        puts = tuple(PutOp(b"k%d/%d" % (part, number), b"1") for number in range(500))
        followed.apply(Txn(f"fill{part}", (), puts))
        followed.poll()
    followed.machine.hold_history(followed.after)
    followed.put(b"last")
    followed.apply(Txn("mistake", (), (DeleteOp(b"k", b"l"),)))
    followed.put(b"next")
    assert store.compacted_revision == 12
    followed.poll()
    assert [followed.restored(revision).key_count for revision in (11, 12)] == [5001, 1]
    followed.machine.hold_history(NOT_HELD)
    with pytest.raises(Compacted):
        store.timed_events(10)


def test_changes_outside_the_history_are_rejected() -> None:
    followed = Followed()
    for key in (b"a", b"b", b"c"):
        followed.put(key)
    followed.apply(Compact("compact", 3))
    followed.put(b"d")
    followed.machine.hold_history(1)  # too late
    with pytest.raises(Compacted):
        followed.machine.store.timed_events(1)
    with pytest.raises(FutureRevision):
        followed.machine.store.timed_events(5)


@pytest.mark.parametrize("is_last_write", [True, False])
def test_a_lease_with_an_owner_is_restored_on_a_backup_from_before_the_upgrade(
    *, is_last_write: bool
) -> None:
    followed = Followed()
    followed.apply(ChangeUsers("add", AddUser("root", "", ("root",))))
    followed.apply(ChangeUsers("enable", SetMode(Mode.ON)))
    followed.poll()
    followed.upgrade(TEAMS_LEVEL)
    followed.apply(LeaseGrant(f"{prefix_of(0)}grant", "held", 60_000))
    followed.put(b"lock", lease="held")
    revision = followed.machine.revision
    if not is_last_write:
        followed.put(b"later")
    followed.poll()
    lease = followed.restored(revision).lease("held")
    assert lease is not None
    assert lease.owner == ("root" if is_last_write else "")


def test_a_point_just_before_the_upgrade_keeps_the_declarations_of_its_full_backup() -> None:
    followed = Followed()
    followed.upgrade(CHANGESETS_LEVEL)
    followed.apply(SetRetention("retain", b"shop/", 1 << 20, age_s_max=1))
    followed.base = copy_of(followed.machine, with_past=False)
    followed.put(b"shop/a")
    followed.put(b"shop/a", later_ms=60_000)  # The first change leaves the history.
    followed.poll()
    revision = followed.machine.revision
    followed.upgrade(TEAMS_LEVEL)
    followed.put(b"shop/a")
    followed.poll()
    assert followed.restored(revision).declarations == followed.machine.declarations
