"""Fakes for a node's dependencies, and helpers that assemble its components.

The test controls when time advances and when a write becomes durable. Messages to peers are only
recorded.
"""

import asyncio
import dataclasses
from asyncio import Future
from collections.abc import Callable, Sequence
from itertools import pairwise
from typing import Any

import msgspec
from msgspec.structs import replace
from prometheus_client import CollectorRegistry

from kvorum.mvcc.commands import Put, Stamp, encode_batch, encode_command
from kvorum.mvcc.format_level import FIRST_LEVEL
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.thresholds import Thresholds
from kvorum.mvcc.types import Introduction, Outcome, Status
from kvorum.node.consensus.context import NodeContext, core_options
from kvorum.node.consensus.leader import KnownLeader
from kvorum.node.consensus.linearizable import LinearizableReads, ReadBatchDelay
from kvorum.node.consensus.proposals import Proposals
from kvorum.node.options import NodeOptions
from kvorum.node.restrictions import Restrictions
from kvorum.raft.core import Core
from kvorum.raft.membership import Membership
from kvorum.raft.messages import Message
from kvorum.raft.types import Entry, EntryId, EntryKind, HardState, Index, NodeId, Term
from kvorum.telemetry.metrics.all_metrics import MemberMetrics
from tests.simulator.sim_cluster import NODE_OPTIONS
from tests.support.node.memory_snapshots import MemorySnapshots, done

SELF, OTHER, THIRD = NodeId("a:1"), NodeId("b:1"), NodeId("c:1")
STAMP = Stamp(1_000, 100, 60)

OPTIONS = msgspec.structs.replace(
    NODE_OPTIONS,
    node_id="Node-1",
    cluster_id="cluster",
    member=SELF,
    uid="uid-1",
    tick_s=0.01,
    heartbeat_ticks=10,
    election_ticks_min=50,
    election_ticks_max=70,
    request_timeout_s=5.0,
    pending_writes_max=4096,
    pending_bytes_max=64 << 20,
    pending_reads_max=100,
    outcomes_count_max=1000,
    key_bytes_max=16,
    snapshot_entries=1_000_000,
    snapshot_bytes=1 << 40,
    snapshot_keep_entries=0,
    state_check_interval_s=0.0,
)


def options(**changes: object) -> NodeOptions:
    """Return the default test options with ``changes`` applied."""
    return msgspec.structs.replace(OPTIONS, **changes)


class FakeClock:
    """A clock that moves only when it is advanced."""

    def __init__(self) -> None:
        self._now_s = 1000.0

    def monotonic_s(self) -> float:
        return self._now_s

    def advance(self, seconds: float) -> None:
        self._now_s += seconds


class ManualLog:
    """A log whose writes the test completes manually."""

    def __init__(self) -> None:
        self.writes: list[tuple[HardState | None, tuple[Entry, ...]]] = []
        self.bases: list[EntryId] = []
        self.released: list[Index] = []
        self.level = FIRST_LEVEL
        self.future: Future[None] | None = None

    def append(
        self, hard_state: HardState | None, entries: Sequence[Entry], base: EntryId | None = None
    ) -> Future[None]:
        assert self.future is None, "one append at a time"
        self.writes.append((hard_state, tuple(entries)))
        if base is not None:
            self.bases.append(base)
        self.future = asyncio.get_running_loop().create_future()
        return self.future

    def release(self, index: Index) -> Future[None]:
        self.released.append(index)
        return done(None)

    def use_level(self, level: int) -> Future[None]:
        self.level = level
        return done(None)

    @property
    def busy(self) -> bool:
        return self.future is not None

    def complete(self) -> None:
        """Complete the pending write."""
        assert self.future is not None
        self.future.set_result(None)
        self.future = None

    def fail(self, error: Exception) -> None:
        assert self.future is not None
        self.future.set_exception(error)
        self.future = None


class FakeTimers:
    """Timers that the test fires manually."""

    def __init__(self) -> None:
        self.running: list[FakeTimer] = []

    def later(self, delay_s: float, step: Callable[[], None]) -> FakeTimer:
        self.running.append(FakeTimer(self, delay_s, step))
        return self.running[-1]

    def run_out(self) -> None:
        for timer in list(self.running):
            timer.cancel()
            timer.step()


class FakeTimer:
    def __init__(self, timers: FakeTimers, delay_s: float, step: Callable[[], None]) -> None:
        self._timers = timers
        self.delay_s = delay_s
        self.step = step

    def cancel(self) -> None:
        self._timers.running.remove(self)


