"""When a node stops, marks its directory and asks for a repair."""

from itertools import combinations

import pytest

from kvorum.node.integrity.divergence import Comparison
from kvorum.node.integrity.quarantine_rules import (
    HistoryFacts,
    Report,
    allows_stale_backup,
    assess_history,
    plan_repair,
)
from kvorum.node.ports import OutdatedMark
from kvorum.node.restrictions import ALLOWED, Cause

OLD = Comparison(lost_progress="old")
FORKED = Comparison(is_forked=True)
OLD_AND_FORKED = Comparison(lost_progress="old", is_forked=True)
SHARED = Comparison(is_shared=True)
UNKNOWN = Comparison()
OLD_MARK, LOST_MARK = OutdatedMark("a", "old"), OutdatedMark("a", "lost", has_lost_writes=True)


def report(comparison, peer="b", *, has_quorum=False, is_confirmed=False):
    has_quorum |= is_confirmed
    return Report(
        peer=peer,
        name=peer,
        comparison=comparison,
        has_quorum=has_quorum,
        is_confirmed=is_confirmed,
    )


def assessed(*reports, voters=("a", "b", "c"), **facts):
    """Return the cause, and whether the directory is marked."""
    result = assess_history(HistoryFacts(member="a", voters=voters, reports=reports, **facts))
    return result.cause, result.mark is not None


@pytest.mark.parametrize(
    ("comparison", "suspected", "confirmed"),
    [(OLD, Cause.OUTDATED, Cause.OUTDATED), (FORKED, Cause.FORK_SUSPECTED, Cause.LOST_WRITES)],
)
def test_one_report_stops_a_node_but_only_a_later_quorum_round_marks_it(
    comparison, suspected, confirmed
):
    assert assessed(report(comparison, has_quorum=True)) == (suspected, False)
    assert assessed(report(comparison, is_confirmed=True)) == (confirmed, True)


@pytest.mark.parametrize("comparison", [OLD, FORKED])
def test_a_node_in_a_working_majority_is_not_stopped(comparison):
    assert assessed(report(comparison, is_confirmed=True), has_quorum=True) == (None, False)


def test_a_process_that_was_resumed_from_a_memory_image_does_not_trust_its_quorum():
    rewound = Comparison(lost_progress="old", is_rewound=True)
    assert assessed(report(rewound), has_quorum=True) == (Cause.OUTDATED, False)


def test_another_history_without_a_majority_stops_only_a_sole_voter():
    assert assessed(report(OLD_AND_FORKED)) == (None, False)
    sole_voter = assessed(report(OLD_AND_FORKED), voters=("a",), has_quorum=True)
    assert sole_voter == (Cause.OUTDATED, False)


def test_an_old_copy_that_has_forked_keeps_its_data():
    reports = report(OLD, is_confirmed=True), report(OLD_AND_FORKED, "c", is_confirmed=True)
    assert assessed(*reports, mark=OLD_MARK) == (Cause.LOST_WRITES, True)


def test_a_mark_of_lost_writes_ends_only_when_a_majority_provably_has_them():
    assert assessed(report(SHARED), report(FORKED, "c", has_quorum=True), mark=LOST_MARK) == (
        None,
        False,
    )
    unproven = report(UNKNOWN), report(UNKNOWN, "c"), report(SHARED, "a learner")
    assert assessed(*unproven, mark=LOST_MARK) == (Cause.LOST_WRITES, True)


def test_an_earlier_acceptance_does_not_outweigh_a_fork_that_the_same_node_confirms():
    reports = report(SHARED, "b#7"), report(FORKED, "b", is_confirmed=True)
    assert assessed(*reports) == (Cause.LOST_WRITES, True)
    assert assessed(report(SHARED), report(FORKED), mark=LOST_MARK) == (None, False)


def test_an_earlier_acceptance_does_not_end_the_mark_once_that_node_calls_the_data_old():
    reports = report(SHARED, "b#7"), report(OLD, "b", is_confirmed=True)
    assert assessed(*reports, mark=LOST_MARK) == (Cause.LOST_WRITES, True)


def test_a_mark_of_an_old_copy_ends_only_when_a_majority_without_it_has_no_record():
    assert assessed(report(SHARED), mark=OLD_MARK) == (Cause.OUTDATED, True)
    assert assessed(report(SHARED), report(UNKNOWN, "c"), mark=OLD_MARK) == (None, False)


def test_a_committed_record_confirms_an_old_copy():
    assert assessed(lost_committed="old", has_quorum=True) == (Cause.OUTDATED, True)


QUARANTINES = [cause for cause in Cause if not ALLOWED[cause].vote]


@pytest.mark.parametrize("causes", [*combinations(QUARANTINES, 1), *combinations(QUARANTINES, 2)])
def test_only_useless_data_is_repaired(causes):
    is_useless = set(causes) in (
        {Cause.LOG_DAMAGED},
        {Cause.OUTDATED},
        {Cause.LOG_DAMAGED, Cause.OUTDATED},
    )
    assert plan_repair(causes, is_confirmed=True, blocked_by="").wants_repair == is_useless
    assert not plan_repair(causes, is_confirmed=True, blocked_by="a limit").wants_repair


@pytest.mark.parametrize("other", [Cause.OUTDATED, Cause.FORK_SUSPECTED])
@pytest.mark.parametrize("blocked_by", ["", "a limit"])
def test_damaged_memory_needs_a_restart_before_peers_can_settle_another_cause(other, blocked_by):
    plan = plan_repair([other, Cause.MEMORY_DAMAGED], is_confirmed=False, blocked_by=blocked_by)
    assert plan.advice.startswith("Restart it")


@pytest.mark.parametrize(
    ("is_empty", "advice"),
    [(True, "no data in memory. Restart it"), (False, "against it, and only then restart it")],
)
def test_a_node_with_another_directory_at_its_path_is_restarted(is_empty, advice):
    plan = plan_repair(
        [Cause.DIRECTORY_LOST],
        is_confirmed=False,
        blocked_by="",
        is_empty=is_empty,
        has_other_directory=True,
    )
    assert advice in plan.advice


@pytest.mark.parametrize(
    ("causes", "is_offered"),
    [
        ([Cause.LOST_WRITES], True),
        ([Cause.LOST_WRITES, Cause.DIVERGED], False),
        ([Cause.LOST_WRITES, Cause.UNVERIFIED], False),
        ([Cause.DIVERGED], False),
    ],
)
def test_a_restore_of_lost_writes_is_offered_only_if_the_state_is_correct(causes, is_offered):
    advice = plan_repair(causes, is_confirmed=True, blocked_by="").advice
    assert ("restore that copy on all nodes" in advice) == is_offered
    assert "look for lost writes" in advice


def test_a_report_from_another_history_stops_a_sole_voter_but_confirms_no_old_copy():
    """The fork is not reported as such, because another peer shares this node's history."""
    reports = report(SHARED, "c"), report(OLD_AND_FORKED, is_confirmed=True)
    assert assessed(*reports, voters=("a",)) == (Cause.OUTDATED, False)


def test_an_old_copy_is_repaired_only_once_that_is_confirmed():
    assert not plan_repair([Cause.OUTDATED], is_confirmed=False, blocked_by="").wants_repair


def test_a_backup_of_a_quarantined_node_needs_correct_memory():
    lost = [Cause.DIRECTORY_LOST]
    assert allows_stale_backup(lost)
    assert not allows_stale_backup([*lost, Cause.MEMORY_DAMAGED])
    assert not allows_stale_backup([*lost, Cause.UNVERIFIED])
    assert not allows_stale_backup([Cause.OUTDATED])
