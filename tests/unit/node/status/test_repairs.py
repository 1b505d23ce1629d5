"""The advice for a cluster in which no repair can start, and the notice after a repair."""

import pytest
from msgspec.structs import replace

from kvorum.node.integrity.peers import Condition
from kvorum.node.restrictions import Cause
from kvorum.node.status.repairs import (
    NOTICE_S,
    Action,
    KnownNode,
    check_recovery,
    check_repair,
    check_without_data,
    check_without_log,
    plan_recovery,
)
from kvorum.raft.types import ORIGIN, EntryId
from kvorum.schemas.health_issues import IssueKind


def node(name, *causes, last=(3, 40), has_quorum=False, has_other_directory=False, **facts):
    condition = Condition(
        name=name,
        member=name,
        causes=causes,
        quarantine="why" if causes else "",
        last_entry=None if Cause.LOG_DAMAGED in causes else EntryId(*last),
        has_quorum=has_quorum,
        has_other_directory=has_other_directory,
    )
    return KnownNode(name, condition, **facts)


def empty(name):
    return KnownNode(name, Condition(name=name, last_entry=ORIGIN))


def down(name):
    return KnownNode(name, None)


def plan(*nodes):
    recovery = plan_recovery(nodes)
    return recovery and (recovery.action, "".join(each.name for each in recovery.nodes))


def advice(*nodes):
    (issue,) = check_recovery(nodes)
    assert issue.kind == IssueKind.NEEDS_RECOVERY
    return issue.text


OLD, GONE = Cause.OUTDATED, Cause.DIRECTORY_LOST


def in_memory(name, backup_end):
    condition = replace(node(name, GONE).condition, backup_end=EntryId(*backup_end))
    return KnownNode(name, condition)


def test_a_node_without_a_directory_counts_only_with_what_its_backup_includes():
    behind, ahead = in_memory("a", (3, 38)), in_memory("b", (3, 40))
    assert plan(behind, ahead, empty("c")) == (Action.SAVE_MEMORY, "b")
    assert plan(behind, node("b", last=(3, 39)), empty("c")) == (Action.RECOVER, "b")
    assert plan(in_memory("a", (0, 0)), empty("b"), empty("c")) == (Action.RESTORE_BACKUP, "")


@pytest.mark.parametrize(
    "nodes",
    [
        (node("a", OLD), node("b"), node("c")),
        (node("a", OLD), node("b"), down("c")),
        (node("a", OLD), node("b"), node("c"), node("d", OLD, is_voter=False)),
        (node("a"), node("b", is_forked=True), node("c", is_forked=True)),
        (empty("a"), empty("b"), down("c")),
        (empty("a"), empty("b"), node("c", has_quorum=True)),
    ],
)
def test_no_recovery_is_advised_while_a_majority_may_be_left(nodes):
    assert plan(*nodes) is None


def test_the_newest_log_has_the_highest_term_and_then_the_highest_index():
    text = advice(node("a", OLD, last=(2, 90)), node("b", OLD), node("c", last=(3, 41)))
    assert "c has the newest data that is known (entry 41 of term 3)" in text
    assert "`kvorum recover --data-dir DIR` on c" in text


def test_a_read_replica_can_be_the_survivor():
    replica = node("d", last=(3, 41), is_voter=False)
    assert plan(empty("a"), empty("b"), node("c"), replica) == (Action.RECOVER, "d")


@pytest.mark.parametrize("cause", [Cause.DIVERGED, Cause.LOST_WRITES])
def test_a_node_whose_state_is_not_the_clusters_is_the_last_choice(cause):
    wrong = node("c", cause, last=(4, 50))
    assert plan(node("a", OLD, last=(1, 1)), node("b", OLD), wrong) == (Action.RECOVER, "b")


def test_empty_directories_are_named():
    text = advice(empty("a"), empty("b"), node("c"))
    assert "empty data directory: a, b" in text
    assert "DIR` on c" in text


def test_a_node_that_is_down_may_have_newer_data():
    assert "First start c, which may have newer" in advice(
        node("a", OLD), node("b", OLD), down("c")
    )


