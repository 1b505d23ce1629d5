"""The placement decisions that follow from the reports of group leaders."""

from kvorum.raft.membership import AddLearner, Membership, Promote, Remove
from kvorum.raft.types import NodeId
from kvorum.testing.groups.directory import (
    Assign,
    Changed,
    Directory,
    DirectoryCommand,
    OrderMerge,
    OrderSplit,
    Place,
)
from kvorum.testing.groups.placement import Limits, Seen, decide, hand_overs, next_step
from kvorum.testing.groups.ranges import Outcome, Span

LIMITS = Limits(size_kib=100, writes_per_s=100.0)
ABC = ("a", "b", "c")


def _membership(*voters: str, learners: tuple[str, ...] = ()) -> Membership:
    return Membership(tuple(map(NodeId, voters)), learners=tuple(map(NodeId, learners)))


def _seen(
    leader: str = "a", size_kib: int = 50, middle: int | None = None, *, is_level: bool = True
) -> Seen:
    return Seen(leader, 1, size_kib, 10.0, _membership(*ABC), is_level, middle)


def _directory(count: int = 2) -> Directory:
    places = {g: Place(Span(10 * g, 10 * g + 10), 1, ABC) for g in range(1, count + 1)}
    return Directory(places, count + 1)


def _decided(directory: Directory, seen: dict[int, Seen], live: str) -> list[DirectoryCommand]:
    return list(decide(directory, seen, live, LIMITS))


def test_nothing_to_do() -> None:
    assert _decided(_directory(), {1: _seen(), 2: _seen()}, "abc") == []


def test_an_oversized_range_is_split() -> None:
    seen = {1: _seen(middle=15), 2: _seen()}
    assert _decided(_directory(), seen, "abc") == [OrderSplit(1, 15, 1)]


def test_nothing_is_split_while_a_replica_lacks_data() -> None:
    seen = {1: _seen(middle=15, is_level=False), 2: _seen()}
    assert _decided(_directory(), seen, "abc") == []


def test_small_neighbours_are_merged() -> None:
    seen = {1: _seen(size_kib=10), 2: _seen(size_kib=10)}
    assert _decided(_directory(), seen, "abc") == [OrderMerge(1, 2)]


def test_a_lost_replica_goes_to_the_emptiest_node() -> None:
    commands = _decided(_directory(1), {1: _seen()}, "abde")
    assert commands == [Assign(1, ("a", "b", "d"))]


def test_a_new_node_gets_its_share() -> None:
    seen = {group: _seen() for group in range(1, 5)}
    commands = _decided(_directory(4), seen, "abcd")
    assert commands == [Assign(1, ("a", "b", "d")), Assign(2, ("a", "d", "c"))]


def test_new_members_are_added_before_old_ones_are_removed() -> None:
    wanted, live = ("a", "b", "d"), "abd"
    steps = [
        next_step(_membership(*ABC), wanted, "a", live),
        next_step(_membership(*ABC, learners=("d",)), wanted, "a", live),
        next_step(_membership(*ABC, "d"), wanted, "a", live),
        next_step(_membership("a", "b", "d"), wanted, "a", live),
    ]
    assert steps == [AddLearner("d"), Promote(NodeId("d")), Remove(NodeId("c")), None]


def test_leaders_are_shared_out() -> None:
    seen = {group: _seen("a") for group in range(1, 4)}
    assert list(hand_overs(seen, "abc")) == [(1, "b"), (2, "c")]


def test_the_directory_follows_a_split_and_a_merge() -> None:
    directory = _directory(1)
    directory.apply(OrderSplit(1, 15, 1))
    assert directory.known == {0, 1, 2}
    assert directory.apply(Assign(1, ("a", "b", "d"))) is Outcome.REFUSED
    directory.apply(Changed(1, 2))
    assert directory.places[2] == Place(Span(15, 20), 2, ABC)
    directory.apply(OrderMerge(1, 2))
    directory.apply(Changed(1, 3))
    assert directory.places == {1: Place(Span(10, 20), 3, ABC)}
    assert directory.apply(Changed(1, 3)) is Outcome.REFUSED
