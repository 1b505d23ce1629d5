"""This node's view of the other members, and the handshake rules that depend on it.

A member's votes and acknowledgements are promises that only its disk records (thesis §3.8). A
member id therefore belongs permanently to the data directory (``uid``) that registered with it in
the log:

- A node that returns with an empty data directory is rejected as the old member, and the leader
  replaces that member with a new one.
- A removed member stays out. If its address is added again, it can start over under the new id.
- An empty data directory is only given an id that has never voted.
- A leader sends to an empty data directory only once its log is known to be current
  (:mod:`kvorum.node.consensus.empty_directories`).

A lagging member must accept a leader that is not yet in its membership. To keep an outsider from
exploiting this, a caller whose certificate covers only its own host is accepted only if another
member lists it.
"""

from collections.abc import Collection, Sequence
from contextlib import suppress
from typing import Final

from kvorum.node.integrity.quarantine_rules import REPLACE
from kvorum.node.transport_view import LocalNodeState
from kvorum.raft.membership import added_at_index, address_of
from kvorum.raft.types import Index, NodeId
from kvorum.transport.codec import SHOWN_CHARACTERS_MAX, MalformedMessage, member_id, shown
from kvorum.transport.hello import Hello, HelloReply, Rejection, RejectionKind
from kvorum.transport.options import TransportOptions
from kvorum.util.addresses import peer_address
from kvorum.util.shell import in_backticks, positional


def member_command(action: str, address: str) -> str:
    """Return the command that adds or removes a member, for use within a sentence."""
    return in_backticks("kvorum", "member", action, *positional(address))


def how_to_join(address: str, members: Collection[str]) -> str:
    """Return instructions for adding a node with an empty data directory to a cluster.

    If its address is already an initial member, as in a cluster that was restored without this
    node, it must be removed before it can be added. Restoring the backup on it instead is unsafe:
    it may have run since the restore, and would forget what it has acknowledged (§3.8).
    """
    add = member_command("add", address)
    if address not in members:
        return f"run {add}"
    return f"run {member_command('remove', address)}, then {add}"


_REPORTED_MAX: Final = 64