def test_data_that_is_only_in_memory_is_saved_unless_a_disk_has_it_too():
    newer = node("a", GONE, last=(3, 41))
    assert plan(newer, node("b", GONE), node("c")) == (Action.SAVE_MEMORY, "a")
    assert plan(node("a", GONE), node("b", GONE), node("c")) == (Action.RECOVER, "c")
    assert "put back the data directory of a, b" in advice(newer, node("b", GONE), node("c"))


def test_without_a_readable_log_a_backup_is_restored():
    nothing = node("a", GONE, Cause.MEMORY_DAMAGED), node("b", Cause.LOG_DAMAGED), empty("c")
    assert plan(*nothing) == (Action.RESTORE_BACKUP, "")


def test_a_node_without_a_log_advises_until_a_majority_calls():
    own = node("a", Cause.LOG_DAMAGED).condition
    callers = [empty("b").condition, node("c").condition]
    assert [issue.member for issue in check_without_log(own, callers)] == ["a"]
    assert not list(check_without_log(own, [node("b", has_quorum=True).condition]))


def test_an_empty_member_advises_a_restore_only_if_it_reaches_only_empty_nodes():
    own, other = empty("a").condition, empty("b").condition
    (issue,) = check_without_data(own, [other])
    assert issue.text.index("mount any volume") < issue.text.index("restore the newest")
    assert not list(check_without_data(own, [other, node("c").condition]))
    assert not list(check_without_data(own, []))


def test_the_data_of_the_other_nodes_is_kept_before_a_recovery():
    text = advice(node("a", OLD), node("b", GONE), node("c", last=(6, 53)), empty("d"))
    assert "Keep the data of a, b, c:" in text
    assert "Keep the data of b, c:" in advice(empty("a"), node("b", Cause.LOG_DAMAGED), node("c"))


@pytest.mark.parametrize(
    ("nodes", "last_step"),
    [
        ((empty("a"), empty("b"), node("c")), "`kvorum recover"),
        ((empty("a"), empty("b"), node("c", GONE)), "restore the backup of c"),
        ((empty("a"), empty("b"), node("c", Cause.LOG_DAMAGED)), "restore the newest"),
    ],
)
def test_harmless_steps_and_a_copy_come_before_data_is_replaced(nodes, last_step):
    text = advice(*nodes)
    assert text.index("mount any volume") < text.index("Keep the data") < text.index(last_step)


def test_nodes_with_another_directory_at_their_path_are_saved_and_restarted():
    late = node("a", GONE, has_other_directory=True)
    late_and_empty = node("b", GONE, last=(0, 0), has_other_directory=True)
    text = advice(late, late_and_empty, node("c"))
    assert "another data directory at the path: a, b" in text
    assert text.index("save FILE --stale` against a, to keep") < text.index("restart a, b")
    assert "newest" not in text


def test_no_data_is_called_the_newest_if_the_histories_differ():
    text = advice(empty("a"), node("b"), node("c", Cause.LOST_WRITES))
    assert "The histories differ" in text
    assert "newest" not in text


@pytest.mark.parametrize(("runs_as", "count"), [("e", 0), ("e#20", 1)])
def test_a_successor_does_not_have_the_vote_of_an_outgoing_voter(runs_as, count):
    nodes = [node(name, outgoing=name) for name in "ab"]
    nodes += [node("c", OLD, outgoing="c"), node("d", OLD, is_voter=False, outgoing="d")]
    nodes.append(node(runs_as, is_voter=False, outgoing="e"))
    assert len(list(check_recovery(nodes))) == count


def test_a_restart_is_advised_if_it_restores_the_majority():
    assert plan(node("a", OLD), node("b", Cause.MEMORY_DAMAGED), node("c")) == (Action.RESTART, "b")


@pytest.mark.parametrize(("age_s", "count"), [(0, 1), (NOTICE_S - 1, 1), (NOTICE_S, 0)])
def test_a_repair_is_a_notice_for_a_week(age_s, count):
    assert [each.severity for each in check_repair("a", age_s, "why")] == ["notice"] * count
