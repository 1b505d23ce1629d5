"""The permissions needed to attach keys to a lease, renew it and revoke it."""

from typing import NoReturn

import pytest

from kvorum.errors import PermissionDenied
from kvorum.mvcc.commands import Access, GrantPermission, Permission
from kvorum.mvcc.types import Lease, single_key
from tests.integration.node.users_bench import ANN, ROOT, bench_of
from tests.support.virtual_time import in_virtual_time


@in_virtual_time
async def test_renewing_a_lease_requires_write_permission_on_its_keys() -> None:
    async with bench_of(1) as bench:
        ann, root = await bench.service(ANN), await bench.service(ROOT)
        assert (await root.grant_lease("g", "l", 60_000)).success
        assert (await ann.put("a", b"jobs/1", b"1", lease="l")).success
        assert (await ann.keep_alive("k", "l")).success
        assert (await root.put("b", b"other", b"1", lease="l")).success
        for call in (
            lambda: ann.keep_alive("k", "l"),
            lambda: ann.revoke_lease("r", "l"),
            lambda: ann.put("c", b"jobs/2", b"1", lease="l"),
            lambda: ann.lease("l", keys_max=9),
        ):
            with pytest.raises(PermissionDenied, match="all keys of this lease") as rejection:
                call()
            assert "other" not in str(rejection.value), "she may not know of that key"
        assert ann.lease("l").key_count == 2
        assert (await ann.put("d", b"jobs/1", b"2", lease="l")).success, "it is there already"


@pytest.mark.parametrize("count", [3, 1000])
@in_virtual_time
async def test_a_range_permission_avoids_checking_each_key_of_a_lease(
    monkeypatch: pytest.MonkeyPatch, count: int
) -> None:
    def looked(*_: object) -> NoReturn:
        raise AssertionError("all keys were looked at")

    async with bench_of(1) as bench:
        ann, root = await bench.service(ANN), await bench.service(ROOT)
        assert (await root.grant_lease("g", "l", 60_000)).success
        for number in range(count):
            assert (await root.put(f"p{number}", b"jobs/%d" % number, b"1", lease="l")).success
        with monkeypatch.context() as patched:
            patched.setattr(Lease, "keys", looked)
            patched.setattr(Lease, "__iter__", looked, raising=False)
            assert (await ann.keep_alive("k", "l")).success
            assert (await ann.put("a", b"jobs/new", b"1", lease="l")).success
        for key in (b"a", b"z"):
            assert (await root.put(f"put {key!r}", key, b"1", lease="l")).success
            with pytest.raises(PermissionDenied, match="all keys of this lease"):
                await ann.keep_alive("refused", "l")
            await bench.change(GrantPermission("jobs", Permission(Access.WRITE, single_key(key))))
            assert (await ann.keep_alive(f"allowed {key!r}", "l")).success
