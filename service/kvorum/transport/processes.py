"""The handshake rules that admit only one process per member, and only with the right history.

Copies of a data directory share their ``uid``, so the rules in ``members`` cannot tell them apart.
Each process therefore also states its random *incarnation*, and three more rules apply:

- Both sides compare their histories (:mod:`kvorum.node.integrity.divergence`). If one is an old
  copy, or they have forked, they exchange no messages. Each node decides for itself whether it must
  stop (:mod:`kvorum.node.integrity.quarantine_rules`).
- A quarantined node is accepted by no peer, and accepts none.
- While a node's link reaches one process of a member, it rejects calls from any other. If the first
  has died, the link fails within the keepalive timeout. If it is alive, it acknowledges an entry
  that the rejection causes, and the second process then fails the first rule permanently.

The functions decide, and ``ProcessRules`` passes facts and results between them and the node.
"""

from msgspec import Struct
from msgspec.structs import replace

from kvorum.mvcc.types import MemberProgress
from kvorum.node.integrity.divergence import (
    Comparison,
    OwnHistory,
    PeerHistory,
    are_other_clusters,
    compare,
    started_behind,
)
from kvorum.node.integrity.peers import Condition
from kvorum.node.integrity.quarantine import Reporter
from kvorum.node.integrity.quarantine_rules import REPAIRABLE, RESCUE
from kvorum.node.restrictions import Cause
from kvorum.node.transport_view import LocalNodeState
from kvorum.raft.membership import address_of
from kvorum.raft.types import NodeId
from kvorum.transport.codec import REASON_CHARACTERS_MAX, shown
from kvorum.transport.hello import Hello, HelloReply, Identification, Rejection, RejectionKind
from kvorum.transport.members import KnownMembers, is_successor, name
from kvorum.transport.options import TransportOptions

_UNCHECKED = (RejectionKind.BAD_CERTIFICATE, RejectionKind.BAD_SECRET)
"""The replies of a peer that has presented no records, because it does not trust the caller."""
_KEEPS_ITS_DATA = frozenset({Cause.DIRECTORY_LOST, Cause.LOST_WRITES, Cause.FORK_SUSPECTED})

# --- Reading a handshake --------------------------------------------------------------------------


def condition_of(peer: Identification, quarantine: str) -> Condition:
    """Return the condition that a peer states, limited in size and safe to log."""
    return Condition(
        name=shown(peer.node_id),
        member=shown(peer.member),
        causes=tuple(shown(cause) for cause in peer.causes[: len(Cause)]),
        quarantine=shown(quarantine, REASON_CHARACTERS_MAX),
        last_entry=peer.last_entry,
        has_quorum=bool(peer.confirmed_round),
        has_other_directory=peer.has_other_directory,
        backup_end=peer.backup_end,
    )


def _history_of(peer: Identification, records: tuple[MemberProgress, ...]) -> PeerHistory:
    is_outvoted = peer.quarantine_cause == Cause.LOST_WRITES  # A majority has gone on without it.
    return PeerHistory(
        uid=peer.uid,
        incarnation=peer.incarnation,
        cluster_uid=peer.cluster_uid,
        started_at=peer.started_at,
        committed=peer.committed,
        committed_entry=peer.committed_entry,
        last_entry=peer.last_entry,
        records=() if is_outvoted else records,
    )


def history_of_caller(hello: Hello, own_member: NodeId, own: OwnHistory) -> PeerHistory:
    is_about_us = hello.receiver_member == own_member
    history = _history_of(hello, hello.receiver_progress)
    # A replacement without progress may be rolled back, but a sole voter is never replaced.
    has_successor = _is_replaced(own_member, hello) and (bool(history.records) or own.is_sole_voter)
    return replace(
        history,
        records=history.records if is_about_us else (),
        successor=shown(hello.receiver_member) if has_successor else "",
        reports_fork=hello.conflicts_with != 0 and hello.conflicts_with == own.process.incarnation,
    )


def history_of_receiver(reply: HelloReply) -> PeerHistory:
    history = _history_of(reply, reply.caller_progress)
    return replace(history, reports_fork=reply.refusal == RejectionKind.FORKED)


def _reporter(member: NodeId, peer: Hello | HelloReply) -> Reporter:
    return Reporter(
        member=member,
        name=shown(peer.node_id),
        incarnation=peer.incarnation,
        members=peer.members,
        is_dialled=isinstance(peer, HelloReply),
        started_round=peer.started_round,
        confirmed_round=peer.confirmed_round,
        has_quorum=bool(peer.confirmed_round),
    )


def _is_replaced(member: NodeId, hello: Hello) -> bool:
    """Return whether the caller knows a later member in the place of ``member``."""
    return member not in hello.members and is_successor(hello.receiver_member, member)


def _is_second(hello: Hello, linked_to: int) -> bool:
    return linked_to not in (0, hello.incarnation)


# --- Decisions ------------------------------------------------------------------------------------


class Receiver(Struct, frozen=True, kw_only=True):
    """The node that receives a call, after it has acted on the comparison of the two histories."""

    member: NodeId
    cluster_uid: str
    condition: Condition


