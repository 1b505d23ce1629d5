"""Records the progress of members, and checks this node against the records about itself.

:mod:`kvorum.mvcc.cluster.members` explains what a record proves. The leader observes what each
member's process acknowledges, and writes that to the log about once a second, so that later leaders
know it too. Nodes present their records about each other in every handshake. If one cannot
account for a record, the two exchange no Raft message (:mod:`.divergence`).

A node only ever judges itself, by its present state. A peer could not: what it has heard about the
node may be older than its records.
"""

from collections.abc import Iterable, Iterator
from math import inf

from msgspec import Struct
from msgspec.structs import astuple, replace

from kvorum.mvcc.cluster.members import find_lost_progress, merge_progress
from kvorum.mvcc.commands import Command, RecordProgress
from kvorum.mvcc.format_level import PROGRESS_LEVEL
from kvorum.mvcc.types import MemberProgress, Position
from kvorum.node.consensus.context import NodeContext, commands_about
from kvorum.node.consensus.driver import Driver
from kvorum.node.consensus.internal_writes import InternalWrites
from kvorum.node.integrity.divergence import OwnHistory, describe_lost
from kvorum.raft.membership import added_at_index
from kvorum.raft.types import Index, NodeId, Role

type Records = tuple[MemberProgress, ...]


class _Process(Struct, frozen=True):
    """The process whose messages this node accepts from a member.

    ``inherited`` is the term and match index that this leader held for the member when the process
    connected. Another process acknowledged those, so they must not be recorded for this one.
    """

    uid: str
    incarnation: int
    inherited: tuple[int, int]


