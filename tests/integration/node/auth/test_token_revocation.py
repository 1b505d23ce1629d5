"""Frequent creation and revocation of tokens costs other clients almost nothing.

Time is virtual, so sleeps only order events.
"""

import asyncio
from typing import NoReturn

import pytest

from kvorum.errors import PermissionDenied, Unauthenticated, WatchEnded
from kvorum.mvcc.commands import Access, AddUser, DeleteUser, RevokeRole, RevokeTokens
from kvorum.mvcc.types import KeyRange, prefix_range
from kvorum.node.auth.login import Caller
from kvorum.node.auth.permissions import UserPermissions
from kvorum.node.auth.security import MergedRoles
from kvorum.node.service import KvService
from tests.integration.node.users_bench import ANN, ROOT, Bench, bench_of
from tests.support.node.node_cluster import DEFAULT_TIMING
from tests.support.virtual_time import in_virtual_time

COUNT = 20
JOBS = prefix_range(b"jobs/")
PAUSE_S = 0.25
"""The pause between two revocations under the default timeouts."""


async def by_token(bench: Bench, name: str) -> tuple[str, KvService]:
    """Create a token for ann, and return its ID and a service that uses it."""
    token = await (await bench.service(ANN)).users.create_token("ann", name)
    return token.id, await bench.service(Caller(token.text.encode()))


@in_virtual_time
async def test_permissions_are_merged_only_when_roles_have_changed(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def merged(*_: object) -> NoReturn:
        raise AssertionError("no role has changed")

    async with bench_of(1) as bench:
        stays, (ends, gone) = await bench.service(ANN), await by_token(bench, "ends")
        assert (await stays.put("p", b"jobs/1", b"1")).success
        with monkeypatch.context() as patched:
            patched.setattr(MergedRoles, "grants", merged)
            await bench.change(RevokeTokens((ends,)))
            assert (await stays.put("q", b"jobs/1", b"1")).success
            with pytest.raises(Unauthenticated):
                await gone.put("q", b"jobs/1", b"1")
        await bench.change(RevokeRole("ann", "jobs"))
        with pytest.raises(PermissionDenied):
            await stays.put("r", b"jobs/1", b"1")


@in_virtual_time
async def test_revoking_a_token_ends_its_watches_with_one_check_per_caller(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    asked, check = list[UserPermissions](), UserPermissions.check_keys

    def checked(permissions: UserPermissions, access: Access, keys: KeyRange) -> None:
        asked.append(permissions)
        check(permissions, access, keys)

    async with bench_of(1) as bench:
        (_, stays), (ends, gone) = await by_token(bench, "stays"), await by_token(bench, "ends")
        lasting = [stays.watch(JOBS) for _ in range(COUNT)]
        ended = [gone.watch(JOBS) for _ in range(COUNT)]
        with monkeypatch.context() as patched:
            patched.setattr(UserPermissions, "check_keys", checked)
            await bench.change(RevokeTokens((ends,)))
        assert len(asked) == 2
        for watch in ended:
            with pytest.raises(WatchEnded):
                await watch.next(0)
        assert [await watch.next(0) for watch in lasting] == [()] * COUNT
        await bench.change(RevokeRole("ann", "jobs"))
        for watch in lasting:
            with pytest.raises(WatchEnded):
                await watch.next(0)


@in_virtual_time
async def test_frequent_token_revocations_do_not_delay_writes() -> None:
    """This holds even on a distant follower, whichever nodes revoke the tokens."""
    async with bench_of(3, **DEFAULT_TIMING) as bench:
        cluster, seconds = bench.cluster, asyncio.get_running_loop().time
        far = await bench.service(ROOT, bench.follower)
        anns = [await bench.service(ANN, node) for node in cluster.ids]
        is_over = False

        async def end_tokens(number: int) -> None:
            ann = anns[number % len(anns)]
            while not is_over:
                token = await ann.users.create_token("ann", f"t{number}")
                await ann.users.change(RevokeTokens((token.id,)))

        cluster.network.configure(delay_s=(0.02, 0.022))
        async with asyncio.TaskGroup() as tasks:
            for number in range(12):
                tasks.create_task(end_tokens(number))
            for _ in range(COUNT):
                start_s = seconds()
                assert (await far.put(far.new_request_id(), b"jobs/1", b"1")).success
                assert seconds() - start_s < 1
            is_over = True


@in_virtual_time
async def test_only_consecutive_revocations_are_paced() -> None:
    async with bench_of(1, **DEFAULT_TIMING) as bench:
        seconds = asyncio.get_running_loop().time
        await bench.change(*[AddUser(f"u{number}") for number in range(COUNT)])
        await asyncio.sleep(PAUSE_S)
        start_s = seconds()
        await bench.change(DeleteUser("u0"), AddUser("u0"))
        assert seconds() - start_s < PAUSE_S / 2
        await bench.change(DeleteUser("u1"))
        assert PAUSE_S <= seconds() - start_s < 2 * PAUSE_S
        changes = [bench.change(DeleteUser(f"u{number}")) for number in range(2, COUNT)]
        await asyncio.gather(*changes)
        assert seconds() - start_s < 3 * PAUSE_S
