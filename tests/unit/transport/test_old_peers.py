"""A peer of a release before 0.17.0 is rejected, and its statements change nothing."""

import pytest
from msgspec.structs import replace

from kvorum.mvcc.types import MemberProgress, Position
from kvorum.raft.types import ORIGIN, EntryId
from kvorum.transport.hello import RejectionKind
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

UPGRADE_PATH = "Node-2 (localhost:8002) must run release 0.17.0 or later to work with Node-1"
OLD = {"level_max": 9, "last_entry": None}
AHEAD = (MemberProgress("uid-1", 7, Position(3, 50)),)


def changes_of(party: Party) -> list[object]:
    node = party.own_node
    changes = (node.compared, node.lost, node.repairs, node.assigned, node.removed)
    return [*filter(None, (*changes, node.asked_to_join, node.is_excluded))]


@pytest.mark.parametrize("release", ["0.7.0", "0.11.0", "0.16.2", "0.17.0-dev"])
def test_an_old_release_is_recognized_by_its_reply_until_it_is_upgraded(release):
    one, old = member_one(), Party(TWO, release=release)
    hello = old.hello(ONE, incarnation=7)
    reply = replace(old.handshake.reply(None), incarnation=7)
    rejections = (
        one.handshake.check_reply(TWO, reply),
        one.check(hello),
        one.handshake.recheck(hello),
    )
    for rejection in rejections:
        assert UPGRADE_PATH in rejected(rejection, RejectionKind.PROTOCOL_VERSION).text
    assert one.check(replace(hello, incarnation=8)) is None


@pytest.mark.parametrize("release", ["0.17.0", "0.17.1", "0.18.0-dev", "0.100.0", "1.0.0"])
def test_a_supported_release_is_accepted(release):
    reply = Party(TWO, release=release).handshake.reply(None)
    assert Party(ONE).handshake.check_reply(TWO, reply) is None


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
    assert not one.own_node.conditions[TWO].is_empty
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
    ("last_entry", "is_empty"), [(None, False), (EntryId(1, 5), False), (ORIGIN, True)]
)
def test_an_empty_node_learns_whether_an_old_peer_may_have_data(last_entry, is_empty):
    one, old = fresh(ONE), Party(TWO, release="0.14.0")
    reply = replace(old.handshake.reply(None), last_entry=last_entry)
    one.handshake.check_reply(THREE, reply)
    assert not one.own_node.conditions, "another node has responded at that address"
    one.handshake.check_reply(TWO, reply)
    assert one.own_node.conditions[TWO].is_empty == is_empty
