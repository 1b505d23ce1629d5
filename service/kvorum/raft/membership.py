"""Cluster membership (the thesis's "configuration"), changes to it, and quorum arithmetic.

A membership is an immutable value that is stored in log entries and snapshots. A node always uses
the latest membership in its log, whether or not it is committed (§4.1). A change of voters passes
through a joint membership, in which elections and commits need a majority of both the outgoing and
the incoming voters (§4.3). Learners are added and removed in a single step.

A founding member's id is its peer address, ``host:port``. The id of a member that was added later
also has the hexadecimal index of the entry that added it, as in ``host:port#17``. A node that
returns with an empty disk gets a new id, so it is never mistaken for the member whose votes and
acknowledgements were lost. A member that is moved keeps its id, and the membership records where to
dial it.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from enum import StrEnum
from typing import assert_never

import msgspec
from msgspec import UNSET, Struct, UnsetType
from msgspec.structs import replace

from kvorum.raft.types import Entry, EntryKind, Index, NodeId


def address_of(node: NodeId) -> str:
    """Return the ``host:port`` part of a member id."""
    return node.partition("#")[0]


def new_member_id(address: str, index: Index) -> NodeId:
    """Return the id of the member that entry ``index`` adds. No other index yields the same id."""
    return NodeId(f"{address}#{index:x}")


def added_at_index(node: NodeId) -> Index:
    """Return the index of the entry that added the member, or 0 for a founding member."""
    return Index(int(node.partition("#")[2] or "0", 16))


class Membership(Struct, frozen=True, forbid_unknown_fields=True):
    """The members of the cluster by role, each in a stable order.

    ``outgoing`` holds the previous voters during joint consensus, and is empty otherwise.
    ``learners_to_promote`` were added as voters, or replace a voter whose disk was lost. The leader
    promotes them once they have caught up. ``moved`` pairs the address in a member's id with the
    one to dial instead. It is not encoded while it is unset, because it needs format level 8.
    """

    voters: tuple[NodeId, ...]
    outgoing: tuple[NodeId, ...] = ()
    learners: tuple[NodeId, ...] = ()
    learners_to_promote: tuple[NodeId, ...] = msgspec.field(default=(), name="heirs")  # as stored
    moved: tuple[tuple[str, str], ...] | UnsetType = UNSET

    @property
    def is_joint(self) -> bool:
        return bool(self.outgoing)

    @property
    def majorities(self) -> tuple[tuple[NodeId, ...], ...]:
        """The sets of voters that must each supply a majority: one, or two in joint consensus."""
        return (self.voters, self.outgoing) if self.outgoing else (self.voters,)

    @property
    def members(self) -> tuple[NodeId, ...]:
        """All members that receive the log: voters, outgoing voters and learners."""
        return tuple(dict.fromkeys((*self.voters, *self.outgoing, *self.learners)))

    def peers_of(self, node: NodeId) -> tuple[NodeId, ...]:
        return tuple(member for member in self.members if member != node)

    def is_voter(self, node: NodeId) -> bool:
        """Return whether ``node`` is an incoming or an outgoing voter."""
        return node in self.voters or node in self.outgoing

    @property
    def moves(self) -> dict[str, str]:
        return {} if self.moved is UNSET else dict(self.moved)

    def with_moves(self, moves: Mapping[str, str]) -> Membership:
        """Return a copy with those of ``moves`` that change the address of a member."""
        known = set(map(address_of, self.members))
        kept = sorted((old, new) for old, new in moves.items() if old in known and old != new)
        return replace(self, moved=tuple(kept) or UNSET)

    def peer_address(self, node: NodeId) -> str:
        """Return the address at which peers dial ``node``."""
        return self.moves.get(address_of(node), address_of(node))

    def at_address(self, address: str) -> NodeId | None:
        """Return the member that has this address, in its id or after a move, if there is one."""
        found = (m for m in self.members if address in (address_of(m), self.peer_address(m)))
        return next(found, None)

    def describe(self) -> str:
        """Return a one-line description for logs."""
        roles: dict[str, Sequence[str]] = {
            "voters": self.voters,
            "outgoing": self.outgoing,
            "learners": self.learners,
            "to promote": self.learners_to_promote,
            "moved": [f"{old} to {new}" for old, new in self.moves.items()],
        }
        return "; ".join(f"{role} {', '.join(ids)}" for role, ids in roles.items() if ids)


EMPTY_MEMBERSHIP = Membership(())
"""The membership of a joining node until it receives entries or a snapshot from the leader."""


# --- Changes ---------------------------------------------------------------------------


class AddLearner(Struct, frozen=True, tag="add", forbid_unknown_fields=True, omit_defaults=True):
    """Add a learner at ``address``. A learner receives the log but does not vote (§4.2.1).

    With ``promote``, the leader promotes it once it has caught up.
    """

    address: str
    promote: bool = False


class Promote(Struct, frozen=True, tag="promote", forbid_unknown_fields=True):
    """Make a learner that has caught up a voter."""

    node: NodeId


class Remove(Struct, frozen=True, tag="remove", forbid_unknown_fields=True):
    """Remove a voter or a learner. Its id is never used again."""

    node: NodeId


class Replace(Struct, frozen=True, tag="replace", forbid_unknown_fields=True):
    """Replace a member that lost its disk with a new learner at the same address."""

    node: NodeId


class Move(Struct, frozen=True, tag="move", forbid_unknown_fields=True):
    """Dial a member at ``address`` from now on."""

    node: NodeId
    address: str


type Change = AddLearner | Promote | Remove | Replace | Move


class ChangeRejected(Exception):
    """A membership change cannot be made now. The message explains why to the user."""


def apply_change(membership: Membership, change: Change, index: Index) -> Membership:
    """Return the membership that results from ``change``, to be appended as entry ``index``.

    The result is joint if the voters change. Raises ``ChangeRejected`` if the change is invalid.
    """
    if membership.is_joint:
        raise ChangeRejected("another membership change is in progress; wait until it completes")
    match change:
        case AddLearner(address, promote):
            return _add(membership, address, index, promote=promote)
        case Promote(node):
            return _promote(membership, node)
        case Remove(node):
            left = _remove(membership, node)
            return left.with_moves(left.moves)
        case Move(node, address):
            return _move(membership, node, address)
        case Replace(node):
            return _replace(membership, node, index)
        case _:
            assert_never(change)


def leave_joint(membership: Membership) -> Membership:
    """Return the final membership that ends joint consensus, without the outgoing voters.

    The joint one must be committed.
    """
    assert membership.is_joint, "the membership must be joint"
    return replace(membership, outgoing=()).with_moves(membership.moves)


def _check_free(membership: Membership, address: str, wanted_by: NodeId | None = None) -> None:
    taken = membership.at_address(address)
    if taken not in (None, wanted_by):
        raise ChangeRejected(f"{address} is the address of member {taken}; use another address")


def _add(membership: Membership, address: str, index: Index, *, promote: bool) -> Membership:
    _check_free(membership, address)
    learner = new_member_id(address, index)
    return _with_learner(membership, learner, promote=promote)


def _with_learner(membership: Membership, learner: NodeId, *, promote: bool) -> Membership:
    added = replace(membership, learners=(*membership.learners, learner))
    if not promote:
        return added
    return replace(added, learners_to_promote=(*membership.learners_to_promote, learner))


def _move(membership: Membership, node: NodeId, address: str) -> Membership:
    if node not in membership.members:
        raise ChangeRejected(f"{node} is not a member")
    _check_free(membership, address, node)
    return membership.with_moves(membership.moves | {address_of(node): address})


def _promote(membership: Membership, node: NodeId) -> Membership:
    if node in membership.voters:
        raise ChangeRejected(f"{node} is already a voter")
    if node not in membership.learners:
        raise ChangeRejected(f"{node} is not a member; add it first")
    return replace(
        membership,
        voters=(*membership.voters, node),
        outgoing=membership.voters,
        learners=_without(membership.learners, node),
        learners_to_promote=_without(membership.learners_to_promote, node),
    )


def _remove(membership: Membership, node: NodeId) -> Membership:
    if node in membership.learners:
        return replace(
            membership,
            learners=_without(membership.learners, node),
            learners_to_promote=_without(membership.learners_to_promote, node),
        )
    if node not in membership.voters:
        raise ChangeRejected(f"{node} is not a member")
    if len(membership.voters) == 1:
        raise ChangeRejected(f"{node} is the last voter and cannot be removed")
    voters = _without(membership.voters, node)
    return replace(membership, voters=voters, outgoing=membership.voters)


def _replace(membership: Membership, node: NodeId, index: Index) -> Membership:
    replacement = new_member_id(address_of(node), index)
    promote = node in membership.voters or node in membership.learners_to_promote
    return _with_learner(_remove(membership, node), replacement, promote=promote)


def _without(nodes: tuple[NodeId, ...], node: NodeId) -> tuple[NodeId, ...]:
    return tuple(other for other in nodes if other != node)


# --- Encoding -------------------------------------------------------------------------

_membership_decoder = msgspec.msgpack.Decoder(Membership)
_change_decoder: msgspec.msgpack.Decoder[Change] = msgspec.msgpack.Decoder(Change)
_encode = msgspec.msgpack.Encoder().encode


def encode_membership(membership: Membership) -> bytes:
    """Encode a membership as the data of a MEMBERSHIP entry."""
    return _encode(membership)


def decode_membership(data: bytes) -> Membership:
    """Decode a MEMBERSHIP entry. Raises ``ValueError`` if this release cannot read it."""
    try:
        return _membership_decoder.decode(data)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise ValueError(f"not a membership: {error}") from error


def encode_change(change: Change) -> bytes:
    """Encode a membership change as the data of a proposal."""
    return _encode(change)


def decode_change(data: bytes) -> Change:
    """Decode a proposed change. Raises ``ValueError`` if this release cannot read it."""
    try:
        return _change_decoder.decode(data)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise ValueError(f"not a membership change: {error}") from error


# --- History --------------------------------------------------------------------------


class MembershipHistory:
    """The memberships in a log, each with the index at which it takes effect (§4.1).

    They are kept in log order, starting with the membership at the log's base. The owner must
    report every change of the log, so that truncation restores the previous membership.
    """

    def __init__(self, base: Index, membership: Membership, entries: Iterable[Entry]) -> None:
        """Build the membership history from ``membership`` at index ``base`` and later ``entries``.

        Raises ``ValueError`` if a membership entry is unreadable.
        """
        self._known = [(base, membership)]
        for entry in entries:
            if entry.kind is EntryKind.MEMBERSHIP:
                self.add(entry)

    @property
    def latest(self) -> Membership:
        return self._known[-1][1]

    @property
    def latest_index(self) -> Index:
        """The index of the latest membership entry, or the log's base if there is none."""
        return self._known[-1][0]

    def at(self, index: Index) -> Membership:
        """Return the membership in effect at ``index``, which must not be below the log's base."""
        assert index >= self._known[0][0], "the index has been compacted"
        return next(known for start, known in reversed(self._known) if start <= index)

    def since(self, index: Index) -> tuple[Membership, ...]:
        """Return the membership in effect at ``index``, and all later ones."""
        return (self.at(index), *(known for start, known in self._known if start > index))

    def after(self, index: Index) -> Index | None:
        """Return the index of the first membership entry after ``index``, if there is one."""
        return next((start for start, _ in self._known if start > index), None)

    def add(self, entry: Entry) -> bool:
        """Record a MEMBERSHIP entry. Return False if it was already recorded."""
        if entry.index <= self.latest_index:
            return False
        self._known.append((entry.index, decode_membership(entry.data)))
        return True

    def truncate(self, first: Index) -> None:
        """Drop the memberships at or after index ``first``."""
        assert first > self._known[0][0], "the membership at the log's base is committed"
        while self.latest_index >= first:
            self._known.pop()

    def compact(self, base: Index) -> None:
        """Drop the memberships that were superseded at or before the log's new ``base``."""
        self._known = [
            (base, self.at(base)),
            *((start, known) for start, known in self._known if start > base),
        ]

    def restart(self, base: Index, membership: Membership) -> None:
        """Replace the history with the membership of an installed snapshot."""
        self._known = [(base, membership)]