def judge_call(own: Receiver, hello: Hello, comparison: Comparison) -> Rejection | None:
    """Reject a call if this node is quarantined, or its history is not the caller's.

    The rejection is RENAMED if this node accepts the id of the member that replaces it.
    """
    if own.condition.quarantine:
        if _accepts_new_id(own, hello, comparison):
            sought = hello.receiver_member
            text = f"{own.member} is setting its data aside, and restarts as {sought}"
            return Rejection(RejectionKind.RENAMED, text, is_joining=True, assigned=sought)
        return Rejection(RejectionKind.QUARANTINED, own.condition.quarantine)
    lacks_progress = bool(comparison.lost_progress) and not _is_replaced(own.member, hello)
    if not (comparison.is_forked or lacks_progress):
        return None
    if own.condition.has_quorum:
        text = f"{own.condition.name} is in a majority that lacks writes of {name(hello)}"
        return Rejection(RejectionKind.FORKED, text)
    return _other_history(own.member, hello.member)


def _accepts_new_id(own: Receiver, hello: Hello, comparison: Comparison) -> bool:
    """Return whether a quarantined node sets its data aside, because its cluster has replaced it.

    The path of a lost directory may lead to other data, so nothing is written there. A node with
    lost writes keeps them too. It may have been replaced while its volume was not mounted.
    """
    return (
        hello.receiver_vacant
        and _is_replaced(own.member, hello)
        and not (hello.quarantine or comparison.is_peer_outdated)
        and not are_other_clusters(own.cluster_uid, hello.cluster_uid)
        and _KEEPS_ITS_DATA.isdisjoint(own.condition.causes)
    )


def judge_reply(own: Receiver, peer: NodeId, comparison: Comparison) -> Rejection | None:
    """Reject a dialled peer if this node is quarantined, or its history is not the peer's."""
    if own.condition.quarantine:
        return Rejection(RejectionKind.CALLER_QUARANTINED, "this node is quarantined")
    if comparison.lost_progress or comparison.is_forked:
        return _other_history(own.member, peer)
    return None


def _other_history(own: NodeId, peer: NodeId) -> Rejection:
    text = f"{own} and {peer} disagree about what was acknowledged"
    return Rejection(RejectionKind.OTHER_DATA, f"{text}: one runs on a copy of its data")


def is_report(own_member: NodeId, peer: Hello | HelloReply, comparison: Comparison) -> bool:
    """Return whether a peer objects to this node's history, or could have and does not."""
    if comparison.lost_progress or comparison.is_forked:
        return True
    is_unchecked = isinstance(peer, HelloReply) and peer.refusal in _UNCHECKED
    is_for_another = isinstance(peer, Hello) and peer.receiver_member != own_member
    return own_member in peer.members and not (peer.has_empty_log or is_unchecked or is_for_another)


def is_own_directory(
    member: NodeId, reply: HelloReply, registered_uid: str | None, cluster_uid: str
) -> bool:
    """Return whether the node at a member's address provably has data of this very cluster.

    That is the member's directory, or an image of an earlier member at the address. A cluster that
    was formed again with the same addresses has registered neither.
    """
    if registered_uid is None:
        return False
    if reply.member == member:
        return reply.uid == registered_uid
    return is_successor(member, reply.member) and "" != cluster_uid == reply.cluster_uid


def asks_for_repair(reply: HelloReply) -> bool:
    """Return whether a reply asks to replace useless data."""
    is_quarantined = reply.refusal == RejectionKind.QUARANTINED
    return is_quarantined and reply.wants_repair and reply.quarantine_cause in REPAIRABLE


# --- Applying them --------------------------------------------------------------------------------


