"""The multi-Raft simulation, which steps nodes, directory and clients through virtual time."""

from collections import Counter
from collections.abc import Callable
from functools import partial
from random import Random
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kvorum.testing.groups.clients import Crowd
from kvorum.testing.groups.directory import DIRECTORY, Directory, Place
from kvorum.testing.groups.host import Host, HostOptions
from kvorum.testing.groups.keeper import LOOK_TURNS, Keeper
from kvorum.testing.groups.machines import DirectoryMachine, RangeMachine
from kvorum.testing.groups.network import TURN_MS, Network
from kvorum.testing.groups.placement import DIRECTORY_REPLICAS, Limits, decide, hand_overs
from kvorum.testing.groups.ranges import Group, Range, Span
from kvorum.testing.groups.replica import Founding
from kvorum.testing.groups.witness import Violation, Witness

KEYS_PER_GROUP: Final = 1000
REPLICAS: Final = 3
FILLED_KEYS: Final = 16
"""The number of keys that carry a range's initial data."""


class WorldOptions(Struct, frozen=True, kw_only=True):
    groups: int
    nodes: int
    seed: int = 1
    range_kib: int = 64 << 10
    """A larger range is split. Ranges start at half this size."""
    range_writes_per_s: float = 100.0
    """A range with a higher write rate is split."""
    snapshot_kib_per_s: int = 64 << 10
    """Each node's total bandwidth for sending snapshots."""
    patience_s: float = 5.0
    """A node that is silent for longer is replaced."""
    loss: float = 0.0
    """The fraction of frames that are dropped."""
    delay_turns_max: int = 1
    """The maximum latency of a frame, in turns of 10 ms."""


