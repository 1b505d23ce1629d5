"""Who belongs to the cluster, as far as this node knows at the moment."""

from collections.abc import Collection, Sequence
from typing import Final

from kvorum.node.status import OwnFacts
from kvorum.raft.membership import address_of
from kvorum.raft.types import Index, NodeId
from kvorum.transport.codec import SHOWN_CHARACTERS_MAX, MalformedMessage, member_id, shown
from kvorum.transport.hello import Hello, HelloReply, Rejection, RejectionKind
from kvorum.transport.options import TransportOptions

# --- known_members


def generation(member: NodeId) -> Index:
    """The log entry that added this member; 0 for one of the first members.

    ``member`` must be well-formed: see :func:`kvorum.transport.codec.member_id`.
    """
    number = member.partition("#")[2]
    return Index(int(number, 16) if number else 0)


def how_to_join(address: str, members: Collection[str]) -> str:
    """What lets a node with an empty data directory into the cluster of ``members``.

    If it is one of the first members there, as in a cluster that was restored without it, its
    address cannot be added a second time.
    """
    if address not in members:
        return f"run `kvorum member add {address}`"
    return (
        f"run `kvorum member remove {address}`, then `kvorum member add {address}`; or, if the "
        "others were restored from a backup, restore it too, with the same `--restore-id`, into an "
        "empty DATA_DIR"
    )


class KnownMembers:
    """The membership, and those whom it no longer names but who may still have to be heard.

    A membership is in force before it is committed (§4.1). Until then a leader that it does
    not name goes on leading (§4.2.2), and it may yet be undone; so whoever leaves stays in
    touch until it is committed, and for a moment longer, in which the news reaches it.
    """

    def __init__(self, options: TransportOptions, own_node: OwnFacts) -> None:
        self._options = options
        self._own_node = own_node
        self._leaving: dict[NodeId, float | None] = {}  # until when, once that is known
        self.is_loaded = False
        """Whether the node has said what its disk remembers."""
        self.index = Index(0)
        self.members = options.members
        self.exclusion = ""
        """Why this node must not take part: it lost its disk, and what it promised with it, or
        is about to form a cluster beside the one that its peers belong to."""

    def exclude(self, why: str) -> None:
        """This node says nothing to others from now on, and elects nobody, itself neither."""
        self.exclusion = why
        self._own_node.on_excluded(is_excluded=True)

    def include(self) -> None:
        """It turned out that this node may take part."""
        self.exclusion = ""
        self._own_node.on_excluded(is_excluded=False)

    def set(self, index: Index, members: Sequence[NodeId]) -> None:
        """``members`` are those of the log's entry ``index``; 0: the first ones.

        The first call says what the disk remembers: nobody leaves by it.
        """
        gone = [member for member in self.members if member not in members and self.is_loaded]
        self.is_loaded = True
        self.index, self.members = index, tuple(members)
        leaving = {**dict.fromkeys(gone), **self._leaving}
        self._leaving = {each: end for each, end in leaving.items() if each not in self.members}

    def release(self, now_s: float) -> None:
        """Let go of those who left long enough ago."""
        if not self._leaving or not self._is_committed:
            return
        last_s = now_s + self._options.leave_grace_ms / 1000
        ends = {each: last_s if end is None else end for each, end in self._leaving.items()}
        self._leaving = {each: end for each, end in ends.items() if end > now_s}

    @property
    def peers(self) -> tuple[NodeId, ...]:
        """Everyone this node keeps in touch with for the membership's sake.

        Not the member that it replaces, which has the same address.
        """
        own = self._options.self_address
        return tuple(each for each in (*self.members, *self._leaving) if address_of(each) != own)

    @property
    def _is_committed(self) -> bool:
        return self.index <= self._own_node.commit_index()

    def knows(self, member: NodeId) -> bool:
        """A member, or one that is about to leave."""
        return member in self.members or member in self._leaving

    def at(self, address: str) -> NodeId | None:
        """The latest member with this address: a replacement is there beside the replaced."""
        there = (member for member in self.members if address_of(member) == address)
        return max(there, key=generation, default=None)

    def is_committed(self, member: NodeId) -> bool:
        """Whether this node knows what became of the entry that was to add ``member``."""
        return generation(member) <= self._own_node.commit_index()

    def is_gone(self, member: NodeId, index: Index) -> bool:
        """Certainly no member (any more); ``index``: of the membership that it knows.

        Ids never come back, so what a decided membership does not name is gone, unless this
        node is behind: with nobody to name (it is joining), or an older membership.
        """
        behind = not self.members or index > self.index
        return not (
            behind or self.knows(member) or not self._is_committed or not self.is_committed(member)
        )


