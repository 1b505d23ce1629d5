"""The service of a real one-node ``Member``, with hooks that delay or fail its requests.

Reads, writes, leases, watches and locks run the production code on an in-memory log. The member
has no background task: it is stepped whenever it has work, so results are available at once. Its
clock is frozen, so it does no periodic work. Only the cluster around the node is scripted (members,
leader, readiness).
"""

import asyncio
from asyncio import Future
from collections.abc import Callable, Sequence
from typing import Any, Self, cast

import msgspec
from prometheus_client import CollectorRegistry

from kvorum.errors import Conflict
from kvorum.mvcc.commands import Command, encode_batch, encode_command
from kvorum.mvcc.format_level import FINGERPRINTS_LEVEL, NEWEST_LEVEL
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import KeyRange, Outcome
from kvorum.node.consensus.linearizable import Read
from kvorum.node.kv.watches.watch import Watch
from kvorum.node.member import Member, Ports
from kvorum.node.ports import Origin
from kvorum.node.service import KvService
from kvorum.node.status.overview import MemberReport, Overview, Overviews, with_report
from kvorum.node.status.views import (
    ClusterInfo,
    Leadership,
    LogEntry,
    LogPage,
    MembersView,
    MemberView,
    PeerProgress,
)
from kvorum.node.types import Staleness
from kvorum.node.waiters import Waiter
from kvorum.raft.membership import (
    Change,
    ChangeRejected,
    Membership,
    apply_change,
    leave_joint,
)
from kvorum.raft.types import Entry, EntryId, HardState, Index, NodeId, Ticket
from kvorum.rest.types import RestOptions
from kvorum.schemas.health_issues import HealthIssue
from kvorum.schemas.member_status import MemberStatusItem, RoleChangeItem
from kvorum.telemetry.metrics.all_metrics import MemberMetrics
from tests.support.node.fakes import FakeClock, RecordingPeers, options
from tests.support.node.memory_snapshots import MemorySnapshots

OPTIONS = RestOptions(version="0.1.0", key_bytes_max=64, value_bytes_max=1000, log_bytes_max=2000)

INTERNAL_KEY = b"_executed"
_OPTIONS = {
    "member": NodeId("localhost:8001"),
    "internal_key": INTERNAL_KEY,
    "key_bytes_max": 2000,
    "value_bytes_max": 1 << 22,
    "outcomes_age_s_max": 3600,
    "history_revisions_max": 1000,
    "history_age_s_max": 3600,
    "history_bytes_max": 1 << 24,
    "quota_bytes": 0,
    "watchers_max": 10_000,
    "watch_buffer_events_max": 10_000,
    "pending_reads_max": 10_000,
}
_STEPS = 4
"""Driver iterations that take a request from its queue to its result."""


class _InstantLog:
    """A log whose writes are durable at once."""

    def __init__(self) -> None:
        self._done: Future[None] = asyncio.get_running_loop().create_future()
        self._done.set_result(None)

    def append(
        self, _state: HardState | None, _entries: Sequence[Entry], _base: EntryId | None = None
    ) -> Future[None]:
        return self._done

    def release(self, _index: Index) -> Future[None]:
        return self._done

    def use_level(self, _level: int) -> Future[None]:
        return self._done


class _Relay:
    """A waiter that passes its result on when ``gate`` is done."""

    def __init__(self, waiter: Waiter[Any], gate: Future[None]) -> None:
        self.done = waiter.done
        self._waiter = waiter
        self._gate = gate

    def set_result(self, result: object) -> None:
        _after(self._gate, self._waiter, lambda: self._waiter.set_result(result))

    def set_exception(self, error: Exception) -> None:
        _after(self._gate, self._waiter, lambda: self._waiter.set_exception(error))


def _after(gate: Future[None], waiter: Waiter[Any], action: Callable[[], None]) -> None:
    """Run ``action`` when ``gate`` is done, or give its exception to ``waiter``."""

    def proceed(_: object = None) -> None:
        error = gate.exception()
        if waiter.done():
            return
        if error is None:
            action()
        else:
            waiter.set_exception(cast("Exception", error))

    if gate.done():
        proceed()
    else:
        gate.add_done_callback(proceed)


class FakeOverviews:
    """Cluster status in which every member is reachable and only this node sends a report."""

    def __init__(self, service: FakeService) -> None:
        self._service = service
        self.findings: tuple[HealthIssue, ...] = ()
        self.report = MemberReport(
            state="leader",
            term=1,
            commit_index=1,
            last_applied=1,
            last_index=1,
            lag=0,
            up_ms=5000,
            recent=(RoleChangeItem("leader", 1, 4000), RoleChangeItem("follower", 0, 5000)),
            release="0.3.0",
            memory_bytes=1 << 20,
        )

    async def collect(self) -> Overview:
        membership = self._service.members()
        members = tuple(map(self._status, membership.members))
        return Overview(membership, members, self.findings, margin=self._service.margin())

    def _status(self, view: MemberView) -> MemberStatusItem:
        status = MemberStatusItem(
            id=view.member,
            name=view.name,
            address=view.address,
            role=view.role,
            answers=True,
            lag=view.lag,
        )
        is_self = view.name == self._service.node_id
        return with_report(status, self.report, age_ms=0) if is_self else status


