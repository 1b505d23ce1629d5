"""When a node closes a restore request."""

import pytest

from kvorum.restore.in_place.lineage import (
    Failure,
    NodeSwitch,
    Opening,
    Replacement,
    RestoreHistory,
    parse_history,
)
from kvorum.restore.in_place.node_state import NodeState
from kvorum.restore.in_place.participant import LEASE_S, Participant, ParticipantUnavailable
from kvorum.restore.in_place.request import RestoreRequest
from kvorum.schemas.restore_origin import RestoreOrigin

NOW_S = 1_800_000_000
COMMAND = RestoreRequest.parse("1a2b@uid.0a-old-20270115T0800Z/command")
OTHER = RestoreRequest.parse("3c4d@uid.0a-old-20270115T0800Z/command")


class Node:
    """A participant, and its volume."""

    def __init__(self) -> None:
        self.history, self.staged = frozenset[str](), ""
        self.restart()

    def write_history(self, history: frozenset[str]) -> None:
        self.history = history

    def staged_cluster(self) -> str:
        return self.staged

    def discard_staged(self) -> None:
        self.staged = ""

    def commit(self, *, is_empty: bool) -> None:
        assert not is_empty
        self.staged = ""

    def restart(self) -> None:
        self.participant = Participant(self, lambda: NOW_S)
        self.participant.recover(self.history, "old")
        self.participant.update(NodeState(cluster_id="old", has_leader=True))

    def is_open(self, now_s: float) -> bool:
        self.participant.expire(now_s)
        self.participant.save()
        return COMMAND.digest not in parse_history(self.history).closed


def claimed() -> Node:
    node = Node()
    node.participant.claim(COMMAND, "job", 0)
    node.staged = COMMAND.new_cluster_id()
    return node


def test_a_request_stays_open_only_while_its_holder_renews_it() -> None:
    node = claimed()
    node.participant.admit(COMMAND, "job", LEASE_S)
    node.participant.admit(COMMAND, "another job", 2 * LEASE_S)

    assert node.is_open(2 * LEASE_S)
    assert not node.is_open(2 * LEASE_S + 1)
    assert not node.staged
    assert "its Job has stopped" in node.participant.state(COMMAND).failure


def test_a_holder_that_was_paused_cannot_switch() -> None:
    node = claimed()
    node.participant.admit(COMMAND, "job", LEASE_S + 1)

    with pytest.raises(ParticipantUnavailable, match="has finished"):
        node.participant.switch(COMMAND, "new")


def test_a_request_gets_no_second_holder_even_after_a_restart() -> None:
    node = claimed()
    node.restart()

    assert node.is_open(1000)
    with pytest.raises(ParticipantUnavailable, match="another Job"):
        node.participant.claim(COMMAND, "another job", 1000)
    for caller in ("another job", ""):
        with pytest.raises(ParticipantUnavailable, match="does not hold"):
            node.participant.require_holder(COMMAND, caller)
    node.participant.require_holder(COMMAND, "job")


@pytest.mark.parametrize("ending", ["", ".2-47", ".2-47+job"])
def test_a_stored_request_that_is_no_command_is_not_open(ending: str) -> None:
    stored, node = RestoreRequest.parse("1/point"), Node()
    node.history, node.staged = (
        frozenset({f"open-{stored.digest}{ending}"}),
        stored.new_cluster_id(),
    )
    node.restart()

    node.participant.save()

    assert (node.participant.open_requests(), node.staged) == ([], "")
    node.participant.claim(COMMAND, "job", 0)


def test_a_command_outlasts_restarts_but_not_its_job() -> None:
    node = claimed()
    node.restart()

    assert node.is_open(0)
    node.participant.require_holder(COMMAND, "job")
    assert node.staged
    assert not node.is_open(LEASE_S + 1)
    assert (node.staged, "has stopped" in node.participant.state(COMMAND).failure) == ("", True)


def test_a_node_takes_part_in_one_restore_at_a_time() -> None:
    node = claimed()

    with pytest.raises(ParticipantUnavailable, match="takes part in restore 1a2b"):
        node.participant.claim(OTHER, "another job", 1)
    node.participant.close(OTHER, "it timed out")
    assert node.staged


