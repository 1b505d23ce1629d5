"""The time and author of each revision."""

import pytest
from msgspec.structs import replace

from kvorum.errors import StateDamaged
from kvorum.mvcc.commands import (
    ChangeUsers,
    Compact,
    Delete,
    DeleteUser,
    EtcdTxn,
    LeaseGrant,
    LeaseRevoke,
    Put,
    PutOp,
    SetAlarm,
    decode_batch,
    encode_batch,
    stamped,
)
from kvorum.mvcc.history.attribution_table import ATTRIBUTIONS
from kvorum.mvcc.types import ADMIN, ANONYMOUS, EVERYTHING, EXPIRY, Author, AuthorKind
from tests.support.mvcc.dated_log import (
    ADMIN_SOCKET,
    ANN,
    ROOT,
    STAMP,
    DatedLog,
    blocks_of,
    changes_of,
    loaded,
)

BY_ANN, BY_ROOT = Author(AuthorKind.USER, "ann"), Author(AuthorKind.USER, "root")


def authors(log: DatedLog) -> list[Author | None]:
    """Return the author of each change, oldest first."""
    events = changes_of(log.machine, EVERYTHING)[::-1]
    return [past.attribution and past.attribution.author for past in events]


@pytest.mark.parametrize("checked_index", [None, 7])
@pytest.mark.parametrize("age_s_min", [0, 30])
def test_a_batch_carries_its_unix_time(checked_index: int | None, age_s_min: int) -> None:
    stamp = replace(STAMP, history_age_s_min=age_s_min, history_recent_bytes_max=age_s_min)
    batch = stamped(encode_batch([], checked_index=checked_index), stamp)
    assert (batch[0], decode_batch(batch)) == (6 if checked_index is None else 7, (stamp, []))
    assert stamped(batch, replace(stamp, unix_ms=0))[0] < 6, "earlier releases can read it"


def test_each_command_of_a_batch_has_its_own_author() -> None:
    log = DatedLog()
    log.enable_authentication()
    log.apply(Put(ANN, b"expires", b"1", ttl_ms=1000), LeaseGrant(ANN, "lease", 60_000))
    log.apply(
        Put(ANN + "twice", b"a", b"1", lease="lease"),
        Delete(ROOT, b"missing"),
        Put(ADMIN_SOCKET, b"b", b"1"),
        Put(ANN + "twice", b"a", b"2"),
        EtcdTxn(ANN, (), (PutOp(b"c", b"1"),)),
        LeaseRevoke(ROOT, "lease"),
        Put("", b"d", b"1"),
        SetAlarm(ROOT, 1, is_on=True),
    )
    assert authors(log) == [BY_ANN, BY_ANN, ADMIN, BY_ANN, BY_ROOT, ANONYMOUS, EXPIRY]
    times_ms = [past.attribution.unix_ms for past in changes_of(log.machine, EVERYTHING)]
    assert times_ms == [log.stamp.unix_ms] * 6 + [log.stamp.unix_ms - 1000]


def test_without_authentication_even_the_admin_socket_is_anonymous() -> None:
    log = DatedLog()
    log.apply(Put(ADMIN_SOCKET + "first", b"a", b"1", ttl_ms=1000))
    log.apply(Put("", b"b", b"1"), Put(ADMIN_SOCKET + "first", b"a", b"1"))
    assert authors(log) == [ANONYMOUS, ANONYMOUS, EXPIRY]


def test_a_name_outlives_its_user_even_within_a_batch() -> None:
    log = DatedLog()
    log.enable_authentication()
    log.apply(ChangeUsers(ROOT, DeleteUser("ann")), Put(ANN, b"a", b"1"))
    log.machine = loaded(blocks_of(log.machine))
    assert authors(log) == [BY_ANN]


def test_an_unstamped_revision_has_neither_time_nor_author() -> None:
    log = DatedLog(level=9)
    log.stamp = replace(STAMP, unix_ms=0)
    log.apply(Put("", b"a", b"1"))
    log.machine.apply_level(2, 10)
    for unix_ms in (5000, 0, 2000):  # A new leader may not have applied the level yet.
        log.stamp = replace(log.stamp, unix_ms=unix_ms)
        log.apply(Put("", b"a", b"1"))
    events = changes_of(loaded(blocks_of(log.machine)), EVERYTHING)
    times_ms = [past.attribution and past.attribution.unix_ms for past in events[::-1]]
    assert times_ms == [None, 6000, None, 3000], "a time that goes back is not corrected"


def test_compaction_keeps_the_time_of_the_oldest_revision_and_frees_the_rest() -> None:
    log = DatedLog()
    times_ms = {}
    for revision in range(1, 101):
        log.apply(Put("", b"a", b"1"))
        times_ms[revision] = log.stamp.unix_ms
    for revision in (3, 4, 70, 100):
        log.apply(Compact("", revision))
        assert log.machine.history_of(EVERYTHING).oldest_unix_ms == times_ms[revision]
        assert loaded(blocks_of(log.machine)).state_hash == log.machine.state_hash
    for _ in range(64):
        log.apply()
    assert len(log.machine.table(ATTRIBUTIONS)._authors) == 1
    assert log.machine.history_of(EVERYTHING).oldest_unix_ms == times_ms[100]


def test_times_and_authors_are_hashed_but_change_no_outcome() -> None:
    logs = [DatedLog() for _ in range(3)]
    logs[1].stamp = replace(STAMP, unix_ms=1)
    outcomes = []
    for log in logs:
        log.enable_authentication()
        outcomes.append(log.apply(Put(ANN + "id", b"a", b"1")))
    assert outcomes[0] == outcomes[1] == outcomes[2]
    assert logs[0].hashes[-1] == logs[2].hashes[-1] != logs[1].hashes[-1]
    logs[2].machine.table(ATTRIBUTIONS)._authors[-1] = BY_ROOT
    with pytest.raises(StateDamaged, match="times and authors"):
        list(logs[2].machine.freeze().verify_past())