class RecordingPeers:
    def __init__(self) -> None:
        self.sent: list[Message] = []
        self.members: list[tuple[Index, tuple[NodeId, ...]]] = []
        self.levels: dict[NodeId, int] = {}  # 0 for a disconnected member
        self.releases: dict[NodeId, str] = {}  # of peers that report it

    def send(self, messages: Sequence[Message]) -> None:
        self.sent += messages

    def set_members(self, index: Index, members: Sequence[NodeId]) -> None:
        self.members.append((index, tuple(members)))

    def level_max_of(self, member: NodeId) -> int:
        return self.levels.get(member, FIRST_LEVEL)

    def release_of(self, member: NodeId) -> str:
        return self.releases.get(member, "")

    def take(self) -> list[Message]:
        taken, self.sent = self.sent, []
        return taken


SLICING = replace(OPTIONS, thresholds=Thresholds(delete_keys_max=1, step_keys=2), long_slice_s=0)
"""Options with which deleting two keys takes many slices of one step."""


def node_context(
    node_options: NodeOptions = OPTIONS, registry: CollectorRegistry | None = None, **fields: Any
) -> NodeContext:
    """Return the context of an empty follower in a cluster of three; ``fields`` override it."""
    clock = fields.pop("clock", None) or FakeClock()
    machine = StateMachine()
    machine.use_thresholds(node_options.thresholds)
    context = NodeContext(
        options=node_options,
        core=Core(core_options(node_options), Membership((SELF, OTHER, THIRD)), max, HardState()),
        machine=machine,
        leadership=KnownLeader(node_options, clock),
        restrictions=Restrictions(),
        clock=clock,
        peers=RecordingPeers(),
        log=ManualLog(),
        snapshots=MemorySnapshots(),
        metrics=MemberMetrics(registry or CollectorRegistry()),
        tracing=None,
        name_of=str,
        wake=lambda: None,
    )
    return dataclasses.replace(context, **fields)


class Bench:
    """Proposals and reads with a fake clock, a settable leader and a wake-up counter."""

    def __init__(self, node_options: NodeOptions = OPTIONS) -> None:
        self.options = node_options
        self.clock = FakeClock()
        self.registry = CollectorRegistry()
        self.context = node_context(node_options, self.registry, clock=self.clock)
        self.leadership = self.context.leadership
        self.leadership.report(OTHER)
        self.wakes = 0
        self.proposals = Proposals(self.context, self._wake, lambda _count: None, admission=None)
        self.timers = FakeTimers()
        self.reads = LinearizableReads(self.context, ReadBatchDelay(self.timers.later, self._wake))

    def submit(self, request_id: str, command: bytes, *args: Any, **named: Any) -> Future[Outcome]:
        """Submit an encoded command and return a future for its outcome."""
        future: Future[Outcome] = Future()
        self.proposals.submit(request_id, command, future, *args, **named)
        return future

    def _wake(self) -> None:
        self.wakes += 1

    def failed(self, reason: str) -> float:
        name = "kvorum_proposals_failed_total"
        return self.registry.get_sample_value(name, {"reason": reason}) or 0.0

    def committed(self) -> float:
        return self.registry.get_sample_value("kvorum_proposals_committed_total") or 0.0

    def pass_grace(self) -> None:
        """Stay without a leader for longer than the grace period."""
        self.leadership.report(None)
        self.clock.advance(self.options.leaderless_grace_s + 0.001)


def introduced() -> StateMachine:
    """Return an empty state machine in which this node has already introduced itself."""
    machine = StateMachine()
    machine._members.introduce(SELF, Introduction(OPTIONS.uid, OPTIONS.node_id))
    return machine


def put_command(request_id: str, value: bytes = b"1") -> bytes:
    return encode_command(Put(request_id, b"k", value))


def batch_of_keys(count: int) -> bytes:
    """Encode a batch that creates ``count`` keys."""
    puts = (Put(f"put {number}", b"%d" % number, b"1") for number in range(count))
    return encode_batch(list(map(encode_command, puts)), STAMP)


def batch(*request_ids: str) -> bytes:
    """Encode a batch with one put per request ID."""
    return encode_batch([put_command(request_id) for request_id in request_ids], STAMP)


def outcome(request_id: str, revision: int = 1) -> Outcome:
    return Outcome(request_id, Status.SUCCESS, "success", revision, 0)


def entry(term: int, index: int, data: bytes = b"") -> Entry:
    kind = EntryKind.COMMANDS if data else EntryKind.NOOP
    return Entry(Term(term), Index(index), kind, data)


def eid(term: int, index: int) -> EntryId:
    return EntryId(Term(term), Index(index))


async def settle(turns: int = 10) -> None:
    """Run ``turns`` iterations of the event loop."""
    for _ in range(turns):
        await asyncio.sleep(0)


def ascending(numbers: Sequence[int]) -> bool:
    return all(a < b for a, b in pairwise(numbers))
