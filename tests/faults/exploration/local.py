"""Numbered states of single nodes, and a cache of their transitions.

A core is deterministic, so each transition is computed once and then looked up, however many
cluster states it occurs in. This makes it feasible to explore a core written in Python.
"""

import pickle
from collections.abc import Sequence
from itertools import chain
from typing import cast

from msgspec import Struct

from kvorum.raft.membership import Promote, Remove
from kvorum.raft.messages import AppendResponse, EventKind, Message, ReadState, Ready
from kvorum.raft.types import Entry, NodeId, Role, Term
from tests.faults.exploration.canonical import Names, canonical, digest
from tests.faults.exploration.node import ExploredNode
from tests.faults.exploration.numbering import Numbers

TICK, SYNC, CRASH, CRASH_STORED = range(4)
PROPOSE, REMOVE, PROMOTE, TRANSFER, READ, DELIVER = 8, 16, 24, 32, 40, 48
"""Inputs are numbers: proposal n, a change or transfer that concerns node n, read n, message n."""


class Facts(Struct, frozen=True):
    """The parts of a node's state that checks and bounds need. Logs are given by number."""

    term: Term
    leads: bool
    writing: bool
    log: int
    disk: int
    durable_term: Term


class Step(Struct, frozen=True):
    """The effect of one input on a node's state. ``violation`` names a broken invariant."""

    state: int
    sent: tuple[int, ...] = ()
    elected: Term = Term(0)
    decided: tuple[Entry, ...] = ()
    acknowledged: tuple[AppendResponse, ...] = ()
    reads: tuple[ReadState, ...] = ()  # Only those that succeeded.
    notable: bool = False  # The step matters beyond this node.
    violation: str = ""


class Locals:
    """The states of all nodes in one numbering. Each state includes its node's ID."""

    def __init__(self, ids: Sequence[NodeId], symmetries: Sequence[Names]) -> None:
        self.messages: Numbers[Message] = Numbers()
        self.logs: Numbers[tuple[Entry, ...]] = Numbers()
        self.facts: list[Facts] = []
        self.forms: list[tuple[int, ...]] = []  # Each state's form under every renaming.
        self.kinds: list[int] = []  # Equal for states that differ only in node IDs.
        self._ids = ids
        self._identity: Names = {node: node for node in ids}
        self._symmetries = symmetries
        self._numbers: dict[bytes, int] = {}
        self._digests: Numbers[bytes] = Numbers()
        self._frozen: list[bytes] = []
        self._steps: dict[int, Step] = {}

    def __len__(self) -> int:
        return len(self._frozen)

    @property
    def steps(self) -> int:
        """The number of distinct single-node transitions computed so far."""
        return len(self._steps)

    def keep(self, node: ExploredNode) -> int:
        """Store a copy of the node's state if it is new, and return the state's number."""
        name = digest(canonical(node, self._identity))
        number = self._numbers.setdefault(name, len(self._frozen))
        if number == len(self._frozen):
            self._frozen.append(pickle.dumps(node, pickle.HIGHEST_PROTOCOL))
            self.facts.append(self._facts(node))
            forms = [digest(canonical(node, names)) for names in self._symmetries]
            self.forms.append(tuple(map(self._digests.of, forms)))
            self.kinds.append(min(self.forms[-1]))
        return number

    def thaw(self, state: int) -> ExploredNode:
        return cast(ExploredNode, pickle.loads(self._frozen[state]))

    def step(self, state: int, given: int) -> Step:
        key = state << 24 | given
        step = self._steps.get(key)
        if step is None:
            step = self._steps[key] = self._take(state, given)
        return step

    # --- computing a new transition --------------------------------------------------

    def act(self, node: ExploredNode, given: int) -> list[Ready]:
        """Apply the input to the real node and return its output."""
        if given >= DELIVER:
            return node.deliver(self.messages[given - DELIVER])
        if given >= PROPOSE:
            return self._ask(node, given)
        if given == TICK:
            return node.tick()
        return node.sync() if given == SYNC else node.restart(stored=given == CRASH_STORED)

    def _ask(self, node: ExploredNode, given: int) -> list[Ready]:
        if given >= READ:
            return node.read(given - READ)
        if given >= TRANSFER:
            return node.hand_over(self._ids[given - TRANSFER])
        if given >= PROMOTE:
            return node.change(Promote(self._ids[given - PROMOTE]))
        if given >= REMOVE:
            return node.change(Remove(self._ids[given - REMOVE]))
        return node.propose(given - PROPOSE)

    def _take(self, state: int, given: int) -> Step:
        node = self.thaw(state)
        before = self.facts[state]
        try:
            readies = self.act(node, given)
        except AssertionError as error:
            return Step(state, violation=str(error))
        after = self.keep(node)
        if self.facts[after].term < before.durable_term:
            return Step(state, violation="terms never go back")
        events = chain.from_iterable(ready.events for ready in readies)
        sent = [message for ready in readies for message in ready.messages]
        elected = max((e.term for e in events if e.kind is EventKind.LEADER), default=Term(0))
        decided = tuple(chain.from_iterable(ready.committed for ready in readies))
        acknowledged = tuple(m for m in sent if isinstance(m, AppendResponse) and m.success)
        reads = tuple(r for ready in readies for r in ready.read_states if r.index is not None)
        changed = self.facts[after] != before
        return Step(
            after,
            tuple(dict.fromkeys(self.messages.of(message) for message in sent)),
            elected,
            decided,
            acknowledged,
            reads,
            notable=bool(changed or elected or decided or acknowledged or reads),
        )

    def _facts(self, node: ExploredNode) -> Facts:
        state = node.core.state
        return Facts(
            state.term,
            state.role is Role.LEADER,
            node.disk.writing is not None,
            self.logs.of(node.log()),
            self.logs.of(tuple(node.disk.entries)),
            node.disk.hard_state.term,
        )
