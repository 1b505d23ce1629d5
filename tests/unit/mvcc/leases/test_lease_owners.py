"""A lease records the user that granted it, from format level 12 on."""

import pytest

from kvorum.mvcc.changes import Received, Replay, encode_batch, encode_frame
from kvorum.mvcc.commands import (
    AddUser,
    ChangeUsers,
    Command,
    DeleteUser,
    LeaseGrant,
    LeaseRevoke,
    Mode,
    Put,
    SetMode,
    Stamp,
    encode_command,
)
from kvorum.mvcc.commands import encode_batch as encode_entry
from kvorum.mvcc.format_level import TEAMS_LEVEL
from kvorum.mvcc.history.attribution import prefix_of
from kvorum.mvcc.leases.live_leases import Leases
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.table import BLOCK_ITEMS
from tests.support.mvcc.frozen_blocks import copy_of

ADMIN_SOCKET, ANN = prefix_of(0), prefix_of(2)
UNLIMITED = 1 << 64


def apply(machine: StateMachine, *commands: Command, later_ms: int = 1) -> None:
    stamp = Stamp(machine.time_ms + later_ms, 1000, 3600, 100_000, 3600, 1 << 20)
    entry = encode_entry(list(map(encode_command, commands)), stamp, machine.applied_index)
    outcomes = machine.apply(machine.applied_index + 1, entry)
    assert [outcome.success for outcome in outcomes] == [True] * len(commands)


def secured(level: int = TEAMS_LEVEL) -> StateMachine:
    machine = StateMachine(level=level)
    changes = AddUser("root", "", ("root",)), AddUser("ann"), SetMode(Mode.ON)
    apply(machine, *(ChangeUsers(f"user-{at}", change) for at, change in enumerate(changes)))
    return machine


def owners(machine: StateMachine) -> dict[str, str]:
    return {lease.id: lease.owner for lease in machine.leases("", 1 << 20)}


@pytest.mark.parametrize(
    ("level", "expected"),
    [
        (TEAMS_LEVEL, {"a": "ann", "b": "root", "c": ""}),
        (TEAMS_LEVEL - 1, {"a": "", "b": "", "c": ""}),
    ],
)
def test_the_sender_of_a_grant_owns_the_lease(level: int, expected: dict[str, str]) -> None:
    machine = secured(level)
    senders = {"a": ANN, "b": ADMIN_SOCKET, "c": ""}
    apply(machine, *(LeaseGrant(sender + name, name, 1000) for name, sender in senders.items()))
    apply(machine, ChangeUsers("delete", DeleteUser("ann")))
    assert owners(machine) == expected


def test_granted_leases_are_counted_by_owner() -> None:
    machine = secured()
    grants = (LeaseGrant(ANN + name, name, ttl_ms) for name, ttl_ms in (("a", 10), ("b", 1000)))
    apply(machine, *grants, LeaseGrant("c", "c", 1000), Put(f"{ANN}ttl", b"k", b"1", ttl_ms=1000))
    assert machine.leases_by_owner == {"ann": 2, "": 1}
    apply(machine, later_ms=10)
    assert machine.leases_by_owner == {"ann": 1, "": 1}
    apply(machine, LeaseRevoke("revoke", "b"))
    assert machine.leases_by_owner == {"": 1}


@pytest.mark.parametrize("with_past", [True, False])
def test_snapshots_and_backups_keep_the_owners(*, with_past: bool) -> None:
    machine = secured()
    unowned = [f"{start}{number:04}" for start in "az" for number in range(BLOCK_ITEMS)]
    apply(machine, *(LeaseGrant(name, name, 1000) for name in unowned))
    apply(machine, LeaseGrant(f"{ANN}m", "m", 1000))
    copy = copy_of(machine, with_past=with_past)
    assert owners(copy) == dict.fromkeys(unowned, "") | {"m": "ann"}
    assert copy.leases_by_owner == machine.leases_by_owner


def test_the_owner_is_part_of_the_hash() -> None:
    def digest(owner: str) -> int:
        leases = Leases()
        leases.grant("a", 10, 0, owner)
        return leases.digest

    assert len({digest(""), digest("ann"), digest("bob")}) == 3


def test_a_continuous_backup_keeps_the_owners() -> None:
    machine = secured()
    apply(machine, LeaseGrant(f"{ANN}old", "old", 1000), Put("a", b"a", b"1", lease="old"))
    base = copy_of(machine, with_past=False)
    apply(machine, LeaseGrant(f"{ANN}new", "new", 1000), Put("b", b"b", b"1", lease="new"))
    frames = encode_batch(machine, base.revision, None, cluster_id="c", now_ms=machine.time_ms)
    replay = Replay(base, 0, UNLIMITED, UNLIMITED)
    replay.add(memoryview(encode_frame(Received(0, machine.time_ms)) + b"".join(frames)))
    assert owners(replay.finish()) == {"old": "ann", "new": "ann"}
