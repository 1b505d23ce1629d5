"""What recent handshakes have revealed about the other nodes.

Quarantined and empty nodes exchange no Raft messages or status reports, so handshakes are the only
source. A rejected peer repeats its handshake every two seconds.
"""

import logging
from typing import Final

from msgspec import Struct

from kvorum.node.consensus.context import NodeContext
from kvorum.node.restrictions import Cause
from kvorum.raft.membership import address_of
from kvorum.raft.types import EntryId, NodeId

_log = logging.getLogger("kvorum.node")

REPORT_S: Final = 10.0
"""How long the result of a handshake holds."""
DUPLICATE_GRACE_S: Final = 8.0
"""A second process that is rejected for this long is a duplicate.

A process that has merely restarted is accepted as soon as the link to its predecessor times out.
"""
PEERS_MAX: Final = 256
"""The most nodes that are tracked at once. Beyond that, the oldest is forgotten."""


class Condition(Struct, frozen=True, kw_only=True):
    """The state of a node's data, as the node itself reports it.

    ``causes`` are the values of :class:`~kvorum.node.restrictions.Cause` that stop it from serving.
    ``quarantine`` says why it is quarantined and what happens next, or is "". ``last_entry`` is the
    end of its log, and None if that is unreadable or unknown.
    ``has_other_directory`` means that a restart would open another data directory, which is not
    known to be an older copy. A node that has lost its directory also states ``backup_end``, the
    last entry that it knows to be committed.

    The receiver of the report adds the rest. ``is_unknown`` means that this cluster cannot tell
    whether that data is its own, and ``is_other_cluster`` that it is not. ``has_lost_disk`` means
    that a member at the node's address had another directory, and ``is_replaced`` that a later
    member has taken the place of the one that it runs as. ``is_excluded`` means that it accepts no
    peer, because another member has rejected it.
    """

    name: str
    member: str = ""
    causes: tuple[str, ...] = ()
    quarantine: str = ""
    last_entry: EntryId | None = None
    has_quorum: bool = False
    has_other_directory: bool = False
    backup_end: EntryId | None = None
    is_unknown: bool = False
    is_other_cluster: bool = False
    has_lost_disk: bool = False
    is_replaced: bool = False
    is_excluded: bool = False

    @property
    def is_empty(self) -> bool:
        return self.last_entry is not None and not self.last_entry.index

    @property
    def is_emptied(self) -> bool:
        """Whether it is empty, and this node or another member rejects it for that."""
        return self.is_empty and (self.has_lost_disk or self.is_excluded)

    @property
    def may_catch_up(self) -> bool:
        """Whether it is empty, and nothing keeps it from receiving the leader's entries."""
        return self.is_empty and not (self.is_emptied or self.quarantine)

    @property
    def data_end(self) -> EntryId | None:
        """The end of the data that an operator can get from it, from its disk or in a backup."""
        return self.last_entry if self.backup_end is None else self.backup_end


class _Heard(Struct, frozen=True):
    condition: Condition
    is_dialled: bool
    at_s: float


class SuspectPeers:
    """The conditions of other nodes, and the members of which two processes run."""

    def __init__(self, context: NodeContext) -> None:
        self._now_s = context.clock.monotonic_s
        self._name_of = context.name_of
        self._raft = context.raft
        self._conditions: dict[str, _Heard] = {}  # by address
        self._suspects: dict[NodeId, tuple[float, float]] = {}  # when first and last heard
        self._duplicates: dict[NodeId, float] = {}  # when last heard

    def on_condition(self, member: NodeId, condition: Condition, *, is_dialled: bool) -> None:
        """Record a node's condition. A dialled node precedes a caller, which may be a clone."""
        address, now_s = address_of(member), self._now_s()
        known = self._conditions.get(address)
        if known and known.is_dialled and not is_dialled and known.at_s > now_s - REPORT_S:
            return
        self._conditions.pop(address, None)
        self._conditions[address] = _Heard(condition, is_dialled, now_s)
        if len(self._conditions) > PEERS_MAX:
            del self._conditions[next(iter(self._conditions))]

    def on_second_process(self, member: NodeId, *, is_quarantined: bool) -> None:
        """Record a call from a process of ``member`` while another one is connected."""
        now_s = self._now_s()
        first_s, _ = self._suspects.get(member, (now_s, now_s))
        self._suspects[member] = first_s, now_s
        if not is_quarantined and now_s - first_s < DUPLICATE_GRACE_S:
            return
        if member not in self._duplicates:
            _log.critical(
                "two processes run as one member, from copies of one data directory: stop the "
                "copy; see docs/runbooks/duplicate-member.md",
                extra={"peer": self._name_of(member)},
            )
        self._duplicates[member] = now_s

    def on_accepted(self, member: NodeId) -> None:
        """Record an accepted call. An earlier second process may just have been a successor."""
        self._suspects.pop(member, None)

    def conditions(self) -> dict[str, Condition]:
        """Return the conditions that nodes have recently reported, by their addresses.

        An empty node that the cluster accepts is about to catch up, and makes no further handshake.
        A node with data therefore leaves it out.
        """
        since_s = self._now_s() - REPORT_S
        has_data = bool(self._raft.log.last_index)
        return {
            address: heard.condition
            for address, heard in self._conditions.items()
            if heard.at_s > since_s and not (has_data and heard.condition.may_catch_up)
        }

    def data_holder(self) -> str:
        """Return the name of a node that had data when it was last heard, however long ago."""
        conditions = (heard.condition for heard in self._conditions.values())
        return next((condition.name for condition in conditions if not condition.is_empty), "")

    def was_empty(self, member: NodeId) -> bool:
        """Return whether a member's node was empty when it was last heard, however long ago."""
        heard = self._conditions.get(address_of(member))
        return heard is not None and heard.condition.is_empty

    def had_quorum(self, member: NodeId) -> bool:
        """Return whether a member was in a working majority when it was last heard."""
        heard = self._conditions.get(address_of(member))
        return heard is not None and heard.condition.has_quorum

    def last_index_of(self, member: NodeId) -> int:
        """Return where a member's log ended when it was last heard, or 0 if that is unknown."""
        heard = self._conditions.get(address_of(member))
        last_entry = None if heard is None else heard.condition.last_entry
        return 0 if last_entry is None else last_entry.index

    def holders_of_lost_writes(self) -> list[str]:
        conditions = self.conditions().values()
        return [condition.name for condition in conditions if Cause.LOST_WRITES in condition.causes]

    def other_clusters(self) -> dict[str, Condition]:
        """Return the nodes at members' addresses that have the data of another cluster."""
        return {at: node for at, node in self.conditions().items() if node.is_other_cluster}

    def duplicates(self) -> tuple[NodeId, ...]:
        """Return the members of which two processes are running."""
        return tuple(self._duplicates)

    def expire(self) -> None:
        since_s = self._now_s() - REPORT_S
        self._suspects = {k: v for k, v in self._suspects.items() if v[1] > since_s}
        self._duplicates = {k: at_s for k, at_s in self._duplicates.items() if at_s > since_s}