class KnownMembers:
    """The current membership, plus removed members that must still be reachable.

    A membership takes effect before it is committed (§4.1). Until then a leader that it excludes
    keeps leading (§4.2.2), and the change can still be rolled back. A removed member therefore
    stays connected until the change is committed, and briefly afterwards so that it learns of it.
    """

    def __init__(self, options: TransportOptions, own_node: LocalNodeState) -> None:
        self._options = options
        self._own_node = own_node
        self._leaving: dict[NodeId, float | None] = {}  # deadline; None until committed
        self._reported: dict[NodeId, tuple[Index, str]] = {}  # addresses, from newer memberships
        self.is_loaded = False
        """Whether the node has reported the membership that it recovered from disk."""
        self.index = Index(0)
        self.members = options.members
        self.exclusion = ""
        """Why this node must not participate in the cluster, or "".

        For example, it lost its disk, or it would form a second cluster beside that of its peers.
        """
        self.is_paused = False
        """Whether the exclusion ends when a member accepts this node."""

    def exclude(self, why: str, *, is_pause: bool = False) -> None:
        """Stop this node from sending messages, voting and campaigning."""
        self.exclusion = why
        self.is_paused = is_pause
        self._own_node.on_excluded(is_excluded=True)

    def include(self) -> None:
        """Let this node send messages, vote and campaign again after :meth:`exclude`."""
        self.exclusion = ""
        self.is_paused = False
        self._own_node.on_excluded(is_excluded=False)

    def set(self, index: Index, members: Sequence[NodeId]) -> None:
        """Record the membership in log entry ``index``. Index 0 is the initial membership.

        The first call passes the membership recovered from disk, and marks no member as leaving.
        """
        gone = [member for member in self.members if member not in members and self.is_loaded]
        self.is_loaded = True
        self.index, self.members = index, tuple(members)
        self._reported = {member: at for member, at in self._reported.items() if at[0] > index}
        leaving = {**dict.fromkeys(gone), **self._leaving}
        self._leaving = {
            member: end for member, end in leaving.items() if member not in self.members
        }

    def note_address(self, hello: Hello) -> None:
        """Remember an accepted caller's address, if its membership is newer than this node's.

        A node could otherwise not respond to a leader whose move it has missed.
        """
        self._reported.pop(hello.member, None)
        address = hello.moved_to or hello.sender_address
        if hello.membership_index > self.index and address != self.peer_address(hello.member):
            with suppress(ValueError):  # then the known address is used
                self._reported[hello.member] = hello.membership_index, peer_address(address)
        if len(self._reported) > _REPORTED_MAX:
            del self._reported[next(iter(self._reported))]

    def peer_address(self, member: NodeId) -> str:
        """Return the address at which to dial ``member``."""
        reported = self._reported.get(member)
        return self._own_node.peer_address(member) if reported is None else reported[1]

    def release(self, now_s: float) -> None:
        """Forget removed members whose grace period has expired."""
        if not self._leaving or not self._is_committed:
            return
        last_s = now_s + self._options.leave_grace_ms / 1000
        ends = {member: last_s if end is None else end for member, end in self._leaving.items()}
        self._leaving = {member: end for member, end in ends.items() if end > now_s}

    @property
    def peers(self) -> tuple[NodeId, ...]:
        """The members to stay connected to: current ones, and removed ones in their grace period.

        This node's own address is excluded, and with it a member that this node replaces.
        """
        own = self._options.self_address
        return tuple(
            member for member in (*self.members, *self._leaving) if address_of(member) != own
        )

    @property
    def _is_committed(self) -> bool:
        return self.index <= self._own_node.commit_index()

    def knows(self, member: NodeId) -> bool:
        """Return whether ``member`` is a current member, or a removed one in its grace period."""
        return member in self.members or member in self._leaving

    def at(self, address: str) -> NodeId | None:
        """Return the newest member at ``address``. There are two while one replaces the other."""
        there = (member for member in self.members if address_of(member) == address)
        return max(there, key=added_at_index, default=None)

    def is_committed(self, member: NodeId) -> bool:
        """Return whether the log is committed up to the index at which ``member`` was added."""
        return added_at_index(member) <= self._own_node.commit_index()

    def is_gone(self, member: NodeId, index: Index) -> bool:
        """Return whether ``member`` is certainly not in the cluster.

        ``index`` is the log index of the membership that ``member`` itself knows. Ids are never
        reused, so an id that a committed membership omits never returns. This node cannot conclude
        that if it is still joining, or if its membership is older than ``index``.
        """
        behind = not self.members or index > self.index
        if behind or self.knows(member) or not self.is_committed(member):
            return False
        return self._is_committed or self._own_node.committed_membership_omits(member)


class KnownNames:
    """The mapping between member ids and SELF_IDs, learned from handshakes.

    Operators could not tell two nodes with the same SELF_ID apart in ``leaderId``, so a SELF_ID
    cannot move to another address while its owner is a peer. It can move to a member that replaces
    its owner at the same address.
    """

    def __init__(self, self_member: NodeId, self_id: str) -> None:
        self._self_member = self_member
        self._ids = {self_member: self_id}
        self._members = {self_id: self_member}

    def id_of(self, member: str) -> str | None:
        """Return the node name (SELF_ID) of ``member``, or None before its first handshake."""
        return self._ids.get(NodeId(member))

    def member_of(self, node_id: str) -> NodeId | None:
        return self._members.get(node_id)

    def may_use(self, member: NodeId, node_id: str) -> bool:
        """Return whether ``member`` may use the name ``node_id``: no other address has it."""
        owner = self._members.get(node_id)
        return owner is None or address_of(owner) == address_of(member)

    def learn(self, member: NodeId, node_id: str) -> None:
        """Record the SELF_ID that ``member`` gave in a successful handshake."""
        assert self.may_use(member, node_id), "the handshake rejects a SELF_ID in use"
        assert self.id_of(member) in (None, node_id), "the handshake rejects a changed SELF_ID"
        self._ids[member] = node_id
        self._members[node_id] = member

    def keep(self, peers: Collection[NodeId]) -> None:
        """Forget the node names (SELF_IDs) of all members except ``peers`` and this node."""
        for member in self._ids.keys() - {*peers, self._self_member}:
            node_id = self._ids.pop(member)
            if self._members.get(node_id) == member:  # a replacement may have taken it over
                del self._members[node_id]


