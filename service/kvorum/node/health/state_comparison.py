"""Do the replicas still hold the same state?

Whenever the log's own time crosses a multiple of the interval, every replica is at the
same entry with what should be the same state. Each tells the others its hash and compares
what it hears. The majority is right: a node that differs from it stops serving, because
whatever it answers may be wrong. Where no majority agrees, everyone only raises the alarm:
as soon as all voters have told their hashes, or when the next comparison begins.

A restart heals faults of memory at most, and snapshots keep what is wrong. So the node remembers
that on its disk, and serves again only when a later comparison finds its state to be right.
"""

import logging
from asyncio import Future
from collections.abc import Callable

from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.health.fence import Fence
from kvorum.node.ports import Peers, StateMark
from kvorum.raft.core import Core
from kvorum.raft.messages import StateHash
from kvorum.raft.quorum import majority
from kvorum.raft.types import Index, NodeId
from kvorum.telemetry.metrics.store import StateMetrics

_log = logging.getLogger("kvorum.node")

CHECKS_KEPT_MAX = 8


class StateComparison:
    def __init__(
        self,
        core: Core,
        machine: StateMachine,
        *,
        peers: Peers,
        fence: Fence,
        mark: StateMark | None,
        metrics: StateMetrics,
        name_of: Callable[[str], str],
        interval_s: float,
    ) -> None:
        """``interval_s`` in the log's time; 0 turns the check off. Equal on all nodes."""
        self._core = core
        self._machine = machine
        self._peers = peers
        self._fence = fence
        self._mark = mark
        self._wrong_at = None if mark is None else mark.wrong_at
        self._metrics = metrics
        self._name_of = name_of
        self._interval_ms = int(interval_s * 1000)
        self._period = 0
        self._hashes: dict[Index, dict[NodeId, int]] = {}  # by index, oldest first
        self._told: set[tuple[Index, NodeId, bool]] = set()  # the last: whether a majority decided
        self.mismatches = 0  # since all voters agreed

    def recall(self) -> None:
        """What was wrong when the node stopped is taken to be wrong still."""
        if self._wrong_at is not None:
            self._fence.raise_for(_reason(self._wrong_at))

    def applied(self, index: Index, _size_bytes: int) -> None:
        """Costs a division."""
        if not self._interval_ms:
            return
        period = self._machine.time_ms // self._interval_ms
        if period != self._period:
            self._period = period
            self._tell(index)

    def restored(self) -> None:
        """The state was replaced by a snapshot's."""
        if self._interval_ms:
            self._period = self._machine.time_ms // self._interval_ms

    def heard(self, message: StateHash) -> None:
        """Another replica's hash; of entries long gone or far away nothing is kept."""
        oldest = min(self._hashes, default=Index(0))
        if len(self._hashes) >= CHECKS_KEPT_MAX and message.index < oldest:
            return
        self._note(message.index, message.sender, message.hash)

    def _tell(self, index: Index) -> None:
        for earlier in self._hashes:
            if earlier < index:
                self._compare(earlier, awaits_others=False)
        state = self._core.state
        value = self._machine.state_hash
        self._peers.send(
            [
                StateHash(to=peer, sender=state.node, term=state.term, index=index, hash=value)
                for peer in self._core.membership.peers_of(state.node)
            ]
        )
        self._note(index, state.node, value)

    def _note(self, index: Index, node: NodeId, value: int) -> None:
        self._hashes.setdefault(index, {})[node] = value
        while len(self._hashes) > CHECKS_KEPT_MAX:
            del self._hashes[min(self._hashes)]
        if index in self._hashes:
            self._compare(index)

    def _compare(self, index: Index, *, awaits_others: bool = True) -> None:
        """Judge everyone who differs from the hash that a majority of the voters has.

        Voters that have told nothing yet may make a majority, but some may not run.
        """
        by_node = self._hashes[index]
        voters = self._core.membership.voters
        values = [by_node[voter] for voter in voters if voter in by_node]
        right = max(sorted(set(values)), key=values.count, default=None)
        if right is None:
            return
        decided = values.count(right) >= majority(len(voters))
        own = by_node.get(self._core.state.node)
        if decided and own is not None and awaits_others:
            self._metrics.checks.inc()
            if own == right:
                self._is_right(index)
        differed_at = max((told[0] for told in self._told), default=0)
        if values.count(right) == len(voters) and index > differed_at:
            self.mismatches = 0
        is_complete = len(values) == len(voters) or not awaits_others
        if not decided and (not is_complete or len(set(values)) == 1):
            return
        for node, value in by_node.items():
            if value != right and (index, node, decided) not in self._told:
                self._differs(index, node, decided=decided)

    def _differs(self, index: Index, node: NodeId, *, decided: bool) -> None:
        kept = {told for told in self._told if told[0] in self._hashes}
        self._told = kept | {(index, node, decided)}
        self._metrics.mismatches.inc()
        self.mismatches += 1
        _log.critical(
            "replicas differ: the state of a node is not that of the others",
            extra={"peer": self._name_of(node), "index": index, "majority": decided},
        )
        if decided and node == self._core.state.node and self._wrong_at is None:
            self._fence.raise_for(_reason(index))
            self._remember(index)

    def _is_right(self, index: Index) -> None:
        """News of an entry before the one where it was wrong may come late."""
        if self._wrong_at is not None and index > self._wrong_at:
            self._fence.lower(_reason(self._wrong_at))
            self._remember(None)

    def _remember(self, wrong_at: Index | None) -> None:
        self._wrong_at = wrong_at
        if self._mark is not None:
            self._mark.keep(wrong_at).add_done_callback(_tell_failure)


def _reason(index: Index) -> str:
    return (
        f"its state at index {index} differs from the majority's. Stop it, keep a copy of "
        "its data directory for the report, and replace it: see docs/membership.md, "
        "'a lost disk'"
    )


def _tell_failure(done: "Future[None]") -> None:
    """The node goes on: what it does now is right, only its next start may not be."""
    error = None if done.cancelled() else done.exception()
    if error is not None:
        _log.error(
            "cannot record whether this node's state is right: do not rely on it after a restart",
            extra={"why": str(error)},
        )
