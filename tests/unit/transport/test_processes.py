"""The handshake admits one process per member, and none that is quarantined."""

import pytest

from kvorum.mvcc.types import MemberProgress, Position
from kvorum.node.restrictions import ALLOWED, Cause
from kvorum.node.transport_view import Assignment
from kvorum.raft.types import EntryId
from kvorum.transport.connections import fallback_address, listens_at
from kvorum.transport.hello import (
    Rejection,
    RejectionKind,
    decode_hello,
    decode_reply,
    encode_hello,
    encode_reply,
)
from tests.support.node.histories import log_of
from tests.support.transport.parties import (
    ONE,
    THREE,
    TWO,
    TWO_1E,
    Party,
    dial,
    fresh,
    kind_of,
    member_one,
)

RECORD = MemberProgress("uid-2", 7, Position(3, 50))


def member_two(incarnation=8, start=(3, 50), **state):
    two = Party(TWO, commit=99, **state)
    two.own_node.process, two.own_node.start = incarnation, Position(*start)
    two.own_node.uid = "uid-2"
    return two


def test_both_sides_present_their_histories_on_the_wire():
    one, two = member_one(), member_two()
    one.own_node.progress[TWO] = (RECORD,)
    one.own_node.log, two.own_node.log = log_of("1a 1b 2c"), log_of("1a 1b")
    hello = one.hello(TWO)
    assert decode_hello(encode_hello(hello)) == hello
    assert two.check(hello) is None
    reply = one.answer(two.hello(ONE))
    assert decode_reply(encode_reply(reply)) == reply
    assert (reply.caller_progress, reply.committed_entry.index) == ((RECORD,), 2)
    assert two.handshake.check_reply(ONE, reply) is None
    assert two.own_node.compared[-1][1].is_shared


def test_a_caller_that_is_not_authenticated_learns_nothing_about_the_log():
    one = member_one()
    one.own_node.log, one.own_node.progress[TWO] = log_of("1a"), (RECORD,)
    reply = one.handshake.reply(Rejection(RejectionKind.BAD_SECRET, "no"))
    assert (reply.committed_entry, reply.caller_progress) == (None, ())
    two = member_two()
    two.handshake.check_reply(ONE, reply)
    assert not two.own_node.compared, "so the reply withdraws no report"


def test_another_cluster_or_an_unverified_caller_reports_nothing():
    one, two = member_one(), member_two()
    one.own_node.progress[TWO] = (RECORD,)
    two.check(one.hello(TWO, cluster_id="cluster-b"))
    two.handshake.check_unverified_caller(one.hello(TWO), streaming_as=None)
    assert (two.own_node.compared, two.own_node.conditions) == ([], {})


def with_old_copy():
    """Return two members, of which the first has a record that the second cannot account for."""
    one, two = member_one(), member_two(start=(3, 49))
    one.own_node.progress[TWO] = (RECORD,)
    one.own_node.process = 5
    return one, two


def test_the_reports_of_a_caller_and_of_a_dialled_member_are_told_apart():
    one, two = with_old_copy()
    assert kind_of(dial(one, two)) == RejectionKind.QUARANTINED
    dial(two, one)
    one.own_node.progress.clear()
    dial(two, one)
    reports = [
        (peer.is_dialled, bool(found.lost_progress)) for peer, found in two.own_node.compared
    ]
    assert reports == [(False, True), (True, True), (True, False)]


@pytest.mark.parametrize("flaw", ["second process", "outvoted", "exposed"])
def test_the_records_of_another_history_stop_no_node(flaw):
    one, two = with_old_copy()
    if flaw == "outvoted":
        one.own_node.quarantined, one.own_node.cause = "why", Cause.LOST_WRITES
    if flaw == "exposed":
        two.own_node.progress[ONE] = (MemberProgress(one.hello(TWO).uid, 4, Position(3, 50)),)
    linked_to = 4 if flaw == "second process" else 0
    assert two.handshake.check_caller(one.hello(TWO), streaming_as=None, linked_to=linked_to)
    assert not two.own_node.quarantined


def test_the_records_of_a_node_that_has_lost_its_directory_still_count():
    one, two = with_old_copy()
    one.own_node.quarantined, one.own_node.cause = "why", Cause.DIRECTORY_LOST
    dial(one, two)
    assert two.own_node.quarantined


