"""Measured latency of the disk and the network, and the timeouts that adapt to it.

The configured timeouts are lower bounds. Delays below half the minimum election timeout are
ignored, so a healthy cluster runs with exactly the configured values. Longer delays extend the
timeouts until they have not recurred for 10 to 20 election timeouts.

Only waits that have ended are evidence of a slow peer: a wait that is still running may be for a
dead one, and must not postpone its own timeout. A request that spans a stall of this node, such as
a paused process, says nothing about how long the next one will take, and is no sample.
"""

import logging
from collections.abc import Callable, Sequence
from math import inf
from typing import Final

from kvorum.node.options import NodeOptions
from kvorum.node.ports import Clock
from kvorum.raft.core import Core
from kvorum.raft.messages import Message, RequestVote, VoteResponse
from kvorum.raft.state import State
from kvorum.raft.types import Delays, NodeId, Role, Term
from kvorum.telemetry.metrics.store import StateMetrics
from kvorum.util.logs import Throttle

# --- Adaptive timeouts ----------------------------------------------------------------

WINDOW_TIMEOUTS: Final = 10
"""A delay is remembered for one to two windows of this many election timeouts."""
DELAY_TIMEOUTS_MAX: Final = 8
"""Longer delays count as this many election timeouts, which bounds the effect of an outlier."""
OUTAGE_TIMEOUTS: Final = 2
"""A peer that was silent for more than this many election timeouts was down, not slow."""
FASTER_FACTOR: Final = 4
"""A follower counts as faster than the leader's disk if it needs at most a quarter of the time."""
FAST_SYNC_S: Final = 0.01
"""A follower whose last or current log write took longer does not ask to commit early."""
_NO_DELAYS: Final = Delays()


class Peak:
    """Tracks the largest recent latency sample."""

    def __init__(self, options: NodeOptions, clock: Clock) -> None:
        self._clock = clock
        self._window_s = WINDOW_TIMEOUTS * options.election_timeout_s_max
        self._start_s = clock.monotonic_s()
        self._current_s = self._previous_s = 0.0

    def add(self, seconds: float) -> None:
        self.seconds()  # Moves on to the current window.
        self._current_s = max(self._current_s, seconds)

    def seconds(self) -> float:
        """Return the largest sample of the current window and the previous one."""
        windows = (self._clock.monotonic_s() - self._start_s) // self._window_s
        if windows >= 1:
            self._previous_s = self._current_s if windows == 1 else 0.0
            self._current_s = 0.0
            self._start_s += windows * self._window_s
        return max(self._current_s, self._previous_s)


class Latency:
    """Estimates network, disk and commit latency, and how far to extend timeouts for them."""

    def __init__(self, options: NodeOptions, clock: Clock) -> None:
        self._options = options
        self.normal_s_max = options.election_timeout_s_min / 2
        self.network = Peak(options, clock)
        """Round trips to a majority, and delays of the leader's heartbeats."""
        self.requests = Peak(options, clock)
        """Time to commit an entry, or to obtain a read index."""
        self.sync_s = 0.0
        """Duration of the last write to the log, or of the current one if that is longer."""
        self.pre_vote_s = 0.0
        """Round trip of a pre-vote in the current election. Retries can make it too high."""
        # An idle node ticks only once per heartbeat.
        self._stall_s = options.election_timeout_s_max + options.heartbeat_ticks * options.tick_s
        self._ticked_s = inf
        self._resumed_s = -inf  # when the last stall ended

    def note_tick(self, now_s: float) -> bool:
        """Record a tick, and return whether this node has stalled since the previous one."""
        has_stalled = now_s - self._ticked_s > self._stall_s
        self._ticked_s = now_s
        if has_stalled:
            self._resumed_s = now_s
        return has_stalled

    def add_read(self, start_s: float, end_s: float) -> None:
        """Record the wait for a read index, unless this node has stalled during it."""
        is_tick_overdue = end_s - self._ticked_s > self._stall_s  # No tick has seen this stall yet.
        if start_s >= self._resumed_s and not is_tick_overdue:
            self.requests.add(end_s - start_s)

    def excessive_s(self, seconds: float) -> float:
        """Return how much of a measured latency should extend timeouts: 0 if it is normal.

        Otherwise all of it counts, up to ``DELAY_TIMEOUTS_MAX`` election timeouts.
        """
        if seconds <= self.normal_s_max:
            return 0.0
        return min(seconds, DELAY_TIMEOUTS_MAX * self._options.election_timeout_s_max)

    def heartbeat_gap(self, seconds: float) -> None:
        """Record the time between two messages from the leader, as a sample of network delay."""
        options = self._options
        delay_s = seconds - options.heartbeat_ticks * options.tick_s
        if delay_s > self.normal_s_max and not self.is_outage(delay_s):
            self.network.add(delay_s)

    def is_outage(self, silence_s: float) -> bool:
        """Return whether a silence is so long that the peer was down rather than slow."""
        timeout_s = self._options.election_timeout_s_max + self.extra_silence_s()
        return silence_s > OUTAGE_TIMEOUTS * timeout_s

    def extra_silence_s(self) -> float:
        """Return the extra seconds to wait for a silent leader or quorum in a slow cluster."""
        return 2 * self.excessive_s(self.network.seconds())

    def extra_election_s(self) -> float:
        """Return the seconds added to a candidate's election timeout in a slow cluster."""
        round_trip_s = max(self.network.seconds(), self.pre_vote_s)
        sync_s = self.sync_s if self.sync_s > self.normal_s_max else 0.0  # not capped
        return 2 * self.excessive_s(round_trip_s) + sync_s

    def extra_request_s(self) -> float:
        """Return the seconds added to a request timeout in a slow cluster (at most doubling it)."""
        slowest_s = max(self.requests.seconds(), self.network.seconds())
        return min(2 * self.excessive_s(slowest_s), self._options.request_timeout_s)


