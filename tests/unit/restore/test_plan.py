"""The decisions of a restore of a whole cluster."""

import pytest
from msgspec.structs import replace

from kvorum.restore.in_place.advice import consequences
from kvorum.restore.in_place.lineage import (
    Replacement,
    RestoreHistory,
    first_history,
    parse_history,
)
from kvorum.restore.in_place.manifest import new_request
from kvorum.restore.in_place.node_state import NodeState, Survey
from kvorum.restore.in_place.plan import (
    Abort,
    Attempt,
    Claim,
    Finished,
    Load,
    Progress,
    Repeated,
    Stage,
    Step,
    Switch,
    Wait,
    next_step,
)
from kvorum.restore.in_place.request import VALID_S, ReplaceToken, RestoreRequest

NOW_S = 1_800_000_000
REQUEST = RestoreRequest.command("1", ReplaceToken.issue("uid", "old", NOW_S))
NEW, LATER = REQUEST.new_cluster_id(), RestoreRequest.parse("2/command").new_cluster_id()
OLD = NodeState(
    cluster_id="old",
    cluster_uid="uid",
    history=parse_history(frozenset({"old"})),
    has_leader=True,
    holder="job",
)
LEADERLESS = replace(OLD, has_leader=False)
UNCLAIMED = replace(OLD, holder="")
STAGED = replace(OLD, staged=NEW)
EMPTY = NodeState(cluster_id="initial", is_empty=True, holder="job")
RESTORED = NodeState(
    cluster_id=NEW, history=parse_history(frozenset({"old", NEW})), has_leader=True
)
ALONE = replace(RESTORED, has_leader=False)
SUPERSEDED = NodeState(
    cluster_id=LATER, history=parse_history(frozenset({NEW, LATER})), has_leader=True
)


def survey(*nodes: NodeState | None) -> Survey:
    """Describe the voters a, b and c, and the read replica d. None is a node that is down."""
    named = dict(zip("abcd", nodes, strict=False))
    states = {name: state for name, state in named.items() if state}
    return Survey(("a", "b", "c"), states, dict.fromkeys(named.keys() - states.keys(), "down"))


def step(
    *nodes: NodeState | None,
    survivor: str = "",
    request: str = REQUEST.text,
    only_waits: bool = False,
    **progress: object,
) -> Step:
    attempt = Attempt(
        request=RestoreRequest.parse(request),
        name="job",
        started_s=NOW_S,
        only_waits=only_waits,
        survivor=survivor,
    )
    return next_step(attempt, survey(*nodes), Progress(**progress))


def command(node: NodeState, issued_s: float = NOW_S) -> str:
    return new_request("1a2b", node, issued_s).text


def restored_by(request: str, job: str, **changes: object) -> NodeState:
    """Return the state of a node that the request has switched from the cluster "old"."""
    cluster_id = RestoreRequest.parse(request).new_cluster_id()
    record = Replacement(cluster_id, "old", NOW_S, 7, job, "a backup")
    history = parse_history(frozenset({"old", cluster_id, str(record)}))
    state = replace(OLD, cluster_id=cluster_id, history=history, keys=1, last_index=8)
    return replace(state, **changes)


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


def test_an_earlier_request_changes_nothing() -> None:
    joined_later = replace(SUPERSEDED, history=parse_history(frozenset({LATER})))

    assert isinstance(step(SUPERSEDED, joined_later, joined_later), Finished)
    assert isinstance(step(RESTORED, joined_later, SUPERSEDED), Finished), "an old volume"


def test_an_earlier_request_does_not_finish_a_later_one() -> None:
    nodes = replace(SUPERSEDED, has_leader=False), replace(EMPTY, staged=LATER), ALONE

    assert isinstance(step(*nodes), Wait)
    assert isinstance(step(*nodes, is_settled=True), Abort)
    assert "is on a minority: c." in consequences(REQUEST, survey(*nodes), (), is_untouched=False)


def test_a_completed_restore_is_recognized_after_its_manifest_has_expired() -> None:
    request = RestoreRequest.parse(command(OLD, 0))
    cluster_id = request.new_cluster_id()
    record = Replacement(cluster_id, "old", 0, 1, "job", "a backup")
    history = first_history(request, RestoreHistory(), record).records() | {cluster_id}
    done = replace(UNCLAIMED, cluster_id=cluster_id, history=parse_history(history))

    assert isinstance(step(done, done, done, request=request.text), Finished)
    assert isinstance(step(EMPTY, None, None, request=request.text), Wait), "a new pod"


def test_a_closed_request_does_not_run_again() -> None:
    closed = replace(UNCLAIMED, history=RestoreHistory(closed=frozenset({REQUEST.digest})))

    assert step(UNCLAIMED, None, None) == Claim("a")
    assert "has ended earlier" in step(closed, UNCLAIMED, UNCLAIMED).why


def test_a_job_leaves_the_request_to_its_holder() -> None:
    held = replace(OLD, holder="another job")

    assert isinstance(step(held, UNCLAIMED, UNCLAIMED), Wait)
    assert isinstance(step(held, OLD, UNCLAIMED), Abort)


def test_a_job_that_only_waits_changes_nothing() -> None:
    assert isinstance(step(UNCLAIMED, UNCLAIMED, UNCLAIMED, only_waits=True), Wait)
    assert isinstance(step(ALONE, STAGED, STAGED, only_waits=True), Wait)


