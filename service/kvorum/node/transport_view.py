"""The peer transport's interface to a node."""

from collections.abc import Callable, Collection

from msgspec import Struct
from msgspec.structs import replace

from kvorum.mvcc.commands import Introduce, Mode
from kvorum.mvcc.types import MemberProgress, Position
from kvorum.node.integrity.divergence import Comparison, OwnHistory
from kvorum.node.integrity.peers import Condition
from kvorum.node.integrity.quarantine import Reporter
from kvorum.node.integrity.wiring import Integrity
from kvorum.node.member import Member
from kvorum.node.restrictions import Cause
from kvorum.raft.types import Index, NodeId


class Assignment(Struct, frozen=True):
    """The member id that the cluster ``cluster_id`` has assigned to this node's address.

    ``discards_data`` means that the node's data belongs to a removed member and must not be reused.
    ``repair_reason`` says what is wrong with that data, if the assignment repairs this node.
    ``replaces_cluster`` means that a restore has replaced the node's cluster with that one.
    """

    member_id: NodeId
    cluster_id: str
    discards_data: bool = False
    repair_reason: str = ""
    replaces_cluster: bool = False


class LocalNodeState:
    """The peer transport's interface to the node, used during handshakes.

    The methods run on the event loop, and must not raise or block. The ``on_*`` callbacks may be
    repeated for as long as their condition holds.

    The member depends on the transport, and the transport on this object. Call :meth:`attach` once
    the member exists, before the transport accepts connections.
    """

    def __init__(self, assigned: Callable[[Assignment], None]) -> None:
        self._assigned = assigned  # restarts the node under another member id
        self._member: Member | None = None

    def attach(self, member: Member) -> None:
        self._member = member

    @property
    def member(self) -> Member:
        assert self._member is not None, "the transport starts after the member is attached"
        return self._member

    def has_empty_log(self) -> bool:
        """Return whether the log is empty, so that no commit can depend on this node's disk.

        The node may still have voted. That is safe: a member that voted and then lost its disk is
        recognized by its data directory id, and a node that takes a new member id keeps its term
        and vote.
        """
        return not self.member.raft.log.last_index

    def has_heard_leader(self) -> bool:
        """Return whether a leader has contacted this node since startup, which proves membership.

        Being accepted by a follower proves less, because it may not know of a removal yet.
        """
        return self.member.leadership.last_contact_s() is not None

    def leaderless_s(self) -> float:
        """Return how long this node has had no leader, or 0 if it has one."""
        return self.member.leadership.leaderless_s()

    def level(self) -> int:
        """Return the format level that a peer must support to receive this node's log."""
        return self.member.context.level_of_log()

    def cluster_uid(self) -> str:
        """Return the cluster's UID, or "" if no entry that records it has been applied."""
        return self.member.machine.cluster_uid

    def has_replaced(self, cluster_id: str) -> bool:
        """Return whether this cluster has a quorum, and was restored in place of that one.

        A voter that a failed restore has left alone with the restored data has replaced nothing.
        """
        has_quorum = self.integrity.quarantine.has_quorum()
        return has_quorum and cluster_id in self.member.machine.restore_history

    def commit_index(self) -> Index:
        return self.member.raft.log.commit

    def is_caught_up(self) -> bool:
        """Return whether all known commits are applied. If not, ``uid_of`` may be outdated."""
        return self.member.machine.applied_index >= self.commit_index()

    def unapplied_uids(self, member: NodeId) -> Collection[str]:
        """Return the data directory ids that entries not yet applied register for ``member``."""
        commands = self.integrity.progress.unapplied_about(member)
        return {
            command.uid
            for command in commands
            if isinstance(command, Introduce) and command.member == member
        }

    def is_learner(self, member: NodeId) -> bool:
        """Return whether ``member`` is a learner in the latest membership, committed or not."""
        return member in self.member.raft.membership.learners

    def committed_membership_omits(self, member: NodeId) -> bool:
        """Return whether this node knows a committed membership, and ``member`` is not in it."""
        members = self.member.raft.committed_membership.members
        return bool(members) and member not in members

    def peer_address(self, member: NodeId) -> str:
        """Return where the latest membership says to dial ``member``."""
        return self.member.raft.membership.peer_address(member)

    def uid_of(self, member: NodeId) -> str | None:
        """Return the id of the data directory that is recorded for ``member``, if there is one."""
        known = self.member.machine.members.get(member)
        return None if known is None else known.uid

    def admit_empty_process(self, member: NodeId, incarnation: int) -> bool:
        """Return whether this node may send to a process of ``member`` whose directory is empty.

        A candidate abandons its campaign when it first sees the process.
        """
        return self.member.driver.empty_directories.admit(member, incarnation)

    def on_lost(self, member: NodeId) -> None:
        """Handle a peer handshake which shows that ``member`` has returned with an empty disk.

        A leader proposes to replace the member. The core checks that the member is not responding.
        """
        self.member.driver.membership_changes.replace_lost_member(member)

    def on_asked_to_join(self, address: str) -> None:
        """Handle a request to join the cluster from a new read replica at ``address``.

        It is ignored until this node has caught up, and so knows whether it restricts clients.
        """
        if self.member.service.has_caught_up():
            self.member.driver.membership_changes.add_replica(address)

    def restricts_clients(self) -> bool:
        """Return whether the data is, or is about to be, protected by users or a client CA."""
        member = self.member
        is_open = member.options.allows_anonymous or not member.options.has_client_ca
        has_users = member.machine.users.mode is not Mode.OFF or member.auth.awaits_users
        return has_users or member.options.requires_client_certificate or not is_open

    def on_assigned(self, assignment: Assignment) -> None:
        """Restart under the member id that the cluster has assigned to this node.

        An assignment that implies this node's removal is ignored while it still has a leader.
        """
        restrictions = self.member.restrictions
        if not self.member.integrity.quarantine.may_change_directory:
            return
        if assignment.discards_data and not self.member.leadership.is_leaderless():
            return
        is_repair = restrictions.is_quarantined or restrictions.has(Cause.UNVERIFIED)
        self._assigned(replace(assignment, repair_reason=restrictions.text if is_repair else ""))

    def on_excluded(self, *, is_excluded: bool) -> None:
        """Forbid campaigning while the cluster does not recognize this node, or allow it again."""
        self.member.restrictions.require(not is_excluded, otherwise=Cause.NOT_ADMITTED)

    def on_refused(self, why: str, *, is_untrusted: bool = False) -> None:
        """Record why a peer rejected this node. The text includes advice for the operator."""
        self.member.leadership.on_rejected(why, is_untrusted=is_untrusted)

    def on_removed(self, why: str) -> None:
        """Stop serving because a peer reports this node's removal, unless it still has a leader."""
        if self.member.leadership.is_leaderless():
            self.member.restrictions.add(Cause.REMOVED, f"it was removed from the cluster: {why}")

    # --- Processes and their progress --------------------------------------------------

    @property
    def integrity(self) -> Integrity:
        return self.member.integrity

    def incarnation(self) -> int:
        return self.integrity.progress.incarnation

    def started_at(self) -> Position:
        """Return what the data directory held when this process started."""
        return self.integrity.progress.started_at

    def committed(self) -> Position:
        return self.integrity.progress.committed()

    def known_progress(self, member: NodeId) -> tuple[MemberProgress, ...]:
        return self.integrity.progress.known_progress(member)

    def own_history(self, peer: NodeId) -> OwnHistory:
        return self.integrity.progress.own_history(peer)

    def quorum_rounds(self) -> tuple[int, int]:
        """Return the numbers of the last quorum round that has started, and that has succeeded."""
        freshness = self.member.leadership.freshness
        return freshness.started_round, freshness.confirmed_round

    def conflicts_with(self, member: NodeId) -> int:
        """Return the incarnation of ``member`` whose last reply proved a fork, or 0."""
        return self.integrity.quarantine.reports.conflicts_with(member)

    def condition(self) -> Condition:
        return self.integrity.quarantine.condition()

    def quarantine(self) -> str:
        """Return why this node is quarantined and what happens next, or ""."""
        return self.condition().quarantine if self.member.restrictions.is_quarantined else ""

    def wants_repair(self) -> bool:
        return self.integrity.quarantine.wants_repair

    def on_called(self) -> None:
        """Record that a member of this node's cluster has called it."""
        self.integrity.quarantine.has_peers = True

    def on_compared(self, peer: Reporter, comparison: Comparison) -> None:
        """Act on a comparison of this node's history with a peer's, which may quarantine it."""
        self.integrity.quarantine.on_compared(peer, comparison)

    def on_connected(self, member: NodeId, uid: str, incarnation: int) -> None:
        """Record the process of ``member`` whose messages the transport is about to deliver."""
        self.integrity.progress.on_connected(member, uid, incarnation)
        self.integrity.suspects.on_accepted(member)

    def on_second_process(self, member: NodeId, *, is_quarantined: bool) -> None:
        """Handle a call from a process of ``member`` while the link reaches another one."""
        self.integrity.suspects.on_second_process(member, is_quarantined=is_quarantined)
        if not is_quarantined:
            self.integrity.progress.request_entry()

    def on_peer_condition(self, member: NodeId, condition: Condition, *, is_dialled: bool) -> None:
        """Record what the node at the address of ``member`` has reported about its data."""
        self.integrity.quarantine.on_condition(member, condition, is_dialled=is_dialled)

    def on_repair_wanted(self, member: NodeId) -> None:
        """On the leader, propose to replace a member whose data is useless."""
        self.member.driver.membership_changes.replace_lost_member(member, is_repair=True)
