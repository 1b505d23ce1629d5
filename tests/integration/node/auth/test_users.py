"""In a cluster, a revoked permission applies to all later operations on every node.

Time is virtual, so sleeps only order events.
"""

import asyncio
import time
from base64 import b64encode
from collections.abc import Iterable

import pytest

from kvorum.errors import (
    Conflict,
    PasswordsWait,
    PermissionDenied,
    Rejected,
    TooLarge,
    Unauthenticated,
    UserChangeRefused,
    WatchEnded,
)
from kvorum.mvcc.commands import (
    Access,
    AddUser,
    Compare,
    DeleteOp,
    DeleteUser,
    Field,
    GrantPermission,
    GrantRole,
    Mode,
    Permission,
    PutOp,
    Relation,
    RevokeAllTokens,
    RevokePermission,
    RevokeRole,
    RevokeTokens,
    SetMode,
)
from kvorum.mvcc.format_level import USERS_LEVEL
from kvorum.mvcc.types import EVERYTHING, KeyRange, Status, prefix_range, single_key
from kvorum.net.tls.peer_certificate import PeerCertificate
from kvorum.node.auth.admin import NewUser, UsersStatus
from kvorum.node.auth.login import Caller
from kvorum.node.auth.security import MergedRanges
from tests.integration.node.users_bench import ANN, HOUR_MS, JOBS, ROOT, Bench, bench_of
from tests.support.node.node_cluster import DEFAULT_TIMING, OPTIONS, cluster_of
from tests.support.virtual_time import in_virtual_time

MINUTE_MS = 60_000

# --- one node ------------------------------------------------------------------------------


@in_virtual_time
async def test_a_user_may_do_what_the_roles_allow() -> None:
    async with bench_of(1) as bench:
        ann = await bench.service(ANN)
        new_id = ann.new_request_id
        assert (await ann.put(new_id(), b"jobs/1", b"1")).success
        assert (await ann.get(new_id(), b"jobs/1")).record is not None
        assert (await ann.range(new_id(), prefix_range(b"jobs/"), limit=9)).page.items
        refused = (
            lambda: ann.put(new_id(), b"other", b"1"),
            lambda: ann.get(new_id(), b"other"),
            lambda: ann.get_stale(new_id(), b"other"),
            lambda: ann.range(new_id(), EVERYTHING, limit=9),
            lambda: ann.count(new_id(), KeyRange(b"jobs/", None)),
            lambda: ann.write(new_id(), (), (PutOp(b"jobs/2", b"1"), DeleteOp(b"x"))),
            lambda: ann.write(
                new_id(), (Compare(b"x", Field.VERSION, Relation.EQUAL, 0),), (DeleteOp(b"jobs/1"),)
            ),
            lambda: ann.write(new_id(), (), (), (DeleteOp(b"jobs/", b"k"),)),
            lambda: ann.watch(EVERYTHING),
            lambda: ann.compact(new_id(), 1),
            lambda: ann.cluster_log(1, 1),
            lambda: ann.leases(limit=9),
            ann.local_store,
        )
        for call in refused:
            with pytest.raises(PermissionDenied, match=r"user 'ann' (may not|lacks)"):
                call()
        with pytest.raises(PermissionDenied, match="kvorum:backup"):
            await ann.open_backup()
        assert (await ann.get(new_id(), b"jobs/2")).record is None


@in_virtual_time
async def test_anonymous_clients_are_rejected_once_authentication_is_on() -> None:
    async with bench_of(1, Mode.OFF) as bench:
        held = await bench.service(Caller())
        assert held is await bench.service(Caller(b"whatever")), "credentials are ignored"
        assert (await held.put("p", b"k", b"1")).success
        await bench.change(SetMode(Mode.ON))
        with pytest.raises(Unauthenticated, match="send a token, or a user name"):
            await bench.service(Caller())
        for call in (
            lambda: held.put("q", b"k", b"1"),
            lambda: held.get("r", b"k"),
            lambda: held.watch(EVERYTHING),
        ):
            with pytest.raises(Unauthenticated):
                call()
        root = await bench.service(ROOT)
        assert (await root.get("s", b"k")).record is not None


