"""Background work that the driver runs on each tick.

This module has the tasks that write to the log on the node's own behalf: creating the first
revision, raising the format version, and registering this member. ``PeriodicWork`` runs them,
together with the periodic tasks of the other components.
"""

import logging
from asyncio import Event, Future
from collections.abc import Callable
from itertools import count
from typing import Final

from msgspec import Struct

from kvorum.errors import KvorumError
from kvorum.mvcc.commands import Advertise, Begin, Command, Introduce, encode_command
from kvorum.mvcc.format_level import BEGIN_LEVEL, CLIENT_ADDRESSES_LEVEL, decode_level, encode_level
from kvorum.mvcc.types import Outcome
from kvorum.node.applier import LogMemory
from kvorum.node.auth.login import TokenUsage
from kvorum.node.cluster_uid import ClusterUid
from kvorum.node.context import NodeContext
from kvorum.node.health import Availability, FullStore
from kvorum.node.latency import LatencyMonitor, StallDetector
from kvorum.node.limit_monitor import LimitMonitor
from kvorum.node.log_time import INTERNAL_TICKET, EmptyBatches, LeaseGrace
from kvorum.node.membership import LeadershipTransfer, MembershipChanges
from kvorum.node.options import NodeOptions
from kvorum.node.overview import RoleHistory
from kvorum.node.progress import ProgressTracker
from kvorum.node.proposals import Proposals
from kvorum.node.quarantine import Quarantine
from kvorum.node.snapshots import SnapshotSender
from kvorum.node.watches.hub import IsolationMonitor
from kvorum.raft.log import RaftLog
from kvorum.raft.membership import Membership
from kvorum.raft.messages import Ready
from kvorum.raft.types import EntryKind, Role

_log = logging.getLogger("kvorum.node")


class InternalWrites:
    """Proposes commands on the node's own behalf.

    Failures are only logged. The caller checks the state on a later tick, and retries if necessary.
    """

    def __init__(self, kind: str, options: NodeOptions, proposals: Proposals) -> None:
        self._kind = kind  # the prefix of its request ids
        self._incarnation = options.incarnation
        self._numbers = count(1)
        self._proposals = proposals

    def write(self, build: Callable[..., Command], *fields: str) -> None:
        """Propose the command that ``build`` returns for a new request id and ``fields``."""
        request_id = f"{self._kind}-{self._incarnation:x}-{next(self._numbers):x}"
        future: Future[Outcome] = Future()
        try:
            self._proposals.submit(request_id, encode_command(build(request_id, *fields)), future)
        except KvorumError as error:
            self._failed(error)
        else:
            future.add_done_callback(self._on_done)

    def _on_done(self, future: "Future[Outcome]") -> None:
        error = None if future.cancelled() else future.exception()
        if error is not None:
            self._failed(error)

    def _failed(self, error: BaseException) -> None:
        _log.debug("internal write failed and will be retried: %s: %s", self._kind, error)


LEVEL_WAIT_S: Final = 2.0
"""How long to wait, once there is a leader, for a format version that supports ``Begin``.

Members that are down or run an older release can hold the version back indefinitely.
"""
_RETRY_S: Final = 0.5


class FirstRevision:
    """Moves an empty store to revision 1, because etcd clients treat revision 0 as an error.

    A node that serves the etcd API proposes this as early as possible, and is not ready until then.
    The first write thus creates revision 2, as in etcd.
    """

    def __init__(self, context: NodeContext, *, proposals: Proposals) -> None:
        self._machine = context.machine
        self._writes = InternalWrites("begin", context.options, proposals)
        self._leadership = context.leadership
        self._clock = context.clock
        self._settled = Event()
        self._until_s: float | None = None
        self._next_attempt_s = 0.0
        if not context.options.begins_at_one:
            self._settled.set()

    @property
    def is_awaited(self) -> bool:
        return not (self._settled.is_set() or self._machine.revision)

    async def settled(self) -> None:
        """Wait until an empty store has advanced to revision 1, as etcd clients require.

        Also return if the cluster's format version turns out to be too old for that.
        """
        if self.is_awaited:
            await self._settled.wait()

    def tick(self) -> None:
        if self._settled.is_set():
            return
        if self._machine.revision:
            self._settled.set()
            return
        if self._leadership.leader is None:
            return
        now_s = self._clock.monotonic_s()
        if self._until_s is None:
            self._until_s = now_s + LEVEL_WAIT_S
        if self._machine.level >= BEGIN_LEVEL:
            if now_s >= self._next_attempt_s:
                self._next_attempt_s = now_s + _RETRY_S
                self._writes.write(Begin)
        elif now_s >= self._until_s:
            self._settled.set()


