"""The decisions of self-protection, as pure functions from facts to results.

A node stops on one peer's report, because that can be undone. Every further step needs more:

1. It *marks* its directory once the reporting peer has completed a quorum round that began after
   its report. The mark keeps it stopped through restarts, and ends when a majority accepts it.
2. It asks for a *repair* only if its data is useless: an unreadable log, or a confirmed old copy.
3. The leader replaces its member as after a lost disk (thesis §3.8), if the directory is one of
   that cluster. The other voters commit the change, so they have all committed entries. Only when
   the node is offered the new member id does it set its data aside.

In every other case the node keeps its data and its membership, and waits for an operator.

Three examples, with voters A, B and C:

**A clone.** A copy of A starts at another address. B and C reject it as a second process, and the
leader appends an entry that only the original acknowledges. The clone then lacks recorded progress,
so it stops, and marks its directory after a quorum round. It is never repaired, because the leader
dials A's address, and finds the original there.

**An old image.** A is restored from last week's disk. B's reply has a record that A cannot account
for, so A stops before it votes. B's next reply shows a later quorum round, so A marks its directory
and asks for a repair. Had B been restored too, C's records would stop both, no round would follow,
and an operator would recover the cluster from C.

**A fork.** A and B are restored while C is down, and elect a leader. No node can know that C has
more. When C returns, it finds that they have committed other entries. A and B have a quorum, so
they continue. C stops, marks its directory as holding lost writes, and is never repaired. If A is
only a reverted virtual machine that still believes in its old quorum, its round fails. C then
resumes as soon as A notices that, or B accepts C.
"""

from collections.abc import Collection, Sequence
from typing import Final

from msgspec import Struct

from kvorum.node.integrity.divergence import Comparison
from kvorum.node.ports import OutdatedMark
from kvorum.node.restrictions import Cause
from kvorum.raft.membership import address_of, majority
from kvorum.raft.types import NodeId

# --- Whether this node's history is the cluster's -------------------------------------


class Report(Struct, frozen=True, kw_only=True):
    """What a handshake with ``peer`` has shown about this node's history.

    ``has_quorum`` means that the peer recently belonged to a working majority, and ``is_confirmed``
    that it has completed a quorum round that began after it first reported this.
    """

    peer: NodeId
    name: str
    comparison: Comparison
    has_quorum: bool = False
    is_confirmed: bool = False

    @property
    def is_objection(self) -> bool:
        """Whether it disputes this node's history."""
        return bool(self.comparison.lost_progress) or self.comparison.is_forked


class HistoryFacts(Struct, frozen=True, kw_only=True):
    """The input of :func:`assess_history`.

    ``has_quorum`` means that this node is up to date with a working majority. ``lost_committed``
    describes a record in its own applied log that it cannot account for.
    """

    member: NodeId
    voters: Sequence[NodeId]
    reports: Sequence[Report] = ()
    mark: OutdatedMark | None = None
    has_quorum: bool = False
    lost_committed: str = ""

    @property
    def is_sole_voter(self) -> bool:
        return tuple(self.voters) == (self.member,)


class Assessment(Struct, frozen=True):
    """Why this node must stop, if it must, and the mark that its directory should have.

    ``is_confirmed`` means that a majority has confirmed the cause to this very process.
    """

    cause: Cause | None = None
    text: str = ""
    mark: OutdatedMark | None = None
    is_confirmed: bool = False


HISTORY_CAUSES: Final = (Cause.LOST_WRITES, Cause.FORK_SUSPECTED, Cause.OUTDATED)
"""The causes that :func:`assess_history` returns."""


def assess_history(facts: HistoryFacts) -> Assessment:
    """Decide whether this node holds lost writes, runs on an old copy, or may take part."""
    mark = facts.mark
    is_accepted = _is_history_accepted(facts)
    if mark is not None and mark.has_lost_writes and not is_accepted:
        return Assessment(Cause.LOST_WRITES, mark.reason, mark)
    forks = [] if is_accepted else _reported_forks(facts)
    for report in forks:
        if report.is_confirmed:
            text = (
                f"it holds acknowledged writes that the cluster has lost: either {report.name} has "
                "lost its data or voted from an old copy, or this node runs on a rehearsal's copy"
            )
            return Assessment(Cause.LOST_WRITES, text, OutdatedMark(facts.member, text, True), True)
    if mark is not None and (mark.has_lost_writes or _is_progress_accepted(facts)):
        mark = None
    if forks:
        text = f"{forks[0].name} reports a majority that lacks writes of this node"
        return Assessment(Cause.FORK_SUSPECTED, text, mark)
    return _assess_progress(facts, mark)


