"""Which rollback a node advises for a rejection."""

from uuid import uuid4

import pytest

from kvorum.mvcc.commands import Put
from kvorum.mvcc.types import KeyRange, Record, single_key
from kvorum.node.kv import remedies
from kvorum.node.kv.remedies import Difference, Rejected, choose_remedy, find_differences
from kvorum.schemas.verdicts import KeptChange, Remedy
from tests.unit.node.kv.applying import apply
from tests.unit.node.service_bench import ServiceBench

RECORD = Record(b"1", 1, 1, 1)
LEASED = Record(b"1", 1, 1, 1, lease="7")


def deleted(key: bytes, *revisions: int, record: Record = RECORD) -> Difference:
    return Difference(key, record, None, list(revisions))


def read_all(_: KeyRange) -> bool:
    return True


ACCIDENT = [deleted(b"app/db/host", 5), deleted(b"app/db/hosts", 5)]
HOST = Rejected(["app/db/host"], revisions=[4, 5, 6])
NO_FIX = Rejected([], revisions=[4, 5, 6])
ONLY_HOST = Remedy(keys=["app/db/host"], key_count=1, kept=[KeptChange("app/db/hosts", "deleted")])


@pytest.mark.parametrize("rejected", [NO_FIX, HOST])
def test_one_write_is_undone_in_the_narrowest_folder(rejected: Rejected) -> None:
    assert choose_remedy("app/", ACCIDENT, rejected, read_all) == Remedy(
        prefix="app/db/", key_count=2
    )


def test_a_remedy_stays_within_a_prefix_that_is_no_folder() -> None:
    differences = [deleted(b"app/web-a", 5), deleted(b"app/web-b", 5)]
    assert choose_remedy("app/web", differences, NO_FIX, read_all).prefix == "app/web"


def test_several_writes_are_undone_only_if_the_later_ones_changed_only_rejected_keys() -> None:
    again = [deleted(b"app/db/host", 4, 5), deleted(b"app/db/hosts", 4)]
    assert choose_remedy("app/", again, HOST, read_all).prefix == "app/db/"
    assert choose_remedy("app/", again, NO_FIX, read_all) == Remedy()
    later = [deleted(b"app/db/host", 5), deleted(b"app/db/hosts", 5, 6)]
    assert choose_remedy("app/", later, HOST, read_all) == ONLY_HOST


def test_a_write_that_no_worker_saw_is_undone_only_if_a_rejected_value_is_its_own() -> None:
    unseen = Rejected(["app/db/host"], revisions=[5])
    overwritten = [deleted(b"app/db/host", 4, 5), deleted(b"app/db/hosts", 4)]
    assert choose_remedy("app/", overwritten, unseen, read_all) == Remedy()

    unseen = Rejected(["app/db/host", "app/db/port"], revisions=[5])
    own = [deleted(b"app/db/host", 4), deleted(b"app/db/hosts", 4), deleted(b"app/db/port", 5)]
    assert choose_remedy("app/", own, unseen, read_all).prefix == "app/db/"


def test_a_write_is_not_the_cause_if_the_settings_were_rejected_before_it() -> None:
    differences = [deleted(b"app/db/host", 5, 6), deleted(b"app/db/hosts", 5)]
    assert choose_remedy("app/", differences, HOST, read_all) == ONLY_HOST


@pytest.mark.parametrize(("host", "hosts"), [((4, 5), (5,)), ((4, 5), (4, 5)), ((5,), (4,))])
def test_a_valid_change_in_another_write_is_kept(
    host: tuple[int, ...], hosts: tuple[int, ...]
) -> None:
    differences = [deleted(b"app/db/host", *host), deleted(b"app/db/hosts", *hosts)]
    assert choose_remedy("app/", differences, HOST, read_all) == ONLY_HOST


def test_a_caller_gets_only_a_remedy_whose_keys_it_may_read() -> None:
    host, hosts = single_key(b"app/db/host"), single_key(b"app/db/hosts")
    assert choose_remedy("app/", ACCIDENT, HOST, lambda keys: keys in (host, hosts)) == ONLY_HOST
    assert choose_remedy("app/", ACCIDENT, HOST, lambda keys: keys == host) == Remedy()


def test_a_key_with_a_lease_is_named_because_a_rollback_leaves_it_alone() -> None:
    differences = [*ACCIDENT, deleted(b"app/owner", 5, record=LEASED)]
    kept = [KeptChange("app/owner", "deleted")]
    assert choose_remedy("app/", differences, HOST, read_all) == Remedy("app/db/", [], 2, kept)
    assert choose_remedy("app/", differences, NO_FIX, read_all) == Remedy()


def test_a_prefix_with_a_changed_key_that_is_not_utf8_is_not_advised() -> None:
    assert choose_remedy("app/", [*ACCIDENT, deleted(b"app/\xff", 5)], NO_FIX, read_all) == Remedy()


def test_no_remedy_keeps_more_changes_than_it_can_name() -> None:
    others = [deleted(b"app/%d" % number, 6) for number in range(remedies.KEPT_MAX)]
    assert choose_remedy("app/", [*ACCIDENT, *others], HOST, read_all) == Remedy()


async def test_only_writes_that_changed_a_value_count(monkeypatch: pytest.MonkeyPatch) -> None:
    bench = ServiceBench()

    def put(key: bytes, value: bytes) -> int:
        apply(bench, Put(uuid4().hex, key, value))
        return bench.machine.store.revision

    for number in range(300):
        put(b"app/%03d" % number, b"1")
    valid = put(b"app/a", b"1")
    changed = put(b"app/a", b"2")
    put(b"app/a", b"2")
    put(b"app/000", b"2")
    put(b"app/000", b"1")
    now = put(b"other", b"1")
    [difference] = await find_differences(bench.machine, "app/", valid, now)
    assert (difference.key, difference.revisions) == (b"app/a", [changed])

    assert await find_differences(bench.machine, "app/", valid, now + 1) is None
    for limit in ("WRITES_MAX", "KEYS_MAX"):
        with monkeypatch.context() as patch:
            patch.setattr(remedies, limit, 1)
            assert await find_differences(bench.machine, "app/", valid, now) is None