# --- known_names:
# Who is who: member id ↔ SELF_ID, as learned from handshakes.


class KnownNames:
    """One SELF_ID per member and one member per SELF_ID, as long as both are around.

    Two nodes that share a SELF_ID cannot be told apart by people reading ``leaderId``, so it
    never moves to another address while its owner is a peer. At the same address it may
    move: that is a member that was replaced.
    """

    def __init__(self, self_member: NodeId, self_id: str) -> None:
        self._self_member = self_member
        self._ids = {self_member: self_id}
        self._members = {self_id: self_member}

    def id_of(self, member: str) -> str | None:
        """SELF_ID of ``member``; None if it was never met."""
        return self._ids.get(NodeId(member))

    def member_of(self, node_id: str) -> NodeId | None:
        """The member that uses ``node_id``; None if nobody does."""
        return self._members.get(node_id)

    def may_use(self, member: NodeId, node_id: str) -> bool:
        """Whether ``node_id`` is free for ``member``."""
        owner = self._members.get(node_id)
        return owner is None or address_of(owner) == address_of(member)

    def learn(self, member: NodeId, node_id: str) -> None:
        """Record a completed handshake."""
        assert self.may_use(member, node_id), "the handshake refuses an id in use elsewhere"
        assert self.id_of(member) in (None, node_id), "and another id of a member"
        self._ids[member] = node_id
        self._members[node_id] = member

    def keep(self, peers: Collection[NodeId]) -> None:
        """Forget everyone but ``peers`` and this node: their ids are free again."""
        for member in self._ids.keys() - {*peers, self._self_member}:
            node_id = self._ids.pop(member)
            if self._members.get(node_id) == member:  # another one had it since, perhaps
                del self._members[node_id]


# --- known_disks:
# What this node knows of other nodes' data directories.
#
# A node whose own log is empty knows nobody's data directory and judges none; nor does one that
# has yet to apply what it knows to be decided.


class KnownDisks:
    """By what the node knows at this moment."""

    def __init__(self, known: KnownMembers, own_node: OwnFacts) -> None:
        self._known = known
        self._own_node = own_node

    def can_check(self, member: NodeId, uid: str) -> bool:
        """Whether this node can tell an empty data directory from one that was lost.

        Not while another introduction of ``member`` is undecided: let in meanwhile, the empty
        directory would get entries, belong to nobody once that is decided, and be empty no more.
        """
        own_node = self._own_node
        if own_node.has_empty_log():
            return True
        if not (self._known.is_loaded and own_node.is_caught_up()):
            return False
        return all(each == uid for each in own_node.undecided_uids(member))

    def is_other(self, member: NodeId, uid: str) -> bool:
        """``member`` introduced itself with another data directory than ``uid``."""
        own_node = self._own_node
        return own_node.uid_of(member) not in (None, uid) and not own_node.has_empty_log()

    def is_vacant(self, member: NodeId) -> bool:
        """Whether an empty data directory at its address may take this id.

        It has to be decided, as it may vanish otherwise, and a learner's that nobody
        introduced himself with: a voter would forget what it voted.
        """
        known, own_node = self._known, self._own_node
        return (
            generation(member) > 0
            and member in known.members
            and known.is_committed(member)
            and own_node.is_learner(member)
            and own_node.uid_of(member) is None
            and self.can_check(member, "")
        )


# --- member_rules:
# Which data directory may speak for which member.
#
# A member's votes and acknowledgements are promises that only its disk remembers (§3.8). So an
# id belongs for ever to the data directory (``uid``) that introduced itself with it in the log.
# A node that comes back with an empty directory is not let in as the old member, but replaced by a
# new one; a removed one stays out, and may begin anew if its address was added again. An empty data
# directory is only given an id that never voted.

_FORMING_S: Final = 60.0
"""So long the first members of a cluster may take to start."""