class ProcessRules:
    """Each check returns None if it passes.

    ``linked_to`` is the incarnation that this node's link to the caller's member has reached, or 0.
    """

    def __init__(
        self, options: TransportOptions, known: KnownMembers, own_node: LocalNodeState
    ) -> None:
        self._options = options
        self._known = known
        self._own_node = own_node

    def check_self(self, hello: Hello, linked_to: int) -> Rejection | None:
        """Let the node learn from a call, and then judge it (:func:`judge_call`)."""
        own, node = self._options, self._own_node
        if _is_second(hello, linked_to):
            return self.check_quarantine()
        self._note_condition(hello.member, hello, condition_of(hello, hello.quarantine))
        if hello.cluster_id != own.cluster_id:
            return self.check_quarantine()
        own_history = node.own_history(hello.member)
        comparison = compare(own_history, history_of_caller(hello, own.member_id, own_history))
        node.on_called()
        if is_report(own.member_id, hello, comparison):
            node.on_compared(_reporter(hello.member, hello), comparison)
        return judge_call(self._receiver(), hello, comparison)

    def check_self_by_reply(self, peer: NodeId, reply: HelloReply) -> Rejection | None:
        """Let the node learn from a dialled peer's reply, and judge it (:func:`judge_reply`)."""
        own, node, comparison = self._options, self._own_node, Comparison()
        # A stale DNS record can lead to another node that now has the IP address.
        is_at_address = address_of(reply.member) == address_of(peer)
        if is_at_address:
            is_quarantined = reply.refusal == RejectionKind.QUARANTINED
            condition = condition_of(reply, reply.reason if is_quarantined else "")
            is_excluded = reply.refusal == RejectionKind.DISOWNED
            self._note_condition(peer, reply, replace(condition, is_excluded=is_excluded))
        if is_at_address and reply.cluster_id == own.cluster_id:
            comparison = compare(node.own_history(reply.member), history_of_receiver(reply))
            if is_report(own.member_id, reply, comparison):
                node.on_compared(_reporter(peer, reply), comparison)
            if not comparison.is_forked:
                self._repair_if_asked(peer, reply)
        return judge_reply(self._receiver(), peer, comparison)

    def check_caller(self, hello: Hello, linked_to: int) -> Rejection | None:
        """Reject a caller that is quarantined, is a second process, or runs on an old copy."""
        is_second = _is_second(hello, linked_to)
        if is_second:
            self._own_node.on_second_process(hello.member, is_quarantined=bool(hello.quarantine))
        if hello.quarantine:
            reason = shown(hello.quarantine, REASON_CHARACTERS_MAX)
            who = f"a second process of {name(hello)}" if is_second else name(hello)
            return Rejection(RejectionKind.CALLER_QUARANTINED, f"{who} is quarantined: {reason}")
        return self.recheck(hello, linked_to)

    def recheck(self, hello: Hello, linked_to: int) -> Rejection | None:
        """Check an open stream against what this node has learned since its handshake."""
        if _is_second(hello, linked_to):
            return Rejection(
                RejectionKind.SECOND_PROCESS,
                f"another process of {name(hello)} is still connected. After a restart this passes "
                "within seconds; otherwise one of the two runs on a copy of the data directory",
            )
        return self.check_quarantine() or self._check_start(hello)

    def _receiver(self) -> Receiver:
        node = self._own_node
        return Receiver(
            member=self._options.member_id,
            cluster_uid=node.cluster_uid(),
            condition=node.condition(),
        )

    def check_quarantine(self) -> Rejection | None:
        reason = self._own_node.quarantine()
        return Rejection(RejectionKind.QUARANTINED, reason) if reason else None

    def _check_start(self, hello: Hello) -> Rejection | None:
        """Reject a caller that started behind another process. The reply lets it see that too."""
        records = self._own_node.known_progress(hello.member)
        if not started_behind(records, hello.uid, hello.incarnation, hello.started_at):
            return None
        text = f"{name(hello)} started from an old or cloned copy of its data directory"
        return Rejection(RejectionKind.CALLER_QUARANTINED, text)

    def note_old_peer(self, member: NodeId, peer: Identification) -> None:
        """Report a peer whose release is too old, so that no new cluster forms beside its data."""
        stated = Condition(
            name=shown(peer.node_id), member=shown(peer.member), last_entry=peer.last_entry
        )
        self._note_condition(member, peer, stated)

    def _note_condition(self, member: NodeId, peer: Identification, stated: Condition) -> None:
        """Report a peer's condition, unless it is a node of an unrelated cluster.

        The cluster id of an empty node says nothing, because it is derived from its settings. A
        node with other data counts only if it was dialled at a member's address, and is not about
        to start over because it has missed a restore.
        """
        node, is_dialled = self._own_node, isinstance(peer, HelloReply)
        listed = [known for known in self._known.members if address_of(known) == address_of(member)]
        has_other_id = peer.cluster_id != self._options.cluster_id
        is_other_cluster = has_other_id and not (peer.has_empty_log or node.has_empty_log())
        if has_other_id and not listed:
            return
        if is_other_cluster and (not is_dialled or node.has_replaced(peer.cluster_id)):
            return
        has_lost_disk = any(
            node.uid_of(known) not in (None, peer.uid) or is_successor(peer.member, known)
            for known in listed
        )
        condition = replace(
            stated,
            is_other_cluster=is_other_cluster,
            has_lost_disk=has_lost_disk,
            is_replaced=bool(listed) and all(is_successor(known, peer.member) for known in listed),
        )
        node.on_peer_condition(member, condition, is_dialled=is_dialled)

    def _repair_if_asked(self, peer: NodeId, reply: HelloReply) -> None:
        """Have a member replaced whose data is useless.

        As for a lost disk, only a reply counts: a copy at another address must not get the member
        replaced. Without a majority, the node may be the last one with data, and must not be
        reported as one to empty.
        """
        node = self._own_node
        if not (asks_for_repair(reply) and self._known.knows(peer)):
            return
        if is_own_directory(peer, reply, node.uid_of(peer), node.cluster_uid()):
            node.on_repair_wanted(peer)
        elif node.condition().has_quorum:
            reason = (
                "its data is damaged or outdated, and is not known to belong to this cluster, so "
                f"it is not repaired. To replace it, {RESCUE}"
            )
            condition = replace(condition_of(reply, reason), is_unknown=True)
            node.on_peer_condition(peer, condition, is_dialled=True)