def test_a_node_with_data_does_not_switch_for_a_bootstrap() -> None:
    for cluster_id in ("new", ""):
        with pytest.raises(ParticipantUnavailable, match="it has data"):
            claimed().participant.switch(RestoreRequest.bootstrap("job"), cluster_id)


def test_the_stored_records_keep_their_form() -> None:
    released = {"0123456789abcdef", "closed-0a", "open-0b", "open-0c.2-47", "open-0c.2-47+job-1"}
    replacement = Replacement("new", "", 1_800_000_000, 7, "a,b", "the backup /a b,c%\n")
    records = frozenset({*released, "from-a-later-release", str(replacement)})

    assert all(len(record.split()) == 1 for record in records)
    assert parse_history(records).records() == records
    assert parse_history(records) == RestoreHistory(
        clusters=frozenset({"0123456789abcdef", "from-a-later-release"}),
        closed=frozenset({"0a"}),
        openings=frozenset({Opening("0b"), Opening("0c", "2-47"), Opening("0c", "2-47", "job-1")}),
        replacements=frozenset({replacement}),
    )


def test_the_records_of_outcomes_keep_their_form() -> None:
    records = frozenset({"requested-a", "failed-a,5,1,x%20y/z", "switched-b,a,6,7", "revision-8"})

    assert parse_history(records).records() == records
    assert parse_history(records) == RestoreHistory(
        requested=frozenset({"a"}),
        failures=frozenset(
            {Failure("a", 5, is_cancelled=True, request=RestoreRequest.parse("x y/z"))}
        ),
        switches=frozenset({NodeSwitch("b", "a", 6, 7)}),
        first_revisions=frozenset({8}),
    )


def test_a_node_remembers_how_a_restore_ended() -> None:
    failed, deleted, killed = claimed(), claimed(), claimed()
    failed.participant.close(COMMAND, "the backup is missing")
    deleted.participant.close(COMMAND, COMMAND.cancellation("its Job was deleted"))
    deleted.participant.close(COMMAND, "its saved manifest has ended earlier")
    killed.participant.expire(LEASE_S + 1)

    for node in (failed, deleted, killed):
        node.participant.save()
        node.restart()
        (failure,) = node.participant.history.failures
        assert (failure.cluster_id, failure.is_cancelled) == ("old", node is not failed)


def test_a_node_that_has_switched_records_when_and_no_later_failure() -> None:
    node = claimed()
    participant, new = node.participant, node.staged
    participant.update(NodeState(cluster_id="old", revision=42))

    participant.switch(COMMAND, new)
    participant.recover(node.history, new)
    participant.update(NodeState(cluster_id=new))
    participant.close(COMMAND, "it timed out")

    saved = parse_history(node.history)
    assert (saved.switches, saved.failures) == ({NodeSwitch(new, "old", NOW_S, 42)}, set())


def test_a_nodes_response_has_its_history_as_text_records() -> None:
    records = [f"open-0a.{COMMAND}+job", "origin-new,1000,old,7"]
    state = NodeState.from_fields({"cluster_id": "new", "history": records, "unknown": 1})

    assert [opening.command for opening in state.history.openings] == [COMMAND]
    assert state.history.origins == {RestoreOrigin("new", 1000, "old", 7)}
    assert state.to_fields()["history"] == records


def test_users_stay_sealed_across_a_restart_until_the_request_ends() -> None:
    node = claimed()
    with pytest.raises(ParticipantUnavailable):
        node.participant.seal(COMMAND, "another job")
    assert not node.participant.history.are_users_sealed("old")
    node.participant.seal(COMMAND, "job")
    node.restart()
    replicated = parse_history(node.participant.history.shared.records())
    assert replicated.are_users_sealed("old")
    assert not replicated.are_users_sealed(node.staged)
    assert node.is_open(0)
    assert not node.is_open(LEASE_S + 1)
    assert not node.participant.history.are_users_sealed("old")
