"""The handshake rules that admit only one sound process per member.

Copies of a data directory share their ``uid``, so the rules in ``members`` cannot tell them apart.
Each process therefore also states its random *incarnation*, and three more rules apply:

- Both sides present their records of the other's progress. A node that cannot account for them
  quarantines itself (:mod:`kvorum.node.integrity.progress`).
- A quarantined node is accepted by no peer, and accepts none
  (:mod:`kvorum.node.integrity.quarantine`).
- While a node's link reaches one process of a member, it rejects calls from any other. If the first
  has died, the link fails within the keepalive timeout. If it is alive, it acknowledges an entry
  that the rejection causes, and the second process then fails the first rule permanently.

Releases before format level 9 state no incarnation, and are exempt.
"""

from dataclasses import dataclass

from kvorum.mvcc.member_progress import MemberProgress, find_lost_progress
from kvorum.node.transport_view import Assignment, LocalNodeState
from kvorum.raft.types import NodeId
from kvorum.transport.codec import REASON_CHARACTERS_MAX, MalformedMessage, member_id, shown
from kvorum.transport.hello import Hello, HelloReply, Rejection, RejectionKind
from kvorum.transport.members import KnownMembers, is_successor, name
from kvorum.transport.options import TransportOptions


@dataclass
class ProcessRules:
    """Each check returns None if it passes.

    ``linked_to`` is the incarnation that this node's link to the caller's member has reached, or 0.
    """

    _options: TransportOptions
    _known: KnownMembers
    _own_node: LocalNodeState

    # --- Checks of this node ----------------------------------------------------------------------

    def check_self(self, hello: Hello) -> Rejection | None:
        """Check this node against a caller's records, and reject the caller if it is quarantined.

        The rejection is RENAMED if the caller offers the id of the member that replaces this one.
        """
        own, sought = self._options, hello.receiver_member
        is_ours = hello.cluster_id == own.cluster_id
        is_replaced = own.member_id not in hello.members and is_successor(sought, own.member_id)
        if is_ours and sought == own.member_id:
            self._own_node.check_progress(hello.receiver_progress)
        elif is_ours and is_replaced and hello.receiver_progress and self._has_same_uid(hello):
            self._own_node.on_superseded(sought)
        reason = self._own_node.quarantine()
        if not reason:
            return None
        if is_ours and is_replaced and hello.receiver_vacant:
            text = f"{own.member_id} is setting its data aside, and restarts as {sought}"
            return Rejection(RejectionKind.RENAMED, text, is_joining=True, assigned=sought)
        return Rejection(RejectionKind.QUARANTINED, reason)

    def _has_same_uid(self, hello: Hello) -> bool:
        """Return whether the caller is certainly not left over from an earlier cluster.

        That cluster can have the same id, and members at these addresses that seem to be later.
        """
        return hello.cluster_uid != "" and hello.cluster_uid == self._own_node.cluster_uid()

    def start_over(self, member: NodeId) -> None:
        """Restart this quarantined node without its data, as the ``member`` that replaces it."""
        self._own_node.on_assigned(Assignment(member, self._options.cluster_id, discards_data=True))

    def check_self_by_reply(self, reply: HelloReply) -> Rejection | None:
        """Check this node against the records of a peer that it has dialled."""
        if reply.cluster_id == self._options.cluster_id:
            self._own_node.check_progress(reply.caller_progress)
        if not self._own_node.quarantine():
            return None
        return Rejection(RejectionKind.CALLER_QUARANTINED, "this node is quarantined")

    # --- Checks of peers --------------------------------------------------------------------------

    def check_caller(self, hello: Hello, linked_to: int) -> Rejection | None:
        """Reject a caller that is quarantined, or is a second process of its member."""
        is_second = _is_second(hello, linked_to)
        if is_second:
            self._own_node.on_second_process(hello.member, is_quarantined=bool(hello.quarantine))
        if hello.quarantine:
            reason = shown(hello.quarantine, REASON_CHARACTERS_MAX)
            if not is_second and self._known.knows(hello.member):
                self._own_node.on_peer_quarantined(hello.member, reason, wants_repair=False)
            who = f"a second process of {name(hello)}" if is_second else name(hello)
            return Rejection(RejectionKind.CALLER_QUARANTINED, f"{who} is quarantined: {reason}")
        return _second_process(hello) if is_second else self._check_start(hello)

    def recheck(self, hello: Hello, linked_to: int) -> Rejection | None:
        """Check an open stream against what this node has learned since its handshake."""
        if reason := self._own_node.quarantine():
            return Rejection(RejectionKind.QUARANTINED, reason)
        return _second_process(hello) if _is_second(hello, linked_to) else self._check_start(hello)

    def _check_start(self, hello: Hello) -> Rejection | None:
        """Reject a caller that started behind another process. The reply lets it see that too."""
        others = [
            record
            for record in self._own_node.known_progress(hello.member)
            if hello.incarnation not in (0, record.incarnation)
        ]
        caller = MemberProgress(hello.uid, hello.incarnation, hello.started_at)
        if find_lost_progress(others, caller, hello.started_at) is None:
            return None
        text = f"{name(hello)} started from an old or cloned copy of its data directory"
        return Rejection(RejectionKind.CALLER_QUARANTINED, text)

    def note_quarantined_peer(self, peer: NodeId, reply: HelloReply) -> None:
        """Report that the node at a member's address is quarantined, so that it can be repaired.

        As for a lost disk, only a reply counts: a copy at another address must not get the member
        replaced. The node may run on the data of an earlier member at that address.
        """
        is_member = reply.member == peer and self._own_node.uid_of(peer) in (None, reply.uid)
        is_copy = is_member or (_is_predecessor(reply.member, peer) and self._has_run(peer))
        if is_copy and reply.cluster_id == self._options.cluster_id and self._known.knows(peer):
            reason = shown(reply.reason, REASON_CHARACTERS_MAX)
            self._own_node.on_peer_quarantined(peer, reason, wants_repair=reply.wants_repair)

    def _has_run(self, member: NodeId) -> bool:
        return self._own_node.uid_of(member) is not None


def _is_predecessor(member: str, of: NodeId) -> bool:
    """Return whether the unvalidated id ``member`` is an earlier one at the address of ``of``."""
    try:
        return is_successor(of, member_id(member))
    except MalformedMessage:
        return False


def _is_second(hello: Hello, linked_to: int) -> bool:
    return bool(hello.incarnation) and linked_to not in (0, hello.incarnation)


def _second_process(hello: Hello) -> Rejection:
    return Rejection(
        RejectionKind.SECOND_PROCESS,
        f"another process of {name(hello)} is still connected. After a restart this passes within "
        "seconds; otherwise one of the two runs on a copy of the data directory",
    )
