"""Placement decisions: which ranges to split or merge, and where replicas and leaders belong.

These are pure functions of the directory and the leaders' reports. Each call plans only a few
steps, and later calls continue from the results.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

from msgspec import Struct

from kvorum.raft.membership import (
    AddLearner,
    Change,
    Membership,
    Promote,
    Remove,
    address_of,
)
from kvorum.testing.groups.directory import (
    Assign,
    Directory,
    DirectoryCommand,
    OrderMerge,
    OrderSplit,
    Place,
)
from kvorum.testing.groups.ranges import Group, Key

DIRECTORY_REPLICAS: Final = 5
"""Five replicas tolerate two simultaneous losses. No repair is possible without the directory."""
MOVES_PER_NODE: Final = 2
"""The maximum number of replicas being moved to one node at a time."""
SMALL: Final = 4
"""Adjacent ranges are merged if together they use at most a quarter of each limit."""


class Limits(Struct, frozen=True):
    """The size and write rate above which a range is split."""

    size_kib: int
    writes_per_s: float


class Seen(Struct, frozen=True):
    """A group leader's report on its range."""

    leader: str
    generation: int
    size_kib: int
    writes_per_s: float | None
    """None until the rate has been measured."""
    membership: Membership
    is_level: bool
    """Whether all members respond and replicate from the log, so that each can apply a split."""
    middle: Key | None
    """The split key, if the range exceeds a limit."""

    @property
    def voters(self) -> tuple[str, ...]:
        return tuple(map(address_of, self.membership.voters))

    def is_placed(self, place: Place) -> bool:
        """Return whether the range's replicas are up to date and on the nodes in ``place``."""
        membership = self.membership
        is_changing = membership.is_joint or membership.learners
        is_there = set(self.voters) == set(place.nodes)
        return self.is_level and is_there and not is_changing


def decide(
    directory: Directory, seen: Mapping[Group, Seen], live: Iterable[str], limits: Limits
) -> Iterator[DirectoryCommand]:
    """Yield directory commands: splits and merges, then repairs, then rebalancing moves."""
    live = list(live)
    at_rest = {
        group: place
        for group, place in directory.places.items()
        if place.order is None and group in seen
    }
    placed = {group: place for group, place in at_rest.items() if seen[group].is_placed(place)}
    yield from _borders(placed, seen, limits)
    nodes = _Nodes(directory, seen, live)
    yield from _repairs(at_rest, nodes)
    yield from _moves(placed, nodes)


# --- Splits and merges ---


def _borders(
    placed: Mapping[Group, Place], seen: Mapping[Group, Seen], limits: Limits
) -> Iterator[DirectoryCommand]:
    left: Group | None = None
    for group, place in sorted(placed.items(), key=lambda item: item[1].span):
        one = seen[group]
        if one.middle is not None:
            yield OrderSplit(group, one.middle, place.generation)
            left = None
        elif left is not None and _are_small(placed, seen, left, group, limits):
            yield OrderMerge(left, group)
            left = None
        else:
            left = group


def _are_small(
    placed: Mapping[Group, Place],
    seen: Mapping[Group, Seen],
    left: Group,
    right: Group,
    limits: Limits,
) -> bool:
    one, other = seen[left], seen[right]
    if one.writes_per_s is None or other.writes_per_s is None:
        return False
    return (
        placed[left].span.end == placed[right].span.start
        and SMALL * (one.size_kib + other.size_kib) <= limits.size_kib
        and SMALL * (one.writes_per_s + other.writes_per_s) <= limits.writes_per_s
    )


# --- Replicas ---


class _Nodes:
    """The number of replicas assigned to each node, and how many are still being moved there."""

    def __init__(
        self, directory: Directory, seen: Mapping[Group, Seen], live: Sequence[str]
    ) -> None:
        self.live = live
        self.load = Counter(node for place in directory.places.values() for node in place.nodes)
        self._coming = Counter(
            node
            for group, place in directory.places.items()
            if group in seen
            for node in set(place.nodes) - set(seen[group].voters)
        )

    def emptiest(self, place: Place) -> str | None:
        """Return the least loaded node that can take a replica of this range now, if any."""
        able = [
            node
            for node in self.live
            if node not in place.nodes and self._coming[node] < MOVES_PER_NODE
        ]
        return min(able, key=lambda node: (self.load[node], node), default=None)

    def move(self, group: Group, place: Place, old: str, new: str) -> Assign:
        self.load[old] -= 1
        self.load[new] += 1
        self._coming[new] += 1
        return Assign(group, tuple(new if node == old else node for node in place.nodes))


def _repairs(at_rest: Mapping[Group, Place], nodes: _Nodes) -> Iterator[Assign]:
    """Reassign the replicas of lost nodes to the least loaded nodes."""
    for group, place in at_rest.items():
        lost = next((node for node in place.nodes if node not in nodes.live), None)
        new = None if lost is None else nodes.emptiest(place)
        if lost is not None and new is not None:
            yield nodes.move(group, place, lost, new)


def _moves(placed: Mapping[Group, Place], nodes: _Nodes) -> Iterator[Assign]:
    """Move replicas to less loaded nodes until the counts differ by at most one."""
    for group, place in placed.items():
        if any(node not in nodes.live for node in place.nodes):
            continue
        fullest = max(place.nodes, key=lambda node: (nodes.load[node], node))
        new = nodes.emptiest(place)
        if new is not None and nodes.load[fullest] - nodes.load[new] > 1:
            yield nodes.move(group, place, fullest, new)


def directory_nodes(membership: Membership, live: Iterable[str]) -> tuple[str, ...]:
    """Return the nodes for the directory's replicas, replacing only those that are lost."""
    live = sorted(live)
    here = [address_of(member) for member in membership.members]
    found = [node for node in here if node in live]
    found += [node for node in live if node not in here]
    return tuple(found[:DIRECTORY_REPLICAS])


def next_step(
    membership: Membership, wanted: tuple[str, ...], leader: str, live: Iterable[str]
) -> Change | None:
    """Return the next membership change towards the nodes in ``wanted``, if any.

    New members are added before old ones are removed, so the replica count never drops. The leader
    is removed last.
    """
    if membership.is_joint:
        return None
    for learner in membership.learners:
        return Promote(learner) if address_of(learner) in wanted else Remove(learner)
    voters, live = {address_of(voter): voter for voter in membership.voters}, set(live)
    missing = [node for node in wanted if node not in voters]
    if missing:
        return AddLearner(missing[0]) if missing[0] in live else None
    leaving = [node for node in voters if node not in wanted]
    leaving.sort(key=lambda node: (node == leader, node in live))
    return Remove(voters[leaving[0]]) if leaving else None


# --- Leaders ---


def hand_overs(seen: Mapping[Group, Seen], live: Iterable[str]) -> Iterator[tuple[Group, str]]:
    """Yield ``(group, target)`` for the leadership transfers that balance leaders across nodes."""
    live = set(live)
    load = Counter(group.leader for group in seen.values())
    for group, status in seen.items():
        able = [voter for voter in status.voters if voter in live]
        if status.membership.is_joint or not able:
            continue
        target = min(able, key=lambda n: (load[n], n))
        if load[status.leader] - load[target] > 1:
            load[status.leader] -= 1
            load[target] += 1
            yield group, target
