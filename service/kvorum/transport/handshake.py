"""The handshake that decides whether two nodes may exchange Raft messages. It performs no I/O.

Raft assumes that every message comes from the member it names, and that members keep their disks.
The handshake enforces both against operator mistakes: a node from another cluster, two nodes with
one identity, two spellings of one address, a lost disk. It does not protect against attackers. That
is the job of ``hello.PeerAuthenticator``, which runs first.

A node has four identifiers: its address, its SELF_ID (a name for operators), its member id in the
log, and the ``uid`` of its data directory. Each stream starts with one round trip:

1. The caller sends a ``Hello`` with its identifiers, its cluster id, its view of the membership,
   and the member id that it expects to reach.
2. The receiver applies the rules in ``Handshake.check_caller``, in order. Its ``HelloReply`` names
   the first rule that failed, if any, and includes its own identifiers.
3. The caller checks the reply in ``Handshake.check_reply``, and sends messages only if both sides
   accept. Otherwise it retries later.

A node that is behind may not know a new member or leader yet. It accepts such a caller as a
*guest*, since it could not catch up otherwise. Open streams are checked again as the log advances
(``Handshake.recheck``).

Rejections also drive membership changes, through ``ReplyEffects``:

- A new node starts with its address as its member id. ASSIGNED (when it calls) or RENAMED (when it
  is called) gives it the id under which it was added, and it restarts with that id. This is safe
  because its log is empty.
- A node that dials a member and finds a different, empty data directory reports a lost disk, and
  the leader replaces the member. The empty node gets LOST_DISK and stays silent until it is
  assigned the replacement's id.
- A node that gets REMOVED stops serving, or starts over if its address was added again.
- A node that missed a restore gets OTHER_CLUSTER with an assigned id, and starts over.
- An empty node that finds an existing cluster among its initial members excludes itself, so that
  several empty nodes cannot form a second cluster.

The rules about members and data directories are in ``members``, and those about copies of a data
directory in ``processes``.
"""

from dataclasses import dataclass

from msgspec.structs import asdict, replace

from kvorum.mvcc.member_progress import Position
from kvorum.node.integrity.quarantine import Quarantined
from kvorum.node.transport_view import Assignment, LocalNodeState
from kvorum.raft.membership import address_of
from kvorum.raft.types import NodeId
from kvorum.transport.codec import REASON_CHARACTERS_MAX, MalformedMessage, member_id, shown
from kvorum.transport.hello import Hello, HelloReply, Identification, Rejection, RejectionKind
from kvorum.transport.members import (
    KnownDisks,
    KnownMembers,
    KnownNames,
    MemberRules,
    generation,
    how_to_join,
    is_successor,
    name,
)
from kvorum.transport.options import PROTOCOL_VERSION, TransportOptions
from kvorum.transport.processes import ProcessRules
from kvorum.util.addresses import split_address

