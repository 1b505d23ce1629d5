"""Carries out a quarantine (:mod:`kvorum.node.fence`), and takes the steps that cannot be undone.

Each of those needs a majority without this node:

- The directory is marked as outdated once most voters hold records that it cannot account for. It
  is marked as holding lost writes once a member of a working majority lacks them.
- A repair is that of a lost disk (thesis §3.8). The node's handshake replies ask for it, and the
  leader replaces the member with a learner that has a new id. The other voters commit that change,
  which shows that they have all committed entries. Only when it is offered the new id does the
  node set its data aside and restart, or exit if it has lost its directory.
"""

import logging
from math import inf
from typing import Final

from msgspec import Struct

from kvorum.node.consensus.context import NodeContext
from kvorum.node.fence import RUNBOOK, Cause
from kvorum.node.integrity.progress import ProgressTracker
from kvorum.node.ports import RepairStore
from kvorum.raft.membership import majority
from kvorum.raft.types import EntryId, NodeId
from kvorum.util.logs import log_failure

_log = logging.getLogger("kvorum.node")

REPORT_S: Final = 10.0
"""How long a handshake's finding holds. A rejected peer retries every two seconds."""
DOUBT_S: Final = 5.0
"""How long a cause that can end by itself must last before the node asks for a repair."""
CONTACT_S: Final = 3.0
"""A node that was in contact with a leader this recently belongs to a working majority."""
DUPLICATE_GRACE_S: Final = 8.0
"""A second process that is rejected for this long is a duplicate.

A process that has merely restarted is accepted as soon as the link to its predecessor times out.
"""
_POLL_INTERVAL_S: Final = 1.0


class Quarantined(Struct, frozen=True):
    """A quarantined node. ``reason`` says why it is, and what happens next.

    ``cause`` is the value of a :class:`~kvorum.node.fence.Cause`, and ``last_entry`` the end of its
    log. Older releases report neither, and a log that cannot be read has no end.
    """

    name: str
    cause: str
    reason: str
    last_entry: EntryId | None


class SuspectPeers:
    """What recent handshakes have revealed about other members."""

    def __init__(self, context: NodeContext) -> None:
        self._now_s = context.clock.monotonic_s
        self._name_of = context.name_of
        self._quarantined: dict[NodeId, tuple[Quarantined, float]] = {}  # and when last heard
        self._suspects: dict[NodeId, tuple[float, float]] = {}  # when first and last heard
        self._duplicates: dict[NodeId, float] = {}  # when last heard

    def on_quarantined(self, member: NodeId, report: Quarantined) -> None:
        self._quarantined[member] = report, self._now_s()

    def on_second_process(self, member: NodeId, *, is_quarantined: bool) -> None:
        """Record a call from a process of ``member`` while another one is connected."""
        now_s = self._now_s()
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

    def quarantined(self) -> dict[NodeId, Quarantined]:
        return {member: report for member, (report, _) in self._quarantined.items()}

    def duplicates(self) -> tuple[NodeId, ...]:
        """Return the members of which two processes are running."""
        return tuple(self._duplicates)

    def expire(self) -> None:
        since_s = self._now_s() - REPORT_S
        self._quarantined = {k: v for k, v in self._quarantined.items() if v[1] > since_s}
        self._suspects = {k: v for k, v in self._suspects.items() if v[1] > since_s}
        self._duplicates = {k: at_s for k, at_s in self._duplicates.items() if at_s > since_s}