class FormatLevel:
    """Raises the cluster's format version, on the leader, once every member supports a newer one.

    Until then an upgrade can be rolled back, because nothing is stored that the oldest member
    cannot read. Afterwards, peers and data directories reject releases that do not support the
    version (see :mod:`kvorum.mvcc.format_level`).
    """

    def __init__(self, context: NodeContext) -> None:
        self._options = context.options
        self._core = context.core
        self._machine = context.machine
        self._peers = context.peers
        self._clock = context.clock
        self._freshness = context.leadership.freshness
        self._logged_level = max(context.machine.level, _highest_level_in(context.core.state.log))
        # A joining node replays old version changes, which are not logged.
        self._is_joining = not context.core.membership.members
        self._next_attempt_s = 0.0

    def tick(self) -> None:
        level = self._machine.level
        if level > self._logged_level:
            self._logged_level = level
            if not self._is_joining:
                _log.info("the cluster's format version was raised", extra={"level": level})
        if self._is_joining:
            self._is_joining = self._freshness.age_s(self._core.state.log) is None
        if level >= self._options.level_max or self._core.state.role is not Role.LEADER:
            return
        now_s = self._clock.monotonic_s()
        if now_s >= self._next_attempt_s and self._common_level() > level:
            self._next_attempt_s = now_s + self._options.request_timeout_s
            self._core.propose(INTERNAL_TICKET, encode_level(self._common_level()), EntryKind.LEVEL)

    def _common_level(self) -> int:
        """Return the highest format version that all members support.

        This is 0 while a member is disconnected, because it may return with any release.
        """
        peers = self._core.state.peers
        return min([self._options.level_max, *map(self._peers.level_max_of, peers)])


def _highest_level_in(log: RaftLog) -> int:
    """Return the highest format version that an entry in ``log`` sets, or 0."""
    entries = log.page(log.first_index, log.last_index)
    return max((decode_level(e.data) for e in entries if e.kind is EntryKind.LEVEL), default=0)


class SelfIntroduction:
    """Records this member's id, data directory and name in the log, retrying until it succeeds.

    This binds the member id to the data directory. If the directory is lost, its replacement is not
    mistaken for this member, whose votes and acknowledgements it does not have (§3.8).

    From format version 7 on, the member also records its client address, so that every node can
    list that address while the member is down.
    """

    def __init__(self, context: NodeContext, *, proposals: Proposals) -> None:
        self._options = context.options
        self._core = context.core
        self._machine = context.machine
        self._writes = InternalWrites("introduce", context.options, proposals)
        self._leadership = context.leadership
        self._fence = context.fence
        self._clock = context.clock
        self._next_attempt_s = 0.0
        self._was_introduced = False

    def tick(self) -> None:
        """Propose this member's name, data directory id and address if the log lacks them.

        Fence the node if its id belongs to another data directory.
        """
        options = self._options
        known = self._machine.members.get(options.member)
        if known is not None and known.uid != options.uid:
            self._fence.raise_for(
                f"its id {options.member} belongs to another data directory. Restore its original "
                "directory, or start it with an empty one to have it replaced"
            )
        is_introduced = known is not None and known.name == options.node_id
        if is_introduced != self._was_introduced:
            self._was_introduced = is_introduced
            self._next_attempt_s = 0.0  # The next step is due now.
        if is_introduced and not self._must_advertise():
            return
        now_s = self._clock.monotonic_s()
        is_member = self._core.state.node in self._core.membership.members
        if not is_member or self._leadership.leader is None or now_s < self._next_attempt_s:
            return
        self._next_attempt_s = now_s + options.request_timeout_s
        if is_introduced:
            self._writes.write(Advertise, options.member, options.etcd_address)
        else:
            self._writes.write(Introduce, options.member, options.uid, options.node_id)

    def _must_advertise(self) -> bool:
        return (
            self._machine.level >= CLIENT_ADDRESSES_LEVEL
            and self._machine.etcd_address_of(self._options.member) != self._options.etcd_address
            and self._fence.reason is None
        )


class PeriodicWork(Struct, eq=False, kw_only=True):
    """The components with background work. The driver calls only the methods of this class."""

    empty_batches: EmptyBatches
    stall: StallDetector
    monitor: LatencyMonitor
    lease_grace: LeaseGrace
    changes: MembershipChanges
    handover: LeadershipTransfer
    introduction: SelfIntroduction
    format_level: FormatLevel
    cluster_uid: ClusterUid
    full_store: FullStore
    first_revision: FirstRevision
    availability: Availability
    cut_off: IsolationMonitor
    token_uses: TokenUsage
    sender: SnapshotSender
    roles: RoleHistory
    quarantine: Quarantine
    progress: ProgressTracker
    log_memory: LogMemory
    limits: LimitMonitor

    def tick(self, late_s: float) -> None:
        """Run all periodic tasks. ``late_s`` is how late the event loop is for this tick."""
        self.quarantine.tick()
        self.progress.tick()
        self.stall.tick(late_s)
        self.monitor.tick(self.stall.writing_s())
        self.lease_grace.tick(latency_s=self.monitor.commit_s, waiting_s=self.monitor.commit_wait_s)
        self.limits.tick()
        self.empty_batches.tick()
        self.changes.expire()
        self.sender.tick()
        self.introduction.tick()
        self.format_level.tick()
        self.cluster_uid.tick()
        self.full_store.tick()
        self.first_revision.tick()
        self.availability.tick()
        self.cut_off.tick()
        self.token_uses.tick()
        self.log_memory.tick()
        self.roles.update()

    def on_ready(self, ready: Ready) -> None:
        """Pass on the core's output that concerns roles, membership changes and snapshots."""
        if ready.events:
            self.roles.update()
        for receipt in ready.receipts:
            self.changes.on_receipt(receipt)
        for wanted in ready.chunks_wanted:
            self.sender.want(wanted)

    def on_membership(self, membership: Membership) -> None:
        self.progress.forget_removed(membership.members)

    def settle(self) -> None:
        """Respond to the membership changes and the leadership transfer that have ended."""
        if self.changes.pending or self.handover.waiting:
            self.changes.settle()
            self.handover.settle()

    def close(self) -> None:
        self.changes.close()
        self.handover.close()
