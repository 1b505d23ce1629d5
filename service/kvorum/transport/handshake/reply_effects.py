"""What follows for this node from how others answer it, and from whom they look for here."""

from kvorum.node.cluster.own_facts import Assignment, OwnFacts
from kvorum.raft.membership import address_of
from kvorum.raft.types import Index, NodeId
from kvorum.transport.handshake.hello import Hello, HelloReply, Refusal, RefusalKind
from kvorum.transport.handshake.known_disks import KnownDisks
from kvorum.transport.handshake.known_members import KnownMembers, generation, how_to_join
from kvorum.transport.handshake.member_rules import is_successor, name
from kvorum.transport.messages.parsing import (
    REASON_CHARACTERS_MAX,
    MalformedMessage,
    member_id,
    shown,
)
from kvorum.transport.options import PROTOCOL_VERSION, TransportOptions

_LASTING = frozenset(
    {
        RefusalKind.PROTOCOL_VERSION,
        RefusalKind.BAD_IDENTITY,
        RefusalKind.OTHER_CLUSTER,
        RefusalKind.STRANGER,
        RefusalKind.REMOVED,
        RefusalKind.LOST_DISK,
        RefusalKind.OTHER_DATA,
        RefusalKind.OTHER_EXECUTED_KEY,
        RefusalKind.DUPLICATE_ID,
    }
)
"""Refusals that somebody has to know about, if they leave this node without a leader."""
_NOT_ADDED = (RefusalKind.STRANGER, RefusalKind.OTHER_CLUSTER)
_PATIENCE_S = 10.0
"""After so long without a leader, a peer that is not ready is worth telling, too."""


