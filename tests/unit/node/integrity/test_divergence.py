"""The comparison of two nodes' histories in a handshake."""

from itertools import product

import pytest

from kvorum.mvcc.types import MemberProgress, Position
from kvorum.node.integrity.divergence import OwnHistory, PeerHistory, committed_entry, compare
from tests.support.node.histories import log_of

START = Position(2, 3)
AHEAD = Position(2, 9)


def compared(log=None, *, records=(), is_sole_voter=False, **peer):
    own = OwnHistory(
        member="a",
        process=MemberProgress("uid-a", 1, START),
        started_at=START,
        cluster_uid="ours",
        is_sole_voter=is_sole_voter,
        log=log or log_of("1a 2b 2c"),
        records=peer.pop("own_records", ()),
        peer_uid=peer.pop("registered", "uid-b"),
    )
    return compare(own, PeerHistory(uid="uid-b", incarnation=2, records=records, **peer))


def with_reply_of(ours, theirs):
    """Compare the logs as a caller does, to whose newest committed entry the peer has responded."""
    entry = committed_entry(theirs, ours.commit)
    comparison = compared(ours, committed_entry=entry, last_entry=theirs.last)
    return "forked" if comparison.is_forked else "shared" if comparison.is_shared else "unknown"


@pytest.mark.parametrize(
    ("ours", "theirs", "expected"),
    [
        (log_of("1a 1b"), log_of("1a 1b"), "shared"),
        (log_of("1a 1b"), log_of("1a 1b 2c"), "shared"),
        (log_of("1a 1b 2c"), log_of("1a"), "shared"),
        pytest.param(log_of("1a 1b"), log_of("1a 1x 1y"), "forked", id="in the same term"),
        (log_of("1a 1b 1c"), log_of("1a 2x"), "forked"),
        (log_of("1a 3b"), log_of("1a 2x 4y"), "forked"),
        pytest.param(log_of("1a 1b", commit=1), log_of("1a 2x"), "shared", id="not committed"),
        pytest.param(log_of("1a 1b"), log_of("1a 2x", commit=1), "unknown", id="may yet fork"),
        pytest.param(log_of("1a 1b"), log_of("1a 1x 1y", compacted=3), "unknown", id="compacted"),
        (log_of("1a 1b"), log_of("1a 1x 1y", compacted=2), "unknown"),
        (log_of("1a 1b"), log_of("1a 2x 2y", compacted=2), "forked"),
        pytest.param(log_of("1a 2b"), log_of("1a 1x 1y", compacted=3), "forked", id="lower term"),
        (log_of("1a 2b 2c", compacted=3), log_of("1a 3x"), "forked"),
        (log_of("1a 2b 2c", compacted=3), log_of("1a 2b"), "unknown"),
        (log_of("1a"), log_of(), "unknown"),
    ],
)
def test_committed_entries_show_whether_two_logs_have_forked(ours, theirs, expected):
    assert with_reply_of(ours, theirs) == expected


def test_a_later_term_in_the_place_of_a_committed_entry_is_a_fork():
    assert compared(committed=Position(1, 50)).has_conflict
    assert not compared(committed=Position(2, 50)).has_conflict


@pytest.mark.parametrize(("uid", "is_forked"), [("ours", False), ("", False), ("theirs", True)])
def test_a_cluster_that_was_formed_again_is_another_history(uid, is_forked):
    assert compared(cluster_uid=uid).is_forked == is_forked


def test_a_cluster_without_a_uid_is_recognized_by_its_other_directories():
    log, theirs = log_of("1a 2b 2c", compacted=2), committed_entry(log_of("1x"))
    assert compared(log, registered="the lost one", committed_entry=theirs).is_forked
    assert not compared(log, committed_entry=theirs).is_forked
    assert not compared(log, registered="the lost one").is_forked, "an empty node has no history"


@pytest.mark.parametrize(("incarnation", "is_rewound"), [(1, True), (7, False)])
def test_a_record_that_the_data_lacks_shows_an_old_copy(incarnation, is_rewound):
    comparison = compared(records=(MemberProgress("uid-a", incarnation, AHEAD),))
    assert comparison.lost_progress
    assert (comparison.is_rewound, comparison.is_forked) == (is_rewound, False)


def test_records_that_expose_both_sides_are_a_fork():
    theirs, ours = MemberProgress("uid-a", 7, AHEAD), MemberProgress("uid-b", 8, AHEAD)
    assert compared(records=(theirs,), own_records=(ours,), started_at=START).is_forked
    assert not compared(own_records=(ours,), started_at=START).is_forked


def test_an_old_copy_that_has_committed_entries_as_a_sole_voter_has_forked():
    records = (MemberProgress("uid-a", 7, AHEAD),)
    assert compared(log_of("1a 2b 2c 3d"), records=records, is_sole_voter=True).is_forked
    assert not compared(records=records, is_sole_voter=True).is_forked


def test_only_the_documented_combinations_occur():
    inputs = {
        "records": [(), *((MemberProgress("uid-a", each, AHEAD),) for each in (1, 7))],
        "own_records": [(), (MemberProgress("uid-b", 8, AHEAD),)],
        "committed_entry": [None, *map(committed_entry, (log_of("1a 2b 2c"), log_of("1x")))],
        "reports_fork": [False, True],
    }
    found = set()
    for values in product(*inputs.values()):
        comparison = compared(**dict(zip(inputs, values, strict=True)))
        found.add(tuple(name for name in comparison.__struct_fields__ if getattr(comparison, name)))
    old_copies = [("lost_progress",), ("lost_progress", "is_rewound")]
    forks = {
        (*own, *peer, "is_forked", *proof)
        for own in ((), *old_copies)
        for peer in ((), ("is_peer_outdated",))
        for proof in ((), ("has_conflict",))
    }
    assert found == {(), ("is_shared",), ("is_peer_outdated",), *old_copies, *forks}
