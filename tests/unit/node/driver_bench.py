"""A member with a real core and state machine, whose disk, peers and clock the test controls."""

import asyncio
from asyncio import Future, Task
from collections.abc import Sequence
from typing import Self

from prometheus_client import CollectorRegistry

from kvorum.mvcc.types import Outcome
from kvorum.node.consensus.tracing import NodeTracing
from kvorum.node.member import Member, Ports
from kvorum.node.options import NodeOptions
from kvorum.node.ports import Origin
from kvorum.raft.membership import Membership
from kvorum.raft.messages import (
    AppendEntries,
    AppendResponse,
    Message,
    ReadIndex,
    ReadIndexResponse,
    VoteResponse,
)
from kvorum.raft.types import ORIGIN, Entry, EntryId, HardState, Index, NodeId, Term
from kvorum.telemetry.metrics.all_metrics import MemberMetrics
from tests.support.node.fakes import (
    OPTIONS,
    OTHER,
    SELF,
    THIRD,
    FakeClock,
    ManualLog,
    RecordingPeers,
    introduced,
    settle,
)
from tests.support.node.memory_snapshots import MemorySnapshots

BLANK = HardState()
VOTERS = Membership((SELF, OTHER, THIRD))


class DriverBench:
    """A context manager that runs a member's driver for the duration of the block."""

    def __init__(
        self,
        hard_state: HardState = BLANK,
        entries: Sequence[Entry] = (),
        node_options: NodeOptions = OPTIONS,
        membership: Membership = VOTERS,
        tracing: NodeTracing | None = None,
    ) -> None:
        self.clock = FakeClock()
        self.log, self.peers, self.snapshots = ManualLog(), RecordingPeers(), MemorySnapshots()
        self.options = node_options
        self.registry = CollectorRegistry()
        self.metrics = MemberMetrics(self.registry)
        self.member = Member(
            node_options,
            Origin(membership, introduced(), hard_state, entries),
            Ports(
                log=self.log,
                snapshots=self.snapshots,
                peers=self.peers,
                clock=self.clock,
                random_ticks=lambda _low, high: high,
                name_of=str,
                tracing=tracing,
            ),
            self.metrics,
        )
        member = self.member
        self.core, self.machine, self.scheduler = (
            member.context.core,
            member.machine,
            member.driver._scheduler,
        )
        self.log_time = member.driver.log_time
        self.leadership, self.proposals, self.reads = (
            member.leadership,
            member.driver.proposals,
            member.driver.reads,
        )
        self.driver, self.service = member.driver, member.service
        self.task: Task[None]

    async def __aenter__(self) -> Self:
        self.task = asyncio.create_task(self.driver.run())
        await settle()
        return self

    async def __aexit__(self, *_: object) -> None:
        """Cancel the driver and ignore its result. Tests that care about it check it themselves."""
        self.task.cancel()
        await asyncio.wait([self.task])

    # --- inputs ------------------------------------------------------------------------

    async def turn(self) -> None:
        self.scheduler.wake()
        await settle()

    async def tick(self, ticks: int = 1) -> None:
        """Advance time one tick at a time, so that no tick is skipped."""
        for _ in range(ticks):
            self.clock.advance(self.options.tick_s * 1.000001)
            await self.turn()

    async def deliver(self, *messages: Message) -> None:
        self.driver.deliver(messages)
        await settle()

    async def put(self, request_id: str, value: bytes = b"1") -> Future[Outcome]:
        """Submit a write and run the loop until it needs the disk or a peer."""
        writing = self.service.put(request_id, b"k", value)
        await settle()
        return writing

    async def saved(self) -> None:
        """Complete the pending log write and let the driver react."""
        self.log.complete()
        await settle()

    def dropped(self) -> float:
        """Return the number of messages dropped because the inbox was full."""
        name = "kvorum_inbox_dropped_messages_total"
        return self.registry.get_sample_value(name) or 0.0

    async def lead(self, *, term: int = 1) -> None:
        """Win an election with OTHER's vote, and commit the no-op."""
        await self.tick(self.options.election_ticks_max + 1)
        for pre in (True, False):
            await self.deliver(_vote(term, pre=pre))
            await self.saved()
        assert self.leadership.is_leader
        await self.acknowledge(OTHER, self.core.state.log.last_index)
        await self.confirm()
        self.peers.take()
        self.log.writes.clear()

    async def follow(self, *, term: int = 1) -> None:
        """Follow OTHER, save its term, and learn its commit index."""
        await self.deliver(append_from(OTHER, term=term))
        await self.saved()
        own, *_ = self.sent(ReadIndex)  # Client reads come after the node's own.
        await self.deliver(read_index_response(own, index=self.core.state.log.commit))
        self.peers.take()
        self.log.writes.clear()

    async def acknowledge(self, sender: NodeId, match: int, *, read_round: int = 0) -> None:
        term = self.core.state.term
        await self.deliver(
            AppendResponse(
                to=SELF,
                sender=sender,
                term=term,
                success=True,
                match=Index(match),
                round=read_round,
            )
        )

    async def confirm(self) -> None:
        """Acknowledge the current read round as OTHER."""
        state = self.core.state
        await self.acknowledge(OTHER, state.log.last_index, read_round=state.reads.round)

    # --- outputs -----------------------------------------------------------------------

    def sent[M: Message](self, kind: type[M]) -> list[M]:
        """Return the messages of one type that have been sent so far."""
        return [message for message in self.peers.sent if isinstance(message, kind)]


def _vote(term: int, *, pre: bool) -> VoteResponse:
    return VoteResponse(to=SELF, sender=OTHER, term=Term(term), granted=True, pre=pre)


def read_index_response(asked: ReadIndex, *, index: int) -> ReadIndexResponse:
    """Return the response of the leader OTHER to a ReadIndex request."""
    return ReadIndexResponse(
        to=SELF, sender=OTHER, term=asked.term, ticket=asked.ticket, index=Index(index)
    )


def append_from(
    sender: NodeId,
    *entries: Entry,
    term: int,
    prev: EntryId = ORIGIN,
    commit: int = 0,
) -> AppendEntries:
    return AppendEntries(
        to=SELF,
        sender=sender,
        term=Term(term),
        prev=prev,
        entries=entries,
        commit=Index(commit),
    )
