"""The oracle's model of permissions, and the checks that use it."""

import pytest

from kvorum.mvcc.commands import (
    Access,
    AddRole,
    AddUser,
    Change,
    ChangeUsers,
    Command,
    GrantPermission,
    GrantRole,
    Mode,
    Permission,
    Put,
    RevokePermission,
    RevokeRole,
    SetMode,
    Stamp,
    encode_batch,
    encode_command,
)
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import prefix_range
from kvorum.raft.types import Entry, EntryKind, Index, Term
from tests.simulator.history import WrongAnswer
from tests.simulator.oracle import Oracle, check_state
from tests.simulator.visits import Ban, Visit, Visits, check_visits

KEEP = Stamp(time_ms=1, outcomes_count_max=100, outcomes_age_s_max=100)
KEYS = prefix_range(b"a/")
ALLOWED = GrantPermission("r", Permission(Access.BOTH, KEYS))
SET_UP: list[Change] = [
    AddUser("root", "", ("root",)),
    AddRole("r"),
    ALLOWED,
    AddUser("ann", "", ("r",)),
    SetMode(Mode.ON),
]


def log(*steps: Change | tuple[int, str]) -> list[Entry]:
    """Build a log of user changes and puts by ``ann``, given as (authorization index, key)."""
    entries = []
    for index, step in enumerate([*SET_UP, *steps], 1):
        checked_index, command = index - 1, command_of(index, step)
        if isinstance(step, tuple):
            checked_index = step[0]
        data = encode_batch([encode_command(command)], KEEP, checked_index)
        entries.append(Entry(Term(1), Index(index), EntryKind.COMMANDS, data))
    return entries


def command_of(index: int, step: Change | tuple[int, str]) -> Command:
    if isinstance(step, tuple):
        return Put(f"@2 {index}", step[1].encode(), b"1", after_index=0)
    return ChangeUsers(f"{index}", step, 0)


@pytest.mark.parametrize(
    ("take", "give"),
    [(RevokePermission("r", KEYS), ALLOWED), (RevokeRole("ann", "r"), GrantRole("ann", "r"))],
)
def test_agrees_with_the_state_machine(take: Change, give: Change) -> None:
    """Neither applies a write that was authorized before a revocation and logged after it."""
    entries = log((5, "a/1"), take, (6, "a/2"), give, (6, "a/3"), (9, "a/4"))
    oracle, machine = Oracle(entries), StateMachine()
    for entry in entries:
        machine.apply(entry.index, entry.data)
    check_state(oracle, machine, "n1")
    assert sorted(oracle.store.keys) == [b"a/1", b"a/4"]


def test_detects_a_write_that_was_not_allowed() -> None:
    with pytest.raises(WrongAnswer, match="@2 6 was executed by entry 6 without permission"):
        Oracle(log((5, "b/1")))


def visits(*bans: Ban, start_s: float = 1.0, end_s: float = 2.0) -> Visits:
    made = Visits("ann")
    made.bans += bans
    made.successes.append(Visit("a read", start_s, end_s))
    return made


def test_detects_a_success_under_a_ban() -> None:
    oracle = Oracle(log())
    check_visits(oracle, visits(Ban(1.5, 3.0), Ban(0.0, 1.9), Ban(5.0)))
    for ban in (Ban(1.0, 2.0), Ban(0.5)):
        with pytest.raises(WrongAnswer, match="ann was banned"):
            check_visits(oracle, visits(ban))


def test_an_event_delivered_after_a_revocation_is_detected() -> None:
    """The watch should have been cancelled before it delivered the event."""
    root = Put("root-1", b"a/1", b"1", after_index=0)
    entries = log((5, "a/1"), RevokePermission("r", KEYS))
    data = encode_batch([encode_command(root)], KEEP, 7)
    oracle = Oracle([*entries, Entry(Term(1), Index(8), EntryKind.COMMANDS, data)])
    seen = Visits("ann")
    seen.watched.append((1, b"a/1"))
    check_visits(oracle, seen)
    seen.watched.append((2, b"a/1"))
    with pytest.raises(WrongAnswer, match="ann received revision 2"):
        check_visits(oracle, seen)
