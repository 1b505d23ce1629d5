"""Mutants of the detection of clones and old disk images, and of automatic repairs."""

from kvorum.mvcc.cluster import members
from kvorum.node.consensus.driver import Driver
from kvorum.node.consensus.membership import MembershipChanges
from kvorum.node.integrity import divergence, quarantine_rules
from kvorum.node.integrity.peers import SuspectPeers
from kvorum.node.integrity.progress import ProgressTracker
from kvorum.node.integrity.quarantine import Quarantine
from kvorum.node.integrity.scrub import DiskScrub
from kvorum.node.integrity.state_check import StateComparison
from kvorum.node.status import repairs
from kvorum.node.transport_view import LocalNodeState
from kvorum.storage import ownership
from kvorum.storage.recover_cluster import OwnCopy
from kvorum.storage.scrub import StoredFiles
from kvorum.transport import processes
from tests.faults.mutants.mutant import Edit, Mutant


def _mutant(name: str, description: str, *edits: Edit) -> Mutant:
    return Mutant(name, description, ("copies",), edits)


def _accident(name: str, description: str, *edits: Edit) -> Mutant:
    return Mutant(name, description, ("accidents",), edits)


COPIES = (
    _accident(
        "lost-directory-repaired",
        "a node whose data directory is unavailable requests a repair, and loses its vote",
        Edit(
            quarantine_rules, "_operator_advice", "if Cause.DIRECTORY_LOST in causes:", "if False:"
        ),
        Edit(quarantine_rules, "plan_repair", "is_confirmed or", "True or"),
        Edit(processes, "asks_for_repair", " and reply.quarantine_cause in REPAIRABLE", ""),
    ),
    _accident(
        "fork-in-one-term-not-seen",
        "entries with the same index and term are assumed to be equal",
        Edit(divergence, "_has_conflict", "(are_comparable and", "(False and"),
    ),
    _accident(
        "mark-on-one-report",
        "one peer's report of a fork marks a node permanently",
        Edit(quarantine_rules, "assess_history", "if report.is_confirmed:", "if True:"),
        Edit(
            quarantine_rules, "_is_history_accepted", "return bool(sharing) and", "return False and"
        ),
    ),
    _accident(
        "snapshot-directory-needed",
        "a node is quarantined because its snapshot directory was removed",
        Edit(StoredFiles, "is_in_place", "/ IDENTITY)", "/ IDENTITY, self._path / SNAPSHOTS)"),
    ),
    _accident(
        "cluster-forms-beside-data",
        "empty nodes form a cluster although a quarantined node has data",
        Edit(SuspectPeers, "data_holder", "if not condition.is_empty", "if False"),
    ),
    _accident(
        "cluster-formed-again-not-seen",
        "a cluster that was bootstrapped again is mistaken for its predecessor",
        Edit(divergence, "_has_conflict", "if _was_formed_again(own, peer):", "if False:"),
    ),
    _accident(
        "sole-voter-does-not-wait",
        "a disk image from before a scale-up becomes leader before its peers can connect",
        Edit(Quarantine, "recall", "if context.is_sole_voter() and", "if False and"),
    ),
    _accident(
        "oldest-node-recommended",
        "`kvorum status` recommends a recovery from the node with the least data",
        Edit(repairs, "_plan_for_voters", "max(holders,", "min(holders,"),
    ),
    _accident(
        "late-mount-restored-from-memory",
        "`kvorum status` recommends a restore from memory although a restart brings the data back",
        Edit(repairs, "_plan_for_voters", "if node.has_other_directory", "if False"),
    ),
    _accident(
        "restart-on-an-older-copy",
        "`kvorum status` recommends a restart on a copy that is older than the node's memory",
        Edit(OwnCopy, "_is_copy", "other.uid == own.uid", "False"),
    ),
    _accident(
        "foreign-log-replayed",
        "a node starts from the log of another data directory",
        Edit(ownership, "_is_owner", "identity.uid == owner.uid", "True"),
    ),
    _accident(
        "recovery-before-mount",
        "`kvorum status` recommends a recovery without asking for missing volumes",
        Edit(repairs, "_harmless_steps", "yield _MOUNT", "pass"),
    ),
    _accident(
        "other-cluster-not-reported",
        "the last node with the writes of a grown cluster is not reported to hold any",
        Edit(Quarantine, "lost_writes", "self._node_of_another_cluster()", '""'),
    ),
    Mutant(
        "spare-snapshot-needed",
        "a node stops serving because it lost a snapshot that a restart does not need",
        ("correlated",),
        (Edit(DiskScrub, "_replace_snapshot", " or files.has_all_entries()", ""),),
    ),
    Mutant(
        "lost-writes-not-kept",
        "a node does not act on the evidence that the cluster has lost its writes",
        ("correlated",),
        (
            Edit(
                quarantine_rules,
                "assess_history",
                "[] if is_accepted else _reported_forks(facts)",
                "[]",
            ),
            Edit(divergence, "compare", "is_forked=is_forked", "is_forked=False"),
        ),
    ),
    _mutant(
        "second-process-accepted",
        "a clone is accepted while its original is connected",
        Edit(processes, "_is_second", "return ", "return False and "),
    ),
    _mutant(
        "clone-not-outdated",
        "rejecting a clone appends no entry, so it stays as up to date as its idle original",
        Edit(LocalNodeState, "on_second_process", "if not is_quarantined:", "if False:"),
    ),
    _mutant(
        "outdated-mark-not-kept",
        "a clone's quarantine is not persisted, so a restart clears it",
        Edit(Quarantine, "_store_mark", "if self._store is not None:", "if False:"),
    ),
    _mutant(
        "progress-not-checked",
        "a node ignores records which show that it has lost progress",
        Edit(members, "find_lost_progress", "return record", "return None"),
    ),
    _mutant(
        "progress-not-recorded",
        "only the leader that observed a member's progress knows it",
        Edit(ProgressTracker, "tick", "if self._may_write():", "if False:"),
    ),
    _mutant(
        "lost-member-progress-delayed",
        "the progress of a disconnected member is only recorded after the interval",
        Edit(ProgressTracker, "_write_if_due", "is_gone or is_interval_over", "is_interval_over"),
    ),
    _mutant(
        "leader-progress-not-recorded",
        "the leader records the progress of its followers only",
        Edit(ProgressTracker, "_observe", "self._note(state.node,", "(state.node,"),
    ),
    _mutant(
        "later-member-forgotten",
        "a node that catches up forgets the process of a member that its membership lacks",
        Edit(ProgressTracker, "forget_removed", " or added_at_index(member) >= commit", ""),
    ),
    _mutant(
        "unapplied-progress-ignored",
        "records that a restarted node has not applied yet are left out of its handshakes",
        Edit(ProgressTracker, "evidence", ", *self._newest_unapplied(member))", ",)"),
    ),
    _mutant(
        "progress-credited-to-another-process",
        "a process is credited with what another one acknowledged",
        Edit(ProgressTracker, "_last_acknowledgement", "(term, match) > process.inherited", "True"),
    ),
    _mutant(
        "progress-records-loop",
        "acknowledging a record of progress counts as progress",
        Edit(ProgressTracker, "_write_if_due", "0 if is_gone else 1", "0"),
    ),
    _mutant(
        "quarantined-node-acknowledges",
        "a quarantined node processes Raft messages until its connections close",
        Edit(Driver, "deliver", "if self._restrictions.is_quarantined:", "if False:"),
    ),
    _mutant(
        "forbidden-repair-made",
        "a node requests a repair that its limits forbid",
        Edit(quarantine_rules, "plan_repair", "if blocked_by:", "if False:"),
    ),
    _mutant(
        "repairs-overlap",
        "a second member is replaced before the first has caught up",
        Edit(MembershipChanges, "replace_lost_member", "= is_repair and", "= False and"),
    ),
    _mutant(
        "state-check-waits-for-writes",
        "in an idle cluster, a node that restarted after a mismatch never serves again",
        Edit(StateComparison, "tick", "self._advance_time()", "pass"),
    ),
)
