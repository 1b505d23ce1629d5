"""Invariants that the simulator checks after every step.

They are the five properties in Figure 3 of the Raft paper, the durability requirements (thesis
§3.8), state machine determinism, and that a leader records the progress of every member. Each check
covers only what changed since the previous one, which keeps it cheap.
"""

from asyncio import Future
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Protocol

from msgspec import Struct

from kvorum.mvcc.state_machine import StateMachine
from kvorum.raft.core import Core
from kvorum.raft.membership import Membership
from kvorum.raft.messages import AppendEntries, AppendResponse, Message, RequestVote, VoteResponse
from kvorum.raft.types import ORIGIN, Entry, EntryId, HardState, Index, NodeId, Role, Term


class InvariantBroken(AssertionError):
    """A simulation violated an invariant."""


def require(holds: bool, rule: str, *facts: object) -> None:
    if not holds:
        raise InvariantBroken(f"{rule}: {', '.join(map(str, facts))}")


type _Batch = tuple[Future[None], HardState | None, Sequence[Entry], EntryId | None]


class Durable:
    """The Raft state that storage has reported to a node as durable.

    ``terms`` holds the term of each entry after ``base``.
    """

    def __init__(
        self, hard_state: HardState, base: EntryId = ORIGIN, terms: Sequence[Term] = ()
    ) -> None:
        self.hard_state = hard_state
        self.base = base
        self.terms = list(terms)
        self._writing: _Batch | None = None

    def __str__(self) -> str:
        return f"{self.hard_state}, entries {self.base.index + 1}..{self.last_index}"

    @property
    def last_index(self) -> int:
        return self.base.index + len(self.terms)

    def holds(self, index: Index, term: Term) -> bool:
        """Return whether the log contains this entry, or a snapshot covers its index."""
        at = index - self.base.index - 1
        return at < 0 or (at < len(self.terms) and self.terms[at] == term)

    def writing(
        self,
        written: Future[None],
        hard_state: HardState | None,
        entries: Sequence[Entry],
        base: EntryId | None,
    ) -> None:
        """Record a log write in flight. There is at most one at a time."""
        self.settle()
        self._writing = (written, hard_state, entries, base)

    def settle(self) -> None:
        """Record the write in flight as durable if it has completed successfully."""
        if self._writing is None or not self._writing[0].done():
            return
        (written, hard_state, entries, base), self._writing = self._writing, None
        if not written.cancelled() and written.exception() is None:
            self._store(hard_state, entries, base)

    def _store(
        self, hard_state: HardState | None, entries: Sequence[Entry], base: EntryId | None
    ) -> None:
        if base is not None:
            self.base, self.terms = base, []
        if entries:
            at = entries[0].index - self.base.index - 1
            require(0 <= at <= len(self.terms), "a log has no gaps", entries[0].id, self.base)
            del self.terms[at:]
            self.terms.extend(entry.term for entry in entries)
        if hard_state is not None:
            self.hard_state = hard_state

    def require_in(self, found: Durable, node: NodeId) -> None:
        """Require that the recovered state ``found`` contains everything that was durable."""
        self.settle()
        mine, theirs = self.hard_state, found.hard_state
        require(theirs.term >= mine.term, "a term survives a crash", node, mine, theirs)
        if theirs.term == mine.term and mine.vote is not None:
            require(theirs.vote == mine.vote, "a vote survives a crash", node, mine, theirs)
        require(
            found.last_index >= self.last_index or self._replaced_in(found),
            "what was acknowledged survives a crash",
            node,
            f"{self.last_index} was durable, {found.last_index} was found",
        )
        for offset, term in enumerate(self.terms):
            index = Index(self.base.index + 1 + offset)
            holds = found.holds(index, term) or self._replaced_in(found)
            require(holds, "what was acknowledged survives a crash", node, index, term)

    def _replaced_in(self, found: Durable) -> bool:
        """Return whether the recovered state ``found`` has a newer term than this durable state.

        If so, a write in flight at the crash may legitimately have overwritten entries.
        """
        return found.hard_state.term > self.hard_state.term or (
            bool(found.terms) and found.terms[-1] > (self.terms[-1] if self.terms else 0)
        )