def _assess_progress(facts: HistoryFacts, mark: OutdatedMark | None) -> Assessment:
    reports = _reported_lost_progress(facts)
    confirmed = [
        report.comparison.lost_progress
        for report in reports
        if report.is_confirmed and not report.comparison.is_forked
    ]
    if text := facts.lost_committed or next(iter(confirmed), ""):
        return Assessment(Cause.OUTDATED, text, mark or OutdatedMark(facts.member, text), True)
    if mark is not None:
        return Assessment(Cause.OUTDATED, mark.reason, mark)
    if reports:
        return Assessment(Cause.OUTDATED, reports[0].comparison.lost_progress)
    return Assessment()


def _is_supported(facts: HistoryFacts) -> bool:
    """Return whether other voters support this node's history, so that stopping undoes nothing."""
    return facts.has_quorum and not facts.is_sole_voter


def _reported_forks(facts: HistoryFacts) -> list[Report]:
    """Return the reports of a fork that matter: from a majority, to a node that is not in one."""
    return [] if _is_supported(facts) else _forks_of_a_majority(facts)


def _forks_of_a_majority(facts: HistoryFacts) -> list[Report]:
    return [report for report in facts.reports if report.comparison.is_forked and report.has_quorum]


def _reported_lost_progress(facts: HistoryFacts) -> list[Report]:
    """Return the reports of lost progress that stop this node.

    The records of another history prove nothing, and must not let a stray copy stop a majority. A
    sole voter has no majority that could outvote them, so it stops for those too.
    """
    forked = {report.peer for report in facts.reports if report.comparison.is_forked}
    return [
        report
        for report in facts.reports
        if report.comparison.lost_progress
        and (report.peer not in forked or facts.is_sole_voter)
        and (report.comparison.is_rewound or not _is_supported(facts))
    ]


def _is_history_accepted(facts: HistoryFacts) -> bool:
    """Return whether a majority, this node included, has provably not forked from it.

    A peer does not count if it now belongs to a working majority and disputes this history. Its
    earlier agreement must have come from another disk.
    """
    objecting = {
        address_of(report.peer)
        for report in facts.reports
        if report.has_quorum and report.is_objection
    }
    sharing = [
        report.peer
        for report in facts.reports
        if report.comparison.is_shared and address_of(report.peer) not in objecting
    ]
    return bool(sharing) and includes_majority([facts.member, *sharing], facts.voters)


def _is_progress_accepted(facts: HistoryFacts) -> bool:
    """Return whether a majority without this node has no record that it cannot account for."""
    if any(report.comparison.lost_progress for report in facts.reports):
        return False
    accepting = [report.peer for report in facts.reports if not report.comparison.is_forked]
    return includes_majority(accepting, facts.voters)


def includes_majority(members: Collection[str], voters: Sequence[NodeId]) -> bool:
    """Return whether ``members`` have most addresses of ``voters``, whose ids may be outdated."""
    addresses = {address_of(NodeId(member)) for member in members}
    return sum(address_of(voter) in addresses for voter in voters) >= majority(len(voters))


# --- What a quarantined node does -----------------------------------------------------

REPAIRABLE: Final = frozenset({Cause.LOG_DAMAGED, Cause.OUTDATED})
"""The causes that make a node's data useless."""
_DOUBTFUL_STATE: Final = frozenset({Cause.DIVERGED, Cause.UNVERIFIED})
"""The causes under which a node's state may be wrong on its disk too."""
_NEEDS_OPERATOR: Final = _DOUBTFUL_STATE | {Cause.LOST_WRITES}
"""The causes under which a node's data may be the only copy of something, or evidence of a bug."""
WRONG_MEMORY: Final = frozenset({Cause.LOG_DAMAGED, Cause.DIVERGED, Cause.MEMORY_DAMAGED})
"""The causes under which the data in a node's memory is missing or incorrect."""
NO_BACKUP: Final = WRONG_MEMORY | {Cause.UNVERIFIED}
"""The causes under which the data in a node's memory is not known to be correct."""

