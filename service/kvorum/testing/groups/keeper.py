"""The placement controller, which runs at the directory's leader.

Every 200 ms it collects reports from the group leaders and proposes the changes that are still
missing, so proposals may be lost, delayed or duplicated. Reports and commands bypass the simulated
network. They would cost one message per node and round.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from msgspec import Struct

from kvorum.raft.membership import Change, address_of, encode_change
from kvorum.raft.types import EntryKind
from kvorum.testing.groups.directory import (
    DIRECTORY,
    Changed,
    Directory,
    DirectoryCommand,
    Ending,
    Merging,
    Place,
    Splitting,
)
from kvorum.testing.groups.host import Host
from kvorum.testing.groups.machines import DirectoryMachine, RangeMachine
from kvorum.testing.groups.network import TURN_MS
from kvorum.testing.groups.placement import (
    Limits,
    Seen,
    decide,
    directory_nodes,
    hand_overs,
    next_step,
)
from kvorum.testing.groups.ranges import (
    Absorb,
    Command,
    Group,
    Key,
    Outcome,
    Range,
    Seal,
    Split,
    Write,
    decode_command,
    encode,
)
from kvorum.testing.groups.replica import Replica

LOOK_TURNS: Final = 200 // TURN_MS
RATE_TURNS: Final = 2000 // TURN_MS


class _Rate(Struct):
    """A write rate, valid for one leader and one generation of a range."""

    counter: tuple[str, int]
    since: int
    count: int
    per_s: float | None = None


class Keeper:
    def __init__(self, hosts: Mapping[str, Host], limits: Limits, *, patience_turns: int) -> None:
        """Create the controller that splits, merges and places the ranges on ``hosts``.

        It treats a node as lost once it has been silent for more than ``patience_turns``.
        """
        self.limits = limits
        self.live: list[str] = []
        self.seen: dict[Group, Seen] = {}
        self._hosts = hosts
        self._timeout_turns = patience_turns
        self._contact: dict[str, int] = {}
        self._rates: dict[Group, _Rate] = {}

    @property
    def directory(self) -> Directory | None:
        """The directory's state at its leader, or None if there is no up-to-date leader."""
        replica = self._directory_leader
        if replica is None or not isinstance(replica.machine, DirectoryMachine):
            return None
        return replica.machine.state

    @property
    def _directory_leader(self) -> Replica | None:
        here = [
            h.replicas[DIRECTORY]
            for h in self._hosts.values()
            if DIRECTORY in h.replicas and h.runs
        ]
        leading = [replica for replica in here if replica.leads]
        if not leading:
            return None
        leader = max(leading, key=lambda replica: replica.core.state.term)
        log = leader.core.state.log
        return leader if log.term_at(log.applied) == leader.core.state.term else None

    @property
    def directory_change(self) -> Change | None:
        """The next membership change that the directory's own group needs, if any."""
        leader = self._directory_leader
        if leader is None:
            return None
        membership, address = leader.core.membership, address_of(leader.node)
        return next_step(membership, directory_nodes(membership, self.live), address, self.live)

    def look(self, now: int, running: Sequence[Host]) -> None:
        """Run one placement round: propose splits, merges, replica moves and leader transfers."""
        self._contact |= {host.name: now for host in running}
        self.live = [n for n, turn in self._contact.items() if now - turn <= self._timeout_turns]
        leaders = _leaders(running)
        self.seen = {
            group: self._report(group, replica, now)
            for group, replica in leaders.items()
            if isinstance(replica.machine, RangeMachine)
        }
        directory = self.directory
        if directory is None:
            return
        self._drop(directory, leaders, running)
        change = self.directory_change
        if change is not None:
            self._ask(leaders[DIRECTORY], encode_change(change), EntryKind.MEMBERSHIP)
        commands: list[DirectoryCommand] = []
        for group, place in directory.places.items():
            if group in self.seen:
                commands += self._carry_out(group, place, leaders)
        if not commands:
            commands += decide(directory, self.seen, self.live, self.limits)
        for command in commands:
            self._ask(leaders[DIRECTORY], encode(command))
        for group, target in hand_overs(self.seen, [host.name for host in running]):
            self._transfer(leaders[group], target)

    # --- Reports ---

    def _report(self, group: Group, replica: Replica, now: int) -> Seen:
        assert isinstance(replica.machine, RangeMachine), "only range groups report"
        leader, state = address_of(replica.node), replica.machine.state
        per_s = self._writes_per_s(group, (leader, state.generation), replica.applied_count, now)
        return Seen(
            leader=leader,
            generation=state.generation,
            size_kib=state.size_kib,
            writes_per_s=per_s,
            membership=replica.core.membership,
            is_level=replica.is_followed,
            middle=self._middle(replica, state, per_s or 0.0),
        )

    def _writes_per_s(
        self, group: Group, counter: tuple[str, int], count: int, now: int
    ) -> float | None:
        """Return a group's write rate over at least two seconds, or None if not yet known."""
        rate = self._rates.get(group)
        if rate is None or rate.counter != counter:
            rate = self._rates[group] = _Rate(counter, now, count)
        if now - rate.since >= RATE_TURNS:
            per_s = (count - rate.count) * 1000 / ((now - rate.since) * TURN_MS)
            rate = self._rates[group] = _Rate(counter, now, count, per_s)
        return rate.per_s

    def _middle(self, replica: Replica, state: Range, writes_per_s: float) -> Key | None:
        """Return the key that halves an overloaded range by write load or by size.

        Return None if the range is within its limits or cannot be split.
        """
        if writes_per_s > self.limits.writes_per_s:
            writes = map(decode_command.decode, replica.recent)
            keys = Counter(write.key for write in writes if isinstance(write, Write))
            found = middle({key: count for key, count in keys.items() if key in state.span})
        elif state.size_kib > self.limits.size_kib:
            found = middle({key: size_kib for key, (_, size_kib) in state.records.items()})
        else:
            return None
        return found if found is not None and state.span.start < found < state.span.end else None

    # --- Commands ---

    def _carry_out(
        self, group: Group, place: Place, leaders: Mapping[Group, Replica]
    ) -> Iterator[DirectoryCommand]:
        """Propose the next step of a range's pending split, merge or replica move.

        If a split or merge has completed, yield the command that records it in the directory.
        """
        seen, replica = self.seen[group], leaders[group]
        if seen.generation > place.generation:
            yield Changed(group, seen.generation)
            return
        match place.order:
            case Splitting(at, new):
                self._order(replica, Split(at, new, place.generation))
            case Merging(right):
                self._merge(replica, place, right, leaders)
            case Ending():
                return
            case None:
                change = next_step(seen.membership, place.nodes, seen.leader, self.live)
                if change is not None:
                    self._ask(replica, encode_change(change), EntryKind.MEMBERSHIP)

    def _merge(
        self, left: Replica, place: Place, group: Group, leaders: Mapping[Group, Replica]
    ) -> None:
        """Advance a range merge: stop writes to the right range, then move its keys to ``left``."""
        right = leaders.get(group)
        if right is None or not isinstance(right.machine, RangeMachine):
            return
        state = right.machine.state
        if state.is_sealed:
            self._order(left, Absorb(group, state.span, state.records, place.generation))
        else:
            self._order(right, Seal(state.generation))

    def _order(self, replica: Replica, command: Command) -> None:
        self._ask(replica, encode(command))

    def _ask(self, replica: Replica, data: bytes, kind: EntryKind = EntryKind.COMMANDS) -> None:
        def ask(asked: Replica) -> None:
            asked.propose(data, _ignore_outcome, kind)

        self._hosts[address_of(replica.node)].ask(replica.group, ask)

    def _transfer(self, replica: Replica, target: str) -> None:
        def ask(asked: Replica) -> None:
            asked.wake()
            asked.core.transfer(asked.core.membership.at_address(target))

        self._hosts[address_of(replica.node)].ask(replica.group, ask)

    # --- Garbage collection ---

    def _drop(
        self, directory: Directory, leaders: Mapping[Group, Replica], running: Sequence[Host]
    ) -> None:
        """Delete replicas that missed their own removal or the removal of their group."""
        known = directory.known
        for host in running:
            for group in list(host.replicas):
                if group not in known and group < directory.next_group:
                    host.dissolve(group)
                elif group in leaders:
                    core = leaders[group].core
                    commit = core.state.log.commit
                    host.drop_removed(group, core.membership_at(commit), commit)


def middle(weights: Mapping[Key, int]) -> Key | None:
    """Return the first key that has at least half of the total weight before it, or None."""
    half, before = sum(weights.values()) / 2, 0
    for key in sorted(weights):
        if before >= half:
            return key
        before += weights[key]
    return None


def _leaders(running: Sequence[Host]) -> dict[Group, Replica]:
    """Return each group's leader. If two replicas claim to lead, the higher term wins."""
    found: dict[Group, Replica] = {}
    for host in running:
        for group, replica in host.replicas.items():
            other = found.get(group)
            if replica.leads and (other is None or replica.core.state.term > other.core.state.term):
                found[group] = replica
    return found


def _ignore_outcome(_outcome: Outcome | None) -> None:
    """Discard a proposal's outcome. The next placement round observes its effect."""