# --- Quorums --------------------------------------------------------------------------


def majority(voters: int) -> int:
    """Return the size of the smallest majority of ``voters`` voters."""
    return voters // 2 + 1


def committed_index(match: Sequence[Index]) -> Index:
    """Return the highest index that a majority stores. The caller must check its term (§3.6.2)."""
    assert match, "a configuration has at least one voter"
    return sorted(match, reverse=True)[len(match) // 2]


class Quorum(Struct, frozen=True):
    """One set of voters from this node's point of view, and how many of them are a majority.

    ``includes_self`` is false on a leader that is being removed: it keeps replicating, but does not
    count itself (§4.2.2).
    """

    others: tuple[NodeId, ...]
    includes_self: bool
    needed: int


def quorums_of(membership: Membership, node: NodeId) -> tuple[Quorum, ...]:
    """Return the quorums that ``node`` needs: one, or two in joint consensus (§4.3)."""
    return tuple(
        Quorum(
            tuple(voter for voter in voters if voter != node), node in voters, majority(len(voters))
        )
        for voters in membership.majorities
    )


def is_majority(quorums: Sequence[Quorum], agrees: Callable[[NodeId], bool]) -> bool:
    """Return whether a majority of every quorum agrees. This node always counts as agreeing."""
    for quorum in quorums:
        if quorum.includes_self + sum(map(agrees, quorum.others)) < quorum.needed:
            return False
    return True


class VoteResult(StrEnum):
    WON = "won"
    LOST = "lost"
    PENDING = "pending"


def election_result(membership: Membership, votes: Mapping[NodeId, bool]) -> VoteResult:
    """Tally ``votes``. The result is pending while the missing votes could change it (§3.4)."""

    def is_won(*, if_missing: bool) -> bool:
        """Return whether the election is won if all missing votes count as ``if_missing``."""
        return all(
            sum(votes.get(voter, if_missing) for voter in voters) >= majority(len(voters))
            for voters in membership.majorities
        )

    if is_won(if_missing=False):
        return VoteResult.WON
    return VoteResult.PENDING if is_won(if_missing=True) else VoteResult.LOST
