"""A simulated node that hosts many replicas: it ticks them, routes messages and manages them."""

import sys
from collections import defaultdict
from collections.abc import Callable, Sequence
from random import Random
from typing import Final

from msgspec import Struct

from kvorum.raft.membership import Membership, added_at_index, address_of
from kvorum.raft.messages import (
    AppendEntries,
    AppendResponse,
    InstallSnapshot,
    Message,
    TimeoutNow,
)
from kvorum.raft.types import Index, NodeId
from kvorum.testing.groups.machines import Born, RangeMachine
from kvorum.testing.groups.network import TURN_MS, Frame, Network, Parcel, Rest
from kvorum.testing.groups.ranges import Group
from kvorum.testing.groups.replica import ELECTION_TICKS, HEARTBEAT_MS, Founding, Replica
from kvorum.testing.groups.witness import Witness

TICK_TURNS: Final = HEARTBEAT_MS // TURN_MS
SILENCE_TURNS: Final = ELECTION_TICKS[0] * TICK_TURNS
REST_TICKS: Final = 10
"""A group quiesces after this many idle ticks (one second)."""
CAMPAIGN_TURNS: Final = TICK_TURNS + 3
"""The delay of the first election after a split, which lets the other replicas be created."""


class HostOptions(Struct, frozen=True):
    snapshot_kib_per_turn: int
    rests: bool = False


