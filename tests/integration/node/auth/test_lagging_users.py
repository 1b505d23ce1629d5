"""Authorization on a lagging node that has not yet applied changes to permissions and tokens."""

import asyncio
from collections.abc import Callable, Coroutine
from functools import partial

import pytest
from prometheus_client import CollectorRegistry

from kvorum.errors import (
    AuthEnabledMeanwhile,
    OutcomeUnknown,
    PermissionDenied,
    Rejected,
    Unauthenticated,
    UserChangeRefused,
    WatchEnded,
)
from kvorum.mvcc.commands import (
    AddRole,
    GrantRole,
    Mode,
    RevokePermission,
    RevokeRole,
    RevokeTokens,
    SetMode,
)
from kvorum.mvcc.types import Outcome, Status, prefix_range, single_key
from kvorum.node.auth.login import Caller
from kvorum.node.kv.txn_results import Get, Transaction
from kvorum.node.service import KvService
from kvorum.raft.membership import AddLearner
from kvorum.raft.messages import ReadIndex
from kvorum.rest.app import create_app
from kvorum.rest.types import RestOptions
from tests.integration.node.users_bench import ANN, JOBS, ROOT, bench_of
from tests.support.node.node_cluster import cluster_of
from tests.support.rest.asgi import call
from tests.support.virtual_time import in_virtual_time


async def keys_of_lease(service: KvService) -> object:
    """Catch up and then read the lease's keys, as the front ends do."""
    await service.catch_up()
    return service.lease("l", keys_max=9)


# --- one node ------------------------------------------------------------------------------


@in_virtual_time
async def test_a_lagging_node_applies_no_write_after_a_revocation() -> None:
    async with bench_of(3) as bench:
        cluster, follower = bench.cluster, bench.follower
        ann = await bench.service(ANN, follower)
        cluster.network.hold(lambda message: message.to == follower)
        await bench.change(RevokePermission("jobs", JOBS.keys))
        assert cluster[follower].machine.users.roles["jobs"].permissions, "it does not know yet"
        write = ann.put("late", b"jobs/1", b"1")
        await asyncio.sleep(0.05)
        cluster.network.release()
        with pytest.raises((PermissionDenied, OutcomeUnknown)):
            await write
        await cluster.level()
        assert cluster[bench.leader].machine.get(b"jobs/1") is None


@in_virtual_time
async def test_a_still_permitted_write_is_reproposed_after_a_revocation() -> None:
    async with bench_of(3) as bench:
        cluster, follower = bench.cluster, bench.follower
        ann = await bench.service(ANN, follower)
        cluster.network.hold(lambda message: message.to == follower)
        await bench.change(AddRole("other"), GrantRole("ann", "other"), RevokeRole("ann", "other"))
        write = ann.put("late", b"jobs/1", b"1")
        await asyncio.sleep(0.05)
        cluster.network.release()
        assert (await write).revision == 1


@in_virtual_time
async def test_a_lagging_node_denies_reads_after_a_revocation() -> None:
    async with bench_of(3) as bench:
        assert await bench.put(ANN, b"jobs/1") is Status.SUCCESS
        cluster, follower = bench.cluster, bench.follower
        await cluster.level()
        ann = await bench.service(ANN, follower)
        cluster.network.hold(lambda message: message.to == follower)
        await bench.change(RevokeRole("ann", "jobs"))
        reads = (
            ann.get("a", b"jobs/1"),
            ann.range("b", prefix_range(b"jobs/"), limit=9),
            ann.count("c", prefix_range(b"jobs/")),
        )
        assert ann.get_stale("d", b"jobs/1").record is not None, "by the node's own table"
        await asyncio.sleep(0.05)
        cluster.network.release()
        for read in reads:
            with pytest.raises(PermissionDenied):
                await read