class _Wait:
    """Times how long a growing index takes to reach a target, one target at a time."""

    def __init__(self, peak: Peak) -> None:
        self.peak = peak
        self.age_s = 0.0  # of the current wait; 0 if there is none
        self._target: int | None = None
        self._start_s = 0.0

    def update(self, now_s: float, reached: int, wanted: int) -> None:
        if self._target is not None and reached >= self._target:
            self.peak.add(now_s - self._start_s)
            self._target = None
        if self._target is None and reached < wanted:
            self._target, self._start_s = wanted, now_s
        self.age_s = 0.0 if self._target is None else now_s - self._start_s

    def cancel(self) -> None:
        self._target, self.age_s = None, 0.0


class LatencyMonitor:
    """Feeds :class:`Latency` from the state of the Raft core, and sets the core's delays.

    It also decides whether this node asks to commit early.
    """

    def __init__(self, options: NodeOptions, state: State, clock: Clock, latency: Latency) -> None:
        self._options = options
        self._state = state
        self._clock = clock
        self._latency = latency
        self._slow_s = options.election_timeout_s_min
        self._commit = _Wait(latency.requests)
        self._read_round = _Wait(latency.network)
        self._acks: dict[NodeId, _Wait] = {}  # on the leader: appends that voters have yet to store
        self._term_and_leader: tuple[Term, NodeId | None] = (Term(0), None)
        self._pre_vote_sent_s: float | None = None  # the oldest one without a response
        self._vote_sent: tuple[Term, float] | None = None
        self.last_sync_s = 0.0  # the duration of the last log write; the stall detector sets it

    @property
    def commit_s(self) -> float:
        """The longest time that a recent log entry took to commit, in seconds."""
        return self._commit.peak.seconds()

    @property
    def commit_wait_s(self) -> float:
        """Age of the uncommitted entry that is being timed; 0 if there is none."""
        return self._commit.age_s

    def is_slow(self) -> bool:
        """Return whether the pending commit, or a recent one, exceeded the election timeout."""
        return max(self._commit.age_s, self._commit.peak.seconds()) > self._slow_s

    def sent(self, messages: Sequence[Message]) -> None:
        """Record the send time of the vote requests in ``messages``, while no leader is known."""
        for message in messages:
            if not isinstance(message, RequestVote) or message.is_new_voter:  # That is a repeat.
                continue
            if not message.pre:
                self._vote_sent = (message.term, self._clock.monotonic_s())
            elif self._pre_vote_sent_s is None:
                self._pre_vote_sent_s = self._clock.monotonic_s()

    def received(self, message: RequestVote | VoteResponse) -> None:
        """Time an incoming vote response, and update the election timeouts while leaderless.

        Call this before the core handles the message, which depends on the current delays.
        """
        if self._state.leader is not None:
            return
        if isinstance(message, VoteResponse):
            self._time_response(message)
        self._set_delays()

    def _time_response(self, response: VoteResponse) -> None:
        latency, now_s = self._latency, self._clock.monotonic_s()
        if response.pre:
            if self._pre_vote_sent_s is not None:
                latency.pre_vote_s = self._pre_vote_wait_s(now_s)
            self._pre_vote_sent_s = None
        elif self._vote_sent is not None and self._vote_sent[0] == response.term:
            # A vote is requested once per term, so this sample is exact. It includes the voter's
            # sync, which is assumed to take as long as ours.
            latency.network.add(now_s - self._vote_sent[1] - self.last_sync_s)
            latency.pre_vote_s = 0.0

    def _pre_vote_wait_s(self, now_s: float) -> float:
        waited_s = 0.0 if self._pre_vote_sent_s is None else now_s - self._pre_vote_sent_s
        return 0.0 if self._latency.is_outage(waited_s) else waited_s

    def tick(self, writing_s: float) -> None:
        """Update the latency estimates, and the Raft core's timeout extensions that follow.

        ``writing_s`` is the age of the current log write, or 0.
        """
        state, latency, now_s = self._state, self._latency, self._clock.monotonic_s()
        if latency.note_tick(now_s):
            self._commit.cancel()
        if (state.term, state.leader) != self._term_and_leader:
            self._term_and_leader = (state.term, state.leader)
            self._commit.cancel()
            self._read_round.cancel()
            self._acks.clear()
        latency.sync_s = max(self.last_sync_s, latency.excessive_s(writing_s))
        if state.leader is not None:
            self._pre_vote_sent_s, latency.pre_vote_s = None, 0.0
            self._commit.update(now_s, state.log.commit, state.log.last_index)
        if state.role is Role.LEADER:
            self._time_followers(now_s)
        self._set_delays()
        state.wants_reports = self._is_prompt(writing_s)

    def _is_prompt(self, writing_s: float) -> bool:
        """Return whether this node can be expected to store and acknowledge an entry promptly.

        Reads on all nodes wait for an entry that may commit early (``raft.early_commit``).
        """
        is_disk_fast = max(self.last_sync_s, writing_s) <= FAST_SYNC_S
        return is_disk_fast and self.commit_s <= self._latency.normal_s_max

    def _set_delays(self) -> None:
        latency, tick_s = self._latency, self._options.tick_s
        if self._pre_vote_sent_s is not None:
            latency.pre_vote_s = self._pre_vote_wait_s(self._clock.monotonic_s())
        slowest_s = max(latency.network.seconds(), latency.pre_vote_s, latency.sync_s)
        if slowest_s <= latency.normal_s_max and self._state.transfer is None:
            self._state.delays = _NO_DELAYS  # Spares a healthy cluster the calculation below.
            return
        self._state.delays = Delays(
            silence_ticks=round(latency.extra_silence_s() / tick_s),
            election_ticks=round(latency.extra_election_s() / tick_s),
            transfer_ticks=round(self._extra_transfer_s() / tick_s),
        )

    def _time_followers(self, now_s: float) -> None:
        state, reads = self._state, self._state.reads
        self._read_round.update(now_s, reads.round - bool(reads.checking), reads.round)
        if len(self._acks) > len(state.voting_peers):
            self._acks.clear()
        for voter in state.voting_peers:
            if voter not in self._acks:
                self._acks[voter] = _Wait(Peak(self._options, self._clock))
            self._acks[voter].update(now_s, state.progress[voter].match, state.log.last_index)

    def _extra_transfer_s(self) -> float:
        """Return the seconds added to the timeout of a leadership transfer in a slow cluster.

        The target needs up to two syncs to catch up, and one more for its own vote.
        """
        transfer = self._state.transfer
        if transfer is None:
            return 0.0
        ack = self._acks.get(transfer.target)
        ack_s = 0.0 if ack is None else ack.peak.seconds()
        slowest_s = max(ack_s, self.last_sync_s, self._latency.network.seconds())
        return 3 * self._latency.excessive_s(slowest_s)

    def faster_voter(self, writing_s: float) -> NodeId | None:
        """Return a voter to transfer leadership to because this leader's disk is slow, or None.

        ``writing_s`` is the age of the current log write. Return None unless a majority of the
        voters has stored entries that this node has not, and has been much faster with all recent
        entries. They can then elect one of themselves and commit without waiting for this node's
        disk.
        """
        state = self._state
        if state.role is not Role.LEADER:
            return None
        faster = [
            voter
            for voter, ack in self._acks.items()
            if voter in state.membership.voters
            and state.progress[voter].match > state.log.stable
            and state.progress[voter].is_active(state.options.election_ticks_max)
            and FASTER_FACTOR * max(ack.peak.seconds(), ack.age_s) < writing_s
        ]
        if any(sum(v in faster for v in quorum.others) < quorum.needed for quorum in state.quorums):
            return None
        return min(
            faster, key=lambda v: (v in state.failed_successors, self._acks[v].peak.seconds())
        )


