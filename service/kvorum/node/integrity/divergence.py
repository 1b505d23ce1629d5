"""Compares this node's history with what a peer states in a handshake. It performs no I/O.

Raft assumes that no disk goes back in time. If one does, two members can disagree in two ways:

- One *lacks progress*: a record shows that its member acknowledged more than its data holds
  (:mod:`kvorum.mvcc.cluster.members`). Its data is an old copy, and has nothing that is needed.
- They have *forked*: each has committed entries that the other lacks. Neither's data is useless.

A fork shows in a committed entry that differs, in cluster UIDs that differ, or in records that
expose both sides. Terms alone do not show it, because both histories can elect a leader for the
same term. Once one side has compacted the entries in which they differ, only the records are left.

If a disk from a recovery test has compacted those entries, the intact nodes look like old copies.
They stop, and wait for an operator. So does a node with another history, once a peer has compacted
beyond that node's whole log. If a cluster had grown, or was restored or recovered, emptied nodes
form one with another ID. No histories are compared then, so ``kvorum status`` can only say that a
returning node *may* hold lost writes.
"""

from dataclasses import dataclass
from typing import Final
from zlib import crc32

from msgspec import Struct

from kvorum.mvcc.cluster.members import find_lost_progress
from kvorum.mvcc.types import MemberProgress, Position
from kvorum.raft.types import EntryId, Index, NodeId, Term
from kvorum.raft.view import LogView

_DIGEST_BYTES: Final = 4096
"""The start of an entry has the leader's time and a request id, so the rest adds nothing."""


class EntryDigest(Struct, frozen=True):
    """A committed entry. ``checksum`` is None if a snapshot has replaced its data."""

    term: Term
    index: Index
    checksum: int | None


def committed_entry(log: LogView, at_most: Index | None = None) -> EntryDigest | None:
    """Describe the newest committed entry up to index ``at_most``, or else the oldest one known."""
    index = log.commit if at_most is None else min(log.commit, at_most)
    index = Index(max(index, log.first_index - 1))
    term = log.term_at(index)
    if not index or term is None:
        return None
    if index < log.first_index:
        return EntryDigest(term, index, None)
    return EntryDigest(term, index, crc32(log.page(index, 1)[0].data[:_DIGEST_BYTES]))


@dataclass(frozen=True, kw_only=True)
class OwnHistory:
    """This node's side of a comparison.

    ``records`` are about the peer, and ``peer_uid`` is its registered data directory, or "".
    """

    member: NodeId
    process: MemberProgress
    started_at: Position
    cluster_uid: str
    is_sole_voter: bool
    log: LogView
    records: tuple[MemberProgress, ...]
    peer_uid: str = ""


class PeerHistory(Struct, frozen=True, kw_only=True):
    """The peer's side of a comparison. ``records`` are about this node.

    ``successor`` is a member that has provably replaced this node at its address, or "".
    ``reports_fork`` means that the peer has found a fork, perhaps one that only it can see.
    """

    uid: str
    incarnation: int
    cluster_uid: str = ""
    started_at: Position = Position(0, 0)
    committed: Position = Position(0, 0)
    committed_entry: EntryDigest | None = None
    last_entry: EntryId | None = None
    records: tuple[MemberProgress, ...] = ()
    successor: str = ""
    reports_fork: bool = False


class Comparison(Struct, frozen=True, kw_only=True):
    """The result of :func:`compare`, in which only these combinations of fields occur.

    ================  ======================  ===============================================
    result            is set                  may also be set
    ================  ======================  ===============================================
    nothing is known
    one history       ``is_shared``
    the peer is old   ``is_peer_outdated``
    this node is old  ``lost_progress``       ``is_rewound``
    a fork            ``is_forked``           ``has_conflict``, ``is_peer_outdated``, and
                                              ``lost_progress`` with or without ``is_rewound``
    ================  ======================  ===============================================

    So ``is_forked`` takes precedence: if it is set, neither node's data is merely an old copy.
    """

    lost_progress: str = ""
    """Why this node's data is an old copy, or ""."""
    is_rewound: bool = False
    """This very process made that progress, so it was resumed from a memory image."""
    is_peer_outdated: bool = False
    is_forked: bool = False
    has_conflict: bool = False
    """The fork is proven by the logs, or by the identities of the clusters."""
    is_shared: bool = False
    """The peer has everything that this node has committed, or nothing that this node lacks."""