def test_a_member_of_a_working_majority_reports_a_fork_with_its_quorum_rounds():
    one, two = with_old_copy()
    two.own_node.has_leader = True
    assert two.check(one.hello(TWO)).kind == RejectionKind.FORKED
    assert dial(one, two) is not None
    peer, comparison = one.own_node.compared[-1]
    assert (comparison.is_forked, peer.has_quorum, peer.confirmed_round) == (True, True, 6)
    assert not two.own_node.quarantined


def test_a_fork_stops_messages_in_both_directions_although_only_one_log_shows_it():
    one, two = member_one(), member_two()
    one.own_node.log, two.own_node.log = log_of("1a 1x 1y"), log_of("1a 1b")
    assert two.check(one.hello(TWO)) is None
    assert kind_of(dial(one, two)) == kind_of(dial(two, one)) == RejectionKind.OTHER_DATA
    assert kind_of(two.check(one.hello(TWO))) == RejectionKind.OTHER_DATA


def test_a_quarantined_node_sends_its_causes_and_its_last_entry():
    two = member_two()
    two.own_node.quarantined = "a flipped bit"
    hello = decode_hello(encode_hello(two.hello(ONE)))
    reply = decode_reply(encode_reply(two.handshake.reply(None)))
    for message in (hello, reply):
        assert (message.quarantine_cause, message.causes) == ("outdated", ("outdated",))
        assert message.last_entry == EntryId(3, 50)


@pytest.mark.parametrize(
    ("incarnation", "linked_to", "expected"),
    [(8, 7, RejectionKind.SECOND_PROCESS), (8, 8, None), (8, 0, None)],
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
    assert (one.own_node.conditions[TWO].quarantine, one.own_node.repairs) == ("a flipped bit", [])
    assert "is quarantined: a flipped bit" in dial(one, two).text
    assert one.own_node.repairs == [TWO]


@pytest.mark.parametrize("cause", [cause for cause in Cause if not ALLOWED[cause].vote])
def test_only_useless_data_is_repaired_whatever_a_peer_asks_for(cause):
    one, two = member_one(), member_two()
    two.own_node.quarantined, two.own_node.cause = "why", cause
    dial(one, two)
    assert bool(one.own_node.repairs) == (cause in (Cause.LOG_DAMAGED, Cause.OUTDATED))


@pytest.mark.parametrize("registered", [{}, {TWO: "uid-of-another-directory"}])
@pytest.mark.parametrize("has_quorum", [False, True])
def test_a_directory_that_the_cluster_does_not_know_is_not_repaired(registered, has_quorum):
    one, two = member_one(uids=registered), member_two(has_empty_log=True)
    one.own_node.has_leader = has_quorum
    two.own_node.quarantined, two.own_node.cause = "why", Cause.LOG_DAMAGED
    dial(one, two)
    assert (one.own_node.repairs, one.own_node.lost) == ([], [])
    assert one.own_node.conditions[TWO].is_unknown is has_quorum


@pytest.mark.parametrize(
    "reason",
    [
        "another cluster",
        "outdated caller",
        Cause.DIRECTORY_LOST,
        Cause.LOST_WRITES,
        Cause.FORK_SUSPECTED,
    ],
)
def test_a_new_member_id_is_declined(reason):
    one, two = member_one(members=(ONE, THREE, TWO_1E), index=0x1F), member_two()
    two.own_node.quarantined = "why"
    if reason == "another cluster":
        one.own_node.uid_of_cluster, two.own_node.uid_of_cluster = "a", "b"
    elif reason == "outdated caller":
        one.own_node.process, one.own_node.start = 5, Position(3, 49)
        two.own_node.progress[ONE] = (MemberProgress("uid-1", 4, Position(3, 50)),)
    else:
        two.own_node.cause = reason
    assert kind_of(two.check(one.hello(TWO_1E))) == RejectionKind.QUARANTINED


def test_an_empty_node_has_lost_its_disk_while_its_predecessor_is_still_a_member():
    one = member_one(members=(ONE, TWO, THREE, TWO_1E), index=0x1F)
    dial(one, fresh(TWO))
    assert one.own_node.conditions[TWO].has_lost_disk


@pytest.mark.parametrize("was_replaced", [False, True])
def test_a_member_with_the_data_of_another_cluster_is_noted_unless_it_starts_over(was_replaced):
    one, two = member_one(), Party(TWO, cluster_id="cluster-b")
    one.own_node.replaced = {"cluster-b"} if was_replaced else set()
    dial(two, one)
    assert not one.own_node.conditions, "a caller may be any node with a wrong setting"
    dial(one, two)
    noted = [condition.is_other_cluster for condition in one.own_node.conditions.values()]
    assert noted == ([] if was_replaced else [True])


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