class MemberRules:
    """Judges by what the node knows at this moment; an open stream may be judged again."""

    def __init__(
        self, options: TransportOptions, known: KnownMembers, own_node: OwnFacts, disks: KnownDisks
    ) -> None:
        self._options = options
        self._known = known
        self._own_node = own_node
        self._disks = disks

    @property
    def _has_empty_log(self) -> bool:
        return self._own_node.has_empty_log()

    # --- callers -----------------------------------------------------------------------

    def check_identity(self, hello: Hello) -> Rejection | None:
        """What every node of this version says of itself; all of it is fit for a log line."""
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
            f"{name(hello)} calls itself member {shown(hello.member)!r} with the data directory "
            f"{shown(hello.uid)!r}, which no kvorum node does; run the same release on all nodes",
        )

    def check_empty_caller(self, hello: Hello) -> Rejection | None:
        """A caller with an empty log from a member's address: another id, or a lost disk.

        Its cluster id does not count: it follows from its first configuration, which may be
        younger than the cluster.
        """
        if not hello.has_empty_log:
            return None
        member = self._known.at(hello.sender_address)
        if not self._disks.can_check(member or hello.member, hello.uid):
            return self.not_ready()
        if member is None or not self._known.is_committed(hello.member):
            return None  # nobody's address, or it knows a later entry than this node
        if self._disks.is_other(member, hello.uid):
            return self._lost(member)
        if member == hello.member or not self._was_added(member):
            return None
        # Whoever votes under an id has introduced itself, so this is another directory.
        is_learner = self._own_node.is_learner(member)
        return self._assigned(hello, member) if is_learner else self._lost(member)

    def _assigned(self, hello: Hello, member: NodeId) -> Rejection:
        return Rejection(
            RejectionKind.ASSIGNED,
            f"{hello.sender_address} is member {member} of cluster {self._options.cluster_id}: "
            "the node there takes that id by itself",
            is_joining=True,
            assigned=member,
        )

    def not_ready(self) -> Rejection:
        return Rejection(
            RejectionKind.NOT_READY,
            f"{self._options.node_id} is not ready to judge who comes with an empty data "
            "directory: it has yet to apply what is decided; try again shortly",
        )

    def check_renamed(self, hello: Hello) -> Rejection | None:
        """Whether this node was given an id by the caller's cluster."""
        sought = hello.receiver_member
        if not self._is_renamed(hello):
            return None
        return Rejection(
            RejectionKind.RENAMED,
            f"{self._options.member_id} takes its new id {sought} and will be back in a moment",
            is_joining=True,
            assigned=sought,
        )

    def check_target(self, hello: Hello) -> Rejection | None:
        """Whether the caller looks for this node or for another one at its address."""
        own, sought = self._options.member_id, hello.receiver_member
        if sought == own:
            return None
        return Rejection(
            RejectionKind.WRONG_RECEIVER,
            f"{name(hello)} looks for the member {shown(sought)}, but at this address is "
            f"{own}; {self._target_advice(sought)}",
        )

    def _target_advice(self, sought: NodeId) -> str:
        own = self._options.member_id
        if is_successor(own, sought):
            return "the caller has yet to hear that the one replaced the other"
        if self._has_empty_log:
            return "it takes another id as soon as the cluster has decided upon it"
        return (
            f"if {own} was removed, it begins anew as that one when a member tells it so, unless "
            "another data directory has taken that place"
        )

    def check_member(self, hello: Hello) -> Rejection | None:
        """Whether the caller is a member, or may be one of whom this node has not heard yet."""
        known, member = self._known, hello.member
        if known.exclusion:
            return Rejection(RejectionKind.DISOWNED, known.exclusion)
        if known.knows(member):
            return self._check_data_directory(member, hello.uid, has_empty_log=hello.has_empty_log)
        is_gone = known.is_gone(member, hello.membership_index)
        if is_gone and known.index and not self._has_empty_log:
            return self._removed(hello)
        if is_gone or (hello.has_empty_log and (self._has_empty_log or known.is_committed(member))):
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
            advice = (
                f"Stop it; or, to take it in again, run `kvorum member add {hello.sender_address}`"
            )
        elif self._disks.is_vacant(member):
            return self._added_again(removed, member)
        else:
            advice = (
                f"Another data directory has taken its place, as member {member}: start it with "
                "that one, or with an empty DATA_DIR, and it is replaced once more"
            )
        return Rejection(RejectionKind.REMOVED, f"{removed}. {advice}")

    def _added_again(self, removed: str, member: NodeId) -> Rejection:
        """The caller may begin anew as ``member``, which is as safe as an empty directory.

        Its own id is out of a membership that is decided, and never comes back: nobody will ask
        for what it promised under it (§3.8). The other id belongs to a learner that never voted
        and that no data directory has introduced itself with; it can only be younger than the
        removal, since there is one member at an address.
        """
        return Rejection(
            RejectionKind.REMOVED,
            f"{removed}. Its address was added anew, as member {member}: the node there puts its "
            "data aside and begins anew by itself; a release that cannot has to be stopped, and "
            "started with an empty DATA_DIR",
            is_joining=True,
            assigned=member,
        )

    def _not_a_member(self, hello: Hello) -> Rejection:
        expected = self._known.at(hello.sender_address)
        if expected is not None:
            advice = f"it will be member {expected} as soon as that is decided; it need only wait"
        else:
            advice = (
                f"run `kvorum member add {hello.sender_address}` to add it, or check "
                "OTHER_NODES on both"
            )
        return Rejection(
            RejectionKind.STRANGER,
            f"{name(hello)} is not a member of the cluster of {self._options.node_id} "
            f"(members {', '.join(self._known.members)}); {advice}",
        )

    def request_join(self, hello: Hello) -> bool:
        """A read replica that is no member asks to be added.

        False: it may not be, since it has another cluster's data.
        """
        if not hello.has_empty_log and hello.cluster_id != self._options.cluster_id:
            return False
        if self._known.at(hello.sender_address) is None:
            self._own_node.on_asked_to_join(hello.sender_address)
        return True

    # --- receivers ---------------------------------------------------------------------

    def check_receiver(self, peer: NodeId, reply: HelloReply) -> Rejection | None:
        """Who answered at the address of ``peer``, and accepted us."""
        if reply.member != peer:
            return Rejection(
                RejectionKind.WRONG_RECEIVER,
                f"at the address of member {peer} is {shown(reply.member)}",
            )
        if reply.has_empty_log and not self._disks.can_check(peer, reply.uid):
            return self.not_ready()
        return self._check_data_directory(peer, reply.uid, has_empty_log=reply.has_empty_log)

    # --- both --------------------------------------------------------------------------

    def _check_data_directory(
        self, member: NodeId, uid: str, *, has_empty_log: bool
    ) -> Rejection | None:
        if not self._disks.is_other(member, uid):
            return None
        if has_empty_log:
            return self._lost(member)
        return Rejection(
            RejectionKind.OTHER_DATA,
            f"{member} uses another data directory than the one with which it joined; if two "
            "processes run under its address, stop the wrong one. Give it its own directory "
            "back, or, if that is lost, an empty one: then it is replaced",
        )

    def _lost(self, member: NodeId) -> Rejection:
        return Rejection(
            RejectionKind.LOST_DISK,
            f"{member} has lost its data: an empty data directory is where it was. The leader "
            "lets a new member take its place; wait, or give it back the right DATA_DIR. If "
            "no majority of the voters has its data, nothing can be decided: see `kvorum recover`",
        )

    def _was_added(self, member: NodeId) -> bool:
        """First members have their ids from the start; and what is not decided may vanish."""
        return generation(member) > 0 and self._known.is_committed(member)

    def _is_renamed(self, hello: Hello) -> bool:
        """The cluster knows a later id for this node than it has.

        Its own cluster id does not count if it follows from its first configuration, as that of a
        caller in :meth:`judge_newcomer`. But it may be about to form that cluster, at an address
        that another one was given by mistake: then somebody whom both name has to be there, or
        nobody has led this node for a minute.
        """
        own = self._options
        return (
            hello.receiver_vacant
            and self._has_empty_log
            and is_successor(hello.receiver_member, own.member_id)
            and (hello.cluster_id == own.cluster_id or self._may_join(hello))
        )

    def _may_join(self, hello: Hello) -> bool:
        own = self._options
        others = set(map(address_of, own.members)) - {own.self_address}
        is_shared = not others.isdisjoint(map(address_of, map(NodeId, hello.members)))
        if generation(own.member_id):
            return False
        return not others or is_shared or self._own_node.leaderless_s() > _FORMING_S


def is_successor(member: str, of: NodeId) -> bool:
    """Whether ``member``, which may be anything, came later to the same address."""
    try:
        later = member_id(member)
    except MalformedMessage:
        return False
    return address_of(later) == address_of(of) and generation(later) > generation(of)


def name(hello: Hello) -> str:
    """A caller, for people."""
    return f"{shown(hello.node_id)} ({shown(hello.sender_address)})"