def compare(own: OwnHistory, peer: PeerHistory) -> Comparison:
    """Compare the histories of two nodes that have the same cluster id."""
    lost = find_lost_progress(peer.records, own.process, own.started_at)
    text = "" if lost is None else describe_lost(lost, own.member, own.process, own.started_at)
    # An earlier cluster can have the same id, and members at these addresses that seem later.
    if peer.successor and own.cluster_uid != "" and own.cluster_uid == peer.cluster_uid:
        text = f"it runs on an old or cloned copy of its data: {peer.successor} has taken its place"
    is_peer_outdated = started_behind(own.records, peer.uid, peer.incarnation, peer.started_at)
    has_conflict = _has_conflict(own, peer)
    has_led_alone = own.is_sole_voter and own.log.commit > own.started_at.last_index
    have_both_gone_on = bool(text) and (is_peer_outdated or has_led_alone)
    is_forked = has_conflict or have_both_gone_on or peer.reports_fork
    return Comparison(
        lost_progress=text,
        is_rewound=lost is not None and lost.incarnation == own.process.incarnation,
        is_peer_outdated=is_peer_outdated,
        is_forked=is_forked,
        has_conflict=has_conflict,
        is_shared=not (text or is_forked or is_peer_outdated) and _is_shared(own.log, peer),
    )


def describe_lost(
    lost: MemberProgress, member: NodeId, process: MemberProgress, started_at: Position
) -> str:
    held = process.position if lost.incarnation == process.incarnation else started_at
    return (
        f"it runs on an old or cloned copy of its data: member {member} has acknowledged index "
        f"{lost.position.last_index} in term {lost.position.term}, but the copy ends at index "
        f"{held.last_index} in term {held.term}"
    )


def started_behind(
    records: tuple[MemberProgress, ...], uid: str, incarnation: int, started_at: Position
) -> bool:
    """Return whether a peer's process started without what another one has acknowledged.

    Whether it still has what it acknowledged itself is something that only the process can judge.
    """
    others = [record for record in records if record.incarnation != incarnation]
    process = MemberProgress(uid, incarnation, started_at)
    return find_lost_progress(others, process, started_at) is not None


def are_other_clusters(one_uid: str, other_uid: str) -> bool:
    """Return whether two cluster UIDs are both known, and differ."""
    return "" not in (one_uid, other_uid) and one_uid != other_uid


def _was_formed_again(own: OwnHistory, peer: PeerHistory) -> bool:
    """Return whether one of the two belongs to a cluster that empty nodes have formed anew.

    Such a cluster has no UID while a member is missing, but its members have other directories.
    """
    if own.cluster_uid and peer.cluster_uid:
        return own.cluster_uid != peer.cluster_uid
    has_other_directory = own.peer_uid not in ("", peer.uid) and peer.committed_entry is not None
    return has_other_directory and not _is_shared(own.log, peer)


def _has_conflict(own: OwnHistory, peer: PeerHistory) -> bool:
    log, theirs = own.log, peer.committed_entry
    if _was_formed_again(own, peer):
        return True
    # A later leader in this log lacked entries that the peer has committed, against §3.6.3.
    term = log.term_at(Index(min(peer.committed.last_index, log.last_index)))
    if term is not None and term > peer.committed.term:
        return True
    if theirs is None:
        return False
    ours = committed_entry(log, theirs.index)
    if ours is None:
        return False
    if ours.index != theirs.index:  # Within one history, terms never decrease.
        earlier, later = (ours, theirs) if ours.index < theirs.index else (theirs, ours)
        return earlier.term > later.term
    are_comparable = None not in (ours.checksum, theirs.checksum)
    return ours.term != theirs.term or (are_comparable and ours.checksum != theirs.checksum)


def _is_shared(log: LogView, peer: PeerHistory) -> bool:
    theirs, last = peer.committed_entry, peer.last_entry
    if theirs is None or theirs.checksum is None or theirs != committed_entry(log, theirs.index):
        return False
    return theirs.index == log.commit or (last is not None and log.term_at(last.index) == last.term)
