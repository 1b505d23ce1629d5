"""A member of one group: kvorum's consensus core with a small state machine.

A write to storage becomes durable after one turn. A snapshot is sent as a single message.
"""

import zlib
from collections import deque
from collections.abc import Callable
from typing import Final

from msgspec import Struct

from kvorum.raft.core import Core
from kvorum.raft.membership import EMPTY_MEMBERSHIP, Membership, address_of
from kvorum.raft.messages import (
    ChunkWanted,
    EventKind,
    InstallSnapshot,
    Message,
    Receipt,
    Save,
    Snapshot,
)
from kvorum.raft.progress import ProgressState
from kvorum.raft.types import (
    CoreOptions,
    Entry,
    EntryId,
    EntryKind,
    HardState,
    Index,
    NodeId,
    RandomTicks,
    Role,
    Term,
    Ticket,
)
from kvorum.testing.groups.machines import Applied, Born, Machine, load
from kvorum.testing.groups.ranges import Group, Outcome
from kvorum.testing.groups.witness import Witness

HEARTBEAT_MS: Final = 100
ELECTION_TICKS: Final = (5, 10)
"""The minimum and maximum election timeout in heartbeats (0.5 to 1 s)."""

FIRST = EntryId(Term(1), Index(1))
"""The entry that represents a group's initial state. The log starts after it."""

LOG_ENTRIES_MAX = 64
"""A snapshot is taken when the log has more applied entries than this."""
LOG_ENTRIES_KEPT = 16

Answer = Callable[[Outcome | None], None]
"""A callback that receives a proposal's outcome once. None means unknown: retry."""


class Founding(Struct, frozen=True):
    """A group's initial members and state, which are the same on each of those members."""

    nodes: tuple[str, ...]
    machine: Callable[[], Machine]