@in_virtual_time
async def test_initial_users_need_a_root() -> None:
    async with cluster_of(1) as cluster:
        member = cluster[await cluster.leader()].member
        await cluster.until(lambda: member.machine.level >= USERS_LEVEL)
        users = member.auth.internal.users
        with pytest.raises(UserChangeRefused, match="root"):
            await users.set_up((NewUser("ann"),))
        assert await users.user_count() == 0
        await users.set_up((NewUser("root", roles=("root",)), NewUser("ann")))
        assert await users.status() == UsersStatus(Mode.ON, 3, 2)


@in_virtual_time
async def test_optional_mode_serves_and_records_unauthorized_clients() -> None:
    async with bench_of(1, Mode.OPTIONAL) as bench:
        anonymous, ann = await bench.service(Caller(address="10.0.0.9")), await bench.service(ANN)
        assert (await anonymous.put("p", b"k", b"1")).success
        assert (await ann.put("p", b"k", b"1")).success
        for service in (anonymous, ann):
            with pytest.raises((Unauthenticated, PermissionDenied)):
                await service.users.change(GrantRole("ann", "root"))
        seen = bench.cluster[bench.leader].member.auth.unauthenticated.recent()
        assert {(one.client.user, one.client.address) for one in seen} == {
            ("", "10.0.0.9"),
            ("ann", ANN.address),
        }
        await bench.change(SetMode(Mode.OFF))
        await anonymous.users.change(AddUser("anybody may"))