# --- Stall detection ------------------------------------------------------------------

HUNG_S: Final = 5.0
"""A write that takes longer than this makes the node unready, unless the disk is known as slow."""
HUNG_SYNCS: Final = 4
"""On a slow disk, a write may take this many times as long as the previous one, or as HUNG_S."""
TRANSFER_INTERVAL_S: Final = 5.0
"""Pause after a failed transfer, since a leader accepts no writes during one."""
LOG_INTERVAL_S: Final = 60.0
"""On a slow disk every write is a stall, so stalls are logged at most this often."""

_log = logging.getLogger("kvorum.node")


class StallDetector:
    """Detects a stalled disk or event loop, and reacts to it.

    A stall alone never ends leadership, because the other nodes may be just as slow. A leader whose
    disk stalls transfers leadership (§3.10) if other voters are demonstrably faster. A follower
    whose disk stalls does not campaign. A leader whose event loop stalls sends no heartbeats, so
    the followers elect another one.

    The driver must report the start and end of each log write, and call :meth:`tick`.
    ``set_eligible(False)`` must prevent campaigns, and ``set_eligible(True)`` allow them.
    ``stack_since_tick`` is called on each tick, and returns the stack in which the event loop
    stalled, or "" if that is unknown.
    """

    def __init__(
        self,
        options: NodeOptions,
        clock: Clock,
        metrics: StateMetrics,
        set_eligible: Callable[[bool], None],
        *,
        core: Core,
        monitor: LatencyMonitor,
        stack_since_tick: Callable[[], str],
    ) -> None:
        self._timeout_s = options.election_timeout_s_max
        self._clock = clock
        self._metrics = metrics
        self._set_eligible = set_eligible
        self._core = core
        self._monitor = monitor
        self._writing_since_s: float | None = None
        self._next_transfer_s = -inf
        self._warnings = Throttle(LOG_INTERVAL_S, clock.monotonic_s)
        self._is_logged = False  # the current stall
        self.is_disk_stalled = False  # the current write has stalled
        self._stack = ""  # sampled before the last tick, and not logged yet
        self._stack_since_tick = stack_since_tick

    def writing_s(self) -> float:
        """Return the seconds that the log write in progress has taken, or 0 if there is none."""
        since_s = self._writing_since_s
        return 0.0 if since_s is None else self._clock.monotonic_s() - since_s

    def hung_s(self) -> float:
        """Return the age of the log write in progress if the disk seems hung, or 0 if only slow."""
        waited_s = self.writing_s()
        limit_s = max(HUNG_S, HUNG_SYNCS * min(self._monitor.last_sync_s, HUNG_S))
        return waited_s if waited_s > limit_s else 0

    def write_started(self) -> None:
        self._writing_since_s = self._clock.monotonic_s()

    def write_ended(self) -> None:
        self._monitor.last_sync_s = self.writing_s()
        self._writing_since_s = None
        if self.is_disk_stalled:
            if self._is_logged:
                _log.warning(
                    "the slow write to the log has completed",
                    extra={"seconds": round(self._monitor.last_sync_s, 3)},
                )
            self.is_disk_stalled = self._is_logged = False
            self._set_eligible(True)

    def tick(self, late_s: float) -> None:
        """Check for a stalled disk or event loop. ``late_s`` is how late this tick is."""
        # A stall inside the previous tick was sampled then, but makes only this tick late.
        earlier, self._stack = self._stack, self._stack_since_tick()
        if late_s > self._timeout_s:
            stack, self._stack = self._stack or earlier, ""
            self._metrics.stalls.inc("event_loop")
            _log.warning(
                "the event loop stalled for longer than an election timeout",
                extra={"seconds": round(late_s, 3), "stack": stack},
            )
            if self._writing_since_s is not None:
                self._writing_since_s = self._clock.monotonic_s()  # Do not blame the disk.
        elif (waited_s := self.writing_s()) > self._timeout_s:
            self._on_disk_stall(waited_s)

    def _on_disk_stall(self, waited_s: float) -> None:
        now_s, state = self._clock.monotonic_s(), self._core.state
        if not self.is_disk_stalled:
            self.is_disk_stalled = True
            self._metrics.stalls.inc("disk")
        if not self._is_logged and (self._warnings.is_due() or self.hung_s()):
            self._is_logged = True
            self._warnings.restart()
            _log.error(
                "a write to the log has taken longer than an election timeout",
                extra={"seconds": round(waited_s, 3)},
            )
        if state.role is Role.FOLLOWER:
            self._set_eligible(False)
        elif state.transfer is not None:
            self._next_transfer_s = now_s + TRANSFER_INTERVAL_S
        elif now_s >= self._next_transfer_s:
            successor = self._monitor.faster_voter(waited_s)
            if successor is not None and not self._core.transfer(successor):
                _log.warning(
                    "transferring leadership to a voter with a faster disk",
                    extra={"peer": successor, "seconds": round(waited_s, 3)},
                )
