"""The objects that nearly every component of a node needs."""

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from kvorum.mvcc.commands import Command, Introduce, decode_batch
from kvorum.mvcc.format_level import decode_level
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.consensus.leader import KnownLeader
from kvorum.node.consensus.timeline import Timeline
from kvorum.node.consensus.tracing import NodeTracing
from kvorum.node.options import NodeOptions
from kvorum.node.ports import Clock, LogStore, MemoryUse, Origin, Peers, SnapshotStore
from kvorum.node.restrictions import Restrictions
from kvorum.raft.core import Core
from kvorum.raft.membership import added_at_index
from kvorum.raft.types import APPLIED, CoreOptions, Entry, EntryKind, Index, NodeId, RandomTicks
from kvorum.raft.view import LogView, RaftView
from kvorum.telemetry.metrics.all_metrics import MemberMetrics


@dataclass(frozen=True, kw_only=True, slots=True)
class NodeContext:
    """The shared state of one node, and its ports to the disk, the network and the clock.

    ``Member`` creates it once and passes it to each component. No field is ever replaced (an
    installed snapshot is adopted by the same ``machine``), so components on the request path copy
    what they use into their own attributes.

    Only this subpackage may use ``core``. The others read :attr:`raft`, and make changes through
    the driver.
    """

    options: NodeOptions
    core: Core
    machine: StateMachine
    leadership: KnownLeader
    restrictions: Restrictions
    clock: Clock
    peers: Peers
    log: LogStore
    snapshots: SnapshotStore
    metrics: MemberMetrics
    tracing: NodeTracing | None
    name_of: Callable[[str], str]
    """Return a member's SELF_ID, or its member id if the name is not known yet."""
    wake: Callable[[], None]
    """Schedule a step of the driver in the next iteration of the event loop."""
    memory: Callable[[], MemoryUse | None] = lambda: None
    restart: Callable[[], None] = lambda: None
    stack_since_tick: Callable[[], str] = lambda: ""
    unix_ms: Callable[[], int] = lambda: 0
    """Return the wall clock's time, which is only recorded and shown."""
    timeline: Timeline = field(default_factory=Timeline)

    @property
    def raft(self) -> RaftView:
        return self.core.state

    def levels_of_peers(self) -> dict[NodeId, int]:
        """Return the highest format level that each peer supports, or 0 if it is not connected."""
        others = self.core.membership.peers_of(self.core.state.node)
        return {member: self.peers.level_max_of(member) for member in others}

    def level_of_log(self) -> int:
        """Return the format level at the end of the log, whose entry may not be committed yet."""
        level, log = self.machine.level, self.raft.log
        if level < self.options.level_max:  # Otherwise, no entry can raise it.
            for entry in log.page(Index(self.machine.applied_index + 1), log.last_index):
                if entry.kind is EntryKind.LEVEL:
                    level = max(level, decode_level(entry.data))
        return level

    def joined_voters(self) -> list[NodeId]:
        """Return the voters that have joined, as an election counts them."""
        return self.core.joined_voters()

    def late_voters(self) -> set[NodeId]:
        """Return the initial voters without which the cluster has formed, until they join."""
        return self.core.late_voters()

    def is_sole_voter(self) -> bool:
        """Return whether this node alone is a quorum, so that no other must have its data."""
        membership = self.core.membership
        return {*membership.voters, *membership.outgoing} == {self.core.state.node}


def new_core(options: NodeOptions, origin: Origin, random_ticks: RandomTicks) -> Core:
    """Create the Raft core from the state that was recovered from disk."""
    machine = origin.machine

    def registered_at(member: NodeId) -> Index | None:
        return registration_index(member, machine, core.state.log)

    core = Core(
        core_options(options, has_run=origin.hard_state.term > 0),
        origin.membership,
        random_ticks,
        origin.hard_state,
        origin.entries,
        origin.base,
        registered_at=registered_at,
    )
    return core


def core_options(options: NodeOptions, *, has_run: bool = False) -> CoreOptions:
    """Derive the options of the Raft core from those of the node."""
    return CoreOptions(
        node=options.member,
        heartbeat_ticks=options.heartbeat_ticks,
        election_ticks_min=options.election_ticks_min,
        election_ticks_max=options.election_ticks_max,
        has_run=has_run,
        allows_late_voters=not options.waits_for_all_nodes,
        append_bytes_max=options.append_bytes_max,
        inflight_appends_max=options.inflight_appends_max,
        save_bytes_max=options.save_bytes_max,
    )


def registration_index(member: NodeId, machine: StateMachine, log: LogView) -> Index | None:
    """Return the index of the entry that registers a member's data directory, or ``APPLIED``.

    The initial members of a restored cluster count as registered. They start with the restored
    data, and the handshake rejects an empty node in their place.
    """
    if member in machine.members or (machine.restore_history and not added_at_index(member)):
        return APPLIED
    for entry in log.page(Index(machine.applied_index + 1), log.last_index):
        commands = commands_about(member, entry)
        if any(isinstance(each, Introduce) and each.member == member for each in commands):
            return entry.index
    return None


def commands_about(name: str, entry: Entry) -> Sequence[Command]:
    """Return the commands of an entry if it mentions ``name``. Other entries are not decoded."""
    if entry.kind is EntryKind.COMMANDS and name.encode() in entry.data:
        with suppress(ValueError):  # The applier handles an unreadable committed entry.
            return decode_batch(entry.data)[1]
    return ()
