"""The directory, which maps ranges to groups and nodes and tracks pending splits and merges.

The directory is replicated by its own Raft group. The range groups are authoritative: they change
their boundaries in their own logs, and the directory is updated afterwards. A client that reads a
stale mapping is rejected by the former owner of the key, and retries.
"""

from typing import assert_never

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from kvorum.testing.groups.ranges import Group, Key, Outcome, Span

DIRECTORY: Group = 0
"""The ID of the group that replicates the directory."""


class Splitting(Struct, frozen=True, tag="splitting"):
    """A pending split at key ``at``, which creates ``group``."""

    at: Key
    group: Group


class Merging(Struct, frozen=True, tag="merging"):
    """A pending merge of the group ``right`` into this range."""

    right: Group


class Ending(Struct, frozen=True, tag="ending"):
    """A pending merge of this range into its left neighbour."""


class Place(Struct, frozen=True):
    """The directory's record of one range."""

    span: Span
    generation: int
    nodes: tuple[str, ...]
    order: Splitting | Merging | Ending | None = None


class Assign(Struct, frozen=True, tag="assign"):
    """A command that sets the nodes on which a group's replicas belong."""

    group: Group
    nodes: tuple[str, ...]


class OrderSplit(Struct, frozen=True, tag="order-split"):
    group: Group
    at: Key
    generation: int


class OrderMerge(Struct, frozen=True, tag="order-merge"):
    left: Group
    right: Group


class Changed(Struct, frozen=True, tag="changed"):
    """A command that records a completed split or merge and the group's new generation."""

    group: Group
    generation: int


DirectoryCommand = Assign | OrderSplit | OrderMerge | Changed


class Directory(Struct):
    places: dict[Group, Place]
    next_group: Group
    """The lowest group ID that has never been used."""

    @property
    def known(self) -> set[Group]:
        """The IDs of the Raft groups that exist or are being created by a split.

        Other IDs below ``next_group`` belong to deleted groups.
        """
        made = (p.order.group for p in self.places.values() if isinstance(p.order, Splitting))
        return {*self.places, *made, DIRECTORY}

    def apply(self, command: DirectoryCommand) -> Outcome:
        match command:
            case Assign(group, nodes):
                return self._change(group, nodes=nodes)
            case OrderSplit():
                return self._order_split(command)
            case OrderMerge():
                return self._order_merge(command)
            case Changed():
                return self._changed(command)
            case _:
                assert_never(command)

    def _change(self, group: Group, **changes: object) -> Outcome:
        """Update a range's record, unless it is unknown or has a pending split or merge."""
        place = self.places.get(group)
        if place is None or place.order is not None:
            return Outcome.REFUSED
        self.places[group] = replace(place, **changes)
        return Outcome.DONE

    def _order_split(self, order: OrderSplit) -> Outcome:
        place = self.places.get(order.group)
        if place is None or place.generation != order.generation or order.at not in place.span:
            return Outcome.REFUSED
        outcome = self._change(order.group, order=Splitting(order.at, self.next_group))
        self.next_group += outcome is Outcome.DONE
        return outcome

    def _order_merge(self, order: OrderMerge) -> Outcome:
        left, right = self.places.get(order.left), self.places.get(order.right)
        if left is None or right is None or left.order is not None or right.order is not None:
            return Outcome.REFUSED
        if left.span.end != right.span.start:
            return Outcome.REFUSED
        self.places[order.left] = replace(left, order=Merging(order.right))
        self.places[order.right] = replace(right, order=Ending())
        return Outcome.DONE

    def _changed(self, changed: Changed) -> Outcome:
        place = self.places.get(changed.group)
        if place is None or changed.generation != place.generation + 1:
            return Outcome.REFUSED
        end, generation = place.span.end, changed.generation
        match place.order:
            case Splitting(at, group):
                self.places[group] = Place(Span(at, end), generation, place.nodes)
                end = at
            case Merging(right):
                end = self.places.pop(right).span.end
            case _:
                return Outcome.REFUSED
        self.places[changed.group] = Place(Span(place.span.start, end), generation, place.nodes)
        return Outcome.DONE


decode_directory_command: msgspec.msgpack.Decoder[DirectoryCommand] = msgspec.msgpack.Decoder(
    DirectoryCommand
)
