"""Who may talk to this node: the rules, without any I/O.

The caller introduces itself (:class:`~kvorum.transport.hello.Hello`), the receiver
judges and answers. The rules catch mistakes before they can hurt: a node of another cluster,
two nodes with one identity, two spellings of one address, a lost disk. They are no
protection against malice.
"""

from msgspec.structs import replace

from kvorum.addresses import split_address
from kvorum.node.status import Assignment, OwnFacts
from kvorum.raft.membership import address_of
from kvorum.raft.types import Index, NodeId
from kvorum.transport.codec import REASON_CHARACTERS_MAX, MalformedMessage, member_id, shown
from kvorum.transport.hello import Hello, HelloReply, Rejection, RejectionKind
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

# --- reply_effects:
# What follows for this node from how others answer it, and from whom they look for here.

_PERSISTENT = frozenset(
    {
        RejectionKind.PROTOCOL_VERSION,
        RejectionKind.BAD_IDENTITY,
        RejectionKind.OTHER_CLUSTER,
        RejectionKind.STRANGER,
        RejectionKind.REMOVED,
        RejectionKind.LOST_DISK,
        RejectionKind.OTHER_DATA,
        RejectionKind.OTHER_EXECUTED_KEY,
        RejectionKind.DUPLICATE_ID,
    }
)
"""Refusals that somebody has to know about, if they leave this node without a leader."""
_NOT_ADDED = (RejectionKind.STRANGER, RejectionKind.OTHER_CLUSTER)
_REPORT_NOT_READY_AFTER_S = 10.0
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
        is_late = self._own_node.leaderless_s() > _REPORT_NOT_READY_AFTER_S
        if reply.refusal in _PERSISTENT or (reply.refusal == RejectionKind.NOT_READY and is_late):
            self._own_node.on_refused(
                self._rejection_text(peer, reply, has_empty_log=has_empty_log)
            )
        match reply.refusal:
            case RejectionKind.ASSIGNED if has_empty_log:
                self._accept_assignment(reply)
            case RejectionKind.LOST_DISK if has_empty_log:
                self._known.exclude(shown(reply.reason, REASON_CHARACTERS_MAX))
            case RejectionKind.OTHER_CLUSTER if has_empty_log and not reply.has_empty_log:
                self._prevent_second_cluster(peer, reply)
            case RejectionKind.REMOVED if is_ours and not has_empty_log:
                self._handle_removal(reply)
            case RejectionKind.STRANGER | RejectionKind.REMOVED if is_ours and has_empty_log:
                self._pause_until_added(peer, reply)

    def apply_call(self, hello: Hello, rejection: Rejection) -> None:
        """A caller that was refused may have told of a cluster that this node knows nothing of.

        If it looks for a later member here, this node has lost its disk, or comes back after it
        was removed. Its own first members need not hear of that from anybody else: they may all
        be as empty as this node, and would be a majority of the cluster that once was.
        """
        own, sought = self._options, hello.receiver_member
        if (
            rejection.kind is RejectionKind.RENAMED
        ):  # it takes the id once the caller has its answer
            self._exclude_until_restart(sought)
        is_empty = self._own_node.has_empty_log() and not hello.has_empty_log
        if not is_empty or not is_successor(sought, own.member_id):
            return
        told = (
            f"{name(hello)} of cluster {shown(hello.cluster_id)} looks for its member "
            f"{shown(sought)} here"
        )
        if rejection.kind is RejectionKind.WRONG_RECEIVER:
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

    def _rejection_text(self, peer: NodeId, reply: HelloReply, *, has_empty_log: bool) -> str:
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

    def _prevent_second_cluster(self, peer: NodeId, reply: HelloReply) -> None:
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
        if reply.refusal == RejectionKind.REMOVED:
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
        self._exclude_until_restart(member)
        if self._own_node.has_empty_log():
            self._own_node.on_assigned(Assignment(member, cluster_id))
        else:  # a moment ago it was
            self._known.include()

    def _exclude_until_restart(self, member: NodeId) -> None:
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


# --- handshake