class World:
    def __init__(self, options: WorldOptions) -> None:
        self.options = options
        self.now = 0
        self.everything = Span(0, options.groups * KEYS_PER_GROUP)
        self.witness = Witness(self.everything)
        self._random = Random(options.seed)  # noqa: S311 - runs must be reproducible
        self.network = Network(
            self._random, loss=options.loss, delay_turns_max=options.delay_turns_max
        )
        self._names: list[str] = []
        self.hosts: dict[str, Host] = {}
        limits = Limits(options.range_kib, options.range_writes_per_s)
        patience_turns = round(options.patience_s * 1000 / TURN_MS)
        self.keeper = Keeper(self.hosts, limits, patience_turns=patience_turns)
        self.crowd = Crowd(self.hosts, self.keeper, self.witness, self._random)
        self._found(tuple(self.join() for _ in range(options.nodes)))

    def join(self) -> str:
        """Add an empty node and return its name."""
        name = f"n{len(self._names) + 1:02}"
        self._names.append(name)
        per_turn = max(1, self.options.snapshot_kib_per_s * TURN_MS // 1000)
        self.hosts[name] = Host(
            name,
            self._names,
            options=HostOptions(per_turn),
            network=self.network,
            witness=self.witness,
            random=self._random,
        )
        return name

    def let_rest(self, rests: bool) -> None:
        """Set whether idle groups quiesce and stop sending heartbeats."""
        for host in self.hosts.values():
            host.options = replace(host.options, rests=rests)

    # --- Setup ---

    def _found(self, names: tuple[str, ...]) -> None:
        """Create the initial Raft groups, with equal key ranges spread evenly over the nodes.

        The range directory's own group is placed on the first nodes.
        """
        load: Counter[str] = Counter()
        places: dict[Group, Place] = {}
        for group in range(1, self.options.groups + 1):
            tried = sorted(names, key=lambda name: (load[name], self._random.random()))
            nodes = tuple(tried[:REPLICAS])
            load.update(nodes)
            span = Span((group - 1) * KEYS_PER_GROUP, group * KEYS_PER_GROUP)
            places[group] = Place(span, 1, nodes)
        ranges = {group: self._range(place.span) for group, place in places.items()}
        self.witness.founded(ranges, [DIRECTORY])
        for group, place in places.items():
            self._found_group(group, place.nodes, partial(self._machine, place.span))

        def directory() -> DirectoryMachine:
            return DirectoryMachine(Directory(dict(places), self.options.groups + 1))

        self._found_group(DIRECTORY, names[:DIRECTORY_REPLICAS], directory)

    def _found_group(
        self,
        group: Group,
        nodes: tuple[str, ...],
        machine: Callable[[], RangeMachine | DirectoryMachine],
    ) -> None:
        for name in nodes:
            self.hosts[name].found(group, Founding(nodes, machine))

    def _machine(self, span: Span) -> RangeMachine:
        return RangeMachine(self._range(span))

    def _range(self, span: Span) -> Range:
        state = Range(span)
        size_kib = self.options.range_kib // 2 // FILLED_KEYS
        step = KEYS_PER_GROUP // FILLED_KEYS
        state.take({span.start + i * step: (0, size_kib) for i in range(FILLED_KEYS)})
        return state

    # --- Time ---

    @property
    def running(self) -> list[Host]:
        return [host for host in self.hosts.values() if host.runs]

    @property
    def now_s(self) -> float:
        return self.now * TURN_MS / 1000

    def turn(self) -> None:
        """Advance the simulation by 10 ms. Raises :class:`Violation` if an invariant breaks."""
        self.now += 1
        frames = self.network.arrived(self.now)
        for host in self.running:
            host.turn(self.now, frames.get(host.name, []))
        self.crowd.turn(self.now)
        if self.now % LOOK_TURNS == 0:
            self.keeper.look(self.now, self.running)

    def run(self, seconds: float) -> None:
        for _ in range(round(seconds * 1000 / TURN_MS)):
            self.turn()

    def until(self, holds: Callable[[], bool], limit_s: float, what: str) -> float:
        """Run until ``holds`` returns True, and return the elapsed virtual seconds.

        The condition is checked once per placement round. Raises :class:`Violation` on timeout.
        """
        start_s = self.now_s
        while not holds():
            if self.now_s - start_s > limit_s:
                raise Violation(f"timed out after {limit_s:g} s waiting until {what}")
            for _ in range(LOOK_TURNS):
                self.turn()
        return self.now_s - start_s

    # --- Status ---

    @property
    def is_led(self) -> bool:
        """Whether every range has a leader."""
        return self.witness.owners.keys() <= self.keeper.seen.keys()

    @property
    def is_whole(self) -> bool:
        """Whether every range is fully replicated on nodes that are not lost."""
        if self.keeper.directory is None or self.keeper.directory_change is not None:
            return False
        seen = self.keeper.seen
        return self.is_led and all(
            len(seen[group].voters) >= REPLICAS
            and all(self._has_data(node, group) for node in seen[group].voters)
            for group in self.witness.owners
        )

    def _has_data(self, node: str, group: Group) -> bool:
        host = self.hosts[node]
        replica = host.replicas.get(group)
        return not host.is_lost and replica is not None and replica.machine is not None

    @property
    def is_placed(self) -> bool:
        """Whether no split or merge is pending and every replica is on its assigned node."""
        directory, seen = self.keeper.directory, self.keeper.seen
        return directory is not None and all(
            place.order is None and group in seen and seen[group].is_placed(place)
            for group, place in directory.places.items()
        )

    @property
    def is_balanced(self) -> bool:
        """Whether the placement controller has nothing left to do."""
        keeper, directory = self.keeper, self.keeper.directory
        if directory is None or not self.is_whole or not self.is_placed:
            return False
        orders = decide(directory, keeper.seen, keeper.live, keeper.limits)
        return not any(orders) and not any(hand_overs(keeper.seen, keeper.live))

    @property
    def is_settled(self) -> bool:
        """Whether the cluster is balanced and every range's write rate has been measured."""
        return self.is_balanced and all(
            seen.writes_per_s is not None for seen in self.keeper.seen.values()
        )

    def check_all(self) -> int:
        """Check all acknowledged writes and up-to-date replicas. Return the number of keys."""
        for host in self.hosts.values():
            for group, replica in host.replicas.items():
                if isinstance(replica.machine, RangeMachine) and not host.is_lost:
                    applied = replica.core.state.log.applied
                    self.witness.check_replica(group, applied, replica.machine.state)
        return self.witness.check_all()