@in_virtual_time
async def test_a_lagging_node_stops_serving_stale_reads_despite_heartbeats() -> None:
    async with bench_of(3, stale_rights_s_max=5) as bench:
        cluster, follower = bench.cluster, bench.follower
        assert await bench.put(ANN, b"jobs/1") is Status.SUCCESS
        await cluster.level()
        ann = await bench.service(ANN, follower)
        cluster.network.hold_data(follower)
        await bench.change(RevokeRole("ann", "jobs"))
        await asyncio.sleep(4)
        assert ann.get_stale("a", b"jobs/1").record is not None, "by the node's own table"
        await asyncio.sleep(2)
        assert (ann.staleness().last_contact_ms or 0) < 1000
        for act in (
            lambda: ann.get_stale("b", b"jobs/1"),
            lambda: ann.range("c", prefix_range(b"jobs/"), limit=9, stale=True),
            lambda: ann.watch(prefix_range(b"jobs/")),
        ):
            with pytest.raises(Rejected, match="STALE_RIGHTS_S_MAX"):
                act()
        cluster.network.release()


@in_virtual_time
async def test_a_starting_node_serves_no_stale_reads_before_it_has_caught_up() -> None:
    async with bench_of(3, stale_rights_s_max=5) as bench:
        cluster, follower = bench.cluster, bench.follower
        assert await bench.put(ANN, b"jobs/1") is Status.SUCCESS
        await cluster.level()
        cluster.crash(follower)
        await bench.change(RevokeRole("ann", "jobs"))
        cluster.network.hold_data(follower)
        await cluster.start(follower)
        machine = cluster[follower].machine
        await cluster.until(lambda: machine.users.mode is Mode.ON)
        await cluster.until(lambda: cluster[follower].leadership.leader)
        ann = await bench.service(ANN, follower)
        with pytest.raises(Rejected, match="has not caught up"):
            ann.get_stale("a", b"jobs/1")
        cluster.network.release()
        await cluster.until(lambda: ann.staleness().behind_ms is not None)
        with pytest.raises(PermissionDenied):
            ann.get_stale("b", b"jobs/1")


@in_virtual_time
async def test_a_starting_node_denies_nothing_by_old_permissions() -> None:
    async with bench_of(3) as bench:
        cluster, follower = bench.cluster, bench.follower
        await bench.change(RevokeRole("ann", "jobs"), AddRole("later"))
        await cluster.level()
        cluster.crash(follower)
        await bench.change(GrantRole("ann", "jobs"))
        cluster.network.hold_data(follower)
        await cluster.start(follower)
        machine = cluster[follower].machine
        await cluster.until(lambda: machine.users.mode is Mode.ON)
        await asyncio.sleep(1)  # It applies what it knows to be committed.
        ann = await bench.service(ANN, follower)
        with pytest.raises(Rejected, match="has not caught up"):
            await ann.put("a", b"jobs/1", b"1")
        cluster.network.release()
        await cluster.until(lambda: ann.staleness().behind_ms is not None)
        with pytest.raises(PermissionDenied):
            await ann.put("b", b"other", b"1")
        assert (await ann.put("c", b"jobs/1", b"1")).status is Status.SUCCESS


@pytest.mark.parametrize("is_direct", [True, False])
@pytest.mark.parametrize("role", ["jobs", "root"])
@in_virtual_time
async def test_a_lagging_node_denies_transaction_reads_after_a_revocation(
    role: str, is_direct: bool
) -> None:
    async with bench_of(3) as bench:
        cluster, follower = bench.cluster, bench.follower
        if role == "root":
            await bench.change(GrantRole("ann", role), RevokeRole("ann", "jobs"))
        await cluster.level()
        ann = await bench.service(ANN, follower)
        cluster.network.hold(lambda message: message.to == follower)
        await bench.change(RevokeRole("ann", role))
        assert await bench.put(ROOT, b"jobs/1") is Status.SUCCESS
        reads = (Get(single_key(b"jobs/1"), 1),)
        done: asyncio.Future[Outcome] = asyncio.get_running_loop().create_future()
        if is_direct:
            ann.submit(Transaction("late", (), reads), done)
        txn = done if is_direct else asyncio.ensure_future(ann.txn("late", (), reads, ()))
        await bench.proposed()
        cluster.network.release()
        with pytest.raises(PermissionDenied, match="may not read the key 'jobs/1'"):
            await txn


