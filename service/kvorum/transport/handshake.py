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

A peer of a release that is too old is rejected in both directions, before its statements can change
this node or the membership. The node only notes whether the peer has data. A ``Hello`` names no
release, so a caller with a recent format level is recognized once it has replied to this node.

A node that is behind may not know a new member or leader yet. It accepts such a caller as a
*guest*, since it could not catch up otherwise. Open streams are checked again as the log advances
(``Handshake.recheck``).

The rules about members and data directories are in ``members``, and those about copies of a data
directory in ``processes``. ``membership_changes`` decides how a rejection changes this node or the
membership.

Members redial an unreachable peer more often than MIN_ELECTION_TIMEOUT_MS, so that an empty node
hears from them before it can form a second cluster.
"""

from collections.abc import Iterable

from msgspec.structs import asdict, replace

from kvorum.node.integrity.divergence import committed_entry
from kvorum.node.restrictions import RUNBOOK
from kvorum.node.transport_view import Assignment, LocalNodeState
from kvorum.raft.membership import address_of
from kvorum.raft.types import NodeId
from kvorum.schemas.conventions import explain_old_peers, is_older_than_peers
from kvorum.transport.codec import shown
from kvorum.transport.hello import Hello, HelloReply, Identification, Rejection, RejectionKind
from kvorum.transport.members import (
    KnownDisks,
    KnownMembers,
    KnownNames,
    MemberRules,
    how_to_join,
    is_successor,
    name,
)
from kvorum.transport.membership_changes import (
    Effect,
    Exclude,
    Include,
    OwnState,
    ReplaceMember,
    ReportRejection,
    StopAsRemoved,
    effects_of_call,
    effects_of_new_id,
    effects_of_reply,
    rejected_text,
)
from kvorum.transport.options import PROTOCOL_VERSION, TransportOptions
from kvorum.transport.processes import ProcessRules
from kvorum.util.addresses import split_address

_MAY_JOIN = (RejectionKind.OTHER_CLUSTER, RejectionKind.NOT_A_MEMBER, RejectionKind.REMOVED)
"""Rejections that stop once the caller has been added to the cluster."""
_NEEDS_SECRET = (
    "cannot add itself without a secret, because clients of this cluster need credentials; give "
    "all nodes the same CLUSTER_SECRET_FILE, or peer TLS"
)
_BOTH_HAVE_DATA = (
    "either may hold acknowledged writes that the other lacks, so keep both data directories, and "
    f"check that all volumes are mounted; then follow `kvorum status` and {RUNBOOK}. If the nodes "
    "were just restored from one backup with different values of `--restore-id`, stop them, and "
    "restore them again with `--replace`: the first without an ID, and the others with the ID that "
    "it prints"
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
        self._old_processes: dict[str, int] = {}  # the incarnation, by a dialled address

    @property
    def _asks_to_join(self) -> bool:
        return self.options.asks_to_join and not self.own_node.has_heard_leader()

    def _identification(self) -> Identification:
        options, node = self.options, self.own_node
        condition = node.condition()
        started_round, confirmed_round = node.quorum_rounds()
        return Identification(
            protocol_version=PROTOCOL_VERSION,
            cluster_id=options.cluster_id,
            node_id=options.node_id,
            member=options.member_id,
            uid=options.uid,
            has_empty_log=node.has_empty_log(),
            members=self.known.members,
            membership_index=self.known.index,
            level_max=options.level_max,
            incarnation=node.incarnation(),
            quarantine_cause=condition.causes[0] if condition.quarantine else "",
            causes=condition.causes,
            last_entry=condition.last_entry,
            cluster_uid=node.cluster_uid(),
            started_at=node.started_at(),
            committed=node.committed(),
            started_round=started_round,
            confirmed_round=confirmed_round if condition.has_quorum else 0,
            has_other_directory=condition.has_other_directory,
            backup_end=condition.backup_end,
        )

    def hello(self, receiver: NodeId, address: str) -> Hello:
        """Build the first handshake message for a stream to member ``receiver`` at ``address``."""
        options, node = self.options, self.own_node
        dialled_at = node.peer_address(options.member_id)
        history = node.own_history(receiver)
        own = replace(self._identification(), committed_entry=committed_entry(history.log))
        return Hello(
            **asdict(own),
            sender_address=options.self_address,
            receiver_address=address,
            receiver_member=receiver,
            receiver_vacant=self._disks.is_vacant(receiver),
            executed_commands_key=options.executed_commands_key,
            asks_to_join=self._asks_to_join,
            moved_to="" if dialled_at == options.self_address else dialled_at,
            receiver_progress=history.records,
            quarantine=node.quarantine(),
            conflicts_with=node.conflicts_with(receiver),
        )

    def reply(self, rejection: Rejection | None, hello: Hello | None = None) -> HelloReply:
        """Build the reply to a call. Pass its ``hello`` only if the caller is authenticated."""
        reply = HelloReply(
            **asdict(self._identification()),
            accepted=rejection is None,
            reason="" if rejection is None else rejection.text,
            refusal="" if rejection is None else rejection.kind,
            assigned=(rejection.assigned or "") if rejection is not None else "",
            etcd_address=self.options.etcd_address,
            release=self.options.release,
            wants_repair=self.own_node.wants_repair(),
        )
        if hello is None:
            return reply
        if self._is_too_old(hello):  # An old leader would replace a member with an empty log.
            return replace(reply, has_empty_log=False)
        history, theirs = self.own_node.own_history(hello.member), hello.committed_entry
        comparable = committed_entry(history.log, None if theirs is None else theirs.index)
        return replace(reply, caller_progress=history.records, committed_entry=comparable)

    def check_caller(
        self,
        hello: Hello,
        *,
        streaming_as: str | None,
        linked_to: int = 0,
        is_anonymous: bool = False,
    ) -> Rejection | None:
        """Check a calling peer's handshake. Return why it is rejected, or None to accept it.

        ``streaming_as`` is the SELF_ID of the stream that is already open from the caller's
        address, if there is one. ``linked_to`` is the incarnation that this node's own link to the
        caller's member has reached, or 0. ``is_anonymous`` means that the caller has proved neither
        the cluster secret nor a node's certificate.
        """
        if (rejection := self._check_hello(hello)) is not None:
            return rejection
        if self._is_too_old(hello):
            self._processes.note_old_peer(hello.member, hello)
            return self._too_old(name(hello))
        rejection = self._processes.check_self(hello, linked_to)
        return rejection or self._check_as_member(
            hello, streaming_as, linked_to, is_anonymous=is_anonymous
        )

    def _check_hello(self, hello: Hello) -> Rejection | None:
        """Reject a hello that is not well-formed, or that is not meant for this node."""
        return (
            self._check_version(hello)
            or self._rules.check_identity(hello)
            or self._check_addresses(hello)
        )

    def _check_as_member(
        self, hello: Hello, streaming_as: str | None, linked_to: int, *, is_anonymous: bool = False
    ) -> Rejection | None:
        rules = self._rules
        rejection = (
            rules.check_empty_caller(hello)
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
        self._apply(effects_of_call(self._own_state(), hello, rejection))
        if hello.asks_to_join and rejection.kind in _MAY_JOIN:
            if is_anonymous and self.own_node.restricts_clients():
                return Rejection(RejectionKind.BAD_SECRET, f"{name(hello)} {_NEEDS_SECRET}")
            if rules.request_join(hello):
                return replace(rejection, is_joining=True)
        # The caller's cluster has added this node, which has not learned of that yet.
        is_host = rejection.kind is RejectionKind.OTHER_CLUSTER and not hello.has_empty_log
        if is_host and self._asks_to_join and self.own_node.has_empty_log():
            return replace(rejection, is_joining=True)
        return rejection

    def check_unverified_caller(self, hello: Hello, *, streaming_as: str | None) -> Rejection:
        """Return the rejection for a calling peer whose address no known member lists.

        Its certificate proves only that address, so it can neither add itself to the cluster,
        assign this node an id nor report on its data.
        """
        own = self.options
        restricted = replace(hello, receiver_vacant=False, asks_to_join=False, quarantine="")
        rejection = (
            self._check_hello(hello)
            or (self._too_old(name(hello)) if self._is_too_old(hello) else None)
            or self._processes.check_quarantine()
            or self._check_as_member(restricted, streaming_as, linked_to=0)
        )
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
            self._apply(effects_of_new_id(self._own_state(), rejection.assigned, hello.cluster_id))

    def accept(self, hello: Hello) -> None:
        """Record the caller whose messages are delivered from now on. Call it before the first."""
        self.known.note_address(hello)
        self.own_node.on_connected(hello.member, hello.uid, hello.incarnation)

    def recheck(self, hello: Hello, linked_to: int = 0) -> Rejection | None:
        """Check that a connected peer is still a member's admitted process, in a usable release.

        Its log is no longer assumed to be empty. Return the rejection, or None.
        """
        if self._is_too_old(hello):
            return self._too_old(name(hello))
        return (
            self._check_level(name(hello), hello.level_max)
            or self._rules.check_member(replace(hello, has_empty_log=False))
            or self._processes.recheck(hello, linked_to)
        )

    def check_reply(self, peer: NodeId, reply: HelloReply) -> Rejection | None:
        """Check and act on a peer's handshake reply. Return None if both sides accept."""
        is_old = is_older_than_peers(reply.release) or reply.level_max < self.options.level_min
        if is_old and reply.protocol_version == PROTOCOL_VERSION:
            return self._reject_old_receiver(peer, reply)
        if (rejection := self._processes.check_self_by_reply(peer, reply)) is not None:
            return rejection
        is_newest = self.known.at(address_of(peer)) == peer
        is_other = is_newest and self._disks.is_other(peer, reply.uid)
        self._apply(effects_of_reply(self._own_state(), peer, reply, has_other_directory=is_other))
        if not reply.accepted:
            return self._rejected_by(peer, reply)
        rejection = self._check_receiver(peer, reply)
        if rejection is None:
            return None
        return Rejection(rejection.kind, f"this node refuses peer {peer}: {rejection.text}")

    def _reject_old_receiver(self, peer: NodeId, reply: HelloReply) -> Rejection:
        address = address_of(reply.member)
        if address == address_of(peer):  # A stale DNS record can lead to another node.
            self._old_processes[address] = reply.incarnation
            self._processes.note_old_peer(peer, reply)
        rejection = self._too_old(f"{shown(reply.node_id)} ({shown(address)})")
        self.own_node.on_refused(rejection.text)
        return rejection

    def _own_state(self) -> OwnState:
        return OwnState(
            options=self.options,
            has_empty_log=self.own_node.has_empty_log(),
            members=self.known.members,
            membership_index=self.known.index,
            is_excluded=bool(self.known.exclusion),
            is_paused=self.known.is_paused,
            leaderless_s=self.own_node.leaderless_s(),
        )

    def _apply(self, effects: Iterable[Effect]) -> None:
        for effect in effects:
            match effect:
                case Exclude(why, is_pause):
                    self.known.exclude(why, is_pause=is_pause)
                case Include():
                    self.known.include()
                case ReportRejection(text, is_untrusted):
                    self.own_node.on_refused(text, is_untrusted=is_untrusted)
                case ReplaceMember(member):
                    self.own_node.on_lost(member)
                case StopAsRemoved(why):
                    self.own_node.on_removed(why)
                case Assignment():
                    self.own_node.on_assigned(effect)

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
            f"peer {rejected_text(peer, reply)}",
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

    def _is_too_old(self, hello: Hello) -> bool:
        has_old_release = self._old_processes.get(hello.sender_address) == hello.incarnation
        return has_old_release or hello.level_max < self.options.level_min

    def _too_old(self, who: str) -> Rejection:
        """Reject an old release. Each of them recognises this kind, and reports the reason."""
        text = explain_old_peers([who], self.options.node_id)
        return Rejection(RejectionKind.PROTOCOL_VERSION, text)

    def _check_level(self, who: str, level_max: int) -> Rejection | None:
        """Reject a node that does not support the cluster's format level."""
        level = self.own_node.level()
        if level <= level_max:
            return None
        return Rejection(
            RejectionKind.PROTOCOL_VERSION,
            f"{who} runs a release that supports format levels up to {level_max}, but the "
            f"cluster uses level {level}; upgrade it to run the same release as the other nodes",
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
        is_empty = self.own_node.has_empty_log()
        if hello.has_empty_log == is_empty:
            advice = _NEVER_FORMED if is_empty else _BOTH_HAVE_DATA
        elif is_empty:
            advice = (
                f"{ours.node_id} is empty: check that its volume is mounted, or, to let it join, "
                f"{how_to_join(ours.self_address, hello.members)}"
            )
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