class Watched(Protocol):
    """One run of a node's process, as the checks see it. ``durable`` survives restarts."""

    @property
    def id(self) -> NodeId: ...
    @property
    def core(self) -> Core: ...
    @property
    def machine(self) -> StateMachine: ...
    @property
    def durable(self) -> Durable: ...


class Decision(Struct, frozen=True):
    """A committed entry, and the term in which it was first committed."""

    entry: Entry
    by_term: Term


class _Seen(Struct, frozen=True):
    """A node's state at the previous check. The defaults apply before the first check."""

    role: Role = Role.FOLLOWER
    term: Term = Term(0)
    commit: Index = Index(0)
    last: EntryId = ORIGIN
    applied: int = 0
    revision: int = 0
    membership: Membership | None = None

    @property
    def leads(self) -> Term | None:
        return self.term if self.role is Role.LEADER else None


class _Acknowledged(Struct, frozen=True):
    """The committed entries that each member had acknowledged when a leader's log ended here."""

    last: EntryId
    indexes: dict[NodeId, Index]


class Invariants:
    """An observer that checks the Raft invariants across all nodes of a simulation."""

    def __init__(self, now_s: Callable[[], float] = lambda: 0.0) -> None:
        """Create a Raft invariant checker. The clock ``now_s`` timestamps each new log entry."""
        self.decided: dict[Index, Decision] = {}
        self.born_s: dict[tuple[Index, Term], float] = {}
        self.leaders: dict[Term, NodeId] = {}
        self.steps = 0
        self.early_commits = 0  # entries that a follower committed first
        self._entries: dict[tuple[Index, Term], tuple[Term | None, Entry]] = {}
        self._hashes: dict[int, tuple[int, NodeId]] = {}
        self._votes: dict[tuple[NodeId, Term], NodeId] = {}
        self._seen: dict[NodeId, _Seen] = {}
        self._acknowledged: dict[NodeId, _Acknowledged] = {}  # by leader
        self._disks: dict[NodeId, Durable] = {}
        self._lost_disks: list[tuple[NodeId, Durable]] = []
        self._damaged: dict[NodeId, int] = {}
        self._failure: InvariantBroken | None = None
        self._now_s = now_s

    def started(self, node: Watched) -> None:
        """Start checking a new or restarted node, forgetting its earlier volatile state."""
        self._seen[node.id] = _Seen()
        self._disks[node.id] = node.durable
        self._damaged.pop(node.id, None)

    def entry_damaged(self, node: NodeId, index: int) -> None:
        """Record that a fault changed an entry in a node's memory. No other node may have it."""
        self._damaged[node] = index

    def disk_lost(self, node: NodeId) -> None:
        """Record that a node lost its disk.

        Its entries still count towards quorums, because its acknowledgements may be in flight.
        """
        disk = self._disks.pop(node, None)
        if disk is not None:
            self._lost_disks.append((node, disk))

    # --- Checks after each step ---

    def look(self, node: Watched) -> None:
        """Check the Raft invariants on a node's current state. Raises :class:`InvariantBroken`."""
        if self._failure is not None:
            raise self._failure
        state, machine = node.core.state, node.machine
        seen = self._seen[node.id]
        now = _Seen(
            state.role,
            state.term,
            state.log.commit,
            state.log.last,
            machine.applied_index,
            machine.revision,
            state.membership,
        )
        if now == seen:
            return
        self.steps += 1
        self._cursors(node, seen)
        if seen.last != now.last:
            self._log_matching(node)
        if now.leads not in (None, seen.leads):
            self._elected(node)
        if now.commit > seen.commit:
            self._committed(node, seen)
        if now.applied != seen.applied and not machine.is_applying:  # It has no hash then.
            self._same_state(node)
            if now.leads is not None:
                self._progress_recorded(node)
        self._seen[node.id] = now

    def _cursors(self, node: Watched, seen: _Seen) -> None:
        state, machine = node.core.state, node.machine
        log = state.log
        require(log.applied <= log.commit <= log.last_index, "applied ≤ commit ≤ last", node.id)
        require(log.stable <= log.last_index, "stable ≤ last", node.id)
        require(state.term >= seen.term, "terms never go back", node.id, seen.term, state.term)
        require(log.commit >= seen.commit, "commit never goes back", node.id, seen.commit)
        require(machine.applied_index >= seen.applied, "nothing is applied twice", node.id)
        require(machine.revision >= seen.revision, "revisions never go back", node.id)
        require(machine.applied_index <= log.commit, "only committed entries are applied", node.id)

    def _log_matching(self, node: Watched) -> None:
        """Check that an index and term identify one entry and all before it (Figure 3)."""
        log = node.core.state.log
        index = log.last_index
        while index > 0:
            page = log.page(index, 1)
            if not page or page[0].index != index:
                return  # Covered by a snapshot.
            entry, before = page[0], log.term_at(Index(index - 1))
            known = self._entries.get((index, entry.term))
            if known is None:
                self._entries[index, entry.term] = (before, entry)
                self.born_s[index, entry.term] = self._now_s()
            else:
                if self._damaged.get(node.id) != index:
                    require(known[1] == entry, "log matching", node.id, entry, known[1])
                if before is None:
                    return
                if known[0] is not None:
                    require(known[0] == before, "log matching", node.id, entry.id, before, known[0])
                    return  # The earlier entries have already been checked.
            index = Index(index - 1)

    def _elected(self, node: Watched) -> None:
        """Check election safety (§3.4) and leader completeness (§3.6.3) for a new leader."""
        state = node.core.state
        leader = self.leaders.setdefault(state.term, node.id)
        require(leader == node.id, "election safety", state.term, leader, node.id)
        log = state.log
        for index in reversed(self.decided):
            decision = self.decided[index]
            term = log.term_at(index)
            if term is None and index <= log.last_index:
                return  # Covered by a snapshot, which contains only applied entries.
            if decision.by_term < state.term:
                holds = term == decision.entry.term
                require(holds, "leader completeness", node.id, state.term, decision.entry)

    def _committed(self, node: Watched, seen: _Seen) -> None:
        """Check that newly committed entries match what other nodes committed at those indexes."""
        state = node.core.state
        log = state.log
        first = Index(max(seen.commit, log.base.index) + 1)
        for entry in log.page(first, log.commit - first + 1):
            known = self.decided.get(entry.index)
            if known is not None:
                require(known.entry == entry, "state-machine safety", node.id, entry, known.entry)
                continue
            self.decided[entry.index] = Decision(entry, state.term)
            if state.leader is not None:  # Otherwise it is replaying its own disk.
                self.early_commits += state.role is Role.FOLLOWER
                self._on_a_majority(node, seen, entry)
        if state.role is Role.LEADER and seen.leads == state.term:
            term = log.term_at(log.commit)
            require(term in (state.term, None), "counts only its own term (§3.6.2)", node.id, term)

    def _on_a_majority(self, node: Watched, seen: _Seen, entry: Entry) -> None:
        """Check that an entry is durable on a majority of the current or previous membership."""
        memberships = [m for m in (node.core.membership, seen.membership) if m is not None]
        disks = [*self._disks.items(), *self._lost_disks]
        for _, disk in disks:
            disk.settle()
        holders = {member for member, disk in disks if disk.holds(entry.index, entry.term)}
        enough = any(
            all(_is_majority(holders, voters) for voters in membership.majorities)
            for membership in memberships
        )
        require(enough, "committed on a majority of disks", node.id, entry.id, holders)

    def _same_state(self, node: Watched) -> None:
        """Check that nodes with the same applied index have the same state hash."""
        machine = node.machine
        known = self._hashes.setdefault(machine.applied_index, (machine.state_hash, node.id))
        require(
            known[0] == machine.state_hash,
            "the same state at the same index",
            f"at {machine.applied_index} {node.id} differs from {known[1]}",
        )

    def _progress_recorded(self, node: Watched) -> None:
        """Check that a leader's records of all members advance, as its record of itself does.

        A record of itself beyond the former end of its log was made later, so it must come with
        all that the members had acknowledged by then. No timeout is involved.
        """
        state, machine = node.core.state, node.machine
        before = self._acknowledged.get(node.id)
        if before is not None and before.last.term == state.term:
            if recorded_index(machine, node.id) <= before.last.index:
                return
            for member, index in before.indexes.items():
                recorded = recorded_index(machine, member)
                holds = recorded >= index or member not in state.progress
                require(holds, "every member's record advances", node.id, member, recorded, index)
        indexes = {
            member: min(progress.match, state.log.commit)
            for member, progress in state.progress.items()
            if member in machine.members
        }
        self._acknowledged[node.id] = _Acknowledged(state.log.last, indexes)

    # --- Checks of outgoing messages ---

    def heard(self, messages: Sequence[Message]) -> None:
        """Check that outgoing Raft messages rely only on durable state.

        A violation is raised by the next :meth:`look`.
        """
        for message in messages:
            try:
                self._durable_before_sent(message)
            except InvariantBroken as failure:
                self._failure = self._failure or failure

    def _durable_before_sent(self, message: Message) -> None:
        """Check that the state behind a message is durable before it is sent (§3.8).

        A message from an earlier term may refer to entries that were since overwritten. That is
        safe: the sender's later term is durable, and its quorums do not depend on the message.
        """
        if not isinstance(message, RequestVote | VoteResponse | AppendEntries | AppendResponse):
            return
        if isinstance(message, RequestVote | VoteResponse) and message.pre:
            return
        disk = self._disks[message.sender]
        disk.settle()
        hard_state = disk.hard_state
        require(hard_state.term >= message.term, "a term is durable before it is sent", message)
        if isinstance(message, RequestVote):
            self._vote(message.sender, message.term, message.sender, hard_state)
        elif isinstance(message, VoteResponse) and message.granted:
            self._vote(message.sender, message.term, message.to, hard_state)
        elif isinstance(message, AppendResponse) and message.success:
            is_held = hard_state.term > message.term or disk.last_index >= message.match
            require(is_held, "entries are durable before they are acknowledged", message)
        elif isinstance(message, AppendEntries):
            is_held = hard_state.term > message.term or disk.last_index >= message.durable
            require(is_held, "entries are durable before they are reported", message)

    def _vote(self, voter: NodeId, term: Term, candidate: NodeId, hard_state: HardState) -> None:
        """Check that a vote is durable and is the voter's only one in this term (§3.4)."""
        if hard_state.term == term:
            is_durable = hard_state.vote == candidate
            require(is_durable, "a vote is durable before it is given", voter, term, candidate)
        given = self._votes.setdefault((voter, term), candidate)
        require(given == candidate, "one vote in each term", voter, term, given, candidate)


def recorded_index(machine: StateMachine, member: NodeId) -> int:
    """Return the highest log index that the applied records attribute to a member, or 0."""
    return max((record.position.last_index for record in machine.progress_of(member)), default=0)


def _is_majority(some: Collection[NodeId], voters: Sequence[NodeId]) -> bool:
    return 2 * sum(voter in some for voter in voters) > len(voters)


def log_of(decided: Mapping[Index, Decision]) -> list[Entry]:
    """Return the committed entries in log order."""
    return [decided[index].entry for index in sorted(decided)]