@in_virtual_time
async def test_a_throttled_password_is_not_treated_as_anonymous_in_optional_mode(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Request IDs are per user, so a retry as an anonymous client would be applied again."""
    caller = Caller(b"Basic " + b64encode(b"ann:secret"), address="10.0.0.9")
    async with bench_of(1, Mode.OPTIONAL) as bench:
        with monkeypatch.context() as full:
            full.setattr("kvorum.node.auth.login_limits.LOGINS_WAITING_MAX", 0)
            with pytest.raises(PasswordsWait):
                await bench.service(caller)
        assert await bench.put(caller, b"k") is Status.SUCCESS, "that it is wrong is tolerated"


@in_virtual_time
async def test_request_ids_belong_to_their_user() -> None:
    async with bench_of(1) as bench:
        ann, root = await bench.service(ANN), await bench.service(ROOT)
        first = await ann.put("same", b"jobs/1", b"1")
        assert first.request_id == "same"
        other = await root.put("same", b"jobs/1", b"2")
        assert (other.request_id, other.revision) == ("same", first.revision + 1)
        assert await ann.put("same", b"jobs/1", b"1") == first, "it is not done again"
        assert ann.find_command("same") == first
        read = await ann.get("read", b"jobs/1")
        assert (ann.find_command("read"), root.find_command("read")) == (read, None)


@pytest.mark.parametrize("starts", [(b"\0",), (b"\0", b"")])
@in_virtual_time
async def test_both_encodings_of_the_full_range_are_the_same_permission(
    starts: tuple[bytes, ...],
) -> None:
    r"""Older releases logged the start key ``\0`` of etcd clients without normalizing it."""
    async with bench_of(1) as bench:
        root, ann = await bench.service(ROOT), await bench.service(ANN)
        for start in starts:
            grant = GrantPermission("jobs", Permission(Access.BOTH, KeyRange(start, None)))
            assert (await root.change_users(root.new_request_id(), grant)).success
        assert (await ann.range("r", EVERYTHING, limit=9)).page.items == ()
        assert (await root.users.role("jobs")).permissions == (
            Permission(Access.BOTH, EVERYTHING),
            JOBS,
        )
        await bench.change(GrantPermission("jobs", Permission(Access.READ, EVERYTHING)))
        assert (await ann.range("s", EVERYTHING, limit=9)).page.items == ()
        with pytest.raises(PermissionDenied):
            await ann.put("p", b"other", b"1")
        for _ in range(2):  # The retry gets the same response.
            await root.users.change(RevokePermission("jobs", EVERYTHING), "revocation")
        assert (await root.users.role("jobs")).permissions == (JOBS,)
        with pytest.raises(UserChangeRefused, match="not granted"):
            await bench.change(RevokePermission("jobs", EVERYTHING))


@in_virtual_time
async def test_permission_keys_respect_the_key_size_limit() -> None:
    async with bench_of(1) as bench:
        root = await bench.service(ROOT)
        longest = b"k" * OPTIONS.key_bytes_max
        await bench.change(GrantPermission("jobs", Permission(Access.BOTH, single_key(longest))))
        for keys in (single_key(longest + b"k"), KeyRange(b"k", longest + b"k")):
            grant = GrantPermission("jobs", Permission(Access.BOTH, keys))
            with pytest.raises(TooLarge, match="KEY_BYTES_MAX"):
                await bench.change(grant)
            assert (await root.change_users(root.new_request_id(), grant)).success, "as stored"
            await bench.change(RevokePermission("jobs", keys))


@in_virtual_time
async def test_a_front_end_can_check_all_permissions_of_a_request_at_once() -> None:
    async with bench_of(1) as bench:
        ann = await bench.service(ANN)
        with pytest.raises(PermissionDenied, match="read the key 'other'"):
            ann.checked((Access.WRITE, single_key(b"jobs/1")), (Access.READ, single_key(b"other")))
        checked = ann.checked((Access.WRITE, single_key(b"jobs/1")))
        assert checked.local_store().get(b"jobs/1") is None
        assert (await checked.put("p", b"jobs/1", b"1")).success
        assert (await ann.put("p", b"jobs/1", b"1")).revision == 1, "the same user's id"
        await bench.change(RevokeRole("ann", "jobs"))
        with pytest.raises(PermissionDenied):
            checked.local_store()


@in_virtual_time
async def test_users_manage_their_own_tokens_and_root_manages_all() -> None:
    async with bench_of(1, **DEFAULT_TIMING) as bench:
        ann, root = await bench.service(ANN), await bench.service(ROOT)
        token = await ann.users.create_token("ann", "ci")
        [shown] = await ann.users.tokens("ann")
        assert (shown.id, shown.user, shown.name, shown.is_login) == (token.id, "ann", "ci", False)
        assert shown.ends_in_ms is not None
        by_token = Caller(token.text.encode())
        assert await bench.put(by_token, b"jobs/1") is Status.SUCCESS
        assert (await ann.users.user("ann")).roles == ("jobs",)
        assert (await ann.users.role("jobs")).permissions == (JOBS,)
        for look in (ann.users.users, ann.users.roles, ann.users.tokens):
            with pytest.raises(PermissionDenied, match="root"):
                await look()
        for change in (GrantRole("ann", "root"), AddUser("eve"), SetMode(Mode.OFF)):
            with pytest.raises(PermissionDenied, match="root"):
                await ann.users.change(change)
        rotated = await ann.users.rotate_token(token.id, overlap_ms=60_000)
        assert await bench.put(by_token, b"jobs/1") is Status.SUCCESS
        assert await bench.put(Caller(rotated.text.encode()), b"jobs/1") is Status.SUCCESS
        await asyncio.sleep(61)
        with pytest.raises(Unauthenticated):
            await bench.service(by_token)
        await root.users.change(RevokeTokens((token.id,)))
        with pytest.raises(Unauthenticated):
            await bench.service(Caller(rotated.text.encode()))
        with pytest.raises(UserChangeRefused, match="user name not found"):
            await root.users.change(DeleteUser("eve"))


@in_virtual_time
async def test_a_token_revoked_during_its_creation_raises_a_conflict() -> None:
    async with bench_of(1) as bench:
        users = (await bench.service(ROOT)).users
        await asyncio.sleep(1)  # The next change would otherwise be delayed.
        making = asyncio.ensure_future(users.create_token("ann", "ci"))
        await asyncio.gather(users.change(RevokeAllTokens("ann")), asyncio.wait([making]))
        with pytest.raises(Conflict, match="revoked since"):
            await making


@in_virtual_time
async def test_all_tokens_are_revoked_at_once_and_freed_in_steps() -> None:
    async with bench_of(1) as bench:
        users = (await bench.service(ROOT)).users
        for name in map("user{}".format, range(20)):
            await users.add_user(name, None)
            await users.create_token(name, "ci")
        table = users._context.machine.users
        revoked = table.tokens
        await users.change(RevokeAllTokens())
        assert (len(table.tokens), len(revoked) > 10) == (0, True)
        await users.create_token("ann", "ci")
        await asyncio.sleep(1)
        assert (len(table.tokens), len(revoked)) == (1, 0)


@pytest.mark.parametrize("caller", [ANN, ROOT], ids=["ann", "root"])
@in_virtual_time
async def test_an_api_token_gets_no_secret_that_outlives_it(caller: Caller) -> None:
    async with bench_of(1, **DEFAULT_TIMING) as bench:
        users, name = (await bench.service(caller)).users, "ann" if caller is ANN else "root"
        first = await users.create_token(name, "found", lasts_ms=MINUTE_MS)
        endless = await users.create_token(name, "endless", lasts_ms=0)
        found = (await bench.service(Caller(first.text.encode()))).users
        with pytest.raises(PermissionDenied, match="an API token cannot create"):
            await found.create_token(name, "second")
        with pytest.raises(PermissionDenied, match="an API token cannot create"):
            await found.rotate_token(endless.id)
        own = await found.rotate_token(first.id, overlap_ms=MINUTE_MS // 2, lasts_ms=9 * MINUTE_MS)
        assert MINUTE_MS // 2 < (own.ends_in_ms or 0) <= MINUTE_MS
        await asyncio.sleep(MINUTE_MS / 1000)
        for token in (first, own):
            with pytest.raises(Unauthenticated):
                await bench.service(Caller(token.text.encode()))


@pytest.mark.parametrize(("user", "revoker"), [("ann", ANN), ("root", ROOT)], ids=["ann", "root"])
@in_virtual_time
async def test_a_revoked_login_takes_its_tokens_but_a_logout_does_not(
    user: str, revoker: Caller
) -> None:
    async with bench_of(1) as bench:
        node, password = bench.cluster[bench.leader], "correct horse battery"
        await (await bench.service(ROOT)).users.set_password(user, password)
        leaked, ended = [await node.member.auth.login(user, password) for _ in range(2)]
        created = {}
        for name, login in (("a", leaked), ("b", leaked), ("c", leaked), ("lasting", ended)):
            by_login = (await bench.service(Caller(login.text.encode()))).users
            created[name] = await by_login.create_token("ann", name)
        users = (await bench.service(revoker)).users
        await node.member.auth.logout(Caller(ended.text.encode()))
        await users.revoke_token(created["a"].id)
        assert await users.count_revoked(RevokeTokens((leaked.id,))) == 3
        await users.revoke_token(leaked.id)
        assert list(node.machine.users.tokens.by_id) == [created["lasting"].id]


@in_virtual_time
async def test_a_certificate_cannot_create_credentials_that_outlive_it() -> None:
    async with bench_of(1) as bench:
        certificate = PeerCertificate("ann", time.time() + HOUR_MS / 1000)
        found = (await bench.service(Caller(certificate=certificate))).users
        with pytest.raises(PermissionDenied, match="currentPassword"):
            await found.set_password("ann", "another donkey battery")
        endless = await (await bench.service(ROOT)).users.create_token("ann", "ci", lasts_ms=0)
        made = await found.create_token("ann", "found"), await found.rotate_token(endless.id)
        assert all(0 < (token.ends_in_ms or 0) <= HOUR_MS for token in made)

        roots = Caller(certificate=certificate._replace(common_name="root"))
        lasting = await (await bench.service(roots)).users.create_token("ann", "nightly")
        assert (lasting.ends_in_ms or 0) > 89 * 24 * HOUR_MS


@in_virtual_time
async def test_a_password_or_a_login_creates_tokens_that_outlast_the_logout() -> None:
    async with bench_of(1) as bench:
        auth = bench.cluster[bench.leader].member.auth
        auth._verifier.check_password = _known_user(bench)  # type: ignore[method-assign]
        login = Caller((await auth.login("ann", "secret")).text.encode())
        ann = await bench.service(ANN)
        for number, caller in enumerate((ANN, login)):
            service = await bench.service(caller)
            await service.users.create_token("ann", str(number), lasts_ms=99 * HOUR_MS)
        await auth.logout(login)
        ends_ms = [each.ends_in_ms for each in await ann.users.tokens("ann")]
        assert len([end_ms for end_ms in ends_ms if end_ms and end_ms > 98 * HOUR_MS]) == 2


@in_virtual_time
async def test_a_full_store_still_allows_revocations() -> None:
    async with bench_of(1, quota_bytes=20_000) as bench:
        root = await bench.service(ROOT)
        value = b'"' + b"x" * 1000 + b'"'
        number = 0
        while (await root.put(f"p{number}", b"jobs/%d" % number, value)).success:
            number += 1
        assert await bench.put(ANN, b"jobs/new") is Status.FULL
        await bench.change(AddUser("eve"), RevokeRole("ann", "jobs"))
        with pytest.raises(PermissionDenied):
            await bench.put(ANN, b"jobs/new")


@in_virtual_time
async def test_permissions_are_merged_once_for_all_users_who_have_the_same_roles(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    merged = list[MergedRanges]()

    class Noted(MergedRanges):
        def __init__(self, ranges: Iterable[KeyRange] = ()) -> None:
            super().__init__(ranges)
            merged.append(self)

    async with bench_of(1) as bench:
        names = [f"user-{number}" for number in range(20)]
        await bench.change(*(AddUser(name, "", ("jobs",)) for name in names), AddUser("leaver"))
        services = [await bench.service(Caller(certificate=PeerCertificate(one))) for one in names]
        watches = [service.watch(JOBS.keys) for service in services]
        monkeypatch.setattr("kvorum.node.auth.security.MergedRanges", Noted)
        await bench.change(DeleteUser("leaver"))
        assert not merged
        await bench.change(GrantPermission("jobs", Permission(Access.READ, single_key(b"k"))))
        for service in services:
            service.watch(single_key(b"k")).close()
        assert len(merged) == len(("read", "write"))
        await bench.change(RevokePermission("jobs", JOBS.keys))
        for watch in watches:
            with pytest.raises(WatchEnded, match="no longer read"):
                await watch.next(1)


@in_virtual_time
async def test_a_login_lasts_while_a_watch_is_open() -> None:
    async with bench_of(1, token_ttl_s=60, **DEFAULT_TIMING) as bench:
        auth = bench.cluster[bench.leader].member.auth
        auth._verifier.check_password = _known_user(bench)  # type: ignore[method-assign]
        watching, idle = await auth.login("ann", "secret"), await auth.login("ann", "secret")
        service = await bench.service(Caller(watching.text.encode()))
        watch = service.watch(prefix_range(b"jobs/"))
        await bench.service(Caller(idle.text.encode()))
        await asyncio.sleep(300)
        with pytest.raises(Unauthenticated):
            await bench.service(Caller(idle.text.encode()))
        assert await bench.put(Caller(watching.text.encode()), b"jobs/1") is Status.SUCCESS
        assert await watch.next(1)
        await auth.logout(Caller(watching.text.encode()))
        with pytest.raises(WatchEnded) as ended:
            await watch.next(1)
        assert ended.value.reason == "forbidden"


def _known_user(bench: Bench):  # type: ignore[no-untyped-def]
    async def check_password(name: str, _password: str, _address: str):  # type: ignore[no-untyped-def]
        return bench.cluster[bench.leader].machine.users.users[name]

    return check_password


# --- several nodes -------------------------------------------------------------------------


@in_virtual_time
async def test_a_watch_ends_before_the_first_change_after_a_revocation() -> None:
    async with bench_of(3) as bench:
        ann = await bench.service(ANN, bench.follower)
        watch, other = ann.watch(prefix_range(b"jobs/")), ann.watch(single_key(b"jobs/x"))
        root = await bench.service(ROOT)
        assert (await root.put("a", b"jobs/1", b"1")).success
        assert [change.revision for change in await watch.next(1)] == [1]
        await bench.change(GrantPermission("jobs", Permission(Access.READ, single_key(b"jobs/x"))))
        await bench.change(RevokePermission("jobs", JOBS.keys))
        assert (await root.put("b", b"jobs/x", b"2")).success
        with pytest.raises(WatchEnded) as ended:
            await watch.next(1)
        assert (ended.value.reason, ended.value.resume_revision) == ("forbidden", 2)
        assert [change.revision for change in await other.next(1)] == [2]


@in_virtual_time
async def test_a_token_works_on_restarted_and_new_nodes() -> None:
    """One node was down when the token was created, and the other is new."""
    async with bench_of(3, snapshot_entries=5) as bench:
        cluster, follower = bench.cluster, bench.follower
        cluster.crash(follower)
        root = await bench.service(ROOT)
        token = Caller((await root.users.create_token("ann", "ci")).text.encode())
        for _ in range(20):  # so that they get it by a snapshot
            assert await bench.put(token, b"jobs/1") is Status.SUCCESS
        await cluster.start(follower)
        new = await cluster.add_learner(bench.leader)
        await cluster.start(new)
        for node in (follower, new):
            await cluster.level()
            service = await bench.service(token, node)
            assert (await service.get("a", b"jobs/1")).record is not None
            with pytest.raises(PermissionDenied):
                await service.get("b", b"other")


@in_virtual_time
async def test_an_isolated_node_serves_users_only_for_a_limited_time() -> None:
    async with bench_of(3, stale_rights_s_max=5) as bench:
        ann = await bench.service(ANN, bench.follower)
        root = await bench.service(ROOT, bench.follower)
        bench.cluster.network.hold(lambda message: message.to == bench.follower)
        await asyncio.sleep(4)
        ann.get_stale("a", b"jobs/1")
        await asyncio.sleep(2)
        with pytest.raises(Rejected, match="STALE_RIGHTS_S_MAX"):
            ann.get_stale("b", b"jobs/1")
        with pytest.raises(Rejected, match="STALE_RIGHTS_S_MAX"):
            ann.watch(prefix_range(b"jobs/"))
        with pytest.raises(Rejected, match="STALE_RIGHTS_S_MAX"):
            await root.open_backup(stale=True)
        with pytest.raises(Rejected, match="STALE_RIGHTS_S_MAX"):
            root.cluster_log(1, 1)
        owner = await bench.service(Caller(is_owner=True), bench.follower)
        backup = await owner.open_backup(stale=True)
        backup.close()
        bench.cluster.network.release()


@in_virtual_time
async def test_an_isolated_node_still_serves_stale_reads_in_optional_mode() -> None:
    async with bench_of(3, Mode.OPTIONAL, stale_rights_s_max=5) as bench:
        services = [await bench.service(who, bench.follower) for who in (Caller(), ANN, ROOT)]
        bench.cluster.network.hold(lambda message: message.to == bench.follower)
        await asyncio.sleep(7)
        for service in services:
            service.get_stale("a", b"jobs/1")
        bench.cluster.network.release()