class Quarantine:
    """Passes the evidence of handshakes to the fence, keeps the marks, and asks for repairs."""

    def __init__(
        self, context: NodeContext, progress: ProgressTracker, store: RepairStore | None
    ) -> None:
        self._context = context
        self._fence = context.fence
        self._now_s = context.clock.monotonic_s
        self._progress = progress
        self.suspects = SuspectPeers(context)
        self._store = store
        self._started_s = self._next_poll_s = self._now_s()
        self._since_s = self._started_s  # when the quarantine began
        self._marked: Cause | None = None
        self._witness = "", -inf  # the last peer that showed lost writes, and when
        self._obstacle: str | None = None  # why it expects no repair; None outside a quarantine
        self.has_peers = False  # whether a member of its cluster has called this node
        self.wants_repair = False  # whether its handshake replies ask for one
        self._fence.when_changed(self._plan_repair)

    def recall(self) -> None:
        """Start the quarantine at start-up, if the data directory is known to be unusable."""
        store = self._store
        if store is not None and store.damage:
            self._fence.raise_for(Cause.LOG_DAMAGED, store.damage)
        if store is not None and store.outdated is not None:
            if store.outdated.has_lost_writes:
                self._fence.raise_for(Cause.LOST_WRITES, store.outdated.reason)
            else:
                self._fence.confirm_outdated(store.outdated.reason)
            self._marked = self._fence.cause

    def report(self) -> Quarantined | None:
        """Describe this node's quarantine, or return None outside of one."""
        fence, context = self._fence, self._context
        if fence.cause is None or not fence.is_quarantined:
            return None
        outlook = "It is repaired once a majority of the voters confirms that without it"
        if self._obstacle:
            outlook = f"It is not repaired, because {self._obstacle}"
        last = None if fence.has(Cause.LOG_DAMAGED) else context.raft.log.last
        reason = f"{fence.text}. {outlook}; see {RUNBOOK}"
        return Quarantined(context.options.node_id, fence.cause, reason, last)

    def lost_writes(self) -> str:
        """Say which node holds acknowledged writes that the cluster lacks, or return ""."""
        reports = (self.report(), *self.suspects.quarantined().values())
        names = [one.name for one in reports if one and one.cause == Cause.LOST_WRITES]
        if self._now_s() - self._witness[1] < REPORT_S:
            names.append(self._witness[0])
        return f"{names[0]} holds acknowledged writes that the cluster has lost" if names else ""

    def tick(self) -> None:
        if self._now_s() < self._next_poll_s:
            return
        self._next_poll_s = self._now_s() + _POLL_INTERVAL_S
        self.suspects.expire()
        committed = self._context.machine.progress_of(self._context.options.member)
        if lost := self._progress.lost_progress(committed):
            self._fence.confirm_outdated(lost)
        self._review()

    # --- Evidence from handshakes ------------------------------------------------------

    def on_accused(self, peer: NodeId, text: str, *, is_dialled: bool) -> None:
        """Handle a sound peer's evidence that this node runs on a copy. "" withdraws it."""
        self._fence.accuse(peer, text, inf if is_dialled else self._now_s() + REPORT_S)
        self._review()

    def on_dispute(self, peer_name: str) -> bool:
        """Handle records that did not stop this node. Return whether its majority has lost writes.

        If it is not in contact with a leader, it cannot speak for a majority.
        """
        contact_s = self._context.leadership.last_contact_s()
        if contact_s is None or contact_s > CONTACT_S:
            return False
        was_known, self._witness = self.lost_writes(), (peer_name, self._now_s())
        if not was_known:
            _log.critical("%s; see %s", self.lost_writes(), RUNBOOK)
        return True

    def on_forked(self, peer_name: str) -> None:
        """Keep this node's data, because a working majority has gone on without some of it.

        A node that is up to date with a leader belongs to a majority itself, and is not stopped. A
        new process may only be up to date because that leader was faster than this handshake.
        """
        context = self._context
        age_s = context.leadership.freshness.age_s(context.raft.log)
        if age_s is None or age_s > CONTACT_S or self._now_s() - self._started_s < REPORT_S:
            self._fence.raise_for(
                Cause.LOST_WRITES,
                f"it holds acknowledged writes that the cluster has lost: either {peer_name} has "
                "voted from an old copy of its data, or this node runs on a copy from a rehearsal",
            )
            self._review()

    # --- Steps that cannot be undone ---------------------------------------------------

    def _review(self) -> None:
        fence, voters = self._fence, self._context.raft.membership.voters
        fence.review(self._now_s(), voters, has_taken_part=self._progress.has_taken_part())
        self._plan_repair()
        if fence.cause is self._marked or fence.has(Cause.DIRECTORY_LOST) or self._store is None:
            return
        has_lost_writes = fence.cause is Cause.LOST_WRITES
        if has_lost_writes or fence.is_known_outdated:
            self._marked = fence.cause
            marked = self._store.mark_outdated(fence.text, has_lost_writes=has_lost_writes)
            failure = "cannot mark the data directory: a restart would end the quarantine"
            marked.add_done_callback(log_failure(_log, logging.ERROR, failure))

    def _plan_repair(self) -> None:
        fence, raft = self._fence, self._context.raft
        peers, voters, last = self.suspects.quarantined(), raft.membership.voters, raft.log.last
        others = [voter for voter in voters if voter != raft.node and voter not in peers]
        is_stranded = bool(voters) and len(others) < majority(len(voters))
        is_newest = all((peer.last_entry or last) <= last for peer in peers.values())
        fence.is_last_copy = is_stranded and is_newest
        if not fence.is_quarantined:
            self._obstacle, self.wants_repair = None, False
            return
        if self._obstacle is None:
            self._since_s = self._now_s()
        may_end = fence.cause in (Cause.DIRECTORY_LOST, Cause.OUTDATED)
        is_early = may_end and self._now_s() - self._since_s < DOUBT_S
        obstacle = "it has no data directory" if self._store is None else self._store.obstacle()
        if fence.has(Cause.DIRECTORY_LOST):
            obstacle = ""  # There is nothing to set aside.
        if fence.has(Cause.LOST_WRITES):
            obstacle, is_stranded = "it may have the last copy of those writes", False
        # This node's membership may be as outdated as its data, so it asks even if it sees no
        # majority. The leader makes the change only if there is one.
        self.wants_repair = not obstacle and (fence.is_known_outdated or not is_early)
        if is_stranded:
            obstacle = "there is no majority of voters without it"
        if obstacle and not self._obstacle:
            _log.error("not repairing this node, because %s; see %s", obstacle, RUNBOOK)
        self._obstacle = obstacle