REPLACE: Final = "keep a copy of its data directory, and then start it with an empty one"
RESCUE: Final = (
    "keep a copy of its data directory, look for lost writes in it, and then start the node with "
    "an empty one"
)
RESTORE_OR_RESCUE: Final = (
    "keep a copy of its data directory. If the cluster went back to old or empty data by accident, "
    "and no client has written to it since, restore that copy on all nodes, which keeps its users "
    "and leases and reuses no revision. If not, look for lost writes in the copy, and then start "
    "the node with an empty directory"
)
"""For a node whose state is correct. An import of its lost writes brings back only keys."""
_REMOUNT: Final = "If it started without one of its volumes, mount that and restart it"
_PUT_BACK: Final = "Put the directory back if you can, and restart it"
_SAVE: Final = "run `kvorum snapshot save FILE --stale` against it"


def keep_hidden_directory(node: str) -> str:
    """Advise on a node that has written below a mount point, and cannot give a backup."""
    return (
        f"If a mount hides the directory that {node} started on, copy that directory, and look for "
        "lost writes in it"
    )


class RepairPlan(Struct, frozen=True):
    """Whether a quarantined node asks for a repair, and what happens next or must be done."""

    wants_repair: bool
    advice: str


def plan_repair(
    causes: Collection[Cause],
    *,
    is_confirmed: bool,
    blocked_by: str,
    is_empty: bool = False,
    has_other_directory: bool = False,
) -> RepairPlan:
    """Decide what a quarantined node does. ``blocked_by`` says why it may not be repaired now.

    ``is_confirmed`` is that of its :class:`Assessment`. ``is_empty`` means that it has no log
    entries, and ``has_other_directory`` that a restart would open another data directory.
    """
    if advice := _operator_advice(causes, is_empty, has_other_directory):
        return RepairPlan(False, advice)
    is_unreadable = Cause.LOG_DAMAGED in causes
    first = f"{_REMOUNT}. {keep_hidden_directory('it')}. " if is_unreadable else ""
    if blocked_by:
        return RepairPlan(
            False,
            f"{first}It is not repaired, because {blocked_by}. If that lasts and the other voters "
            f"serve, {RESCUE if is_unreadable else REPLACE}",
        )
    return RepairPlan(
        is_confirmed or is_unreadable,
        f"{first}It is repaired once a healthy majority of its cluster confirms that without it",
    )


def _operator_advice(causes: Collection[Cause], is_empty: bool, has_other_directory: bool) -> str:
    """Say what to do with a node whose data is not known to be useless, or return "".

    A node with damaged memory compares no histories, so only a restart can settle its other causes.
    """
    needs_restart = Cause.MEMORY_DAMAGED in causes
    if Cause.FORK_SUSPECTED in causes and not needs_restart:
        return "It resumes when that report is withdrawn, or a majority accepts it"
    if Cause.DIRECTORY_LOST in causes:
        return _advice_without_directory(causes, is_empty, has_other_directory)
    if not _NEEDS_OPERATOR.isdisjoint(causes):
        steps = RESTORE_OR_RESCUE if _DOUBTFUL_STATE.isdisjoint(causes) else RESCUE
        return (
            "Its data may be the only copy of some writes, so it is not repaired. If the other "
            f"voters serve, {steps}"
        )
    if needs_restart:
        return "Restart it, so that it loads its data from disk, and test the machine's memory"
    return ""


def _advice_without_directory(
    causes: Collection[Cause], is_empty: bool, has_other_directory: bool
) -> str:
    if is_empty:
        return f"It has no data in memory. {'Restart it' if has_other_directory else _PUT_BACK}"
    if not NO_BACKUP.isdisjoint(causes):
        step = f"{keep_hidden_directory('it')}. Restart it" if has_other_directory else _PUT_BACK
        return f"It has no reliable data in memory. {step}"
    if has_other_directory or Cause.LOST_WRITES in causes:
        return (
            f"Its memory may hold writes that no disk has: {_SAVE}, and only then restart it. Look "
            "for lost writes in that file"
        )
    return (
        "It resumes if you put the directory back, but not on a copy. If the original is gone and "
        "the other voters serve, restart it. Otherwise its memory may hold the last copy of the "
        f"data: do not stop it, but {_SAVE}"
    )


def allows_stale_backup(causes: Collection[Cause]) -> bool:
    """Return whether a node gives a backup although it does not serve, to rescue its memory."""
    is_endangered = not {Cause.DIRECTORY_LOST, Cause.FILE_DAMAGED}.isdisjoint(causes)
    return is_endangered and NO_BACKUP.isdisjoint(causes)