@in_virtual_time
async def test_a_lagging_node_rejects_anonymous_reads_once_authentication_is_on() -> None:
    async with bench_of(3, Mode.OFF) as bench:
        cluster, follower = bench.cluster, bench.follower
        open_service = await bench.service(Caller(), follower)
        cluster.network.hold(lambda message: message.to == follower)
        await bench.change(SetMode(Mode.ON))
        read, write = open_service.get("a", b"k"), open_service.put("b", b"k", b"1")
        await asyncio.sleep(0.05)
        cluster.network.release()
        with pytest.raises(Unauthenticated):
            await read
        with pytest.raises((Unauthenticated, OutcomeUnknown)):
            await write
        await cluster.level()
        assert cluster[follower].machine.get(b"k") is None


@pytest.mark.parametrize(
    "act",
    [
        lambda stranger: stranger.open_backup(),
        lambda stranger: stranger.change_members(AddLearner("stray:1")),
        lambda stranger: stranger.transfer_leadership(None),
        keys_of_lease,
    ],
    ids=["backup", "members", "leadership", "lease"],
)
@in_virtual_time
async def test_a_lagging_node_rejects_anonymous_actions_once_authentication_is_on(
    act: Callable[[KvService], Coroutine[None, None, object]],
) -> None:
    async with bench_of(3, Mode.OFF) as bench:
        cluster, follower = bench.cluster, bench.follower
        stranger = await bench.service(Caller(), follower)
        await stranger.grant_lease("l", "l", 60_000)
        cluster.network.hold(lambda message: message.to == follower)
        await bench.change(SetMode(Mode.ON))
        acting = asyncio.ensure_future(act(stranger))
        await asyncio.sleep(0.05)
        cluster.network.release()
        with pytest.raises(Unauthenticated):
            await acting
        assert len((await bench.service(ROOT)).members().members) == 3
        assert cluster[bench.leader].leadership.is_leader


@pytest.mark.parametrize("has_leader", [True, False])
@in_virtual_time
async def test_a_starting_node_serves_no_data_from_before_authentication(has_leader: bool) -> None:
    """The node has its log before it has applied the entry that enables authentication."""
    async with bench_of(3, Mode.OFF) as bench:
        cluster, follower = bench.cluster, bench.follower
        for number in range(200):
            assert await bench.put(ROOT, b"secret/%d" % number) is Status.SUCCESS
        await bench.change(SetMode(Mode.ON))
        await cluster.level()
        if not has_leader:
            cluster.network.hold(lambda message: message.to == follower)
        await cluster.restart(follower)
        assert cluster[follower].machine.users.mode is Mode.OFF
        anonymous = await bench.service(Caller(), follower)
        for _ in range(300):
            for read in (
                lambda: anonymous.get_stale("r", b"secret/0"),
                lambda: anonymous.watch(prefix_range(b"secret/"), from_revision=1),
                lambda: anonymous.cluster_log(1, 1000),
                lambda: (anonymous.check_age(), anonymous.local_store()),
            ):
                with pytest.raises((Rejected, Unauthenticated)):
                    read()
            await asyncio.sleep(0.001)
        cluster.network.release()


@in_virtual_time
async def test_a_starting_node_without_authentication_needs_no_leader_for_stale_reads() -> None:
    async with cluster_of(3) as cluster:
        follower = cluster.others(await cluster.leader())[0]
        await cluster.level()
        cluster.network.hold(lambda message: message.to == follower)
        await cluster.restart(follower)
        anonymous = await cluster[follower].member.auth.service_for(Caller())
        assert anonymous.get_stale("r", b"k").record is None
        cluster.network.release()


@in_virtual_time
async def test_a_request_that_races_with_enabling_authentication_succeeds_on_retry() -> None:
    async with bench_of(3, Mode.OFF) as bench:
        cluster, follower = bench.cluster, bench.follower
        token = await (await bench.service(ROOT)).users.create_token("ann", "ci")
        await cluster.level()
        auth = cluster[follower].member.auth
        app = create_app(auth, RestOptions(version="0"), registry=CollectorRegistry())
        headers = [(b"authorization", b"Bearer " + token.text.encode())]
        ask = partial(call, app, "GET", b"/key/jobs/1", headers=headers)
        watch = (await bench.service(ANN, follower)).watch(JOBS.keys)
        cluster.network.hold(lambda message: message.to == follower)
        await bench.change(SetMode(Mode.ON))
        asking = asyncio.ensure_future(ask())
        await bench.asked()
        cluster.network.release()
        early = await asking
        assert (early.status, early.headers[b"retry-after"]) == (503, b"1")
        assert (await ask()).status == 404
        with pytest.raises(WatchEnded) as end:
            await watch.next(1)
        assert end.value.reason == "stopping", "clients watch on"


