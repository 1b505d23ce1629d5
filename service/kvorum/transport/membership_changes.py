"""The changes to a node that follow from a rejected handshake. It performs no I/O.

Rejections drive membership changes:

- A new node starts with its address as its member id. ASSIGNED (when it calls) or RENAMED (when it
  is called) gives it the id under which it was added, and it restarts with that id. This is safe
  because its log is empty.
- A node that dials a member and finds a different, empty data directory reports a lost disk, and
  the leader replaces the member. The empty node gets LOST_DISK and stays silent until it is
  assigned the replacement's id.
- A node that gets REMOVED stops serving, or starts over if its address was added again.
- A node that missed a restore gets OTHER_CLUSTER with an assigned id, and starts over if the
  restored cluster has a quorum.
- An empty node that finds an existing cluster among its initial members excludes itself, so that
  several empty nodes cannot form a second cluster.

The ``effects_of_*`` functions decide, and ``Handshake`` carries out what they return. They return
the same effects on every handshake for as long as a condition holds.
"""

from collections.abc import Iterator
from typing import Final

from msgspec import Struct

from kvorum.node.transport_view import Assignment
from kvorum.raft.membership import added_at_index, address_of
from kvorum.raft.types import Index, NodeId
from kvorum.transport.codec import REASON_CHARACTERS_MAX, MalformedMessage, member_id, shown
from kvorum.transport.hello import Hello, HelloReply, Rejection, RejectionKind
from kvorum.transport.members import how_to_join, is_successor, member_command, name
from kvorum.transport.options import PROTOCOL_VERSION, TransportOptions

_UNTRUSTED: Final = frozenset({RejectionKind.BAD_SECRET, RejectionKind.BAD_CERTIFICATE})
_PERSISTENT: Final = frozenset(
    {
        *_UNTRUSTED,
        RejectionKind.PROTOCOL_VERSION,
        RejectionKind.BAD_IDENTITY,
        RejectionKind.OTHER_CLUSTER,
        RejectionKind.NOT_A_MEMBER,
        RejectionKind.REMOVED,
        RejectionKind.LOST_DISK,
        RejectionKind.OTHER_DATA,
        RejectionKind.QUARANTINED,
        RejectionKind.FORKED,
        RejectionKind.SECOND_PROCESS,
        RejectionKind.OTHER_EXECUTED_KEY,
        RejectionKind.DUPLICATE_ID,
    }
)
"""Rejections that are reported to operators if they leave this node without a leader."""
_NOT_ADDED: Final = (RejectionKind.NOT_A_MEMBER, RejectionKind.OTHER_CLUSTER)
_REPORT_NOT_READY_AFTER_S: Final = 10.0
"""After this long without a leader, NOT_READY is reported too."""


class OwnState(Struct, frozen=True, kw_only=True):
    """The facts about this node. ``members`` is the membership in log entry ``membership_index``.

    ``is_paused`` means that its exclusion ends when a member accepts it.
    """

    options: TransportOptions
    has_empty_log: bool
    members: tuple[NodeId, ...]
    membership_index: Index
    is_excluded: bool
    is_paused: bool
    leaderless_s: float


class Exclude(Struct, frozen=True):
    """Stop voting and sending, until a restart or, for a pause, until a member accepts it."""

    why: str
    is_pause: bool = False


class Include(Struct, frozen=True):
    """End the exclusion."""


class ReportRejection(Struct, frozen=True):
    """Tell operators why this node may have no leader."""

    text: str
    is_untrusted: bool = False  # the peer does not accept this node's secret or certificate


class ReplaceMember(Struct, frozen=True):
    """On the leader, replace a member that has lost its disk."""

    member: NodeId


class StopAsRemoved(Struct, frozen=True):
    why: str


type Effect = Exclude | Include | ReportRejection | ReplaceMember | StopAsRemoved | Assignment
"""An ``Assignment`` restarts the node with another member id."""


# --- Replies --------------------------------------------------------------------------------------


