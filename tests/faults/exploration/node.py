"""One node of the explored cluster: a real core and its disk.

Ticks are coarse, so that few states differ only in time. A single tick makes a follower campaign,
and makes a leader send heartbeats and check its quorum.
"""

from collections.abc import Sequence

from kvorum.raft.core import Core
from kvorum.raft.membership import Change, Membership, encode_change
from kvorum.raft.messages import (
    AppendEntries,
    AppendResponse,
    Message,
    Ready,
    RequestVote,
    Save,
    VoteResponse,
)
from kvorum.raft.types import (
    ORIGIN,
    CoreOptions,
    Entry,
    EntryId,
    EntryKind,
    HardState,
    Index,
    NodeId,
    Ticket,
)
from tests.simulator.checks import require


def at_most(_low: int, high: int) -> int:
    """Pick the longest timeout, which makes timeouts explicit actions of the search."""
    return high


def options(node: NodeId) -> CoreOptions:
    return CoreOptions(
        node=node,
        heartbeat_ticks=1,
        election_ticks_min=1,
        election_ticks_max=1,
        append_bytes_max=1,  # One entry per message allows more interleavings.
        inflight_appends_max=2,
    )


class Disk:
    """A node's durable state and the single save in progress."""

    def __init__(self) -> None:
        self.hard_state = HardState()
        self.entries: list[Entry] = []
        self.writing: Save | None = None

    @property
    def last(self) -> EntryId:
        return self.entries[-1].id if self.entries else ORIGIN

    def finish(self) -> Save:
        save, self.writing = self.writing, None
        assert save is not None, "nothing is being written"
        if save.entries:
            del self.entries[save.entries[0].index - 1 :]
            self.entries += save.entries
        self.hard_state = save.hard_state
        return save


class ExploredNode:
    def __init__(self, node: NodeId, membership: Membership) -> None:
        self.node = node
        self.base = membership
        self.disk = Disk()
        self.core = self._started()
        self.applied = Index(0)

    def _started(self) -> Core:
        core = Core(options(self.node), self.base, at_most, self.disk.hard_state, self.disk.entries)
        core.state.wants_reports = True
        return core

    def log(self) -> tuple[Entry, ...]:
        log = self.core.state.log
        return tuple(log.page(Index(1), log.last_index))

    # --- inputs ----------------------------------------------------------------------

    def deliver(self, message: Message) -> list[Ready]:
        self.core.step(message)
        return self._pump()

    def tick(self) -> list[Ready]:
        self.core.tick()
        return self._pump()

    def propose(self, number: int) -> list[Ready]:
        """Propose an entry whose content is its unique number."""
        self.core.propose(Ticket(number), b"%d" % number)
        return self._pump()

    def read(self, number: int) -> list[Ready]:
        self.core.read_index(Ticket(number))
        return self._pump()

    def change(self, change: Change) -> list[Ready]:
        self.core.propose(Ticket(0), encode_change(change), EntryKind.MEMBERSHIP)
        return self._pump()

    def hand_over(self, target: NodeId) -> list[Ready]:
        self.core.transfer(target)
        return self._pump()

    def sync(self) -> list[Ready]:
        """Complete the save in progress and notify the core."""
        self.core.advance(self.disk.finish())
        return self._pump()

    def restart(self, *, stored: bool) -> list[Ready]:
        """Crash and restart from disk. ``stored`` says whether the save in progress survives.

        Downtime is not modelled, because it is equivalent to a slow network.
        """
        if stored:
            self.disk.finish()
        self.disk.writing = None
        self.core, self.applied = self._started(), Index(0)
        return self._pump()

    # --- driver ----------------------------------------------------------------------

    def _pump(self) -> list[Ready]:
        done: list[Ready] = []
        while not done or self.core.has_more():
            ready = self.core.ready()
            for message in ready.messages:
                self._check_promise(message)
            self._apply(ready.committed)
            if ready.save is not None:
                assert self.disk.writing is None, "one save at a time"
                self.disk.writing = ready.save
            done.append(ready)
        return done

    def _apply(self, committed: Sequence[Entry]) -> None:
        for entry in committed:
            require(entry.index == self.applied + 1, "applied in order", self.applied, entry)
            self.applied = entry.index

    def _check_promise(self, message: Message) -> None:
        """Check that a crash now could not make the message untrue (§3.8)."""
        if not isinstance(message, RequestVote | VoteResponse | AppendEntries | AppendResponse):
            return
        if isinstance(message, RequestVote | VoteResponse) and message.pre:
            return
        durable = self.disk.hard_state
        require(durable.term >= message.term, "durable before said: term", message, durable)
        if durable.term > message.term:
            return
        kept = True
        match message:
            case RequestVote():
                kept = durable.vote == message.sender
            case VoteResponse():
                kept = not message.granted or durable.vote == message.to
            case AppendEntries():
                kept = len(self.disk.entries) >= message.durable
            case AppendResponse():
                kept = not message.success or len(self.disk.entries) >= message.match
        require(kept, "durable before said", message, durable)


def elect_first(nodes: Sequence[ExploredNode]) -> tuple[Entry, ...]:
    """Elect the first node in term 1 on a perfect network, and return the committed log."""
    under_way: list[Message] = []
    by_id = {node.node: node for node in nodes}
    for _ in range(2):  # An election, then a heartbeat with the commit index.
        readies = nodes[0].tick()
        while readies or under_way:
            under_way += [message for ready in readies for message in ready.messages]
            writing = next((node for node in nodes if node.disk.writing), None)
            if writing is not None:
                readies = writing.sync()
            elif under_way:
                message = under_way.pop(0)
                readies = by_id[message.to].deliver(message)
            else:
                readies = []
    assert all(node.applied == 1 for node in nodes), "everyone has applied the no-op"
    return nodes[0].log()