class FakeService(KvService):
    """The service of a member that is its own leader. Create it inside the event loop.

    Keyword arguments replace node options. Tests set the attributes to make it follow, fail or
    wait.
    """

    member: Member
    clock: FakeClock

    def __new__(cls, *_: Any, **changes: object) -> Self:
        """Return the member's own service as this class, so that overrides apply everywhere."""
        settings, clock = options(**_OPTIONS | changes), FakeClock()
        member = Member(
            settings,
            Origin(Membership((settings.member,)), StateMachine(level=NEWEST_LEVEL)),
            Ports(
                log=_InstantLog(),
                snapshots=MemorySnapshots(),
                peers=RecordingPeers(),
                clock=clock,
                random_ticks=lambda low, _high: low,
                name_of=str,
            ),
            MemberMetrics(CollectorRegistry()),
        )
        service = cast("Self", member.auth.internal)
        service.__class__ = cls
        service.member, service.clock = member, clock
        return service

    def __init__(self, **_: object) -> None:
        self.machine, self.hub = self.member.machine, self.member.kv.hub
        self.leads = True
        self.leader_id = "Node-1"
        self.is_between_leaders = False  # there is no leader, but the grace period is not over
        self.failure: Exception | None = None  # the result of every request from now on
        self.raised: Exception | None = None  # raised at once by every request from now on
        self.held: list[Future[None]] | None = None  # if a list, results wait for these gates
        self.ready = (True, "")
        self.told = FakeOverviews(self)
        self.hidden: set[str] = set()  # ids whose outcomes are unknown until the node catches up
        self.caught_up = 0
        self.ids = 0
        self.membership = Membership(
            tuple(NodeId(f"localhost:800{number}") for number in (1, 2, 3))
        )
        self.membership_index = 0
        self.names = {f"localhost:800{number}": f"Node-{number}" for number in (1, 2, 3)}
        self.transfers: list[NodeId | None] = []
        self.first_index = 1  # earlier entries are reported as compacted
        self._memberships: dict[int, Membership] = {}
        self._is_stepping = False
        while not self.member.leadership.is_leader:
            self.member.context.core.tick()
            self._step()
        self.skip_time(0.001)
        self._intercept()

    @property
    def overviews(self) -> Overviews:
        return cast("Overviews", self.told)

    def _step(self) -> None:
        if self._is_stepping:  # a waiter has made another request; the driver is not re-entrant
            asyncio.get_running_loop().call_soon(self._step)
            return
        self._is_stepping = True
        for _ in range(_STEPS):
            self.member.driver._step()
        self._is_stepping = False

    def _intercept(self) -> None:
        """Apply ``raised``, ``failure``, ``held`` and ``hidden`` to the member's entry points."""
        proposals, reads = self.member.driver.proposals, self.member.driver.reads
        queue, submit = proposals.submit, reads.submit
        catch_up, find_command = self.catch_up, self.find_command

        def write(request_id: str, command: bytes, waiter: Waiter[Outcome], *more: Any) -> None:
            self.before_write()
            self._check()
            relay = _Relay(waiter, self._future(None))
            if self.failure is not None:
                relay.set_exception(self.failure)
            else:  # applied at once; only the result is held
                queue(request_id, command, relay, *more)
                self._step()

        def read(request: Read, *more: Any) -> None:
            def serve() -> None:
                submit(request, *more)
                self._step()

            self._check()
            _after(self._future(None), request.waiter, serve)

        def count_catch_up() -> Future[None]:
            self.caught_up += 1
            self.hidden.clear()
            return catch_up()

        def staleness() -> Staleness:
            self._check()
            index, age_ms = self.machine.applied_index, 0 if self.leads else None
            return Staleness(age_ms, index, index, age_ms)

        vars(proposals)["submit"], vars(reads)["submit"] = write, read
        vars(cast("Any", self.staleness).__self__)["staleness"] = staleness
        vars(self).update(
            staleness=staleness,
            catch_up=count_catch_up,
            find_command=lambda name: None if name in self.hidden else find_command(name),
        )

    def _check(self) -> None:
        if self.raised is not None:
            raise self.raised

    def _future[T](self, result: T) -> Future[T]:
        """Return a future of ``result`` that obeys ``failure`` and ``held``."""
        future: Future[T] = asyncio.get_running_loop().create_future()
        failure = self.failure

        def settle(_: object = None) -> None:
            if failure is None:
                future.set_result(result)
            else:
                future.set_exception(failure)

        if self.held is None:
            settle()
        else:
            gate: Future[None] = asyncio.get_running_loop().create_future()
            gate.add_done_callback(settle)
            self.held.append(gate)
        return future

    # --- for tests ---------------------------------------------------------------------

    def stop_fingerprints(self) -> None:
        """Go back to the format level of a rolling upgrade, whose outcomes have no fingerprints."""
        self.machine._level = FINGERPRINTS_LEVEL - 1

    def before_write(self) -> None:
        """Run before each command of a front end is proposed; subclasses override it."""

    def release(self) -> None:
        """Deliver all held results, and hold no more."""
        held, self.held = self.held or [], None
        for gate in held:
            gate.set_result(None)

    def append(self, *commands: Command) -> list[Outcome | None]:
        """Commit and apply one log entry, and return the outcomes that were stored."""
        batch = encode_batch(list(map(encode_command, commands)), self.member.driver.stamps.now())
        self.member.context.core.propose(Ticket(0), batch)
        self._step()
        return [self.machine.outcome(command.request_id) for command in commands]

    def skip_time(self, seconds: float) -> None:
        """Advance the time that the next log entry will carry."""
        log_time = self.member.driver.log_time
        log_time.observe(log_time.now_ms() + round(seconds * 1000))

    def pass_time(self, seconds: float) -> None:
        """Advance the time of the log, which may expire leases."""
        self.skip_time(seconds)
        self.append()

    def value(self, key: bytes) -> bytes | None:
        record = self.machine.get(key)
        return record.value if record else None

    async def watched(self) -> None:
        """Wait until a watch is open."""
        while self.hub.watchers == 0:  # noqa: ASYNC110 - opening a watch sets no event
            await asyncio.sleep(0)

    @property
    def log(self) -> tuple[LogEntry, ...]:
        return self.cluster_log(1, 1 << 30).entries

    @property
    def quota_bytes(self) -> int:
        return self.member.options.quota_bytes

    @quota_bytes.setter
    def quota_bytes(self, quota_bytes: int) -> None:
        msgspec.structs.force_setattr(self.member.options, "quota_bytes", quota_bytes)

    # --- the scripted cluster ----------------------------------------------------------

    def new_request_id(self) -> str:
        self.ids += 1
        return f"Node-1-{self.ids}"

    def leadership(self) -> Leadership:
        return Leadership(self.leads, self.leader_id)

    def cluster_info(self) -> ClusterInfo:
        members = ("localhost:8001", "localhost:8002", "localhost:8003")
        last = self.machine.applied_index
        peers = (
            PeerProgress("Node-3", members[2], last, last - 1),
            PeerProgress("Node-2", members[1], last + 1, last),
        )
        return ClusterInfo(
            node_id="Node-1",
            cluster_id="test",
            role="leader" if self.leads else "follower",
            current_term=self.term,
            commit_index=last,
            last_applied=self.machine.applied_index,
            last_index=last,
            last_term=self.term,
            revision=self.machine.revision,
            members=members,
            peers=peers if self.leads else (),
        )

    def cluster_log(self, first_index: int, limit: int) -> LogPage:
        page = super().cluster_log(max(first_index, self.first_index), limit)
        entries = tuple(
            msgspec.structs.replace(entry, membership=self._memberships.get(entry.index))
            for entry in page.entries
        )
        return msgspec.structs.replace(page, entries=entries, first_index=self.first_index)

    def watch(self, keys: KeyRange, **filters: Any) -> Watch:
        self._check()
        return super().watch(keys, **filters)

    def members(self) -> MembersView:
        self._check()
        membership = self.membership
        members = tuple(self._member(member) for member in membership.members)
        return MembersView("test", self.membership_index, membership.is_joint, members)

    def margin(self) -> int:
        return (len(self.membership.voters) - 1) // 2

    async def change_members(self, change: Change) -> MembersView:
        if self.failure is None:
            try:
                self.change(change)
            except ChangeRejected as refusal:
                raise Conflict(str(refusal)) from refusal
        return await self._future(self.members())

    def change(self, change: Change) -> None:
        """Complete a membership change at once."""
        index = self.membership_index = self.machine.applied_index + 1
        changed = self._memberships[index] = apply_change(self.membership, change, Index(index))
        self.append()
        self.membership = leave_joint(changed) if changed.is_joint else changed

    def _member(self, member: NodeId) -> MemberView:
        name = self.names.get(member, "")
        known = self.leads
        return MemberView(
            member=member,
            name=name,
            address=self.membership.peer_address(member),
            will_vote=member in self.membership.learners_to_promote,
            role="voter" if self.membership.is_voter(member) else "learner",
            is_leader=bool(name) and name == self.leader_id,
            active=bool(name) if known else None,
            match_index=self.machine.applied_index if known else None,
            lag=0 if known else None,
        )

    async def transfer_leadership(self, target: NodeId | None) -> Leadership:
        self.transfers.append(target)
        if self.failure is None:
            self.leads, self.leader_id = False, self.names[target] if target else "Node-2"
        return await self._future(self.leadership())

    @property
    def has_leader(self) -> bool:
        return bool(self.leader_id)

    def is_leaderless(self) -> bool:
        return not self.leader_id and not self.is_between_leaders

    def is_ready(self) -> tuple[bool, str]:
        return self.ready
