"""Keeps a node whose data is in doubt out of the cluster until it has been repaired.

A node is quarantined if its log is damaged, if it runs on an old or cloned copy of its data
(:mod:`kvorum.node.integrity.progress`), or if its state is wrong
(:mod:`kvorum.node.integrity.state_check`). It then serves no clients, ignores Raft messages and
rejects handshakes, so it neither votes nor acknowledges.

Its repair is that of a lost disk (thesis §3.8):

1. The node's handshake replies ask for a repair, unless its ``RepairStore`` forbids one.
2. The leader replaces the member with a learner that has a new id. The other voters commit this
   change without the node, which confirms that a healthy majority has all committed entries.
3. The next handshake offers the node the new id. Only now does it set its data aside and restart.
"""

import logging
from asyncio import Future
from collections.abc import Callable
from typing import Final

from kvorum.node.consensus.context import NodeContext
from kvorum.node.consensus.driver import Driver
from kvorum.node.integrity.state_check import StateComparison
from kvorum.node.ports import Clock, RepairStore
from kvorum.raft.membership import majority
from kvorum.raft.types import NodeId

_log = logging.getLogger("kvorum.node")

RUNBOOK: Final = "docs/runbooks/quarantined.md"
_POLL_INTERVAL_S: Final = 1.0


class Quarantine:
    """This node's quarantine. ``reason`` is "" until it starts, and it lasts until a restart."""

    def __init__(
        self,
        context: NodeContext,
        *,
        state_check: StateComparison,
        store: RepairStore | None,
        driver: Driver,
    ) -> None:
        self._options = context.options
        self._raft = context.raft
        self._fence = context.fence
        self._clock = context.clock
        self._leadership = context.leadership
        self._state_check = state_check
        self._store = store
        self._driver = driver
        self._next_poll_s = 0.0
        self.has_peers = False  # whether a member of its cluster has called this node
        self.is_outdated = False  # whether this process found that it runs on a copy
        self.reason = ""
        self.obstacle = ""
        """Why this node does not expect to be repaired, or "" if it does."""
        self.wants_repair = False  # whether its handshake replies ask for one

    def recall(self) -> None:
        """Start the quarantine at start-up, if the data directory is known to be unusable."""
        if self._store is not None and self._store.defect:
            self._enter(self._store.defect)

    def enter_as_outdated(self, reason: str) -> None:
        """Start the quarantine, and mark the data directory so that it also outlasts a restart."""
        if self.reason:
            return
        self.is_outdated = True
        self._enter(reason)
        if self._store is not None:
            self._store.mark_outdated(reason).add_done_callback(_log_failure)

    def _enter(self, reason: str) -> None:
        self.reason = reason
        self._driver.isolate()
        self._fence.raise_for(f"{reason}; see {RUNBOOK}")
        self._update_obstacle(is_first=True)

    @property
    def doubt(self) -> str:
        """Why this node's data must be set aside rather than reused, or ""."""
        return self.reason or self._state_check.doubt or ""

    def describe(self) -> str:
        """Return the reason for the quarantine and what happens next, or "" outside of one."""
        if not self.reason:
            return ""
        if self.obstacle:
            return f"{self.reason}. It is not repaired, because {self.obstacle}; see {RUNBOOK}"
        return (
            f"{self.reason}. It is repaired once a majority of the voters confirms that without "
            f"it; if this lasts, see {RUNBOOK}"
        )

    def tick(self) -> None:
        if not self.reason and self._state_check.is_confirmed:
            self._enter(self.doubt)
        now_s = self._clock.monotonic_s()
        if now_s < self._next_poll_s:
            return
        self._next_poll_s = now_s + _POLL_INTERVAL_S
        if self.reason:
            self._update_obstacle(is_first=False)
        elif self._awaits_state_check():
            self._driver.propose_empty_batch()

    def _awaits_state_check(self) -> bool:
        """Return whether this follower needs log time to advance, even if no client writes.

        That brings the next state check. It decides about a node that restarted after a mismatch,
        and clears the mismatches that the others have reported.
        """
        check, leadership = self._state_check, self._leadership
        is_follower = leadership.leader is not None and not leadership.is_leader
        is_undecided = check.doubt is not None or check.mismatches > 0
        return is_follower and is_undecided and self._options.state_check_interval_s > 0

    def _update_obstacle(self, *, is_first: bool) -> None:
        obstacle = "it has no data directory" if self._store is None else self._store.obstacle()
        self.wants_repair = not obstacle
        # This node's membership may be as outdated as its data, so it asks even if it sees no
        # majority. The leader makes the change only if there is one.
        voters = self._raft.membership.voters
        if self._options.member in voters and len(voters) - 1 < majority(len(voters)):
            obstacle = "there is no majority of voters without it"
        if is_first or bool(obstacle) != bool(self.obstacle):
            if obstacle:
                _log.error("not repairing this node, because %s; see %s", obstacle, RUNBOOK)
            else:
                _log.warning("waiting for the other voters to confirm the repair of this node")
        self.obstacle = obstacle