class KnownDisks:
    """What the log records about the data directories of other members.

    A node with an empty log knows no data directories and rejects none. A node that has not applied
    all committed entries cannot decide yet.
    """

    def __init__(self, known: KnownMembers, own_node: LocalNodeState) -> None:
        self._known = known
        self._own_node = own_node

    def can_check(self, member: NodeId, uid: str) -> bool:
        """Return whether this node knows enough to verify a peer's data directory id ``uid``.

        It does not while it is catching up, or while the registration of another directory for
        ``member`` is pending. If an empty directory were accepted then, it would receive entries.
        Once the other registration was applied, it would belong to no member and no longer be
        empty.
        """
        own_node = self._own_node
        if own_node.has_empty_log():
            return True
        if not (self._known.is_loaded and own_node.is_caught_up()):
            return False
        return all(unapplied == uid for unapplied in own_node.unapplied_uids(member))

    def is_other(self, member: NodeId, uid: str) -> bool:
        """Return whether ``member`` is registered with a data directory other than ``uid``."""
        own_node = self._own_node
        return own_node.uid_of(member) not in (None, uid) and not own_node.has_empty_log()

    def is_vacant(self, member: NodeId) -> bool:
        """Return whether an empty data directory at the member's address may take its id.

        The id must be committed, or it could be rolled back. It must belong to a learner with no
        registered data directory, because a voter would forget its votes.
        """
        known, own_node = self._known, self._own_node
        return (
            added_at_index(member) > 0
            and member in known.members
            and known.is_committed(member)
            and own_node.is_learner(member)
            and own_node.uid_of(member) is None
            and self.can_check(member, "")
        )


_FORMING_S: Final = 60.0
"""How long the initial members of a cluster may take to start."""