class ReplyEffects:
    """Tells the node; may do so again and again, as long as it is so."""

    def __init__(
        self, options: TransportOptions, known: KnownMembers, own_node: OwnFacts, disks: KnownDisks
    ) -> None:
        self._options = options
        self._known = known
        self._own_node = own_node
        self._disks = disks
        self._pause_reason = ""

    def apply_reply(self, peer: NodeId, reply: HelloReply) -> None:
        """Tell the node what follows for it from an answer of ``peer``, whatever it was."""
        if reply.protocol_version != PROTOCOL_VERSION:
            return
        has_empty_log = self._own_node.has_empty_log()
        is_ours = reply.cluster_id == self._options.cluster_id
        if reply.accepted and is_ours and not reply.has_empty_log:
            self._resume()
        if self._shows_lost_disk(peer, reply, is_ours=is_ours):
            self._own_node.on_lost(peer)
        is_late = self._own_node.leaderless_s() > _PATIENCE_S
        if reply.refusal in _LASTING or (reply.refusal == RefusalKind.NOT_READY and is_late):
            self._own_node.on_refused(self._refusal_text(peer, reply, has_empty_log=has_empty_log))
        match reply.refusal:
            case RefusalKind.ASSIGNED if has_empty_log:
                self._accept_assignment(reply)
            case RefusalKind.LOST_DISK if has_empty_log:
                self._known.exclude(shown(reply.reason, REASON_CHARACTERS_MAX))
            case RefusalKind.OTHER_CLUSTER if has_empty_log and not reply.has_empty_log:
                self._refuse_second_cluster(peer, reply)
            case RefusalKind.REMOVED if is_ours and not has_empty_log:
                self._handle_removal(reply)
            case RefusalKind.STRANGER | RefusalKind.REMOVED if is_ours and has_empty_log:
                self._pause_until_added(peer, reply)

    def apply_call(self, hello: Hello, refusal: Refusal) -> None:
        """A caller that was refused may have told of a cluster that this node knows nothing of.

        If it looks for a later member here, this node has lost its disk, or comes back after it
        was removed. Its own first members need not hear of that from anybody else: they may all
        be as empty as this node, and would be a majority of the cluster that once was.
        """
        own, sought = self._options, hello.receiver_member
        if refusal.kind is RefusalKind.RENAMED:  # it takes the id once the caller has its answer
            self._stand_aside(sought)
        is_empty = self._own_node.has_empty_log() and not hello.has_empty_log
        if not is_empty or not is_successor(sought, own.member_id):
            return
        told = (
            f"{name(hello)} of cluster {shown(hello.cluster_id)} looks for its member "
            f"{shown(sought)} here"
        )
        if refusal.kind is RefusalKind.WRONG_RECEIVER:
            self._pause(
                f"{own.node_id} ({own.self_address}) forms no cluster {own.cluster_id}: {told}. "
                "This node takes another id as soon as the cluster has decided upon it"
            )
        addresses = ", ".join(map(address_of, map(NodeId, hello.members)))
        self._own_node.on_refused(
            f"{told}. If this node lost its disk and is not taken in within seconds, let "
            f"OTHER_NODES name members of that cluster ({shown(addresses)}), empty DATA_DIR and "
            "start the node again"
        )

    def _refusal_text(self, peer: NodeId, reply: HelloReply, *, has_empty_log: bool) -> str:
        if has_empty_log and not reply.has_empty_log and reply.refusal in _NOT_ADDED:
            address = self._options.self_address
            if self._options.asks_to_join:
                return (
                    f"this read replica has asked {peer} to add it, and waits for that; if its "
                    f"certificate is for this node alone, run `kvorum member add {address}`"
                )
            advice = how_to_join(address, reply.members)
            if address in reply.members:
                return (
                    f"{address} is a member of the cluster of {peer}, but this node has no data of "
                    f"that cluster; check OTHER_NODES on both, or {advice}"
                )
            return (
                f"nobody added this node to the cluster of {peer}; {advice}, or check OTHER_NODES "
                "on both"
            )
        return f"{peer} refuses this node: {shown(reply.reason, REASON_CHARACTERS_MAX)}"

    def _refuse_second_cluster(self, peer: NodeId, reply: HelloReply) -> None:
        """A cluster lives where this node's own was to be: a second one must not form there.

        Such is the case if the others were emptied after `kvorum recover`, or if a cluster of
        one is to grow and the new nodes are started before they are added.
        """
        own = self._options
        if address_of(peer) not in map(address_of, own.members) or self._known.exclusion:
            return
        self._known.exclude(
            f"{own.node_id} ({own.self_address}) forms no cluster {own.cluster_id}: {peer}, which "
            f"was to be in it, belongs to cluster {shown(reply.cluster_id)} already. To let it "
            f"join that one, {how_to_join(own.self_address, reply.members)}; otherwise check "
            "OTHER_NODES on both and start it again"
        )

    def _pause_until_added(self, peer: NodeId, reply: HelloReply) -> None:
        """The cluster that this node was to form exists, and does without it.

        So it is if a first member was removed and comes back with an empty directory: two of them
        that met each other would be a majority of the three that once were. REMOVED: for good, as
        that is decided. A peer that accepts this node then has yet to hear of it, and the two of
        them with another one like this would be such a majority, too.
        """
        own = self._options
        if reply.has_empty_log:
            return  # it knows as little as this node
        self._pause(
            f"{own.node_id} ({own.self_address}) forms no cluster {own.cluster_id}: {peer} "
            f"knows that it exists, without this node. To let it join, run `kvorum member add "
            f"{own.self_address}`"
        )
        if reply.refusal == RefusalKind.REMOVED:
            self._pause_reason = ""

    def _pause(self, why: str) -> None:
        """Take no part until the cluster turns out to have this node."""
        if not self._known.exclusion:
            self._pause_reason = why
            self._known.exclude(why)

    def _resume(self) -> None:
        """It belongs to the cluster after all: a removal that was not decided has been undone."""
        if self._pause_reason and self._known.exclusion == self._pause_reason:
            self._pause_reason = ""
            self._known.include()

    def _accept_assignment(self, reply: HelloReply) -> None:
        assigned, own = _assigned(reply), self._options
        if assigned is None:
            return  # the refusal is told anyway
        if address_of(assigned) == own.self_address and assigned != own.member_id:
            self.take_id(assigned, reply.cluster_id)

    def take_id(self, member: NodeId, cluster_id: str) -> None:
        """Start anew as ``member``; what this node has stored by then would be lost."""
        self._stand_aside(member)
        if self._own_node.has_empty_log():
            self._own_node.on_assigned(Assignment(member, cluster_id))
        else:  # a moment ago it was
            self._known.include()

    def _stand_aside(self, member: NodeId) -> None:
        """Say nothing and elect nobody, until the process has stopped."""
        self._known.exclude(f"{self._options.node_id} starts anew as member {member}")

    def _handle_removal(self, reply: HelloReply) -> None:
        """Removed for good; and added anew, perhaps: see :meth:`MemberRules._added_anew`."""
        own, assigned = self._options.member_id, _assigned(reply)
        if assigned is None or not is_successor(assigned, own):
            self._own_node.on_removed(shown(reply.reason, REASON_CHARACTERS_MAX))
        elif not self._is_member_after(generation(assigned)):
            assignment = Assignment(assigned, reply.cluster_id, begins_anew=True)
            self._own_node.on_assigned(assignment)

    def _is_member_after(self, index: Index) -> bool:
        """By its own log this node still is a member behind the entry ``index``."""
        known = self._known
        return self._options.member_id in known.members and known.index > index

    def _shows_lost_disk(self, peer: NodeId, reply: HelloReply, *, is_ours: bool) -> bool:
        """Where ``peer`` should be is a node with an empty log that was meant for this cluster.

        Its own first members may be older than this node: whom it names beside itself only has to
        be a member now. Only what was dialled counts, not what a caller says of itself: a mistake
        in somebody's SELF_ADDRESS must not cost a member its place.
        """
        if not reply.has_empty_log or self._known.at(address_of(peer)) != peer:
            return False
        if address_of(NodeId(reply.member)) != address_of(peer):
            return False  # A stale DNS record led to another node that now has the IP address.
        ours = {self._options.self_address, *map(address_of, self._known.members)}
        named = set(map(address_of, map(NodeId, reply.members))) - {address_of(peer)}
        return (is_ours or bool(ours & named)) and self._disks.is_other(peer, reply.uid)


def _assigned(reply: HelloReply) -> NodeId | None:
    """The id that the caller has to take, if the answer names one."""
    try:
        return member_id(reply.assigned)
    except MalformedMessage:
        return None