def effects_of_reply(
    own: OwnState, peer: NodeId, reply: HelloReply, *, has_other_directory: bool
) -> Iterator[Effect]:
    """Decide what follows from the reply of the node at the address of member ``peer``.

    ``has_other_directory`` means that ``peer`` is the newest member there, and is registered with
    another data directory than the reply states.
    """
    if reply.protocol_version != PROTOCOL_VERSION:
        return
    is_ours = reply.cluster_id == own.options.cluster_id
    if own.is_paused and reply.accepted and is_ours and not reply.has_empty_log:
        yield Include()  # An uncommitted removal was rolled back.
    if has_other_directory and _shows_lost_disk(own, peer, reply):
        yield ReplaceMember(peer)
    is_late = own.leaderless_s > _REPORT_NOT_READY_AFTER_S
    if reply.refusal in _PERSISTENT or (reply.refusal == RejectionKind.NOT_READY and is_late):
        yield ReportRejection(_rejection_text(own, peer, reply), reply.refusal in _UNTRUSTED)
    if own.has_empty_log:
        yield from _effects_on_empty_node(own, peer, reply)
    elif reply.refusal == RejectionKind.REMOVED and is_ours:
        yield from _effects_of_removal(own, reply)
    elif _shows_missed_restore(reply):
        member = own.options.member_id
        yield Assignment(member, reply.cluster_id, discards_data=True, replaces_cluster=True)


def _shows_missed_restore(reply: HelloReply) -> bool:
    """Return whether a working cluster has replaced this node's cluster."""
    is_claimed = reply.refusal == RejectionKind.OTHER_CLUSTER and bool(reply.assigned)
    return is_claimed and bool(reply.confirmed_round) and not reply.has_empty_log


def _shows_lost_disk(own: OwnState, peer: NodeId, reply: HelloReply) -> bool:
    """Return whether the reply comes from an empty node that is meant to be ``peer``.

    The responding node must be configured for this cluster. Its initial members may predate this
    node, so it is enough that one of them is a current member. Only replies count, never a caller's
    hello: a wrong SELF_ADDRESS on some node must not get a member replaced.
    """
    if not reply.has_empty_log or reply.refusal == RejectionKind.QUARANTINED:
        return False  # A node whose log is damaged only looks empty.
    if address_of(reply.member) != address_of(peer):
        return False  # A stale DNS record led to another node that now has the IP address.
    ours = {own.options.self_address, *map(address_of, own.members)}
    named = set(map(address_of, map(NodeId, reply.members))) - {address_of(peer)}
    return reply.cluster_id == own.options.cluster_id or bool(ours & named)


def _effects_on_empty_node(own: OwnState, peer: NodeId, reply: HelloReply) -> Iterator[Effect]:
    options = own.options
    is_ours = reply.cluster_id == options.cluster_id
    match reply.refusal:
        case RejectionKind.ASSIGNED:
            assigned = _assigned(reply)
            is_here = assigned is not None and address_of(assigned) == options.self_address
            if assigned is not None and is_here and assigned != options.member_id:
                yield from effects_of_new_id(own, assigned, reply.cluster_id)
        case RejectionKind.LOST_DISK:
            yield Exclude(shown(reply.reason, REASON_CHARACTERS_MAX))
        case RejectionKind.OTHER_CLUSTER if not reply.has_empty_log:
            yield from _prevent_second_cluster(own, peer, reply)
        case RejectionKind.NOT_A_MEMBER | RejectionKind.REMOVED if is_ours:
            yield from _pause_until_added(own, peer, reply)


def _will_not_form(options: TransportOptions) -> str:
    return f"{options.node_id} ({options.self_address}) will not form cluster {options.cluster_id}"


def _prevent_second_cluster(own: OwnState, peer: NodeId, reply: HelloReply) -> Iterator[Effect]:
    """Stop this node from voting, because one of its initial members is in another cluster.

    This happens if the other nodes were emptied after `kvorum recover`, or if the new nodes for a
    single-node cluster are started before they are added.
    """
    options = own.options
    if address_of(peer) in map(address_of, options.members) and not own.is_excluded:
        yield Exclude(
            f"{_will_not_form(options)}: its initial member {peer} already belongs to cluster "
            f"{shown(reply.cluster_id)}. To join that cluster, "
            f"{how_to_join(options.self_address, reply.members)}; otherwise check OTHER_NODES on "
            "both and restart this node"
        )