def _log_failure(done: "Future[None]") -> None:
    error = None if done.cancelled() else done.exception()
    if error is not None:
        _log.error(
            "cannot mark the data directory as outdated: after a restart, peers must find it again",
            extra={"why": str(error)},
        )


# --- Other members --------------------------------------------------------------------

REPORT_S: Final = 10.0
"""How long a handshake's finding is reported. A rejected peer retries every two seconds."""
DUPLICATE_GRACE_S: Final = 8.0
"""A second process that is rejected for this long is a duplicate.

A process that has merely restarted is accepted as soon as the link to its predecessor times out.
"""


class SuspectPeers:
    """What handshakes have revealed about other members, for health issues and metrics."""

    def __init__(self, clock: Clock, name_of: Callable[[str], str]) -> None:
        self._clock = clock
        self._name_of = name_of
        self._quarantined: dict[NodeId, tuple[str, float]] = {}  # the reason, and when last heard
        self._suspects: dict[NodeId, tuple[float, float]] = {}  # when first and last heard
        self._duplicates: dict[NodeId, float] = {}  # when last heard

    def on_quarantined(self, member: NodeId, reason: str) -> None:
        self._expire()
        self._quarantined[member] = reason, self._clock.monotonic_s()

    def on_second_process(self, member: NodeId, *, is_quarantined: bool) -> None:
        """Record a call from a process of ``member`` while another one is connected."""
        self._expire()
        now_s = self._clock.monotonic_s()
        first_s, _ = self._suspects.get(member, (now_s, now_s))
        self._suspects[member] = first_s, now_s
        if not is_quarantined and now_s - first_s < DUPLICATE_GRACE_S:
            return
        if member not in self._duplicates:
            _log.critical(
                "two processes run as one member, from copies of one data directory: stop the "
                "copy; see docs/runbooks/duplicate-member.md",
                extra={"peer": self._name_of(member)},
            )
        self._duplicates[member] = now_s

    def on_accepted(self, member: NodeId) -> None:
        """Record an accepted call. An earlier second process may just have been a successor."""
        self._quarantined.pop(member, None)
        self._suspects.pop(member, None)

    def quarantine_of(self, member: NodeId) -> str:
        """Return why a member is quarantined, or "" if it is not known to be."""
        self._expire()
        return self._quarantined.get(member, ("", 0.0))[0]

    def duplicates(self) -> tuple[NodeId, ...]:
        """Return the members of which two processes are running."""
        self._expire()
        return tuple(self._duplicates)

    def _expire(self) -> None:
        since_s = self._clock.monotonic_s() - REPORT_S
        self._quarantined = {k: v for k, v in self._quarantined.items() if v[1] > since_s}
        self._suspects = {k: v for k, v in self._suspects.items() if v[1] > since_s}
        self._duplicates = {k: at_s for k, at_s in self._duplicates.items() if at_s > since_s}
