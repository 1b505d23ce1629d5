"""Each checked property can be violated, and the violation is detected."""

import pytest

from kvorum.raft.types import Entry, EntryKind, Index, NodeId, Term
from kvorum.testing.groups.ranges import Absorb, Command, Range, Seal, Span, Split, Write, encode
from kvorum.testing.groups.witness import Violation, Witness


def _witness() -> Witness:
    witness = Witness(Span(0, 20))
    witness.founded({1: Range(Span(0, 10)), 2: Range(Span(10, 20))}, [0])
    return witness


def _entry(index: int, command: Command) -> Entry:
    return Entry(Term(1), Index(index), EntryKind.COMMANDS, encode(command))


def test_two_leaders_of_a_term() -> None:
    witness = _witness()
    witness.elected(1, Term(2), NodeId("a"))
    witness.elected(1, Term(3), NodeId("b"))
    witness.elected(2, Term(2), NodeId("b"))
    with pytest.raises(Violation, match="group 1: a and b both lead term 2"):
        witness.elected(1, Term(2), NodeId("b"))


def test_two_entries_at_one_place() -> None:
    witness = _witness()
    witness.applied(1, _entry(2, Write(1, 1, 1)), may_split=True)
    witness.applied(1, _entry(2, Write(1, 1, 1)), may_split=True)
    with pytest.raises(Violation, match="two entries"):
        witness.applied(1, _entry(2, Write(1, 2, 1)), may_split=True)


def test_a_write_that_is_not_there() -> None:
    witness = _witness()
    witness.applied(1, _entry(2, Write(1, 1, 1)), may_split=True)
    witness.acknowledged(1, 1)
    with pytest.raises(Violation, match="key 1: version 2 was acknowledged, found 1"):
        witness.acknowledged(1, 2)


def test_a_write_that_a_merge_forgets() -> None:
    witness = _witness()
    witness.applied(2, _entry(2, Write(15, 1, 1)), may_split=True)
    witness.acknowledged(15, 1)
    witness.applied(2, _entry(3, Seal(1)), may_split=True)
    with pytest.raises(Violation, match="key 15"):
        witness.applied(1, _entry(2, Absorb(2, Span(10, 20), {}, 1)), may_split=True)


def test_a_merge_with_a_range_that_still_serves() -> None:
    with pytest.raises(Violation, match="without being sealed"):
        _witness().applied(1, _entry(2, Absorb(2, Span(10, 20), {}, 1)), may_split=True)


def test_a_group_that_is_made_twice() -> None:
    with pytest.raises(Violation, match="created twice"):
        _witness().applied(1, _entry(2, Split(5, 2, 1)), may_split=True)


def test_keys_of_two_ranges() -> None:
    witness = _witness()
    witness.owners[1].span = Span(0, 11)
    with pytest.raises(Violation, match="or to two"):
        witness.check_all()


def test_a_replica_that_differs() -> None:
    witness = _witness()
    witness.applied(1, _entry(2, Write(1, 1, 1)), may_split=True)
    with pytest.raises(Violation, match="differs"):
        witness.check_replica(1, Index(2), Range(Span(0, 10)))