def test_a_restore_is_complete_only_when_its_empty_voters_have_joined() -> None:
    assert isinstance(step(RESTORED, RESTORED, EMPTY, saw_unfinished=True), Wait)
    assert "is complete" in step(RESTORED, RESTORED, RESTORED, saw_unfinished=True).message
    assert "was done earlier" in step(RESTORED, RESTORED, RESTORED).message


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


def test_the_next_pod_of_a_job_reports_what_the_job_has_done() -> None:
    done = restored_by(REQUEST.text, "job")
    finished = step(done, done, done)

    assert ("is complete" in finished.message, finished.replaced) == (True, "old")


def test_a_saved_manifest_fails_if_it_has_run() -> None:
    done = restored_by(command(OLD), "an earlier job")

    assert isinstance(step(done, done, done, request=command(OLD)), Repeated)


VOLUME = replace(EMPTY, directory_uid="volume")
UNREADABLE = NodeState(holder="job")


@pytest.mark.parametrize(
    ("issuer", "nodes", "objection"),
    [
        (OLD, (OLD, OLD, OLD), ""),
        (
            replace(OLD, cluster_uid="staging"),
            (UNCLAIMED, UNCLAIMED, None),
            "(UID staging), but a has",
        ),
        (OLD, (OLD, OLD, NodeState(cluster_id="older", holder="job")), ""),
        (replace(OLD, cluster_id="older"), (OLD, OLD, OLD), "made for the data of cluster older"),
        (OLD, (replace(LEADERLESS, cluster_uid=""), EMPTY, EMPTY), "(UID unknown)"),
        (OLD, (EMPTY, EMPTY, VOLUME), "but a has the empty volume"),
        (VOLUME, (EMPTY, EMPTY, VOLUME), ""),
        (VOLUME, (EMPTY, EMPTY, EMPTY), "was made for the empty volume volume"),
        (VOLUME, (VOLUME, LEADERLESS, EMPTY), "but b has the data of cluster old"),
        (VOLUME, (VOLUME, UNREADABLE, EMPTY), "but b has unreadable data"),
        (VOLUME, (replace(OLD, directory_uid="volume"), OLD, OLD), "but a has the data"),
        (UNREADABLE, (UNREADABLE, EMPTY, EMPTY), ""),
        (UNREADABLE, (UNREADABLE, OLD, OLD), "was made for unreadable data"),
        (OLD, (OLD, OLD, replace(OLD, voters=(*"abcde",))), "also has d, e"),
    ],
)
def test_a_command_replaces_only_the_data_that_its_pod_has_named(
    issuer: NodeState, nodes: tuple[NodeState | None, ...], objection: str
) -> None:
    taken = step(*nodes, request=command(issuer))

    assert objection in taken.why if objection else taken == Load()


def test_a_manifest_expires() -> None:
    assert step(OLD, OLD, OLD, request=command(OLD, NOW_S - VALID_S)) == Load()
    assert "expired" in step(OLD, OLD, OLD, request=command(OLD, NOW_S - VALID_S - 60)).why
    assert "30 minutes from now" in step(OLD, OLD, OLD, request=command(OLD, NOW_S + 3600)).why


def test_only_an_unfinished_restore_names_the_cluster_that_it_has_left() -> None:
    switched = restored_by(REQUEST.text, "killed", has_leader=False, last_index=7)
    cut_off = replace(switched, last_index=8)

    assert step(switched, OLD, OLD, request=command(switched), survivor="a") == Load()
    assert step(None, STAGED, STAGED, request=command(switched), survivor="a") == Wait("a: down")
    assert isinstance(step(cut_off, OLD, OLD, request=command(cut_off)), Abort)


def test_an_unfinished_restore_of_another_cluster_does_not_name_this_one() -> None:
    switched = restored_by(REQUEST.text, "killed", has_leader=False, last_index=7)
    other = replace(OLD, cluster_id="other", history=parse_history(frozenset({"other"})))

    taken = step(switched, other, other, request=command(switched), survivor="a")

    assert isinstance(taken, Abort)
    assert "but b has the data of cluster other" in taken.why


def test_a_job_that_must_stop_cancels_only_before_the_first_switch() -> None:
    stopping = {"is_stopping": True, "loaded": NEW}

    assert "was cancelled" in step(STAGED, STAGED, STAGED, **stopping).why
    assert isinstance(step(None, STAGED, STAGED, **stopping), Wait), "it may be restarting"
    assert isinstance(step(None, OLD, OLD, is_untouched=True, **stopping), Abort)
    assert step(ALONE, STAGED, STAGED, **stopping) == Switch("b", NEW)


def test_a_bootstrap_needs_every_node_to_be_empty() -> None:
    request, unclaimed = RestoreRequest.bootstrap("job").text, replace(EMPTY, holder="")

    assert step(EMPTY, EMPTY, EMPTY, EMPTY, request=request) == Load()
    assert step(EMPTY, EMPTY, EMPTY, None, request=request) == Wait("d: down")
    for other in (UNCLAIMED, replace(UNREADABLE, holder="")):
        assert isinstance(step(unclaimed, unclaimed, unclaimed, other, request=request), Finished)
        assert isinstance(step(EMPTY, EMPTY, EMPTY, other, request=request), Abort)
    filled = restored_by(request, "job")
    assert isinstance(step(filled, filled, filled, LEADERLESS, request=request), Finished)