class MemberRules:
    """The handshake rules about membership and data directories.

    Each check uses the node's current state and returns None if it passes. Open streams are checked
    again periodically.
    """

    def __init__(
        self,
        options: TransportOptions,
        known: KnownMembers,
        own_node: LocalNodeState,
        disks: KnownDisks,
    ) -> None:
        self._options = options
        self._known = known
        self._own_node = own_node
        self._disks = disks

    # --- Checks of callers ------------------------------------------------------------------------

    def check_identity(self, hello: Hello) -> Rejection | None:
        """Reject a caller whose member id or uid is malformed, or whose id is unsafe to log."""
        try:
            member_id(hello.member)
            fits = address_of(hello.member) == hello.sender_address
        except MalformedMessage:
            fits = False
        is_short = len(hello.member) <= SHOWN_CHARACTERS_MAX and hello.member.isprintable()
        if fits and is_short and hello.uid:
            return None
        return Rejection(
            RejectionKind.BAD_IDENTITY,
            f"{name(hello)} sent the invalid member id {shown(hello.member)!r} or data directory "
            f"id {shown(hello.uid)!r}; run the same release on all nodes",
        )

    def check_empty_caller(self, hello: Hello) -> Rejection | None:
        """Reject a calling peer with an empty log if it has lost its disk or needs another id.

        Its cluster id is ignored. That id is derived from its initial configuration, which may be
        newer than the cluster.
        """
        if not hello.has_empty_log:
            return None
        member = self._known.at(hello.sender_address)
        if not self._disks.can_check(member or hello.member, hello.uid):
            return self.not_ready()
        if member is None or not self._known.is_committed(hello.member):
            return None  # not a member's address, or the caller's log is ahead of ours
        if self._disks.is_other(member, hello.uid):
            return self._lost(member)
        if (
            member == hello.member
            or not added_at_index(member)
            or not self._known.is_committed(member)
        ):
            return None  # it has its id, or no committed entry has added another one
        # Every voter has registered its data directory, so this must be a different one.
        is_learner = self._own_node.is_learner(member)
        return self._assigned(member) if is_learner else self._lost(member)

    def _assigned(self, member: NodeId) -> Rejection:
        text = (
            f"{address_of(member)} is member {member} of cluster {self._options.cluster_id}; the "
            "node takes that id automatically"
        )
        return Rejection(RejectionKind.ASSIGNED, text, is_joining=True, assigned=member)

    def not_ready(self) -> Rejection:
        return Rejection(
            RejectionKind.NOT_READY,
            f"{self._options.node_id} cannot check a node with an empty data directory until it "
            "has applied all committed entries; try again shortly",
        )

    def check_renamed(self, hello: Hello) -> Rejection | None:
        """Reject a handshake with RENAMED if the calling peer has a new member id for this node.

        As in :meth:`check_empty_caller`, a cluster id derived from the initial configuration is
        ignored. But this node may be about to form its own cluster, at an address that another
        cluster added by mistake. So the two must have another member in common, or this node must
        have had no leader for a minute.
        """
        own, sought = self._options, hello.receiver_member
        is_free = hello.receiver_vacant and self._own_node.has_empty_log()
        if not is_free or not is_successor(sought, own.member_id):
            return None
        if hello.cluster_id != own.cluster_id:
            others = set(map(address_of, own.members)) - {own.self_address}
            is_apart = others and others.isdisjoint(map(address_of, map(NodeId, hello.members)))
            is_forming = is_apart and self._own_node.leaderless_s() <= _FORMING_S
            if is_forming or added_at_index(own.member_id):
                return None
        text = f"{own.member_id} is restarting with its new id {sought}"
        return Rejection(RejectionKind.RENAMED, text, is_joining=True, assigned=sought)

    def check_target(self, hello: Hello) -> Rejection | None:
        """Reject a caller that expects a different member at this address."""
        own, sought = self._options.member_id, hello.receiver_member
        if sought == own:
            return None
        if is_successor(own, sought):
            advice = "the caller has not learned of the replacement yet"
        elif self._own_node.has_empty_log():
            advice = "this node takes its new id once that is committed"
        else:
            advice = (
                f"if {own} was removed, it starts over with the new id when a member notifies it, "
                "unless another data directory has taken that id"
            )
        text = f"{name(hello)} expects member {shown(sought)}, but this address belongs to {own}"
        return Rejection(RejectionKind.WRONG_RECEIVER, f"{text}; {advice}")

    def check_member(self, hello: Hello) -> Rejection | None:
        """Reject a calling peer unless it is a member, or may be one in entries this node lacks."""
        known, member = self._known, hello.member
        if known.exclusion:
            return Rejection(RejectionKind.DISOWNED, known.exclusion)
        if known.knows(member):
            return self._check_data_directory(member, hello.uid, has_empty_log=hello.has_empty_log)
        is_gone = known.is_gone(member, hello.membership_index)
        if is_gone and known.index and not self._own_node.has_empty_log():
            return self._removed(hello)
        if is_gone or (
            hello.has_empty_log and (self._own_node.has_empty_log() or known.is_committed(member))
        ):
            return self._not_a_member(hello)
        return None

    def _removed(self, hello: Hello) -> Rejection:
        known = self._known
        removed = (
            f"{name(hello)} was removed from the cluster: member {hello.member} is not among "
            f"{', '.join(known.members)}, the members since entry {known.index}"
        )
        member = known.at(hello.sender_address)
        if member is None:
            advice = f"Stop it, or add it again with {member_command('add', hello.sender_address)}"
        elif self._disks.is_vacant(member):
            return self._added_again(removed, member)
        else:
            advice = (
                f"Another data directory has taken its place, as member {member}: start the node "
                f"with that directory. If that is lost, {REPLACE}"
            )
        return Rejection(RejectionKind.REMOVED, f"{removed}. {advice}")

    def _added_again(self, removed: str, member: NodeId) -> Rejection:
        """Build the handshake rejection that tells a removed node to restart empty as ``member``.

        This is as safe as an empty data directory. A committed membership omits the old id, and ids
        are never reused, so its promises no longer matter (§3.8). The new id belongs to a learner
        that has never voted and has no registered data directory. It must be newer than the
        removal, because an address has only one member.
        """
        return Rejection(
            RejectionKind.REMOVED,
            f"{removed}. Its address was added again, as member {member}: the node moves its data "
            "aside and starts over automatically",
            is_joining=True,
            assigned=member,
        )

    def _not_a_member(self, hello: Hello) -> Rejection:
        expected = self._known.at(hello.sender_address)
        if expected is not None:
            advice = (
                f"it becomes member {expected} once that change is committed; no action is needed"
            )
        else:
            advice = (
                f"run {member_command('add', hello.sender_address)} to add it, or check "
                "OTHER_NODES on both"
            )
        return Rejection(
            RejectionKind.NOT_A_MEMBER,
            f"{name(hello)} is not a member of the cluster of {self._options.node_id} "
            f"(members {', '.join(self._known.members)}); {advice}",
        )

    def request_join(self, hello: Hello) -> bool:
        """Ask the node to add the calling read replica, unless its address is already a member's.

        Return False if it cannot join because it holds another cluster's data.
        """
        if not hello.has_empty_log and hello.cluster_id != self._options.cluster_id:
            return False
        if self._known.at(hello.sender_address) is None:
            self._own_node.on_asked_to_join(hello.sender_address)
        return True

    # --- Checks of dialled peers ------------------------------------------------------------------

    def check_receiver(self, peer: NodeId, reply: HelloReply) -> Rejection | None:
        """Check that the node that accepted this node's handshake really is member ``peer``."""
        if reply.member != peer:
            text = f"at the address of member {peer} is {shown(reply.member)}"
            return Rejection(RejectionKind.WRONG_RECEIVER, text)
        if reply.has_empty_log and not self._disks.can_check(peer, reply.uid):
            return self.not_ready()
        rejection = self._check_data_directory(peer, reply.uid, has_empty_log=reply.has_empty_log)
        return rejection or self._check_leadership(peer, reply)

    def _check_leadership(self, peer: NodeId, reply: HelloReply) -> Rejection | None:
        """Keep a leader that may have been deposed from sending to an empty data directory."""
        node = self._own_node
        if not reply.has_empty_log or node.admit_empty_process(peer, reply.incarnation):
            return None
        return Rejection(
            RejectionKind.NOT_READY,
            "its data directory is empty, so it joins once a quorum has confirmed that "
            f"{self._options.node_id} is still the leader",
        )

    # --- Shared checks ----------------------------------------------------------------------------

    def _check_data_directory(
        self, member: NodeId, uid: str, *, has_empty_log: bool
    ) -> Rejection | None:
        if not self._disks.is_other(member, uid):
            return None
        if has_empty_log:
            return self._lost(member)
        return Rejection(
            RejectionKind.OTHER_DATA,
            f"{member} uses a different data directory than the one it joined with. If two "
            "processes use its address, stop the wrong one. Otherwise start it with its original "
            f"directory. If that is lost, {REPLACE}",
        )

    def _lost(self, member: NodeId) -> Rejection:
        return Rejection(
            RejectionKind.LOST_DISK,
            f"{member} has lost its data: its data directory is empty. If its volume is not "
            "mounted or DATA_DIR is wrong, correct that and restart it. Otherwise the leader "
            "replaces it with a new member. If there is no leader, follow `kvorum status`",
        )


def is_successor(member: str, of: str) -> bool:
    """Return whether ``member`` is a later member at the address of ``of``. Both may be invalid."""
    try:
        later, earlier = member_id(member), member_id(of)
    except MalformedMessage:
        return False
    return address_of(later) == address_of(earlier) and added_at_index(later) > added_at_index(
        earlier
    )


def name(hello: Hello) -> str:
    """Format a calling peer's node name (SELF_ID) and address for a log or error message."""
    return f"{shown(hello.node_id)} ({shown(hello.sender_address)})"
