"""The membership history as the log changes, and quorum arithmetic."""

import msgspec
import pytest

from kvorum.raft.membership import (
    AddLearner,
    Change,
    ChangeRejected,
    Membership,
    MembershipHistory,
    Move,
    Promote,
    Remove,
    Replace,
    apply_change,
    committed_index,
    decode_membership,
    encode_change,
    encode_membership,
    leave_joint,
)
from kvorum.raft.types import Entry, EntryKind, Index, NodeId, Term
from tests.support.raft.cores import entry, voters_up_to


def change(index: int, voters: int) -> Entry:
    data = encode_membership(voters_up_to(voters))
    return Entry(Term(1), Index(index), EntryKind.MEMBERSHIP, data)


def three() -> MembershipHistory:
    """Return a history with 1, 2 and 3 voters from entries 4 (the base), 6 and 9."""
    entries = [entry(1, 5), change(6, 2), entry(1, 7), entry(1, 8), change(9, 3)]
    return MembershipHistory(Index(4), voters_up_to(1), entries)


def sizes(known: tuple[Membership, ...]) -> list[int]:
    return [len(one.voters) for one in known]


def test_memberships_are_found_by_index() -> None:
    known = three()
    assert (known.latest, known.latest_index) == (voters_up_to(3), 9)
    assert sizes(tuple(known.at(Index(i)) for i in (4, 5, 6, 8, 9, 99))) == [1, 1, 2, 2, 3, 3]
    assert [sizes(known.since(Index(i))) for i in (4, 6, 8, 9)] == [[1, 2, 3], [2, 3], [2, 3], [3]]
    assert [known.after(Index(i)) for i in (4, 5, 6, 8, 9)] == [6, 6, 9, 9, None]


def test_truncation_restores_the_previous_membership() -> None:
    known = three()
    known.truncate(Index(10))
    assert known.latest_index == 9
    known.truncate(Index(9))
    assert (known.latest, known.latest_index) == (voters_up_to(2), 6)
    known.truncate(Index(5))
    assert (known.latest, known.latest_index) == (voters_up_to(1), 4), "the base remains"


def test_an_entry_that_is_known_changes_nothing() -> None:
    known = three()
    assert not known.add(change(6, 7))
    assert sizes(known.since(Index(4))) == [1, 2, 3]
    assert known.add(change(12, 7))
    assert sizes(known.since(Index(4))) == [1, 2, 3, 7]


@pytest.mark.parametrize(("base", "left"), [(5, [1, 2, 3]), (6, [2, 3]), (8, [2, 3]), (20, [3])])
def test_compaction_keeps_the_membership_in_effect(base: int, left: list[int]) -> None:
    known = three()
    known.compact(Index(base))
    assert sizes(known.since(Index(base))) == left
    with pytest.raises(AssertionError, match="compacted"):
        known.at(Index(base - 1))


def test_a_snapshot_replaces_the_history() -> None:
    known = three()
    known.restart(Index(50), voters_up_to(7))
    assert (known.latest, known.latest_index) == (voters_up_to(7), 50)
    assert known.after(Index(50)) is None


# --- Quorums --------------------------------------------------------------------------


def test_committed_index_requires_a_voter() -> None:
    with pytest.raises(AssertionError, match="at least one voter"):
        committed_index([])


A, B = NodeId("a:1"), NodeId("b:1")


def changed(*changes: Change) -> Membership:
    membership = Membership((A, B))
    for index, each in enumerate(changes, 10):
        membership = apply_change(membership, each, Index(index))
        membership = leave_joint(membership) if membership.is_joint else membership
    return membership


def test_a_move_outlasts_other_changes_and_the_replacement_of_the_member() -> None:
    replacement = NodeId("a:1#b")
    membership = changed(Move(A, "x:2"), Replace(A), Promote(replacement))
    assert (membership.peer_address(replacement), membership.peer_address(B)) == ("x:2", "b:1")
    assert decode_membership(encode_membership(membership)) == membership
    assert "moved a:1 to x:2" in membership.describe()


@pytest.mark.parametrize(
    "second", [AddLearner("a:1"), AddLearner("x:2"), Move(B, "a:1"), Move(B, "x:2")]
)
def test_both_addresses_of_a_moved_member_are_taken(second: Change) -> None:
    with pytest.raises(ChangeRejected, match="is the address of member a:1"):
        changed(Move(A, "x:2"), second)


@pytest.mark.parametrize("second", [Move(A, "a:1"), Remove(A)])
def test_older_formats_are_written_while_no_member_has_moved(second: Change) -> None:
    assert b"moved" not in encode_membership(changed(Move(A, "x:2"), second))
    assert b"promote" not in encode_change(AddLearner("c:1"))


def test_learners_to_promote_keep_their_stored_field_name() -> None:
    stored = {"voters": [A], "outgoing": [], "learners": [B], "heirs": [B]}
    membership = Membership((A,), learners=(B,), learners_to_promote=(B,))
    assert msgspec.msgpack.decode(encode_membership(membership)) == stored
