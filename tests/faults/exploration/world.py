"""The states of a whole cluster, their transitions and their invariants.

A state is a single integer, so that millions fit into memory. It packs the numbers of each node's
state, of the set of messages in flight, and of the observed history.

The model omits behaviour that other behaviour already covers:

- A message is lost only when the bound on messages displaces it. Until then it may just be late.
- Equal messages in flight count once. A bounded number of deliveries leave the message in flight
  as a duplicate.
- A node that is down is like one that no message reaches, so a crash includes the restart.
- A delivery that changes nothing is the same as a loss.
"""

from collections.abc import Iterator, Sequence
from itertools import combinations

from msgspec import Struct
from msgspec.structs import replace

from kvorum.raft.membership import Membership
from kvorum.raft.types import NodeId
from tests.faults.exploration import checks
from tests.faults.exploration.bounds import Bounds, PathHistory
from tests.faults.exploration.local import (
    CRASH,
    CRASH_STORED,
    DELIVER,
    PROMOTE,
    PROPOSE,
    READ,
    REMOVE,
    SYNC,
    TICK,
    TRANSFER,
    Facts,
    Locals,
    Step,
)
from tests.faults.exploration.naming import Naming
from tests.faults.exploration.node import ExploredNode, elect_first
from tests.faults.exploration.numbering import Numbers
from tests.faults.exploration.symmetry import Symmetry
from tests.simulator.checks import InvariantBroken

SIZE = 3
type State = int
NODE_BITS, NET_BITS = 24, 32
NODE_MASK, NET_MASK = (1 << NODE_BITS) - 1, (1 << NET_BITS) - 1


class Action(Struct, frozen=True, gc=False):
    """An input for one node. With ``again``, the delivered message also stays in flight."""

    node: int
    given: int
    again: bool = False


class Violation(AssertionError):
    """A property that is violated after ``action``."""

    def __init__(self, action: Action, what: str) -> None:
        super().__init__(what)
        self.action = action


