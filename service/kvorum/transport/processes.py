"""The handshake rules that admit only one sound process per member.

Copies of a data directory share their ``uid``, so the rules in ``members`` cannot tell them apart.
Each process therefore also states its random *incarnation*, and three more rules apply:

- Both sides present their records of the other's progress (:mod:`kvorum.node.integrity.progress`).
  If one cannot account for them, they exchange no messages. :meth:`~kvorum.node.fence.Fence.review`
  decides whether that node is quarantined. If it is not, because it belongs to a working majority,
  the history has forked, and the other node keeps its data. The same holds for a caller whose
  committed entries the receiver's log contradicts.
- A quarantined node is accepted by no peer, accepts none, and its records quarantine no other.
- While a node's link reaches one process of a member, it rejects calls from any other. If the first
  has died, the link fails within the keepalive timeout. If it is alive, it acknowledges an entry
  that the rejection causes, and the second process then fails the first rule permanently.

Releases before format level 9 state no incarnation, and are exempt.
"""

from dataclasses import dataclass

from kvorum.mvcc.member_progress import MemberProgress, find_lost_progress
from kvorum.node.integrity.quarantine import Quarantined
from kvorum.node.transport_view import LocalNodeState
from kvorum.raft.types import NodeId
from kvorum.transport.codec import REASON_CHARACTERS_MAX, shown
from kvorum.transport.hello import Hello, HelloReply, Rejection, RejectionKind
from kvorum.transport.members import KnownMembers, is_successor, name
from kvorum.transport.options import TransportOptions

_ALL_CHECKED = ("", RejectionKind.CALLER_QUARANTINED)
"""The replies of a peer that has found nothing wrong with the caller's identity."""


@dataclass
class ProcessRules:
    """Each check returns None if it passes.

    ``linked_to`` is the incarnation that this node's link to the caller's member has reached, or 0.
    """

    _options: TransportOptions
    _known: KnownMembers
    _own_node: LocalNodeState

    # --- Checks of this node ----------------------------------------------------------------------

    def check_self(self, hello: Hello, linked_to: int) -> Rejection | None:
        """Reject a caller if this node is quarantined, or cannot account for its records.

        The rejection is RENAMED if the caller offers the id of the member that replaces this one.
        """
        own, sought, node = self._options, hello.receiver_member, self._own_node
        if hello.cluster_id != own.cluster_id or _is_second(hello, linked_to):
            return self._check_quarantine()
        is_replaced = own.member_id not in hello.members and is_successor(sought, own.member_id)
        node.integrity.quarantine.has_peers = True
        records = hello.receiver_progress if sought == own.member_id else ()
        lost = node.integrity.progress.lost_progress(records)
        # An earlier cluster can have the same id, and members at these addresses that seem later.
        has_same_uid = hello.cluster_uid != "" and hello.cluster_uid == node.cluster_uid()
        if is_replaced and hello.receiver_progress and has_same_uid:
            lost = f"it runs on an old or cloned copy of its data: {sought} has taken its place"
        is_sound = not hello.quarantine and self._check_start(hello) is None
        if lost and is_sound:
            node.integrity.quarantine.on_accused(hello.member, lost, is_dialled=False)
        if hello.quarantine and (self._known.knows(hello.member) or not self._known.members):
            node.on_peer_quarantined(
                hello.member, _report(hello, hello.quarantine), wants_repair=False
            )
        if not node.quarantine():
            return self._dispute(hello) if lost and not is_replaced else None
        if is_sound and is_replaced and hello.receiver_vacant:
            text = f"{own.member_id} is setting its data aside, and restarts as {sought}"
            return Rejection(RejectionKind.RENAMED, text, is_joining=True, assigned=sought)
        return self._check_quarantine()

    def _check_quarantine(self) -> Rejection | None:
        report = self._own_node.quarantine()
        return None if report is None else Rejection(RejectionKind.QUARANTINED, report.reason)

    def _dispute(self, hello: Hello) -> Rejection:
        """Reject a caller that knows of acknowledged writes which this node's history lacks."""
        if not self._own_node.integrity.quarantine.on_dispute(shown(hello.node_id)):
            return self._other_history(hello.member)
        text = f"{self._options.node_id} is in a majority that lacks writes of {name(hello)}"
        return Rejection(RejectionKind.FORKED, text)

    def _other_history(self, peer: NodeId) -> Rejection:
        text = f"{self._options.member_id} and {peer} disagree about what was acknowledged"
        return Rejection(RejectionKind.OTHER_DATA, f"{text}: one runs on a copy of its data")

    def check_self_by_reply(self, peer: NodeId, reply: HelloReply) -> Rejection | None:
        """Check this node against the records of a peer that it has dialled."""
        node, lost = self._own_node, ""
        if reply.cluster_id == self._options.cluster_id:
            lost = node.integrity.progress.lost_progress(reply.caller_progress)
            is_known = reply.refusal in _ALL_CHECKED and self._options.member_id in reply.members
            if reply.refusal == RejectionKind.QUARANTINED:
                self._note_quarantined_peer(peer, reply)
            elif reply.refusal == RejectionKind.FORKED:
                node.integrity.quarantine.on_forked(shown(reply.node_id))
            elif reply.refusal != RejectionKind.OTHER_DATA and (lost or is_known):
                node.integrity.quarantine.on_accused(peer, lost, is_dialled=True)
        if node.quarantine():
            return Rejection(RejectionKind.CALLER_QUARANTINED, "this node is quarantined")
        return self._other_history(peer) if lost else None

    # --- Checks of peers --------------------------------------------------------------------------

    def check_caller(self, hello: Hello, linked_to: int) -> Rejection | None:
        """Reject a caller that is quarantined, is a second process, or has another history."""
        is_second = _is_second(hello, linked_to)
        if not is_second and self._own_node.integrity.progress.contradicts(hello.committed):
            return self._dispute(hello)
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
        return self._check_quarantine() or self._check_start(hello)

    def _check_start(self, hello: Hello) -> Rejection | None:
        """Reject a caller that started behind another process. The reply lets it see that too."""
        others = [
            record
            for record in self._own_node.integrity.progress.known_progress(hello.member)
            if hello.incarnation not in (0, record.incarnation)
        ]
        caller = MemberProgress(hello.uid, hello.incarnation, hello.started_at)
        if find_lost_progress(others, caller, hello.started_at) is None:
            return None
        text = f"{name(hello)} started from an old or cloned copy of its data directory"
        return Rejection(RejectionKind.CALLER_QUARANTINED, text)

    def _note_quarantined_peer(self, peer: NodeId, reply: HelloReply) -> None:
        """Report that the node at a member's address is quarantined, so that it can be repaired.

        As for a lost disk, only a reply counts: a copy at another address must not get the member
        replaced. The node may run on the data of an earlier member at that address.
        """
        uid = self._own_node.uid_of(peer)
        is_member = reply.member == peer and uid in (None, reply.uid)
        is_copy = is_member or (is_successor(peer, reply.member) and uid is not None)
        if is_copy and self._known.knows(peer):
            report = _report(reply, reply.reason)
            self._own_node.on_peer_quarantined(peer, report, wants_repair=reply.wants_repair)


def _report(peer: Hello | HelloReply, reason: str) -> Quarantined:
    reason = shown(reason, REASON_CHARACTERS_MAX)
    return Quarantined(shown(peer.node_id), shown(peer.quarantine_cause), reason, peer.last_entry)


def _is_second(hello: Hello, linked_to: int) -> bool:
    return bool(hello.incarnation) and linked_to not in (0, hello.incarnation)
