"""Mutants of early commit: one for each condition in service/kvorum/raft/README.md."""

from kvorum.node.consensus.driver import Driver
from kvorum.node.consensus.latency import LatencyMonitor
from kvorum.node.consensus.leader import Freshness
from kvorum.raft import early_commit, read_only
from kvorum.raft.messages import ReadState
from kvorum.raft.state import State
from tests.faults.mutants.mutant import Edit, Mutant

_RULES = ("early rules",)
_EXPLORER = ("early explorer",)

EARLY_COMMIT = (
    Mutant(
        "report-before-sync",
        "the leader reports an entry that is not on its disk yet",
        _EXPLORER,
        (Edit(early_commit, "report", "state.log.stable", "state.log.last_index"),),
    ),
    Mutant(
        "early-commit-before-sync",
        "a follower commits a reported entry that is not on its own disk yet",
        _EXPLORER,
        (Edit(early_commit, "advance", "log.stable", "log.last_index"),),
    ),
    Mutant(
        "early-commit-beyond-report",
        "a follower commits its whole durable log after any report",
        ("model", "early rules"),
        (Edit(early_commit, "advance", "min(reported.index, log.stable)", "log.stable"),),
    ),
    Mutant(
        "early-commit-without-quorum",
        "a follower commits early although it and the leader do not form a quorum",
        _EXPLORER,
        (Edit(early_commit, "advance", "_is_quorum_with(state, state.leader)", "True"),),
    ),
    Mutant(
        "early-commit-of-old-term",
        "a follower commits an entry of an earlier term early (Figure 3.7)",
        _RULES,
        (Edit(early_commit, "advance", "log.term_at(index) == reported.term", "True"),),
    ),
    Mutant(
        "report-outlives-term",
        "a follower uses the report of an earlier leader",
        _RULES,
        (Edit(early_commit, "advance", "reported.term == state.term", "True"),),
    ),
    Mutant(
        "report-outlives-leadership",
        "a leader that is elected again repeats its report of an earlier term",
        _RULES,
        (Edit(State, "_clear_leadership", "self.report_wanted = self.reported = Index(0)", ""),),
    ),
    Mutant(
        "report-during-change",
        "the leader reports entries while a membership change is in progress",
        _RULES,
        (Edit(early_commit, "request_report", "state.pending_change_index is None and ", ""),),
    ),
    Mutant(
        "report-without-quorum",
        "the leader reports to a follower that cannot use it, which only delays reads",
        _RULES,
        (Edit(early_commit, "request_report", " and _is_quorum_with(state, follower)", ""),),
    ),
    Mutant(
        "round-ignores-report",
        "a ReadIndex round returns the commit index, which lacks an early commit",
        _EXPLORER,
        (Edit(read_only, "start_round", "state.visible_index", "state.log.commit"),),
    ),
    Mutant(
        "follower-read-ignores-report",
        "a follower's read gets the leader's commit index, which lacks an early commit",
        _EXPLORER,
        (Edit(read_only, "on_read_index", "state.visible_index", "state.log.commit"),),
    ),
    Mutant(
        "reads-ignore-report",
        "no read waits for reported entries; this shows that the simulator reaches that window",
        ("busy client",),
        (Edit(State, "visible_index", "max(self.log.commit, self.reported)", "self.log.commit"),),
    ),
    Mutant(
        "read-served-in-same-term",
        "any applied entry of the leader's term releases a read",
        _EXPLORER,
        (Edit(ReadState, "is_reached", "self.term < (", "self.term <= ("),),
    ),
    Mutant(
        "read-awaits-lost-entry",
        "a read waits for an index that the next leader's log does not reach",
        _RULES,
        (Edit(ReadState, "is_reached", " or is_superseded", ""),),
    ),
    Mutant(
        "age-awaits-lost-entry",
        "the age of stale reads waits for an index that the next leader's log does not reach",
        _RULES,
        (Edit(Freshness, "_check_applied", "(log.term_at(log.applied) or 0) > term", "False"),),
    ),
    Mutant(
        "age-ignores-report",
        "a follower counts as fresh although it lacks an early commit",
        _RULES,
        (Edit(Driver, "_step_messages", "max(message.commit, message.durable)", "message.commit"),),
    ),
    Mutant(
        "early-commit-on-slow-disk",
        "a follower with a slow disk requests reports, so reads wait for that disk",
        _RULES,
        (Edit(LatencyMonitor, "_is_prompt", "is_disk_fast and ", ""),),
    ),
    Mutant(
        "early-commit-after-stall",
        "a follower requests reports again after one fast sync between stalls",
        _RULES,
        (Edit(LatencyMonitor, "_is_prompt", "self.commit_s <= ", "0 <= "),),
    ),
)