class ProgressTracker:
    """One node's knowledge of how far the members have come. Call ``tick`` periodically."""

    def __init__(self, context: NodeContext, driver: Driver) -> None:
        self._options = context.options
        self._state = context.raft
        self._machine = context.machine
        self._peers = context.peers
        self._clock = context.clock
        self._leadership = context.leadership
        self._restrictions = context.restrictions
        self._write = InternalWrites("progress", context.options, driver.proposals).write
        self._is_sole_voter = context.is_sole_voter
        self._discard_messages = driver.discard_messages
        self.incarnation = context.options.incarnation
        self.started_at = self._position()
        self._processes: dict[NodeId, _Process] = {}
        self._acknowledged: dict[NodeId, MemberProgress] = {}  # possibly beyond the commit index
        self._observed: dict[NodeId, Records] = {}  # while this node was the leader
        self._sampled: tuple[int, ...] = ()  # the inputs of the last observation
        self._is_entry_wanted = False
        self._written_s = -inf

    def tick(self) -> None:
        self._observe()
        if self._may_write():
            self._write_if_due()

    # --- Evidence ----------------------------------------------------------------------

    def own_history(self, peer: NodeId) -> OwnHistory:
        """Return what this node's history is compared with, in a handshake with ``peer``."""
        options, registered = self._options, self._machine.members.get(peer)
        return OwnHistory(
            member=options.member,
            process=MemberProgress(options.uid, options.incarnation, self._position()),
            started_at=self.started_at,
            cluster_uid=self._machine.cluster_uid,
            is_sole_voter=self._is_sole_voter(),
            log=self._state.log,
            records=self.evidence(peer),
            peer_uid="" if registered is None else registered.uid,
        )

    def lost_committed_progress(self) -> str:
        """Describe an applied record about this member that this node lacks, or return ""."""
        options = self._options
        current = MemberProgress(options.uid, options.incarnation, self._position())
        records = self._machine.progress_of(options.member)
        lost = find_lost_progress(records, current, self.started_at)
        return "" if lost is None else describe_lost(lost, options.member, current, self.started_at)

    def committed(self) -> Position:
        """Return the newest position that the records about this node show to be committed."""
        own = [
            record for record in self.evidence(self._state.node) if record.uid == self._options.uid
        ]
        return own[0].position if own else Position(0, 0)

    def known_progress(self, member: NodeId) -> Records:
        """Return the records about a member that this node has applied or observed."""
        self._observe()
        return merge_progress((*self._machine.progress_of(member), *self._observed.get(member, ())))

    def evidence(self, member: NodeId) -> Records:
        """Return all that this node knows of a member's progress, for a handshake with it.

        This includes entries that are not applied yet, as after a restart of the whole cluster. A
        record is true whether or not its entry is committed.
        """
        return merge_progress((*self.known_progress(member), *self._newest_unapplied(member)))

    def _newest_unapplied(self, member: NodeId) -> Records:
        for command in self.unapplied_about(member):
            if isinstance(command, RecordProgress) and member in command.progress:
                return command.progress[member]
        return ()

    def unapplied_about(self, member: NodeId) -> Iterator[Command]:
        """Yield the commands of the unapplied entries that mention a member, newest entry first."""
        log = self._state.log
        for entry in reversed(log.page(Index(self._machine.applied_index + 1), log.last_index)):
            yield from commands_about(member, entry)

    def _position(self) -> Position:
        return Position(self._state.term, self._state.log.last_index)

    # --- Observing ---------------------------------------------------------------------

    def on_connected(self, member: NodeId, uid: str, incarnation: int) -> None:
        """Attribute a member's messages to this process from now on."""
        known = self._processes.get(member)
        if known is not None and (known.uid, known.incarnation) == (uid, incarnation):
            return
        self._observe()
        self._discard_messages(member)
        state, progress = self._state, self._state.progress.get(member)
        inherited = (state.term, 0 if progress is None else progress.match)
        self._processes[member] = _Process(uid, incarnation, inherited)
        if state.role is Role.LEADER:
            self.request_entry()

    def request_entry(self) -> None:
        """Append an entry soon, even if there is nothing to record.

        Whichever process of a member acknowledges it is then ahead of every copy of its data.
        """
        self._is_entry_wanted = True

    def _observe(self) -> None:
        """On the leader, note how much of the committed log each process has acknowledged."""
        state, options = self._state, self._options
        if state.role is not Role.LEADER or not state.progress:
            return
        term, commit = state.term, state.log.commit
        sampled = (
            term,
            commit,
            state.log.stable,
            *[peer.match for peer in state.progress.values()],
        )
        if sampled == self._sampled:
            return
        self._sampled = sampled
        own = Position(term, min(commit, state.log.stable))
        self._note(state.node, MemberProgress(options.uid, options.incarnation, own))
        for member in state.progress:
            acknowledged = self._last_acknowledgement(member)
            if acknowledged is not None and acknowledged.position.term == term:
                position = Position(term, min(commit, acknowledged.position.last_index))
                self._note(member, replace(acknowledged, position=position))

    def _last_acknowledgement(self, member: NodeId) -> MemberProgress | None:
        """Return a member's last acknowledgement, with the process that sent it.

        It is kept after that process has exited, because its entries may be committed only later.
        """
        term, match = self._state.term, self._state.progress[member].match
        process = self._processes.get(member)
        if process is not None and match and (term, match) > process.inherited:
            position = Position(term, match)
            self._acknowledged[member] = MemberProgress(process.uid, process.incarnation, position)
        return self._acknowledged.get(member)

    def _note(self, member: NodeId, record: MemberProgress) -> None:
        self._observed[member] = merge_progress((*self._observed.get(member, ()), record))

    def forget_removed(self, members: Iterable[NodeId]) -> None:
        """Forget what is no longer needed, now that ``members`` is the latest membership.

        A process is reported only once, when it connects, so it is kept until its member's removal
        is committed. This node's membership may be empty, or older than that member.
        """
        kept, commit = set(members), self._state.log.commit
        committed = self._state.committed_membership.members
        self._processes = {
            member: process
            for member, process in self._processes.items()
            if member in kept or member in committed or added_at_index(member) >= commit
        }
        self._acknowledged = {
            member: record for member, record in self._acknowledged.items() if member in kept
        }
        self._observed = {
            member: records for member, records in self._observed.items() if member in kept
        }

    # --- Recording ---------------------------------------------------------------------

    def _may_write(self) -> bool:
        since_s = self._clock.monotonic_s() - self._written_s
        return (
            bool(self._observed or self._is_entry_wanted)
            and self._options.progress_interval_s > 0
            and since_s >= self._options.election_timeout_s_min
            and self._machine.level >= PROGRESS_LEVEL
            and self._leadership.leader is not None
            and self._restrictions.reason is None
        )

    def _write_if_due(self) -> None:
        """Propose the observations once an interval, and at once for a member that is gone."""
        now_s = self._clock.monotonic_s()
        is_interval_over = now_s - self._written_s >= self._options.progress_interval_s
        is_due = self._is_entry_wanted
        for member in self._observed:
            is_gone = member != self._state.node and not self._peers.level_max_of(member)
            # One entry behind is up to date, or recording would itself be progress to record.
            if is_gone or is_interval_over:
                is_due = is_due or self._is_outdated(member, ignored_entries=0 if is_gone else 1)
        if not is_due:
            return
        self._written_s, self._is_entry_wanted = now_s, False
        news: dict[str, Records] = {
            member: self.known_progress(member)
            for member in tuple(self._observed)
            if self._is_outdated(member, ignored_entries=0)
        }
        self._write(RecordProgress, news)

    def _is_outdated(self, member: NodeId, *, ignored_entries: int) -> bool:
        """Return whether the observations about a member would change its applied records."""
        known, recorded = self._machine.members.get(member), self._machine.progress_of(member)
        observed = [
            MemberProgress(uid, incarnation, Position(at.term, at.last_index - ignored_entries))
            for uid, incarnation, at in map(astuple, self._observed[member])
            if known is not None and uid == known.uid
        ]
        return merge_progress((*recorded, *observed)) != recorded
