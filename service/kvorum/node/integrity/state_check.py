"""Detects replicas whose state machines have diverged, and takes a damaged node out of service."""

import logging
from asyncio import Future

from kvorum.errors import StateDamaged
from kvorum.node.consensus.context import NodeContext
from kvorum.node.ports import StateMark
from kvorum.raft.membership import majority
from kvorum.raft.messages import StateHash
from kvorum.raft.types import Index, NodeId

_log = logging.getLogger("kvorum.node")
_DIVERGED = "differs from the majority's"
_IN_DOUBT = "its data is in doubt"


CHECKS_KEPT_MAX = 8


class StateComparison:
    """Compares state machine hashes between replicas, and fences this node if it has diverged.

    Whenever log time crosses a multiple of the check interval, all replicas are at the same entry
    and should have the same state. Each sends its hash to the others. A node whose hash differs
    from the majority's stops serving, because its responses may be wrong. If there is no majority,
    the nodes only report the mismatch, once all voters have sent their hashes or the next check
    starts.

    A restart does not repair a divergence that has reached a snapshot. The node therefore records
    the mismatch on disk (``mark``), and only serves again once a later check succeeds.

    A node that finds its own data damaged (:meth:`damaged`) is treated likewise. Its incremental
    hash still matches the others', so only a check after a restart counts.

    The check interval must be the same on all nodes; 0 disables the check.
    """

    def __init__(self, context: NodeContext, *, mark: StateMark | None) -> None:
        self._raft = context.raft
        self._is_sole_voter = context.is_sole_voter
        self._machine = context.machine
        self._peers = context.peers
        self._fence = context.fence
        self._mark = mark
        self._diverged_index = None if mark is None else mark.wrong_at
        self._damage = "" if mark is None else mark.damage
        self._found_damage = False  # in this process
        self._metrics = context.metrics.state
        self._corruptions = context.metrics.scrub.corruptions
        self._name_of = context.name_of
        self._interval_ms = int(context.options.state_check_interval_s * 1000)
        self._period = 0
        self._hashes: dict[Index, dict[NodeId, int]] = {}  # by index, oldest first
        self._reported: set[tuple[Index, NodeId, bool]] = set()  # the bool: there was a majority
        self.mismatches = 0  # since all voters last agreed
        self._has_differed = False  # from the majority, in this process

    @property
    def is_confirmed(self) -> bool:
        """Whether this process found the reason for ``doubt`` itself, instead of recalling it."""
        return self._found_damage or self._has_differed

    @property
    def doubt(self) -> str | None:
        """Why this node's data cannot be trusted, or None if there is no reason to doubt it."""
        if self._diverged_index is None:
            return None
        if self._damage:
            return f"{_IN_DOUBT}: {self._damage} (see docs/runbooks/damaged-data.md)"
        return _reason(self._diverged_index)

    def recall(self) -> None:
        """Stop serving at startup if an earlier run recorded a mismatch or damage on disk.

        A sole voter has no peer to compare with, and has just verified all the data that it loaded.
        """
        if self._damage and self._is_sole_voter():
            _log.warning("the data was reloaded after damage", extra={"damage": self._damage})
            self._persist_mark(None)
        self._fence_if_untrusted()

    def damaged(self, what: str) -> None:
        """Stop serving because this node found damage that it cannot repair by itself."""
        if self._found_damage:
            return
        self._found_damage = True
        self._metrics.mismatches.inc()
        self.mismatches += 1
        if self._diverged_index is None:
            self._persist_mark(Index(self._machine.applied_index), what)
            self._fence_if_untrusted()

    def memory_damaged(self, damage: StateDamaged) -> None:
        """Count damaged memory, and stop serving."""
        self._corruptions.inc("memory")
        self.damaged(str(damage))

    def _fence_if_untrusted(self) -> None:
        if (doubt := self.doubt) is not None:
            # A backup is verified as it is written, and may be the last chance to save the data.
            is_last_copy = self._found_damage and self._is_sole_voter()
            self._fence.raise_for(doubt, allows_backup=is_last_copy)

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
        state = self._raft
        value = self._machine.state_hash
        self._peers.send(
            [
                StateHash(to=peer, sender=state.node, term=state.term, index=index, hash=value)
                for peer in self._raft.membership.peers_of(state.node)
            ]
        )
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
        differed_at = max((each[0] for each in self._reported), default=0)
        if values.count(right) == len(voters) and index > differed_at and not self._found_damage:
            self.mismatches = 0
        is_complete = len(values) == len(voters) or not awaits_others
        if not has_majority and (not is_complete or len(set(values)) == 1):
            return
        for node, value in by_node.items():
            if value != right and (index, node, has_majority) not in self._reported:
                self._on_mismatch(index, node, has_majority=has_majority)

    def _on_mismatch(self, index: Index, node: NodeId, *, has_majority: bool) -> None:
        kept = {each for each in self._reported if each[0] in self._hashes}
        self._reported = kept | {(index, node, has_majority)}
        self._metrics.mismatches.inc()
        self.mismatches += 1
        _log.critical(
            "replicas differ: a node's state hash does not match the others",
            extra={"peer": self._name_of(node), "index": index, "majority": has_majority},
        )
        if has_majority and node == self._raft.node:
            self._has_differed = True
            if self._diverged_index is None:
                self._persist_mark(index)
                self._fence_if_untrusted()

    def _on_match(self, index: Index) -> None:
        """Clear a recorded divergence, now that this node's state hash at ``index`` matched.

        A late check from before the mismatch does not clear it.
        """
        doubt, diverged_index = self.doubt, self._diverged_index
        if (
            doubt
            and diverged_index is not None
            and index > diverged_index
            and not self.is_confirmed
        ):
            self._persist_mark(None)
            self._fence.lower(doubt)

    def _persist_mark(self, wrong_at: Index | None, damage: str = "") -> None:
        self._diverged_index, self._damage = wrong_at, damage
        if self._mark is not None:
            self._mark.keep(wrong_at, damage).add_done_callback(_log_failure)


def _reason(index: Index) -> str:
    return f"its state at index {index} {_DIVERGED} (see docs/runbooks/state-mismatch.md)"


def _log_failure(done: "Future[None]") -> None:
    """Log a failure to record a state hash mismatch on disk. It only affects the next start."""
    error = None if done.cancelled() else done.exception()
    if error is not None:
        _log.error(
            "cannot save the result of the state check: it may be wrong after a restart",
            extra={"why": str(error)},
        )