class World:
    def __init__(self, bounds: Bounds, *, renames: bool = True) -> None:
        """Create the model. With ``renames``, states that differ only in node IDs are merged."""
        self.bounds = bounds
        self.ids = tuple(NodeId(str(number)) for number in range(1, SIZE + 1))
        symmetry = Symmetry(self.ids, renames=renames)
        self.locals = Locals(self.ids, symmetry.names)
        self.nets: Numbers[tuple[int, ...]] = Numbers()
        self.histories: Numbers[PathHistory] = Numbers()
        voters = SIZE - bounds.learners
        self.membership = Membership(self.ids[:voters], learners=self.ids[voters:])
        self._checks = checks.Checks(self.locals.logs, self.ids, self.membership)
        self._nets_after: dict[tuple[int, int, tuple[int, ...]], tuple[int, ...]] = {}
        self._naming = Naming(symmetry, self.locals, self.nets, self.histories)

    def initial(self) -> State:
        history = PathHistory((-1,) * (self.bounds.terms + 1), self.locals.logs.of(()))
        nodes = [ExploredNode(node, self.membership) for node in self.ids]
        if self.bounds.led:
            decided = elect_first(nodes)
            history = PathHistory(history.leaders, self.locals.logs.of(decided)).won(1, 0)
        numbers = [self.locals.keep(node) for node in nodes]
        return self._pack(numbers, self.nets.of(()), self.histories.of(history))

    # --- numbers ---------------------------------------------------------------------

    def _pack(self, nodes: Sequence[int], net: int, history: int) -> State:
        state = history
        for node in nodes:
            state = state << NODE_BITS | node
        return state << NET_BITS | net

    def unpack(self, state: State) -> tuple[list[int], int, int]:
        """Split a state into the numbers of its node states, in-flight messages and history."""
        net = state & NET_MASK
        state >>= NET_BITS
        nodes = [0] * len(self.ids)
        for place in range(len(self.ids) - 1, -1, -1):
            nodes[place] = state & NODE_MASK
            state >>= NODE_BITS
        return nodes, net, state

    def name(self, state: State) -> int:
        """Return a key that is equal for all states that differ only in node IDs."""
        history, net, *nodes = self._naming.name(*self.unpack(state))
        return self._pack(nodes, net, history)

    # --- transitions -----------------------------------------------------------------

    def successors(self, state: State) -> list[tuple[Action, State]]:
        """Return each possible action with the state it leads to. Raises :class:`Violation`."""
        nodes, net, number = self.unpack(state)
        history, bounds = self.histories[number], self.bounds
        found: list[tuple[Action, State]] = []
        for place, local in enumerate(nodes):
            for given in self._inputs(self.locals.facts[local], history):
                self._follow(found, nodes, net, number, Action(place, given))
        for message in self.nets[net]:
            place = self.ids.index(self.locals.messages[message].to)
            self._follow(found, nodes, net, number, Action(place, DELIVER + message))
            if history.duplicates < bounds.duplicates:
                self._follow(found, nodes, net, number, Action(place, DELIVER + message, True))
        return found

    def _inputs(self, facts: Facts, history: PathHistory) -> Iterator[int]:
        """Yield the inputs other than messages that the bounds still allow for a node."""
        bounds = self.bounds
        if history.ticks < bounds.ticks:
            yield TICK
        if facts.writing:
            yield SYNC
        if history.crashes < bounds.crashes:
            yield CRASH
            if facts.writing:
                yield CRASH_STORED
        if history.entries < bounds.entries and (facts.leads or bounds.forwards):
            yield PROPOSE + history.entries
        if len(history.floors) < bounds.reads:
            yield READ + len(history.floors)
        if facts.leads:
            yield from self._requests(history)

    def _requests(self, history: PathHistory) -> Iterator[int]:
        """Yield the operator's requests that the bounds still allow for a leader."""
        bounds, nodes = self.bounds, range(SIZE)
        if history.changes < bounds.changes:
            yield from (REMOVE + node for node in nodes)
            yield from (PROMOTE + node for node in nodes if bounds.learners)
        if history.transfers < bounds.transfers:
            yield from (TRANSFER + node for node in nodes)

    def _follow(
        self,
        found: list[tuple[Action, State]],
        nodes: list[int],
        net: int,
        history: int,
        action: Action,
    ) -> None:
        """Append the action's successors, unless it changes nothing or exceeds the bounds."""
        place, given = action.node, action.given
        before = nodes[place]
        step = self.locals.step(before, given)
        if step.violation:
            raise Violation(action, step.violation)
        if step.state == before and not (step.sent or step.reads):
            return
        if self.locals.facts[step.state].term > self.bounds.terms:
            return
        nodes[place] = step.state
        try:
            after = history
            if step.notable or given < DELIVER or action.again:
                after = self._remember(history, action, step)
            if step.notable:
                self._check(nodes, self.histories[history], self.histories[after], step)
        except InvariantBroken as error:
            raise Violation(action, str(error)) from error
        rest = given - DELIVER if given >= DELIVER and not action.again else -1
        nets = self._after(net, rest, step.sent)
        found.extend((action, self._pack(nodes, under_way, after)) for under_way in nets)
        nodes[place] = before

    def _after(self, net: int, gone: int, sent: tuple[int, ...]) -> tuple[int, ...]:
        """Return the possible sets of in-flight messages after a delivery and new sends."""
        key = (net, gone, sent)
        nets = self._nets_after.get(key)
        if nets is None:
            under_way = {message for message in self.nets[net] if message != gone}
            under_way.update(filter(self._is_in_bounds, sent))
            kept = min(len(under_way), self.bounds.messages)
            nets = self._nets_after[key] = tuple(
                self.nets.of(chosen) for chosen in combinations(sorted(under_way), kept)
            )
        return nets

    def _is_in_bounds(self, message: int) -> bool:
        """Return whether the message's term is within the bound. Pre-votes can exceed it."""
        return self.locals.messages[message].term <= self.bounds.terms

    # --- invariants ------------------------------------------------------------------

    def _remember(self, number: int, action: Action, step: Step) -> int:
        history = self.histories[number]
        decided = self.locals.logs[history.decided]
        history = history.after(action.given, again=action.again, applied=len(decided))
        for read in step.reads:
            checks.linearizable(read, decided[: history.floors[read.ticket]])
        if step.decided:
            decided = checks.same_decision(decided, step.decided)
            history = replace(history, decided=self.locals.logs.of(decided))
        if step.elected:
            checks.wins_alone(history.leaders, step.elected, action.node)
            history = history.won(step.elected, action.node)
        return self.histories.of(history)

    def _check(
        self, nodes: Sequence[int], before: PathHistory, now: PathHistory, step: Step
    ) -> None:
        facts = [self.locals.facts[node] for node in nodes]
        self._checks.cluster(facts, now.decided, now.last_won)
        if now.decided != before.decided:
            logs = self.locals.logs
            disks = [one.disk for one in facts]
            self._checks.decided(logs[now.decided], len(logs[before.decided]), disks)
        for message in step.acknowledged:
            leader = facts[self.ids.index(message.to)]
            sender = facts[self.ids.index(message.sender)]
            # A sender that has moved to a later term may have replaced the entries that it acked.
            # Its former leader can no longer commit them.
            has_moved_on = sender.durable_term > message.term
            if leader.leads and leader.term == message.term and not has_moved_on:
                self._checks.acknowledged(sender.disk, leader.log, message.match)
