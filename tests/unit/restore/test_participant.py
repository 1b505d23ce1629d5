"""When a node closes a restore request."""

import pytest

from kvorum.restore.participant import CLAIM_WITHIN_S, LEASE_S, Participant, Unavailable
from kvorum.restore.request import NodeState, RestoreRequest

REQUEST = RestoreRequest("1/point")


class Node:
    """A participant, and its volume."""

    def __init__(self, *, has_leader: bool = True) -> None:
        self.history, self.staged, self.has_leader = frozenset[str](), "", has_leader
        self.restart()

    def write_history(self, history: frozenset[str]) -> None:
        self.history = history

    def staged_cluster(self) -> str:
        return self.staged

    def discard_staged(self) -> None:
        self.staged = ""

    def restart(self) -> None:
        self.participant = Participant(self)
        self.participant.recover(self.history, "old")
        self.participant.update(NodeState(cluster_id="old", has_leader=self.has_leader))

    def is_open(self, now_s: float, operation: str = "2-0") -> bool:
        self.participant.see(REQUEST, operation, now_s)
        self.participant.save()
        return REQUEST.closed not in self.history


def claimed() -> Node:
    node = Node()
    assert node.is_open(0)
    node.participant.claim("job", 0)
    node.staged = "new"
    return node


def test_a_request_stays_open_only_while_its_holder_renews_it() -> None:
    node = claimed()
    node.participant.admit(REQUEST.text, "2-0", "job", LEASE_S)
    node.participant.admit(REQUEST.text, "2-0", "another job", 2 * LEASE_S)

    assert node.is_open(2 * LEASE_S)
    assert not node.is_open(2 * LEASE_S + 1)
    assert not node.staged
    assert "its Job has stopped" in node.participant.state().failure


def test_a_holder_that_was_paused_cannot_switch() -> None:
    node = claimed()
    node.participant.admit(REQUEST.text, "2-0", "job", LEASE_S + 1)

    with pytest.raises(Unavailable, match="has finished"):
        node.participant.switch("new")


def test_a_request_gets_no_second_holder_even_after_a_restart() -> None:
    node = claimed()
    node.restart()

    assert node.is_open(1000)
    with pytest.raises(Unavailable, match="another Job"):
        node.participant.claim("another job", 1000)
    for caller in ("another job", ""):
        with pytest.raises(Unavailable, match="does not hold"):
            node.participant.require_holder(caller)
    node.participant.require_holder("job")


@pytest.mark.parametrize("has_leader", [True, False])
def test_an_unclaimed_request_expires_while_writes_are_possible(has_leader: bool) -> None:
    node = Node(has_leader=has_leader)

    assert node.is_open(0)
    assert node.is_open(CLAIM_WITHIN_S)
    assert node.is_open(CLAIM_WITHIN_S + 1) != has_leader


def test_a_request_belongs_to_the_operation_that_introduces_it() -> None:
    assert not claimed().is_open(1, "3-0")
    assert not Node().is_open(0, "kept")
    with pytest.raises(Unavailable, match="another install or upgrade"):
        claimed().participant.admit(REQUEST.text, "3-0", "job", 1)


@pytest.mark.parametrize(("operation", "is_open"), [("2-0", True), ("kept", False)])
def test_a_request_that_an_earlier_release_has_seen(operation: str, is_open: bool) -> None:
    node = Node()
    node.history = frozenset({REQUEST.opened})
    node.restart()

    assert node.is_open(0, operation) == is_open