class Host:
    def __init__(
        self,
        name: str,
        everybody: Sequence[str],
        *,
        options: HostOptions,
        network: Network,
        witness: Witness,
        random: Random,
    ) -> None:
        self.name = name
        self._all_nodes = everybody  # Shared; grows as nodes join.
        self.options = options
        self.is_lost = False
        self.is_paused = False
        self.replicas: dict[Group, Replica] = {}
        self._network = network
        self._witness = witness
        self._random = random
        self._phase = random.randrange(TICK_TURNS)
        self._busy: dict[Group, None] = {}  # An ordered set of groups with work to do.
        self._tombstones: dict[Group, int] = {}  # The index that added the last removed member.
        self._contact: dict[str, int] = {}
        self._out: defaultdict[str, list[Parcel]] = defaultdict(list)
        self._campaigns: dict[Group, int] = {}  # The turn of a new group's first election.
        self._line_free_turn = 0
        self._sending: dict[tuple[Group, NodeId], int] = {}

    @property
    def runs(self) -> bool:
        return not self.is_lost and not self.is_paused

    @property
    def others(self) -> list[str]:
        return [name for name in self._all_nodes if name != self.name]

    # --- Replicas ---

    def found(self, group: Group, founding: Founding) -> Replica:
        """Create an initial replica of a new group."""
        return self._make(group, NodeId(self.name), founding)

    def _make(self, group: Group, node: NodeId, founding: Founding | None) -> Replica:
        replica = Replica(group, node, founding, self._witness, self._random.randint)
        self.replicas[group] = replica
        self._busy[group] = None
        return replica

    def bury(self, group: Group) -> None:
        """Delete this node's replica of a group, and never recreate it under the same member ID."""
        replica = self.replicas.pop(group)
        self._tombstones[group] = added_at_index(replica.node)

    def dissolve(self, group: Group) -> None:
        """Delete the replica of a group that no longer exists, and never recreate it."""
        del self.replicas[group]
        self._tombstones[group] = sys.maxsize

    def drop_removed(self, group: Group, decided: Membership, index: Index) -> None:
        """Delete the local replica if the membership committed at ``index`` has removed it."""
        replica = self.replicas.get(group)
        if replica is None or replica.node in decided.members:
            return
        if added_at_index(replica.node) <= index:
            self.bury(group)

    def ask(self, group: Group, ask: Callable[[Replica], None]) -> bool:
        """Call ``ask`` with the group's replica. Return False if there is no running replica."""
        replica = self.replicas.get(group)
        if not self.runs or replica is None:
            return False
        ask(replica)
        self._busy[group] = None
        return True

    # --- Simulation step ---

    def turn(self, now: int, frames: list[Frame]) -> None:
        for frame in frames:
            self._contact[frame.sender] = now
            for parcel in frame.parcels:
                self._receive(parcel)
        for group in [group for group, turn in self._campaigns.items() if turn <= now]:
            del self._campaigns[group]
            self._campaign(group)
        is_tick = (now + self._phase) % TICK_TURNS == 0
        if is_tick:
            self._tick(now)
        busy, self._busy = self._busy, {}
        for group in busy:
            replica = self.replicas.get(group)
            if replica is not None:
                self._work(replica, now)
                if self.options.rests and _may_rest(replica):
                    self._let_rest(replica)
        self._send(now, is_tick=is_tick)

    def _receive(self, parcel: Parcel) -> None:
        group, message = parcel.group, parcel.message
        replica = self.replicas.get(group)
        if isinstance(message, Rest):
            if replica is not None:
                _rest(replica, parcel.sender, message)
            return
        replica = self._addressee(group, replica, message)
        if replica is None:
            return
        if not (isinstance(message, AppendResponse) and message.success):
            replica.wake()
        replica.core.step(message)
        self._busy[group] = None

    def _addressee(self, group: Group, here: Replica | None, message: Message) -> Replica | None:
        """Return the replica that a message is for, creating it if necessary.

        Return None for a removed member, or for a newer member while an older one is still here.
        """
        birth = added_at_index(message.to)
        if here is not None and here.node != message.to:
            if birth > added_at_index(here.node) or not _was_never_added(here, message):
                return None
            del self.replicas[group]
        elif here is not None:
            return here
        is_gone = birth <= self._tombstones.get(group, -1)
        return None if is_gone else self._make(group, message.to, None)

    def _tick(self, now: int) -> None:
        silent = self._silent(now) if self.options.rests else frozenset()
        for group, replica in list(self.replicas.items()):
            if replica.is_resting and replica.leader_address in silent:
                replica.wake()
            if replica.is_resting:
                continue
            replica.tick()
            self._busy[group] = None
            if replica.core.state.is_removed and not replica.leads:
                self.bury(group)

    def _silent(self, now: int) -> frozenset[str]:
        return frozenset(
            other for other in self.others if now - self._contact.get(other, 0) > SILENCE_TURNS
        )

    # --- Replica processing ---

    def _work(self, replica: Replica, now: int) -> None:
        for message in replica.work():
            if isinstance(message, InstallSnapshot):
                self._send_snapshot(replica, message, now)
            else:
                self._out[address_of(message.to)].append(Parcel(replica.group, self.name, message))
        births, replica.births = replica.births, []
        for born, membership in births:
            self._create_split_replica(born, membership, now, leads=replica.leads)
        if replica.has_work:
            self._busy[replica.group] = None

    def _create_split_replica(
        self, born: Born, parents: Membership, now: int, *, leads: bool
    ) -> None:
        """Create this node's replica of the Raft group that a range split has produced.

        Does nothing if the replica already has state or was deleted.
        """
        here = self.replicas.get(born.group)
        if born.group in self._tombstones or (here is not None and not here.is_pristine):
            return
        nodes = tuple(address_of(voter) for voter in parents.voters)

        def machine() -> RangeMachine:
            return RangeMachine(born.state)

        self.found(born.group, Founding(nodes, machine))
        if leads:
            self._campaigns[born.group] = now + CAMPAIGN_TURNS

    def _campaign(self, group: Group) -> None:
        """Make this node's replica of a leaderless group start an election at once.

        After a split, this lets the leader of the left half also lead the right half.
        """
        replica = self.replicas.get(group)
        if replica is None or replica.core.state.leader is not None:
            return
        node, term = replica.node, replica.core.state.term
        replica.core.step(TimeoutNow(to=node, sender=node, term=term))
        self._busy[group] = None

    # --- Quiescing ---

    def _let_rest(self, replica: Replica) -> None:
        replica.is_resting = True
        state = replica.core.state
        rest = Rest(state.term, state.log.commit)
        for peer in state.progress:
            self._out[address_of(peer)].append(Parcel(replica.group, self.name, rest))

    # --- Sending ---

    def _send_snapshot(self, replica: Replica, message: InstallSnapshot, now: int) -> None:
        """Queue a snapshot behind this node's other snapshots. Raft retries any that is skipped."""
        way, to = (replica.group, message.to), address_of(message.to)
        if self._sending.get(way, 0) > now or to in self._silent(now) or replica.machine is None:
            return
        takes_turns = replica.machine.size_kib // self.options.snapshot_kib_per_turn
        self._line_free_turn = max(self._line_free_turn, now) + takes_turns
        self._sending[way] = self._line_free_turn
        frame = Frame(self.name, (Parcel(replica.group, self.name, message),))
        delay = self._line_free_turn - now
        self._network.send(to, frame, now, takes_turns=delay)

    def _send(self, now: int, *, is_tick: bool) -> None:
        out, self._out = self._out, defaultdict(list)
        for to, parcels in out.items():
            self._network.send(to, Frame(self.name, tuple(parcels)), now)
        if is_tick and self.options.rests:
            for to in self.others:
                if to not in out:
                    self._network.send(to, Frame(self.name, ()), now)


def _was_never_added(here: Replica, message: Message) -> bool:
    """Return whether the entry that added the local replica was lost.

    This is the case if a leader of a later term addresses an earlier member on this node: had the
    entry been committed, that leader would have it. The replica has therefore never voted.
    """
    is_leaders = isinstance(message, AppendEntries | InstallSnapshot)
    return is_leaders and message.term > here.core.state.term


def _may_rest(replica: Replica) -> bool:
    """Return whether the replica leads an idle group whose members are all up to date."""
    state = replica.core.state
    log = state.log
    if (
        replica.is_resting
        or not replica.leads
        or replica.idle_ticks < REST_TICKS
        or state.transfer is not None
    ):
        return False
    if state.membership.is_joint or not log.applied == log.commit == log.last_index:
        return False
    return replica.is_followed and all(
        peer.match == peer.commit_sent == log.last_index for peer in state.progress.values()
    )


def _rest(replica: Replica, sender: str, rest: Rest) -> None:
    """Suspend a follower's election timer when its leader goes idle, if it is up to date.

    A follower that is behind campaigns instead, which wakes the leader.
    """
    state = replica.core.state
    is_caught_up = state.log.commit == state.log.last_index == rest.commit
    if state.term == rest.term and replica.leader_address == sender and is_caught_up:
        replica.is_resting = True