_MAY_JOIN = (RejectionKind.OTHER_CLUSTER, RejectionKind.STRANGER, RejectionKind.REMOVED)
"""Refusals that end once a caller has been added."""
_LEFT_OVER = (
    "a node left over from before `kvorum recover` or a restore gets an empty DATA_DIR (on "
    "Kubernetes: delete its claim and its pod) and joins with `kvorum member add`; nodes restored "
    "from one backup were to get the same `--restore-id`: those that did not are restored again, "
    "into an empty DATA_DIR"
)
_NEVER_FORMED = (
    "neither has ever had a leader, and each keeps the OTHER_NODES of its first start: if these "
    "were wrong, correct them, empty DATA_DIR of both and start them again"
)


class Handshake:
    """Introduces this node and judges others, by its options and by who is known."""

    def __init__(self, options: TransportOptions, own_node: OwnFacts) -> None:
        self.options = options
        self.own_node = own_node
        self.names = KnownNames(options.member_id, options.node_id)
        self.known = known = KnownMembers(options, own_node)
        self._disks = disks = KnownDisks(known, own_node)
        self._rules = MemberRules(options, known, own_node, disks)
        self._reply_effects = ReplyEffects(options, known, own_node, disks)

    @property
    def _asks_to_join(self) -> bool:
        return self.options.asks_to_join and not self.own_node.was_led()

    def hello(self, receiver: NodeId, address: str) -> Hello:
        """What to say when dialling the member ``receiver`` at ``address``."""
        options, known = self.options, self.known
        return Hello(
            protocol_version=PROTOCOL_VERSION,
            cluster_id=options.cluster_id,
            node_id=options.node_id,
            member=options.member_id,
            uid=options.uid,
            has_empty_log=self.own_node.has_empty_log(),
            sender_address=options.self_address,
            receiver_address=address,
            receiver_member=receiver,
            receiver_vacant=self._disks.is_vacant(receiver),
            members=known.members,
            membership_index=known.index,
            executed_commands_key=options.executed_commands_key,
            level_max=options.level_max,
            asks_to_join=self._asks_to_join,
        )

    def reply(self, rejection: Rejection | None) -> HelloReply:
        options, known = self.options, self.known
        return HelloReply(
            accepted=rejection is None,
            reason="" if rejection is None else rejection.text,
            protocol_version=PROTOCOL_VERSION,
            cluster_id=options.cluster_id,
            node_id=options.node_id,
            member=options.member_id,
            uid=options.uid,
            has_empty_log=self.own_node.has_empty_log(),
            membership_index=known.index,
            members=known.members,
            refusal="" if rejection is None else rejection.kind,
            assigned=(rejection.assigned or "") if rejection is not None else "",
            level_max=options.level_max,
            etcd_address=options.etcd_address,
            release=options.release,
        )

    def check_caller(self, hello: Hello, *, streaming_as: str | None) -> Rejection | None:
        """None if the caller may talk to us; otherwise the first rule that it breaks.

        ``streaming_as`` is the SELF_ID under which a stream from the caller's
        address is open now, if one is.
        """
        rejection = self._first_violation(hello, streaming_as)
        if rejection is None:
            return None
        self._reply_effects.apply_call(hello, rejection)
        if hello.asks_to_join and rejection.kind in _MAY_JOIN and self._rules.request_join(hello):
            return replace(rejection, is_joining=True)
        # Its members know this node already, and it does not know its cluster yet.
        is_host = rejection.kind is RejectionKind.OTHER_CLUSTER and not hello.has_empty_log
        if is_host and self._asks_to_join and self.own_node.has_empty_log():
            return replace(rejection, is_joining=True)
        return rejection

    def check_unverified_caller(self, hello: Hello, *, streaming_as: str | None) -> Rejection:
        """A caller that proves no more than its address, of which no member has told.

        It does not get in, and has nobody join anything.
        """
        own = self.options
        restricted = replace(hello, receiver_vacant=False, asks_to_join=False)
        rejection = self.check_caller(restricted, streaming_as=streaming_as)
        if rejection is None:
            return Rejection(
                RejectionKind.NOT_READY,
                f"{own.node_id} has yet to hear from a member that {name(hello)} is one. If it "
                "knows none of the present members, name them in its OTHER_NODES and start it "
                "again",
            )
        if not hello.asks_to_join:
            return rejection
        host = split_address(own.self_address)[0]
        return replace(
            rejection,
            text=f"{name(hello)} cannot add itself, because its certificate is not valid for "
            f"{host}, too: {rejection.text}",
        )

    def _first_violation(self, hello: Hello, streaming_as: str | None) -> Rejection | None:
        rules = self._rules
        return (
            self._check_version(hello)
            or rules.check_identity(hello)
            or self._check_addresses(hello)
            or rules.check_empty_caller(hello)
            or rules.check_renamed(hello)
            or self._check_cluster(hello)
            or self._check_level(name(hello), hello.level_max)
            or rules.check_member(hello)  # first: who was removed has to hear of it
            or rules.check_target(hello)
            or self._check_executed_key(hello)
            or self._check_caller_id(hello, streaming_as)
        )

    def take_id(self, hello: Hello, rejection: Rejection) -> None:
        """After a caller has got its answer: if that says so, this node is another member."""
        if rejection.kind is RejectionKind.RENAMED and rejection.assigned is not None:
            self._reply_effects.take_id(rejection.assigned, hello.cluster_id)

    def recheck(self, hello: Hello) -> Rejection | None:
        """An accepted caller, by what is known by now; its log need not be empty any more."""
        return self._check_level(name(hello), hello.level_max) or self._rules.check_member(
            replace(hello, has_empty_log=False)
        )

    def check_reply(self, peer: NodeId, reply: HelloReply) -> Rejection | None:
        """What the dialler of ``peer`` makes of its answer; None: they can talk.

        Whatever the answer means for this node is told to it on the way.
        """
        self._reply_effects.apply_reply(peer, reply)
        if not reply.accepted:
            return self._rejected_by(peer, reply)
        rejection = self._check_receiver(peer, reply)
        if rejection is None:
            return None
        return Rejection(rejection.kind, f"this node refuses peer {peer}: {rejection.text}")

    def _check_receiver(self, peer: NodeId, reply: HelloReply) -> Rejection | None:
        """What the dialler of ``peer`` holds against an acceptance, if anything."""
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
            return Rejection(RejectionKind.RENAMED, f"the node there has yet to become {peer}")
        is_ours = reply.cluster_id == self.options.cluster_id
        if is_ours and is_successor(reply.member, peer):
            return Rejection(RejectionKind.RENAMED, f"{shown(reply.member)} has replaced it")
        reason = shown(reply.reason, REASON_CHARACTERS_MAX)
        try:
            kind = RejectionKind(reply.refusal)
        except ValueError:
            kind = RejectionKind.STRANGER  # a kind that only a later release knows
        may_join = kind in _MAY_JOIN and (is_ours or self.own_node.has_empty_log())
        return Rejection(
            kind,
            f"peer {peer} refuses this node: {reason}",
            is_joining=bool(reply.assigned) or (may_join and self._asks_to_join),
        )

    def _check_version(self, hello: Hello) -> Rejection | None:
        ours = self.options
        if hello.protocol_version == PROTOCOL_VERSION:
            return None
        return Rejection(
            RejectionKind.PROTOCOL_VERSION,
            f"protocol version {hello.protocol_version} is not supported here: "
            f"{ours.node_id} ({ours.self_address}) speaks {PROTOCOL_VERSION}; "
            "run the same release on all nodes",
        )

    def _check_level(self, who: str, level_max: int) -> Rejection | None:
        """The kind is one that the first release knows: a node of it tells its operator why."""
        level = self.own_node.level()
        if level <= level_max:
            return None
        return Rejection(
            RejectionKind.PROTOCOL_VERSION,
            f"{who} runs a release that knows format levels up to {level_max}, but the cluster "
            f"has been at level {level} since all its members knew that; start the node with "
            "the release that the others run",
        )

    def _check_cluster(self, hello: Hello) -> Rejection | None:
        ours = self.options
        if hello.cluster_id == ours.cluster_id:
            return None
        if hello.has_empty_log and not self.known.members:
            return self._rules.not_ready()  # it joins a cluster, and has yet to hear from that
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
                RejectionKind.STRANGER,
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
                f"{member} calls itself {shown(node_id)}, but was {known_as} until now; a node "
                "keeps its SELF_ID and its data directory: set SELF_ID back",
            )
        if self.names.may_use(member, node_id):
            return None
        return Rejection(
            RejectionKind.DUPLICATE_ID,
            f"{member} uses the id {shown(node_id)}, which already belongs to "
            f"{self.names.member_of(node_id)}; give each node its own SELF_ID, then restart those "
            "that still say this",
        )
