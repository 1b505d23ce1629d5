"""The handshake admits one sound process per member."""

import pytest

from kvorum.mvcc.member_progress import MemberProgress, Position
from kvorum.node.transport_view import Assignment
from kvorum.raft.types import EntryId
from kvorum.transport.connections import fallback_address, listens_at
from kvorum.transport.hello import (
    RejectionKind,
    decode_hello,
    decode_reply,
    encode_hello,
    encode_reply,
)
from tests.support.transport.parties import (
    ONE,
    THREE,
    TWO,
    TWO_1E,
    Party,
    dial,
    kind_of,
    member_one,
)

RECORD = MemberProgress("uid-2", 7, Position(3, 50))


def member_two(incarnation=8, start=(3, 50), **state):
    two = Party(TWO, commit=99, **state)
    two.own_node.process, two.own_node.start = incarnation, Position(*start)
    two.own_node.uid = "uid-2"
    return two


def test_both_sides_present_their_records_on_the_wire():
    one, two = member_one(), member_two()
    one.own_node.progress[TWO] = (RECORD,)
    hello = one.hello(TWO)
    assert decode_hello(encode_hello(hello)) == hello
    assert two.check(hello) is None
    reply = one.handshake.reply(None, TWO)
    assert decode_reply(encode_reply(reply)) == reply
    assert two.handshake.check_reply(ONE, reply) is None
    assert two.own_node.checked == [RECORD, RECORD]


def test_records_of_another_cluster_or_an_unverified_caller_are_ignored():
    one, two = member_one(), member_two()
    one.own_node.progress[TWO] = (RECORD,)
    two.check(one.hello(TWO, cluster_id="cluster-b"))
    two.handshake.check_unverified_caller(one.hello(TWO), streaming_as=None)
    assert two.own_node.checked == []


def accusers():
    """Return two members, of which the first has a record that the second cannot account for."""
    one, two = member_one(), member_two(start=(3, 49))
    one.own_node.progress[TWO] = (RECORD,)
    one.own_node.process = 5
    return one, two


def test_the_records_of_a_caller_and_of_a_dialled_member_are_told_apart():
    one, two = accusers()
    assert kind_of(dial(one, two)) == RejectionKind.QUARANTINED
    dial(two, one)
    one.own_node.progress.clear()
    dial(two, one)
    assert two.own_node.accusations == [(ONE, True, False), (ONE, True, True), (ONE, False, True)]


@pytest.mark.parametrize("flaw", ["second process", "quarantined", "exposed"])
def test_the_records_of_a_copy_accuse_no_node(flaw):
    one, two = accusers()
    one.own_node.quarantined = "a flipped bit" if flaw == "quarantined" else ""
    if flaw == "exposed":
        two.own_node.progress[ONE] = (MemberProgress(one.hello(TWO).uid, 4, Position(3, 50)),)
    linked_to = 4 if flaw == "second process" else 0
    assert two.handshake.check_caller(one.hello(TWO), streaming_as=None, linked_to=linked_to)
    assert two.own_node.accusations == []


def test_a_member_of_a_working_majority_makes_its_accuser_keep_its_data():
    one, two = accusers()
    two.own_node.has_leader = True
    assert two.check(one.hello(TWO)).kind == RejectionKind.FORKED
    dial(one, two)
    assert (bool(one.own_node.quarantined), two.own_node.quarantined) == (True, "")


def test_a_quarantined_node_sends_its_cause_and_its_last_entry():
    two = member_two()
    two.own_node.quarantined = "a flipped bit"
    hello = decode_hello(encode_hello(two.hello(ONE)))
    reply = decode_reply(encode_reply(two.handshake.reply(None)))
    for message in (hello, reply):
        assert (message.quarantine_cause, message.last_entry) == ("outdated", EntryId(3, 50))


@pytest.mark.parametrize(
    ("incarnation", "linked_to", "expected"),
    [(8, 7, RejectionKind.SECOND_PROCESS), (8, 8, None), (8, 0, None), (0, 7, None)],
)
def test_a_second_process_is_rejected_while_the_first_is_linked(incarnation, linked_to, expected):
    one, hello = member_one(), member_two(incarnation).hello(ONE)
    rejection = one.handshake.check_caller(hello, streaming_as=None, linked_to=linked_to)
    assert kind_of(rejection) == kind_of(one.handshake.recheck(hello, linked_to)) == expected
    assert one.own_node.seconds == ([(TWO, False)] if expected else [])


def test_a_stream_is_closed_when_a_record_exposes_its_process():
    one, hello = member_one(), member_two(start=(3, 49)).hello(ONE)
    assert one.check(hello) is None
    one.own_node.progress[TWO] = (RECORD,)
    assert kind_of(one.handshake.recheck(hello)) == RejectionKind.CALLER_QUARANTINED


@pytest.mark.parametrize(
    ("theirs", "ours", "is_outdated"),
    [("a", "a", True), ("a", "b", False), ("a", "", False), ("", "", False)],
)
def test_only_the_same_cluster_can_report_a_successor(theirs, ours, is_outdated):
    """A replica of an earlier cluster with the same addresses must not quarantine a new node."""
    one, two = member_one(members=(ONE, THREE, TWO_1E), index=0x1F), member_two()
    one.own_node.progress[TWO_1E] = (RECORD,)
    one.own_node.uid_of_cluster, two.own_node.uid_of_cluster = theirs, ours
    assert two.check(one.hello(TWO_1E)) is not None
    assert bool(two.own_node.quarantined) == is_outdated


def test_only_the_process_at_the_members_address_gets_a_repair():
    one, two = member_one(), member_two()
    two.own_node.quarantined = "a flipped bit"
    assert kind_of(dial(two, one)) == RejectionKind.CALLER_QUARANTINED
    assert one.own_node.suspects == [(TWO, False)]
    assert "is quarantined: a flipped bit" in dial(one, two).text
    assert one.own_node.suspects[1:] == [(TWO, True)]


@pytest.mark.parametrize(
    ("members", "is_taken"), [((ONE, THREE), True), ((ONE, TWO, THREE), False)]
)
def test_data_is_set_aside_only_after_its_member_has_left(members, is_taken):
    one, two = member_one(members=(*members, TWO_1E), index=0x1F), member_two()
    two.own_node.quarantined = "a flipped bit"
    hello = one.hello(TWO_1E)
    two.handshake.take_id(hello, two.check(hello))
    expected = [Assignment(TWO_1E, "cluster-a", discards_data=True)]
    assert two.own_node.assigned == (expected if is_taken else [])


@pytest.mark.parametrize(
    ("listen_address", "source", "expected"),
    [
        ("0.0.0.0:9000", "10.0.0.2", "10.0.0.2:9000"),
        ("10.0.0.2:9000", "10.0.0.2", "10.0.0.2:9000"),
        pytest.param("0.0.0.0:9000", "10.0.0.9", TWO, id="behind NAT"),
        pytest.param("10.0.0.3:9000", "10.0.0.2", TWO, id="on another interface"),
    ],
)
def test_a_moved_member_is_dialled_where_it_listens(listen_address, source, expected):
    hello = member_two().hello(ONE, listens_at=listens_at("10.0.0.2", listen_address))
    assert fallback_address(hello, source) == expected
