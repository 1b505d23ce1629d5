"""A peer of a release before 0.8.0 is rejected, and its statements change nothing."""

import pytest
from msgspec.structs import replace

from kvorum.mvcc.member_progress import MemberProgress, Position
from kvorum.node.restrictions import Cause
from kvorum.raft.types import ORIGIN, EntryId
from kvorum.transport.hello import RejectionKind, decode_hello, encode_hello
from tests.support.transport.parties import (
    ONE,
    THREE,
    TWO,
    TWO_1E,
    Party,
    fresh,
    member_one,
    rejected,
)

UPGRADE_PATH = "Node-2 (localhost:8002) must run release 0.8.0 or later to work with Node-1"
OLD = {"causes": (), "last_entry": None}
AHEAD = (MemberProgress("uid-1", 7, Position(3, 50)),)


def changes_of(party: Party) -> list[object]:
    node = party.own_node
    changes = (node.compared, node.lost, node.repairs, node.assigned, node.removed)
    return [*filter(None, (*changes, node.asked_to_join, node.is_excluded))]


@pytest.mark.parametrize(
    ("causes", "quarantine_cause", "last_entry", "is_too_old"),
    [
        pytest.param((), "", None, True, id="0.7"),
        pytest.param((), Cause.OUTDATED, EntryId(1, 5), True, id="0.7 on an old copy"),
        pytest.param((), Cause.LOG_DAMAGED, None, True, id="0.7 with a damaged log"),
        pytest.param((), "", EntryId(1, 5), False, id="0.8"),
        pytest.param((), "", ORIGIN, False, id="0.8 with an empty log"),
        pytest.param((Cause.OUTDATED,), Cause.OUTDATED, ORIGIN, False, id="0.8 on an old copy"),
        pytest.param((Cause.LOG_DAMAGED,), Cause.LOG_DAMAGED, None, False, id="0.8, damaged log"),
    ],
)
def test_a_release_is_recognized_on_the_wire(causes, quarantine_cause, last_entry, is_too_old):
    fields = {"causes": causes, "quarantine_cause": quarantine_cause, "last_entry": last_entry}
    assert decode_hello(encode_hello(Party(TWO).hello(ONE, **fields))).is_too_old == is_too_old


@pytest.mark.parametrize(
    "statement",
    [
        {"receiver_progress": AHEAD},
        {"receiver_member": f"{ONE}#1e", "receiver_vacant": True},
        {"asks_to_join": True, "has_empty_log": True},
    ],
)
def test_an_old_caller_changes_nothing(statement):
    one, hello = fresh(ONE), Party(TWO).hello(ONE, **OLD, **statement)
    unverified = one.handshake.check_unverified_caller(hello, streaming_as=None)
    assert not one.own_node.conditions
    for rejection in (unverified, one.check(hello)):
        assert UPGRADE_PATH in rejected(rejection, RejectionKind.PROTOCOL_VERSION).text
    assert one.own_node.conditions[TWO].is_too_old
    assert not changes_of(one)


def test_an_old_caller_learns_nothing_that_it_would_act_on():
    one = fresh(ONE)
    one.own_node.progress[TWO] = AHEAD
    reply = one.answer(Party(TWO).hello(ONE, **OLD))
    assert (reply.has_empty_log, reply.caller_progress, reply.assigned) == (False, (), "")


@pytest.mark.parametrize(
    "statement",
    [
        {"accepted": True},
        {"caller_progress": AHEAD},
        {"has_empty_log": True, "uid": "uid-new"},
        {"refusal": RejectionKind.REMOVED},
        {
            "refusal": RejectionKind.QUARANTINED,
            "quarantine_cause": "outdated",
            "wants_repair": True,
        },
        {"member": TWO_1E},
    ],
)
def test_an_old_receiver_changes_nothing(statement):
    one, reply = member_one(), replace(Party(TWO).handshake.reply(None), **OLD, **statement)
    rejection = rejected(one.handshake.check_reply(TWO, reply), RejectionKind.PROTOCOL_VERSION)
    assert UPGRADE_PATH in rejection.text
    assert one.own_node.refused == [rejection.text], "for the readiness probe"
    assert not changes_of(one)


@pytest.mark.parametrize(
    ("statement", "is_empty"),
    [
        ({}, False),
        ({"has_empty_log": True}, True),
        ({"has_empty_log": True, "refusal": RejectionKind.QUARANTINED}, False),
    ],
)
def test_an_empty_node_learns_whether_an_old_peer_may_have_data(statement, is_empty):
    one, reply = fresh(ONE), replace(Party(TWO).handshake.reply(None), **OLD, **statement)
    one.handshake.check_reply(THREE, reply)
    assert not one.own_node.conditions, "another node has responded at that address"
    one.handshake.check_reply(TWO, reply)
    assert one.own_node.conditions[TWO].is_empty == is_empty
