"""Detects replicas whose state machines have diverged."""

import logging
from collections.abc import Callable
from functools import partial

from kvorum.node.consensus.context import NodeContext
from kvorum.node.ports import RepairStore
from kvorum.node.restrictions import Cause
from kvorum.raft.membership import majority
from kvorum.raft.messages import StateHash
from kvorum.raft.types import Index, NodeId
from kvorum.util.logs import log_failure

_log = logging.getLogger("kvorum.node")

_PROMPT_INTERVAL_S = 1.0
CHECKS_KEPT_MAX = 8
_DIFFERS = "its state at index {} differs from the majority's"


class StateComparison:
    """Compares state hashes between replicas, and quarantines this node if it has diverged.

    Whenever log time crosses a multiple of the check interval, all replicas are at the same entry
    and should have the same state. Each sends its hash to the others. A node whose hash differs
    from the majority's stops serving, because its responses may be wrong. If there is no majority,
    the nodes only report the mismatch, once all voters have sent their hashes or the next check
    starts.

    A restart does not repair a divergence that has reached a snapshot. The node therefore records
    the mismatch on disk, and only serves again once a later check succeeds.

    The check interval must be the same on all nodes; 0 disables the check.
    """

    def __init__(
        self, context: NodeContext, store: RepairStore | None, advance_time: Callable[[], None]
    ) -> None:
        self._context = context
        self._raft = context.raft
        self._machine = context.machine
        self._restrictions = context.restrictions
        self._store = store
        self._advance_time = advance_time
        self._wrong_at = None if store is None else store.wrong_at
        self._metrics = context.metrics.state
        self._interval_ms = int(context.options.state_check_interval_s * 1000)
        self._period = 0
        self._next_prompt_s = 0.0
        self._hashes: dict[Index, dict[NodeId, int]] = {}  # by index, oldest first
        self._reported: set[tuple[Index, NodeId, bool]] = set()  # the bool: there was a majority
        self.mismatches = 0  # since all voters last agreed

    def recall(self) -> None:
        """Stop serving at start-up if an earlier process recorded a mismatch."""
        if self._wrong_at is not None:
            self._restrictions.add(Cause.UNVERIFIED, _DIFFERS.format(self._wrong_at))

    def tick(self) -> None:
        """Advance log time on a follower that awaits the next check, even if no client writes.

        That check decides about a node that restarted after a mismatch, and clears the mismatches
        that the others have reported.
        """
        if not (self._interval_ms and (self.mismatches or self._wrong_at is not None)):
            return
        leadership, now_s = self._context.leadership, self._context.clock.monotonic_s()
        if leadership.leader and not leadership.is_leader and now_s >= self._next_prompt_s:
            self._next_prompt_s = now_s + _PROMPT_INTERVAL_S
            self._advance_time()

    def applied(self, index: Index, _size_bytes: int) -> None:
        """Send the state hash to peers if entry ``index`` started a new check interval."""
        if not self._interval_ms:
            return
        period = self._machine.time_ms // self._interval_ms
        if period != self._period:
            self._period = period
            self._broadcast_hash(index)

    def restored(self) -> None:
        """Recompute the current hash check interval after a snapshot was installed."""
        if self._interval_ms:
            self._period = self._machine.time_ms // self._interval_ms

    def on_state_hash(self, message: StateHash) -> None:
        """Record a peer's state hash, unless it is older than all checks that are kept."""
        oldest = min(self._hashes, default=Index(0))
        if len(self._hashes) >= CHECKS_KEPT_MAX and message.index < oldest:
            return
        self._record(message.index, message.sender, message.hash)

    def _broadcast_hash(self, index: Index) -> None:
        for earlier in self._hashes:
            if earlier < index:
                self._compare(earlier, awaits_others=False)
        state, value = self._raft, self._machine.state_hash
        message = partial(StateHash, sender=state.node, term=state.term, index=index, hash=value)
        peers = state.membership.peers_of(state.node)
        self._context.peers.send([message(to=peer) for peer in peers])
        self._record(index, state.node, value)

    def _record(self, index: Index, node: NodeId, value: int) -> None:
        self._hashes.setdefault(index, {})[node] = value
        while len(self._hashes) > CHECKS_KEPT_MAX:
            del self._hashes[min(self._hashes)]
        if index in self._hashes:
            self._compare(index)

    def _compare(self, index: Index, *, awaits_others: bool = True) -> None:
        """Report each node whose state hash at ``index`` differs from that of most voters.

        Without a majority, wait for the missing voters unless ``awaits_others`` is false. They may
        be down, so the next check ends the wait.
        """
        by_node = self._hashes[index]
        voters = self._raft.membership.voters
        values = [by_node[voter] for voter in voters if voter in by_node]
        right = max(sorted(set(values)), key=values.count, default=None)
        if right is None:
            return
        has_majority = values.count(right) >= majority(len(voters))
        own = by_node.get(self._raft.node)
        if has_majority and own is not None and awaits_others:
            self._metrics.checks.inc()
            if own == right:
                self._on_match(index)
        differed_at = max((mismatch[0] for mismatch in self._reported), default=0)
        if values.count(right) == len(voters) and index > differed_at:
            self.mismatches = 0
        is_complete = len(values) == len(voters) or not awaits_others
        if not has_majority and (not is_complete or len(set(values)) == 1):
            return
        for node, value in by_node.items():
            if value != right and (index, node, has_majority) not in self._reported:
                self._on_mismatch(index, node, has_majority=has_majority)

    def _on_mismatch(self, index: Index, node: NodeId, *, has_majority: bool) -> None:
        kept = {mismatch for mismatch in self._reported if mismatch[0] in self._hashes}
        self._reported = kept | {(index, node, has_majority)}
        self._metrics.mismatches.inc()
        self.mismatches += 1
        _log.critical(
            "replicas differ: a node's state hash does not match the others",
            extra={"peer": self._context.name_of(node), "index": index, "majority": has_majority},
        )
        if has_majority and node == self._raft.node:
            self._restrictions.add(Cause.DIVERGED, _DIFFERS.format(index))
            self._mark(index)

    def _on_match(self, index: Index) -> None:
        """Clear a recorded divergence, now that this node's state hash at ``index`` matched.

        A late check from before the mismatch does not clear it.
        """
        is_later = self._wrong_at is not None and index > self._wrong_at
        if is_later and not self._restrictions.has(Cause.DIVERGED):
            self._mark(None)
            self._restrictions.clear(Cause.UNVERIFIED)

    def _mark(self, wrong_at: Index | None) -> None:
        self._wrong_at = wrong_at
        if self._store is not None:
            failure = "cannot save the result of the state check: it may be wrong after a restart"
            marked = self._store.mark_diverged(wrong_at)
            marked.add_done_callback(log_failure(_log, logging.ERROR, failure))
