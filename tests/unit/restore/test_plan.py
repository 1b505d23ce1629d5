"""The decisions of a restore of a whole cluster."""

import pytest
from msgspec.structs import replace

from kvorum.restore.plan import (
    Abort,
    Finished,
    Load,
    Stage,
    Step,
    Survey,
    Switch,
    Wait,
    consequences,
    next_step,
)
from kvorum.restore.request import NodeState, RestoreRequest

REQUEST = RestoreRequest("1/point")
NEW, LATER = REQUEST.new_cluster_id(), RestoreRequest("2/point").new_cluster_id()
OLD = NodeState(cluster_id="old", history=frozenset({"old"}), has_leader=True)
LEADERLESS = replace(OLD, has_leader=False)
STAGED = replace(OLD, staged=NEW)
EMPTY = NodeState(cluster_id="initial", is_empty=True)
RESTORED = NodeState(cluster_id=NEW, history=frozenset({"old", NEW}), has_leader=True)
ALONE = replace(RESTORED, has_leader=False)
SUPERSEDED = NodeState(cluster_id=LATER, history=frozenset({NEW, LATER}), has_leader=True)


def step(
    *nodes: NodeState | None, loaded: str = "", survivor: str = "", request: str = REQUEST.text
) -> Step:
    """Plan for the voters a, b and c, and the read replica d. None is a node that is down."""
    named = dict(zip("abcd", nodes, strict=False))
    states = {name: state for name, state in named.items() if state}
    survey = Survey(("a", "b", "c"), states, dict.fromkeys(named.keys() - states.keys(), "down"))
    return next_step(RestoreRequest(request), survey, loaded=loaded, survivor=survivor)


def test_no_voter_switches_before_all_have_the_same_data() -> None:
    assert step(OLD, OLD, EMPTY, None) == Load()
    assert step(STAGED, STAGED, EMPTY, loaded=NEW) == Stage("c")
    assert step(STAGED, STAGED, STAGED, loaded=NEW) == Switch("a", NEW)


def test_a_restarted_coordinator_does_not_mix_its_point_with_an_earlier_one() -> None:
    other = REQUEST.new_cluster_id()

    assert step(STAGED, STAGED, STAGED) == Load()
    assert step(replace(OLD, staged=other), STAGED, STAGED, loaded=other) == Stage("b")


def test_empty_voters_are_not_restored_while_one_is_down() -> None:
    assert step(EMPTY, EMPTY, None) == Wait("c: down")


def test_a_committed_restore_is_finished_without_the_backup() -> None:
    assert step(ALONE, None, STAGED) == Switch("c", NEW)


def test_a_node_that_is_down_does_not_fail_a_completed_restore() -> None:
    assert isinstance(step(RESTORED, None, RESTORED, None), Finished)


def test_other_data_is_set_aside_only_when_the_new_cluster_works() -> None:
    assert isinstance(step(ALONE, ALONE, ALONE, OLD), Wait)
    assert step(RESTORED, RESTORED, RESTORED, OLD) == Switch("d", "")


def test_replaced_volumes_never_cause_a_second_restore() -> None:
    assert isinstance(step(RESTORED, RESTORED, EMPTY), Finished)
    assert isinstance(step(EMPTY, EMPTY, ALONE), Wait)


def test_a_rollback_to_an_earlier_request_changes_nothing() -> None:
    joined_later = replace(SUPERSEDED, history=frozenset({LATER}))

    assert isinstance(step(SUPERSEDED, joined_later, joined_later), Finished)
    assert isinstance(step(RESTORED, joined_later, SUPERSEDED), Finished), "an old volume"


def test_a_second_restore_needs_a_new_id() -> None:
    assert isinstance(step(RESTORED, RESTORED, RESTORED, request="1/another point"), Abort)
    assert step(RESTORED, RESTORED, RESTORED, request="2/point") == Load()


def test_a_request_applies_only_to_the_cluster_that_it_names() -> None:
    stale = NodeState(cluster_id="older")

    assert step(OLD, OLD, stale, request="1@old/point") == Load()
    assert step(EMPTY, EMPTY, EMPTY, request="1@old/point") == Load()
    assert isinstance(step(OLD, OLD, stale, request="1@older/point"), Abort)
    assert isinstance(step(EMPTY, EMPTY, EMPTY, stale, request="1@old/point"), Abort)


def test_a_failure_prints_the_value_that_names_the_cluster() -> None:
    survey = Survey(("a",), {"a": OLD})

    assert "restore.replaces=old" in consequences(REQUEST, survey, ())


@pytest.mark.parametrize(
    ("nodes", "expected"),
    [
        ((EMPTY, EMPTY, EMPTY, LEADERLESS), Load),
        ((EMPTY, EMPTY, EMPTY, None), Wait),
        ((LEADERLESS, EMPTY, EMPTY, EMPTY), Abort),
        ((OLD, OLD, EMPTY, LEADERLESS), Abort),
    ],
    ids=["quorum lost", "survivor down", "survivor empty", "survivor cut off"],
)
def test_a_recovery_needs_a_survivor_of_a_cluster_without_a_leader(
    nodes: tuple[NodeState | None, ...], expected: type
) -> None:
    assert isinstance(step(*nodes, survivor="d"), expected)