@in_virtual_time
async def test_a_lagging_node_makes_root_retry_after_the_switch_to_optional_mode() -> None:
    async with bench_of(3, Mode.OFF) as bench:
        cluster, follower = bench.cluster, bench.follower
        early = await bench.service(ROOT, follower)
        cluster.network.hold(lambda message: message.to == follower)
        await bench.change(SetMode(Mode.OPTIONAL))
        looking = asyncio.ensure_future(early.users.users())
        await bench.asked()
        cluster.network.release()
        with pytest.raises(AuthEnabledMeanwhile):
            await looking
        assert await (await bench.service(ROOT, follower)).users.users()
        with pytest.raises(Unauthenticated, match="send a token"):
            await (await bench.service(Caller(), follower)).users.users()


@in_virtual_time
async def test_a_token_is_known_to_a_node_that_lags() -> None:
    async with bench_of(3) as bench:
        cluster, follower = bench.cluster, bench.follower
        cluster.network.hold(lambda message: message.to == follower)
        root = await bench.service(ROOT)
        token = await root.users.create_token("ann", "ci")
        asking = asyncio.ensure_future(bench.service(Caller(token.text.encode()), follower))
        await asyncio.sleep(0.02)
        cluster.network.release()
        assert isinstance(await asking, KvService)
        unknown = token.text[:-1] + ("0" if token.text[-1] != "0" else "1")
        with pytest.raises(Unauthenticated):
            await bench.service(Caller(unknown.encode()), follower)


@pytest.mark.parametrize("is_rotated", [True, False])
@in_virtual_time
async def test_a_lagging_node_does_not_change_the_token_of_another_user(is_rotated: bool) -> None:
    async with bench_of(3) as bench:
        cluster, follower = bench.cluster, bench.follower
        ann = await bench.service(ANN, follower)
        cluster.network.hold(lambda message: message.to == follower)
        root = await bench.service(ROOT)
        token = await root.users.create_token("root", "ci")
        users = ann.users
        changing = asyncio.ensure_future(
            users.rotate_token(token.id) if is_rotated else users.change(RevokeTokens((token.id,)))
        )
        await bench.asked()
        cluster.network.release()
        with pytest.raises(PermissionDenied, match="root"):
            await changing
        assert isinstance(await bench.service(Caller(token.text.encode())), KvService)
        with pytest.raises(UserChangeRefused):
            await users.rotate_token("0" * len(token.id))


@in_virtual_time
async def test_a_restarted_node_is_not_ready_until_it_accepts_watches() -> None:
    """Its first ReadIndex request is lost if the leader connects to it before it has connected."""
    async with bench_of(3) as bench:
        cluster, follower = bench.cluster, bench.follower
        cluster.network.hold(lambda message: isinstance(message, ReadIndex))
        await cluster.restart(follower)
        await cluster.until(lambda: cluster.network.held)
        await cluster.level()
        cluster.network.drop_held()
        await cluster.until(lambda: cluster[follower].service.is_ready()[0])
        ann = await bench.service(ANN, follower)
        ann.watch(prefix_range(b"jobs/"), from_revision=1).close()


@in_virtual_time
async def test_a_restarted_node_serves_stale_reads_as_soon_as_it_is_ready() -> None:
    async with bench_of(3) as bench:
        cluster, follower = bench.cluster, bench.follower
        await bench.put(ANN, b"jobs/1")
        cluster.network.hold(lambda message: isinstance(message, ReadIndex))
        await cluster.restart(follower)
        await cluster.until(lambda: cluster.network.held)
        await cluster.level()
        cluster.network.drop_held()
        await cluster.until(lambda: cluster[follower].service.is_ready()[0])
        ann = await bench.service(ANN, follower)
        assert ann.get_stale("read", b"jobs/1").record is not None