class Replica:
    def __init__(
        self,
        group: Group,
        node: NodeId,
        founding: Founding | None,
        witness: Witness,
        random_ticks: RandomTicks,
    ) -> None:
        """Create one node's replica of a Raft group.

        Without the initial state in ``founding``, it waits for a snapshot from the leader.
        """
        self.group = group
        self.machine = founding.machine() if founding else None
        self.is_resting = False
        self.idle_ticks = 0
        self.births: list[tuple[Born, Membership]] = []
        self.recent: deque[bytes] = deque(maxlen=64)  # Used to choose a split key.
        self.applied_count = 0
        self._witness = witness
        self._saving: Save | None = None
        self._files: dict[Snapshot, bytes] = {}
        self._asked: dict[Ticket, Answer] = {}
        self._pending: dict[Index, tuple[Term, Answer]] = {}
        self._tickets = 0
        low, high = ELECTION_TICKS
        options = CoreOptions(
            node=node, heartbeat_ticks=1, election_ticks_min=low, election_ticks_max=high
        )
        if founding is None:
            self.core = Core(options, EMPTY_MEMBERSHIP, random_ticks, HardState())
        else:
            members = Membership(tuple(map(NodeId, founding.nodes)))
            self.core = Core(options, members, random_ticks, HardState(FIRST.term), base=FIRST)
            self._take_snapshot()

    @property
    def node(self) -> NodeId:
        return self.core.state.node

    @property
    def leads(self) -> bool:
        return self.core.state.role is Role.LEADER

    @property
    def is_followed(self) -> bool:
        """Whether every follower of this leader responds and can catch up from the log."""
        return all(
            peer.state is ProgressState.REPLICATE and peer.silent_ticks < ELECTION_TICKS[0]
            for peer in self.core.state.progress.values()
        )

    @property
    def leader_address(self) -> str | None:
        leader = self.core.state.leader
        return None if leader is None else address_of(leader)

    @property
    def is_pristine(self) -> bool:
        """Whether the replica has no state, no term and no pending write."""
        state = self.core.state
        return self.machine is None and not state.term and self._saving is None

    @property
    def has_work(self) -> bool:
        return self._saving is not None or self.core.has_more()

    # --- Inputs ---

    def tick(self) -> None:
        self.idle_ticks += 1
        self.core.tick()
        if self.leads and self.core.lacks_snapshot:
            self._take_snapshot()

    def wake(self) -> None:
        self.is_resting = False
        self.idle_ticks = 0

    def propose(self, data: bytes, answer: Answer, kind: EntryKind = EntryKind.COMMANDS) -> None:
        """Propose an entry. If this replica is not the leader, call ``answer(None)`` at once."""
        if not self.leads:
            answer(None)
            return
        self.wake()
        self._tickets += 1
        self._asked[Ticket(self._tickets)] = answer
        self.core.propose(Ticket(self._tickets), data, kind)

    # --- Outputs ---

    def work(self) -> list[Message]:
        """Complete the last storage write, apply committed entries and return messages to send."""
        core = self.core
        if self._saving is not None:
            core.advance(self._saving)
        ready = core.ready()
        self._saving = ready.save
        for event in ready.events:
            if event.kind is EventKind.LEADER:
                self._witness.elected(self.group, event.term, self.node)
        for receipt in ready.receipts:
            self._on_receipt(receipt)
        for entry in ready.committed:
            self._apply(entry)
        for chunk in ready.chunks:
            self._install(chunk)
        if core.state.log.applied - core.state.log.base.index > LOG_ENTRIES_MAX:
            self._take_snapshot()
        return [*ready.messages, *map(self._chunk, ready.chunks_wanted)]

    def _on_receipt(self, receipt: Receipt) -> None:
        callback = self._asked.pop(receipt.ticket)
        if receipt.entry is None:
            callback(None)
        else:
            self._pending[receipt.entry.index] = receipt.entry.term, callback

    def _apply(self, entry: Entry) -> None:
        assert self.machine is not None, "a replica has a state before it applies entries"
        membership = self.core.membership_at(entry.index)
        may_split = not membership.is_joint and not membership.learners
        self._witness.applied(self.group, entry, may_split=may_split)
        applied = Applied(Outcome.DONE)
        if entry.kind is EntryKind.COMMANDS:
            applied = self.machine.apply(entry.data, may_split=may_split)
            self.applied_count += 1
            self.recent.append(entry.data)
        if applied.born is not None:
            self.births.append((applied.born, membership))
        term, callback = self._pending.pop(entry.index, (None, None))
        if callback is not None:
            callback(applied.outcome if term == entry.term else None)

    # --- Snapshots ---

    def _take_snapshot(self) -> None:
        core, machine = self.core, self.machine
        if machine is None:
            return
        log = core.state.log
        term = log.term_at(log.applied)
        assert term is not None, "the term of the last applied entry is known"
        data = machine.dump()
        last = EntryId(term, log.applied)
        snapshot = Snapshot(last, core.membership_at(last.index), len(data), zlib.crc32(data))
        self._keep(snapshot, data)
        core.offer(snapshot, Index(last.index + 1 - LOG_ENTRIES_KEPT))

    def _keep(self, snapshot: Snapshot, data: bytes) -> None:
        """Store a new snapshot, and drop older ones that are not being sent."""
        sending = self.core.sending
        self._files = {sent: kept for sent, kept in self._files.items() if sent in sending}
        self._files[snapshot] = data

    def _chunk(self, wanted: ChunkWanted) -> Message:
        return InstallSnapshot(
            to=wanted.to,
            sender=self.node,
            term=wanted.term,
            snapshot=wanted.snapshot,
            offset=0,
            data=self._files[wanted.snapshot],
        )

    def _install(self, chunk: InstallSnapshot) -> None:
        if self.core.install(chunk.snapshot):
            self.machine = load(self.group, chunk.data)
            self._keep(chunk.snapshot, chunk.data)
            pending, self._pending = self._pending, {}
            for _, callback in pending.values():
                callback(None)
