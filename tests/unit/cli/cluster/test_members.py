"""The output and endpoint parsing of the member commands."""

from argparse import ArgumentTypeError

import pytest

from kvorum.cli.cluster.members import learner_instructions, member_table
from kvorum.cli.declarations import endpoints
from kvorum.client.model import Member, Members
from kvorum.rollout.plan import voters_of


def member(number: int, **changes: object) -> Member:
    fields: dict[str, object] = {
        "id": f"localhost:800{number}",
        "name": f"Node-{number}",
        "address": f"localhost:800{number}",
        "role": "voter",
        "is_leader": number == 1,
        "active": True,
        "match_index": 118,
        "lag": 0,
    }
    return Member(**(fields | changes))  # type: ignore[arg-type]  # the fields are as above


def member_list(*members: Member, **changes: object) -> Members:
    fields: dict[str, object] = {
        "is_leader": True,
        "leader_id": "Node-1",
        "cluster_id": "5f0c2a9e",
        "index": 31,
        "is_joint": False,
        "members": members,
    }
    return Members(**(fields | changes))  # type: ignore[arg-type]  # the fields are as above


def test_the_table_is_aligned() -> None:
    learner = member(6, id="localhost:8006#1f", name="", role="learner", active=False, lag=118)
    assert member_table(member_list(member(1), member(2), learner)) == (
        "ID                 NAME    ROLE     STATE   LAG\n"
        "localhost:8001     Node-1  voter    leader  0\n"
        "localhost:8002     Node-2  voter    active  0\n"
        "localhost:8006#1f  -       learner  silent  118\n"
        "\n"
        "cluster 5f0c2a9e, members as of log entry 31"
    )


def test_a_follower_table_notes_that_state_and_lag_are_unknown() -> None:
    text = member_table(
        member_list(member(2, active=None, lag=None), is_leader=False, is_joint=True)
    )
    assert "localhost:8002  Node-2  voter  -      -\n" in text
    assert text.endswith(
        "a membership change is in progress\n"
        "state and lag are known only to the leader (Node-1), and this response is "
        "from another node"
    )


def test_the_table_notes_an_unknown_leader() -> None:
    text = member_table(member_list(member(2), is_leader=False, leader_id=""))
    assert "state and lag are known only to the leader (unknown; see /readyz)" in text


@pytest.mark.parametrize(
    ("count", "words"),
    [
        (1, "1 voter, of which 0 may fail"),
        (4, "4 voters, of which 1 may fail"),
        (5, "5 voters, of which 2 may fail"),
    ],
)
def test_how_many_may_fail(count: int, words: str) -> None:
    voters = [member(number) for number in range(count)]
    learner = member(9, role="learner")
    assert voters_of(member_list(*voters, learner)) == words


def test_adding_a_member_prints_how_to_start_and_promote_it() -> None:
    new = member(6, id="localhost:8006#1f", role="learner")
    text = learner_instructions(new, member_list(member(1), new))
    assert "SELF_ADDRESS=localhost:8006 " in text
    assert "cannot reach" not in text
    assert "LAG 0, run `member promote localhost:8006`" in text
    assert "kvorum member" not in text, "pasted, it would go to the default endpoint"


@pytest.mark.parametrize(
    ("first", "warned"), [("localhost:8001", True), ("[::1]:8001", True), ("node1:8001", False)]
)
def test_adding_a_remote_node_to_a_localhost_cluster_warns(first: str, warned: bool) -> None:
    new = member(2, id="node2:8001#5", address="node2:8001", role="learner")
    text = learner_instructions(new, member_list(member(1, id=first, address=first), new))
    assert (f"cannot reach {first}." in text) is warned
    assert ("`member remove node2:8001`" in text) is warned
    assert "kvorum member" not in text


def test_endpoints_are_urls_or_addresses() -> None:
    text = "http://localhost:8081, node-2.example:80,http://[::1]:8083/,https://a,https://b:1"
    assert endpoints(text) == (
        "http://localhost:8081",
        "http://node-2.example:80",
        "http://[::1]:8083",
        "https://a",
        "https://b:1",
    )


@pytest.mark.parametrize(
    "text",
    [
        "a",
        "http://a",
        "a:1,b",
        "http://[::1]",
        "ftp://a:1",
        "http://a:x",
        "http://:1",
        "http://a:1/x",
        "a:1?b",
        "[",
    ],
)
def test_other_things_are_no_endpoints(text: str) -> None:
    with pytest.raises(ArgumentTypeError, match="such as http://localhost:8081"):
        endpoints(text)