def _pause_until_added(own: OwnState, peer: NodeId, reply: HelloReply) -> Iterator[Effect]:
    """Stop this node from voting, because its cluster already exists without it.

    This happens when a removed initial member returns with an empty data directory. Two such nodes
    would form a majority of the original three. After REMOVED the exclusion is permanent, because
    the removal is committed. A peer that accepts this node later has only missed the removal, and
    could be part of such a majority too.
    """
    if reply.has_empty_log:
        return  # The peer knows no more than this node.
    is_removed = reply.refusal == RejectionKind.REMOVED
    if not own.is_excluded or (own.is_paused and is_removed):
        yield Exclude(
            f"{_will_not_form(own.options)}: {peer} reports that it already exists without this "
            f"node. To join it, run {member_command('add', own.options.self_address)}",
            is_pause=not is_removed,
        )


def _effects_of_removal(own: OwnState, reply: HelloReply) -> Iterator[Effect]:
    """Report this node's removal, or restart it empty if its address was added again.

    :meth:`MemberRules._added_again` explains why restarting empty is safe.
    """
    member, assigned = own.options.member_id, _assigned(reply)
    if assigned is None or not is_successor(assigned, member):
        yield StopAsRemoved(shown(reply.reason, REASON_CHARACTERS_MAX))
    elif member not in own.members or own.membership_index <= added_at_index(assigned):
        # This node's own log does not list it as a member after that id was added.
        yield Assignment(assigned, reply.cluster_id, discards_data=True)


def _rejection_text(own: OwnState, peer: NodeId, reply: HelloReply) -> str:
    if not (own.has_empty_log and not reply.has_empty_log and reply.refusal in _NOT_ADDED):
        return rejected_text(peer, reply)
    address = own.options.self_address
    if own.options.asks_to_join:
        return (
            f"this read replica is waiting for {peer} to add it; if its certificate is valid only "
            f"for its own host, run {member_command('add', address)}"
        )
    advice = how_to_join(address, reply.members)
    if address in reply.members:
        return (
            f"{address} is a member of the cluster of {peer}, but this node has no data of that "
            f"cluster; check OTHER_NODES on both, or {advice}"
        )
    return (
        f"this node has not been added to the cluster of {peer}; {advice}, or check OTHER_NODES on "
        "both"
    )


def rejected_text(peer: NodeId, reply: HelloReply) -> str:
    what = "is quarantined" if reply.refusal == RejectionKind.QUARANTINED else "refuses this node"
    return f"{peer} {what}: {shown(reply.reason, REASON_CHARACTERS_MAX)}"


def _assigned(reply: HelloReply) -> NodeId | None:
    """Return the member id that the reply assigns to the caller, or None."""
    try:
        return member_id(reply.assigned)
    except MalformedMessage:
        return None


# --- Calls ----------------------------------------------------------------------------------------


def effects_of_call(own: OwnState, hello: Hello, rejection: Rejection) -> Iterator[Effect]:
    """Stop this node from voting if a call that it rejects shows that it needs a new member id.

    If the caller expects a later member at this address, this node has lost its disk or is
    returning after a removal. It may not learn that any other way: its initial members may all be
    empty too, and together they would form a majority of the original cluster.
    """
    options, sought = own.options, hello.receiver_member
    if rejection.kind is RejectionKind.RENAMED:  # The id is taken after the reply is sent.
        yield _restarting(options, sought)
    if hello.has_empty_log or not own.has_empty_log or not is_successor(sought, options.member_id):
        return
    caller = f"{name(hello)} of cluster {shown(hello.cluster_id)}"
    found = f"{caller} expects its member {shown(sought)} here"
    if rejection.kind is RejectionKind.WRONG_RECEIVER and not own.is_excluded:
        why = (
            f"{_will_not_form(options)}: {found}. This node takes its new id once that is committed"
        )
        yield Exclude(why, is_pause=True)
    addresses = ", ".join(map(address_of, map(NodeId, hello.members)))
    yield ReportRejection(
        f"{found}. If this node lost its disk and does not rejoin within seconds, set OTHER_NODES "
        f"to members of that cluster ({shown(addresses)}), empty DATA_DIR and restart the node"
    )


def effects_of_new_id(own: OwnState, member: NodeId, cluster_id: str) -> Iterator[Effect]:
    """Restart this node with the member id ``member``, but only if its log is still empty."""
    if own.has_empty_log:
        yield _restarting(own.options, member)
        yield Assignment(member, cluster_id)
    else:  # Entries have arrived since the check.
        yield Include()


def _restarting(options: TransportOptions, member: NodeId) -> Exclude:
    return Exclude(f"{options.node_id} is restarting as member {member}")