_PERSISTENT = frozenset(
    {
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
_NOT_ADDED = (RejectionKind.NOT_A_MEMBER, RejectionKind.OTHER_CLUSTER)
_SOUND = Quarantined("", "", "", None)
_REPORT_NOT_READY_AFTER_S = 10.0
"""After this long without a leader, NOT_READY is reported too."""


@dataclass
class ReplyEffects:
    """The changes to this node's state that follow from handshakes.

    The node is notified again on every handshake for as long as a condition holds.
    """

    _options: TransportOptions
    _known: KnownMembers
    _own_node: LocalNodeState
    _disks: KnownDisks
    _pause_reason: str = ""

    def apply_reply(self, peer: NodeId, reply: HelloReply) -> None:
        """Act on what a peer's handshake reply reveals, such as this node's removal or new id."""
        if reply.protocol_version != PROTOCOL_VERSION:
            return
        has_empty_log = self._own_node.has_empty_log()
        is_ours = reply.cluster_id == self._options.cluster_id
        is_paused = self._pause_reason and self._known.exclusion == self._pause_reason
        if is_paused and reply.accepted and is_ours and not reply.has_empty_log:
            self._pause_reason = ""  # an uncommitted removal was rolled back
            self._known.include()
        if self._shows_lost_disk(peer, reply, is_ours=is_ours):
            self._own_node.on_lost(peer)
        is_late = self._own_node.leaderless_s() > _REPORT_NOT_READY_AFTER_S
        if reply.refusal in _PERSISTENT or (reply.refusal == RejectionKind.NOT_READY and is_late):
            text = self._rejection_text(peer, reply, has_empty_log=has_empty_log)
            self._own_node.on_refused(text)
        match reply.refusal:
            case RejectionKind.ASSIGNED if has_empty_log:
                self._accept_assignment(reply)
            case RejectionKind.LOST_DISK if has_empty_log:
                self._known.exclude(shown(reply.reason, REASON_CHARACTERS_MAX))
            case RejectionKind.OTHER_CLUSTER if not reply.has_empty_log:
                self._handle_other_cluster(peer, reply)
            case RejectionKind.REMOVED if is_ours and not has_empty_log:
                self._handle_removal(reply)
            case RejectionKind.NOT_A_MEMBER | RejectionKind.REMOVED if is_ours and has_empty_log:
                self._pause_until_added(peer, reply)

    def apply_call(self, hello: Hello, rejection: Rejection) -> None:
        """Stop this node from voting if a rejected handshake shows that it needs a new member id.

        If the caller expects a later member at this address, this node has lost its disk or is
        returning after a removal. It may not learn that any other way: its initial members may all
        be empty too, and together they would form a majority of the original cluster.
        """
        own, sought = self._options, hello.receiver_member
        if rejection.kind is RejectionKind.RENAMED:  # the id is taken after the reply is sent
            self._exclude_until_restart(sought)
        is_empty = self._own_node.has_empty_log() and not hello.has_empty_log
        if not is_empty or not is_successor(sought, own.member_id):
            return
        found = (
            f"{name(hello)} of cluster {shown(hello.cluster_id)} expects its member "
            f"{shown(sought)} here"
        )
        if rejection.kind is RejectionKind.WRONG_RECEIVER:
            self._pause(
                f"{own.node_id} ({own.self_address}) will not form cluster {own.cluster_id}: "
                f"{found}. This node takes its new id once that is committed"
            )
        addresses = ", ".join(map(address_of, map(NodeId, hello.members)))
        self._own_node.on_refused(
            f"{found}. If this node lost its disk and does not rejoin within seconds, set "
            f"OTHER_NODES to members of that cluster ({shown(addresses)}), empty DATA_DIR and "
            "restart the node"
        )

    def _rejection_text(self, peer: NodeId, reply: HelloReply, *, has_empty_log: bool) -> str:
        if has_empty_log and not reply.has_empty_log and reply.refusal in _NOT_ADDED:
            address = self._options.self_address
            if self._options.asks_to_join:
                return (
                    f"this read replica is waiting for {peer} to add it; if its certificate is "
                    f"valid only for its own host, run `kvorum member add {address}`"
                )
            advice = how_to_join(address, reply.members)
            if address in reply.members:
                return (
                    f"{address} is a member of the cluster of {peer}, but this node has no data of "
                    f"that cluster; check OTHER_NODES on both, or {advice}"
                )
            return (
                f"this node has not been added to the cluster of {peer}; {advice}, or check "
                "OTHER_NODES on both"
            )
        return _rejected_text(peer, reply)

    def _handle_other_cluster(self, peer: NodeId, reply: HelloReply) -> None:
        if self._own_node.has_empty_log():
            self._prevent_second_cluster(peer, reply)
        elif reply.assigned:
            own = Assignment(self._options.member_id, reply.cluster_id, discards_data=True)
            self._own_node.on_assigned(replace(own, replaces_cluster=True))

    def _prevent_second_cluster(self, peer: NodeId, reply: HelloReply) -> None:
        """Stop this node from voting, because one of its initial members is in another cluster.

        This happens if the other nodes were emptied after `kvorum recover`, or if the new nodes for
        a single-node cluster are started before they are added.
        """
        own = self._options
        if address_of(peer) not in map(address_of, own.members) or self._known.exclusion:
            return
        self._known.exclude(
            f"{own.node_id} ({own.self_address}) will not form cluster {own.cluster_id}: its "
            f"initial member {peer} already belongs to cluster {shown(reply.cluster_id)}. To join "
            f"that cluster, {how_to_join(own.self_address, reply.members)}; otherwise check "
            "OTHER_NODES on both and restart this node"
        )

    def _pause_until_added(self, peer: NodeId, reply: HelloReply) -> None:
        """Stop this node from voting, because its cluster already exists without it.

        This happens when a removed initial member returns with an empty data directory. Two such
        nodes would form a majority of the original three. After REMOVED the exclusion is permanent,
        because the removal is committed. A peer that accepts this node later has only missed the
        removal, and could be part of such a majority too.
        """
        own = self._options
        if reply.has_empty_log:
            return  # the peer knows no more than this node
        self._pause(
            f"{own.node_id} ({own.self_address}) will not form cluster {own.cluster_id}: {peer} "
            "reports that it already exists without this node. To join it, run `kvorum member add "
            f"{own.self_address}`"
        )
        if reply.refusal == RejectionKind.REMOVED:
            self._pause_reason = ""

    def _pause(self, why: str) -> None:
        """Stop this node from voting and sending until a peer confirms that it is a member."""
        if not self._known.exclusion:
            self._pause_reason = why
            self._known.exclude(why)

    def _accept_assignment(self, reply: HelloReply) -> None:
        assigned, own = _assigned(reply), self._options
        if assigned and address_of(assigned) == own.self_address and assigned != own.member_id:
            self.take_id(assigned, reply.cluster_id)

    def take_id(self, member: NodeId, cluster_id: str) -> None:
        """Restart this node with the member id ``member``, but only if its log is still empty."""
        self._exclude_until_restart(member)
        if self._own_node.has_empty_log():
            self._own_node.on_assigned(Assignment(member, cluster_id))
        else:  # entries arrived since the check
            self._known.include()

    def _exclude_until_restart(self, member: NodeId) -> None:
        """Stop sending and voting until this node restarts as ``member``."""
        self._known.exclude(f"{self._options.node_id} is restarting as member {member}")

    def _handle_removal(self, reply: HelloReply) -> None:
        """Report this node's removal, or restart it empty if its address was added again.

        :meth:`MemberRules._added_again` explains why restarting empty is safe.
        """
        own, assigned = self._options.member_id, _assigned(reply)
        if assigned is None or not is_successor(assigned, own):
            self._own_node.on_removed(shown(reply.reason, REASON_CHARACTERS_MAX))
        elif own not in self._known.members or self._known.index <= generation(assigned):
            # This node's own log does not list it as a member after that id was added.
            assignment = Assignment(assigned, reply.cluster_id, discards_data=True)
            self._own_node.on_assigned(assignment)

    def _shows_lost_disk(self, peer: NodeId, reply: HelloReply, *, is_ours: bool) -> bool:
        """Return whether the reply shows that ``peer`` now has a different, empty data directory.

        The responding node must be configured for this cluster. Its initial members may predate
        this node, so it is enough that one of them is a current member. Only replies count, never a
        caller's hello: a wrong SELF_ADDRESS on some node must not get a member replaced.
        """
        if not reply.has_empty_log or self._known.at(address_of(peer)) != peer:
            return False
        if address_of(reply.member) != address_of(peer):
            return False  # A stale DNS record led to another node that now has the IP address.
        ours = {self._options.self_address, *map(address_of, self._known.members)}
        named = set(map(address_of, map(NodeId, reply.members))) - {address_of(peer)}
        return (is_ours or bool(ours & named)) and self._disks.is_other(peer, reply.uid)


def _rejected_text(peer: NodeId, reply: HelloReply) -> str:
    what = "is quarantined" if reply.refusal == RejectionKind.QUARANTINED else "refuses this node"
    return f"{peer} {what}: {shown(reply.reason, REASON_CHARACTERS_MAX)}"


def _assigned(reply: HelloReply) -> NodeId | None:
    """Return the member id that the reply assigns to the caller, or None."""
    try:
        return member_id(reply.assigned)
    except MalformedMessage:
        return None


_MAY_JOIN = (RejectionKind.OTHER_CLUSTER, RejectionKind.NOT_A_MEMBER, RejectionKind.REMOVED)
"""Rejections that stop once the caller has been added to the cluster."""
_LEFT_OVER = (
    "if a node predates `kvorum recover` or a restore, empty its DATA_DIR (on Kubernetes, delete "
    "its PVC and pod) and add it with `kvorum member add`; if the nodes were restored from one "
    "backup with different values of `--restore-id`, restore them again with the same value, into "
    "an empty DATA_DIR"
)
_NEVER_FORMED = (
    "neither node has ever had a leader, and each keeps the OTHER_NODES of its first start: if "
    "that was wrong, correct it, empty DATA_DIR on both and restart them"
)


class Handshake:
    """Both sides of the handshake for one node. Each check returns None if it passes."""

    def __init__(self, options: TransportOptions, own_node: LocalNodeState) -> None:
        self.options = options
        self.own_node = own_node
        self.names = KnownNames(options.member_id, options.node_id)
        self.known = known = KnownMembers(options, own_node)
        self._disks = disks = KnownDisks(known, own_node)
        self._rules = MemberRules(options, known, own_node, disks)
        self._processes = ProcessRules(options, known, own_node)
        self._reply_effects = ReplyEffects(options, known, own_node, disks)

    @property
    def _asks_to_join(self) -> bool:
        return self.options.asks_to_join and not self.own_node.has_heard_leader()

    def _identification(self) -> Identification:
        options, report = self.options, self.own_node.quarantine() or _SOUND
        return Identification(
            protocol_version=PROTOCOL_VERSION,
            cluster_id=options.cluster_id,
            node_id=options.node_id,
            member=options.member_id,
            uid=options.uid,
            has_empty_log=self.own_node.has_empty_log(),
            members=self.known.members,
            membership_index=self.known.index,
            level_max=options.level_max,
            incarnation=self.own_node.integrity.progress.incarnation,
            quarantine_cause=report.cause,
            last_entry=report.last_entry,
        )

    def hello(self, receiver: NodeId, address: str) -> Hello:
        """Build the first handshake message for a stream to member ``receiver`` at ``address``."""
        options, progress = self.options, self.own_node.integrity.progress
        dialled_at = self.own_node.peer_address(options.member_id)
        return Hello(
            **asdict(self._identification()),
            sender_address=options.self_address,
            receiver_address=address,
            receiver_member=receiver,
            receiver_vacant=self._disks.is_vacant(receiver),
            executed_commands_key=options.executed_commands_key,
            asks_to_join=self._asks_to_join,
            moved_to="" if dialled_at == options.self_address else dialled_at,
            started_at=progress.started_at,
            committed=progress.committed(),
            receiver_progress=progress.evidence(receiver),
            quarantine=(self.own_node.quarantine() or _SOUND).reason,
            cluster_uid=self.own_node.cluster_uid(),
        )

    def reply(self, rejection: Rejection | None, caller: NodeId | None = None) -> HelloReply:
        """Build the reply to a hello. ``caller`` is its member id, if it is authenticated."""
        integrity = self.own_node.integrity
        return HelloReply(
            **asdict(self._identification()),
            accepted=rejection is None,
            reason="" if rejection is None else rejection.text,
            refusal="" if rejection is None else rejection.kind,
            assigned=(rejection.assigned or "") if rejection is not None else "",
            etcd_address=self.options.etcd_address,
            release=self.options.release,
            caller_progress=() if caller is None else integrity.progress.evidence(caller),
            wants_repair=integrity.quarantine.wants_repair,
        )

    def check_caller(
        self, hello: Hello, *, streaming_as: str | None, linked_to: int = 0
    ) -> Rejection | None:
        """Check a calling peer's handshake. Return why it is rejected, or None to accept it.

        ``streaming_as`` is the SELF_ID of the stream that is already open from the caller's
        address, if there is one. ``linked_to`` is the incarnation that this node's own link to the
        caller's member has reached, or 0.
        """
        rules = self._rules
        rejection = (
            self._check_version(hello)
            or rules.check_identity(hello)
            or self._check_addresses(hello)
            or self._processes.check_self(hello, linked_to)
        )
        if self.own_node.quarantine():
            return rejection
        rejection = (
            rejection
            or rules.check_empty_caller(hello)
            or rules.check_renamed(hello)
            or self._check_cluster(hello)
            or self._check_level(name(hello), hello.level_max)
            or rules.check_member(hello)  # first, so that a removed node is notified
            or rules.check_target(hello)
            or self._check_executed_key(hello)
            or self._check_caller_id(hello, streaming_as)
            or self._processes.check_caller(hello, linked_to)
        )
        if rejection is None:
            return None
        self._reply_effects.apply_call(hello, rejection)
        if hello.asks_to_join and rejection.kind in _MAY_JOIN and rules.request_join(hello):
            return replace(rejection, is_joining=True)
        # The caller's cluster has added this node, which has not learned of that yet.
        is_host = rejection.kind is RejectionKind.OTHER_CLUSTER and not hello.has_empty_log
        if is_host and self._asks_to_join and self.own_node.has_empty_log():
            return replace(rejection, is_joining=True)
        return rejection

    def check_unverified_caller(self, hello: Hello, *, streaming_as: str | None) -> Rejection:
        """Return the rejection for a calling peer whose address no known member lists.

        Its certificate proves only that address, so it can neither add itself to the cluster,
        assign this node an id nor cast doubt on its data.
        """
        own = self.options
        restricted = replace(hello, receiver_vacant=False, asks_to_join=False, quarantine="")
        restricted = replace(restricted, receiver_progress=(), committed=Position(0, 0))
        rejection = self.check_caller(restricted, streaming_as=streaming_as)
        if rejection is None:
            return Rejection(
                RejectionKind.NOT_READY,
                f"no member has confirmed to {own.node_id} that {name(hello)} is a member. If "
                f"{own.node_id} knows none of the current members, add them to its OTHER_NODES and "
                "restart it",
            )
        if not hello.asks_to_join:
            return rejection
        host = split_address(own.self_address)[0]
        return replace(
            rejection,
            text=f"{name(hello)} cannot add itself, because its certificate is not also valid for "
            f"{host}: {rejection.text}",
        )

    def take_id(self, hello: Hello, rejection: Rejection) -> None:
        """Adopt the new member id that a calling peer assigned, if the rejection is RENAMED.

        Call this after the handshake reply was sent.
        """
        if rejection.kind is not RejectionKind.RENAMED or rejection.assigned is None:
            return
        if self.own_node.quarantine():
            assignment = Assignment(rejection.assigned, hello.cluster_id, discards_data=True)
            self.own_node.on_assigned(assignment)
        else:
            self._reply_effects.take_id(rejection.assigned, hello.cluster_id)

    def accept(self, hello: Hello) -> None:
        """Record the caller whose messages are delivered from now on. Call it before the first."""
        self.known.note_address(hello)
        self.own_node.on_connected(hello.member, hello.uid, hello.incarnation)

    def recheck(self, hello: Hello, linked_to: int = 0) -> Rejection | None:
        """Check that a connected peer is still the sound process of a member, in a usable release.

        Its log is no longer assumed to be empty. Return the rejection, or None.
        """
        return (
            self._check_level(name(hello), hello.level_max)
            or self._rules.check_member(replace(hello, has_empty_log=False))
            or self._processes.recheck(hello, linked_to)
        )

    def check_reply(self, peer: NodeId, reply: HelloReply) -> Rejection | None:
        """Check and act on a peer's handshake reply. Return None if both sides accept."""
        if (rejection := self._processes.check_self_by_reply(peer, reply)) is not None:
            return rejection
        self._reply_effects.apply_reply(peer, reply)
        if not reply.accepted:
            return self._rejected_by(peer, reply)
        rejection = self._check_receiver(peer, reply)
        if rejection is None:
            return None
        return Rejection(rejection.kind, f"this node refuses peer {peer}: {rejection.text}")

    def _check_receiver(self, peer: NodeId, reply: HelloReply) -> Rejection | None:
        """Check the identity of a peer that has accepted this node."""
        if reply.cluster_id != self.options.cluster_id:
            return Rejection(
                RejectionKind.OTHER_CLUSTER,
                f"{peer} belongs to cluster {shown(reply.cluster_id)}, "
                f"this node to {self.options.cluster_id}",
            )
        return (
            self._check_level(f"{shown(reply.node_id)} ({peer})", reply.level_max)
            or self._rules.check_receiver(peer, reply)
            or self._check_id(peer, reply.node_id)
        )

    def _rejected_by(self, peer: NodeId, reply: HelloReply) -> Rejection:
        if reply.has_empty_log and reply.member != peer and not self.own_node.has_empty_log():
            return Rejection(
                RejectionKind.RENAMED, f"the node at that address has not taken the id {peer} yet"
            )
        is_ours = reply.cluster_id == self.options.cluster_id
        if is_ours and is_successor(reply.member, peer):
            return Rejection(RejectionKind.RENAMED, f"{shown(reply.member)} has replaced it")
        try:
            kind = RejectionKind(reply.refusal)
        except ValueError:
            kind = RejectionKind.NOT_A_MEMBER  # a kind from a later release
        may_join = kind in _MAY_JOIN and (is_ours or self.own_node.has_empty_log())
        return Rejection(
            kind,
            f"peer {_rejected_text(peer, reply)}",
            is_joining=bool(reply.assigned) or (may_join and self._asks_to_join),
        )

    def _check_version(self, hello: Hello) -> Rejection | None:
        ours = self.options
        if hello.protocol_version == PROTOCOL_VERSION:
            return None
        return Rejection(
            RejectionKind.PROTOCOL_VERSION,
            f"protocol version {hello.protocol_version} is not supported: {ours.node_id} "
            f"({ours.self_address}) uses version {PROTOCOL_VERSION}; run the same release on all "
            "nodes",
        )

    def _check_level(self, who: str, level_max: int) -> Rejection | None:
        """Reject a node that does not support the cluster's format level.

        The kind is PROTOCOL_VERSION because every release recognises it and reports the reason.
        """
        level = self.own_node.level()
        if level <= level_max:
            return None
        return Rejection(
            RejectionKind.PROTOCOL_VERSION,
            f"{who} runs a release that supports format levels up to {level_max}, but the "
            f"cluster uses level {level}; run the same release as the other nodes",
        )

    def _check_cluster(self, hello: Hello) -> Rejection | None:
        ours = self.options
        if hello.cluster_id == ours.cluster_id:
            return None
        if hello.has_empty_log and not self.known.members:
            return self._rules.not_ready()  # this node is joining and knows no members yet
        if not hello.has_empty_log and self.own_node.has_replaced(hello.cluster_id):
            text = f"{name(hello)} has data from before a restore, and must set it aside to rejoin"
            return Rejection(RejectionKind.OTHER_CLUSTER, text, assigned=hello.member)
        theirs = shown(", ".join(hello.members))
        if not hello.has_empty_log:
            advice = _LEFT_OVER
        elif self.own_node.has_empty_log():
            advice = _NEVER_FORMED
        else:
            advice = f"to let it join, {how_to_join(hello.sender_address, self.known.members)}"
        return Rejection(
            RejectionKind.OTHER_CLUSTER,
            f"{name(hello)} belongs to cluster {shown(hello.cluster_id)} "
            f"(members {theirs}), {ours.node_id} ({ours.self_address}) to cluster "
            f"{ours.cluster_id} (members {', '.join(self.known.members)}); check "
            "SELF_ADDRESS and OTHER_NODES on both, and that neither uses the other's data "
            f"directory; {advice}",
        )

    def _check_addresses(self, hello: Hello) -> Rejection | None:
        ours = self.options
        if hello.receiver_address != ours.self_address:
            return Rejection(
                RejectionKind.WRONG_RECEIVER,
                f"{name(hello)} dialled {shown(hello.receiver_address)} but reached "
                f"{ours.node_id}, whose SELF_ADDRESS is {ours.self_address}; write the address "
                "in OTHER_NODES exactly as the node itself does",
            )
        if hello.sender_address == ours.self_address:
            return Rejection(
                RejectionKind.NOT_A_MEMBER,
                f"the caller {shown(hello.node_id)} claims the address {ours.self_address}, "
                f"which is that of {ours.node_id} itself; give each node its own SELF_ADDRESS",
            )
        return None

    def _check_executed_key(self, hello: Hello) -> Rejection | None:
        ours = self.options
        if hello.executed_commands_key == ours.executed_commands_key:
            return None
        return Rejection(
            RejectionKind.OTHER_EXECUTED_KEY,
            f"EXECUTED_COMMANDS_KEY is {shown(hello.executed_commands_key)!r} on "
            f"{name(hello)} and {ours.executed_commands_key!r} on {ours.node_id} "
            f"({ours.self_address}); it must be the same on all nodes",
        )

    def _check_caller_id(self, hello: Hello, streaming_as: str | None) -> Rejection | None:
        if streaming_as not in (None, hello.node_id):
            return Rejection(
                RejectionKind.DUPLICATE_ID,
                f"a node with id {shown(hello.node_id)} calls from {hello.sender_address}, "
                f"where {streaming_as} is connected; give each node its own SELF_ADDRESS",
            )
        return self._check_id(hello.member, hello.node_id)

    def _check_id(self, member: NodeId, node_id: str) -> Rejection | None:
        known_as = self.names.id_of(member)
        if not node_id:
            return Rejection(RejectionKind.DUPLICATE_ID, f"{member} has no SELF_ID; set one")
        if known_as not in (None, node_id):
            return Rejection(
                RejectionKind.DUPLICATE_ID,
                f"{member} changed its SELF_ID from {known_as} to {shown(node_id)}; a node must "
                "keep its SELF_ID, so change it back",
            )
        if self.names.may_use(member, node_id):
            return None
        return Rejection(
            RejectionKind.DUPLICATE_ID,
            f"{member} uses the id {shown(node_id)}, which already belongs to "
            f"{self.names.member_of(node_id)}; give each node its own SELF_ID, then restart the "
            "nodes that still report this",
        )
