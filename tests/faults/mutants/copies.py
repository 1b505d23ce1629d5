"""Mutants of the detection of clones and old disk images, and of automatic repairs."""

from kvorum.mvcc import member_progress
from kvorum.node.consensus.driver import Driver
from kvorum.node.consensus.membership import MembershipChanges
from kvorum.node.integrity.progress import ProgressTracker
from kvorum.node.integrity.quarantine import Quarantine
from kvorum.node.integrity.scrub import DiskScrub, Scrubber
from kvorum.node.integrity.state_check import StateComparison
from kvorum.node.transport_view import LocalNodeState
from kvorum.transport import processes
from tests.faults.mutants.mutant import Edit, Mutant


def _mutant(name: str, story: str, *edits: Edit) -> Mutant:
    return Mutant(name, story, ("copies",), edits)


COPIES = (
    Mutant(
        "exit-without-a-majority",
        "a node that loses its directory exits although no majority has replaced it",
        ("correlated",),
        (Edit(Scrubber, "_watch_directory", "not self.is_replaced", "not fence.is_quarantined"),),
    ),
    Mutant(
        "spare-snapshot-needed",
        "a node stops serving for the loss of a snapshot that no restart needs",
        ("correlated",),
        (Edit(DiskScrub, "_replace_snapshot", " or files.has_all_entries()", ""),),
    ),
    Mutant(
        "lost-writes-not-kept",
        "a node that learns that the cluster has lost its writes is repaired like any other",
        ("correlated",),
        (
            Edit(Quarantine, "_plan_repair", "fence.has(Cause.LOST_WRITES)", "False"),
            Edit(Quarantine, "lost_writes", "if names else", "if False else"),
        ),
    ),
    _mutant(
        "second-process-accepted",
        "a clone is accepted while its original is connected",
        Edit(processes, "_is_second", "return bool(", "return False and bool("),
    ),
    _mutant(
        "clone-not-outrun",
        "a rejected clone causes no entry, so it stays as good as its idle original",
        Edit(LocalNodeState, "on_second_process", "if not is_quarantined:", "if False:"),
    ),
    _mutant(
        "outdated-mark-not-kept",
        "a clone forgets its quarantine when it restarts",
        Edit(Quarantine, "_review", "or fence.is_known_outdated:", "or False:"),
    ),
    _mutant(
        "progress-not-checked",
        "a node accepts records of progress that it cannot account for",
        Edit(member_progress, "find_lost_progress", "return record", "return None"),
    ),
    _mutant(
        "progress-not-recorded",
        "only the leader that observed a member's progress knows it",
        Edit(ProgressTracker, "tick", "if self._may_write():", "if False:"),
    ),
    _mutant(
        "progress-of-lost-member-waits",
        "the progress of a member that is gone is only recorded after the interval",
        Edit(ProgressTracker, "_write_if_due", "is_gone or is_interval_over", "is_interval_over"),
    ),
    _mutant(
        "leader-progress-not-recorded",
        "the leader records the progress of its followers only",
        Edit(ProgressTracker, "_observe", "self._note(state.node,", "(state.node,"),
    ),
    _mutant(
        "unapplied-progress-ignored",
        "records that a restarted node has not applied yet are left out of its handshakes",
        Edit(ProgressTracker, "evidence", ", *self._newest_unapplied(member))", ",)"),
    ),
    _mutant(
        "progress-credited-to-another-process",
        "a process is credited with what another one acknowledged",
        Edit(ProgressTracker, "_observe", "(term, progress.match) > process.inherited", "True"),
    ),
    _mutant(
        "records-cause-records",
        "acknowledging a record of progress counts as progress",
        Edit(ProgressTracker, "_write_if_due", "0 if is_gone else 1", "0"),
    ),
    _mutant(
        "quarantined-node-acknowledges",
        "a quarantined node processes Raft messages until its connections close",
        Edit(Driver, "deliver", "if self._fence.is_quarantined:", "if False:"),
    ),
    _mutant(
        "forbidden-repair-made",
        "a node asks for a repair that its limits forbid",
        Edit(Quarantine, "_plan_repair", "= not obstacle and", "= True and"),
    ),
    _mutant(
        "repairs-overlap",
        "a second member is replaced before the first has caught up",
        Edit(MembershipChanges, "replace_lost_member", "if is_repair and", "if False and"),
    ),
    _mutant(
        "state-check-waits-for-writes",
        "in an idle cluster, a node that restarted after a mismatch never serves again",
        Edit(StateComparison, "tick", "self._advance_time()", "pass"),
    ),
)
