"""Which callers are served without credentials while authentication is off or optional."""

from base64 import b64encode

import pytest

from kvorum.errors import AnonymousDenied, Conflict, PermissionDenied, Unauthenticated, UnknownHost
from kvorum.etcd.api import METHODS, Callers
from kvorum.mvcc.commands import GrantRole, Mode, SetMode
from kvorum.mvcc.types import Status
from kvorum.mvcc.users.auth import BACKUP, OPERATOR
from kvorum.net.http2.calls import CallFailed
from kvorum.node.auth.login import Caller
from kvorum.raft.membership import AddLearner
from tests.integration.node.users_bench import ANN, ROOT, bench_of
from tests.support.etcd.fake_calls import FakeUnaryCall
from tests.support.node.node_cluster import cluster_of
from tests.support.virtual_time import in_virtual_time

OPEN_MODES = pytest.mark.parametrize("mode", [Mode.OFF, Mode.OPTIONAL])
LOCAL = ("127.0.0.1", "127.8.9.10", "::1")
REMOTE = ("10.0.0.9", "12.7.0.1", "::1:2", "2001:db8::1", "")
MADE_UP = b"Basic " + b64encode(b"root:guessed")
REMEDIES = r"send a password .* If the cluster has no users, .*auth enable.*ALLOW_ANONYMOUS=true"


@OPEN_MODES
@in_virtual_time
async def test_only_the_own_machine_is_served(mode: Mode) -> None:
    async with bench_of(1, mode, allows_anonymous=False) as bench:
        for address in LOCAL:
            assert await bench.put(Caller(address=address), b"k") is Status.SUCCESS
        for address in REMOTE:
            with pytest.raises(AnonymousDenied, match=REMEDIES):
                await bench.service(Caller(address=address))


@OPEN_MODES
@in_virtual_time
async def test_the_etcd_port_follows_the_same_rule(mode: Mode) -> None:
    async with bench_of(1, mode, allows_anonymous=False) as bench:
        callers = Callers(bench.cluster[bench.leader].member.auth)
        for address in (*LOCAL, *REMOTE):
            call = FakeUnaryCall(METHODS["Range"].path, {})
            call.peer = f"[{address}]:5000" if ":" in address else f"{address}:5000"
            assert (callers.cached_service(call) is not None) == (address in LOCAL)
        with pytest.raises(CallFailed, match=r"permission denied: .*ALLOW_ANONYMOUS"):
            await callers.service_for(call)
        forwarded = FakeUnaryCall(METHODS["Range"].path, {"x-forwarded-for": "192.0.2.7"})
        forwarded.peer = "127.0.0.1:5000"
        assert callers.cached_service(forwarded) is None


@OPEN_MODES
@in_virtual_time
async def test_another_machine_needs_valid_credentials(mode: Mode) -> None:
    async with bench_of(1, mode, allows_anonymous=False) as bench:
        token = await (await bench.service(ROOT)).users.create_token("ann", "test")
        for caller in (ANN, Caller(token.text.encode(), address="10.0.0.9")):
            assert await bench.put(caller, b"jobs/1") is Status.SUCCESS
        for credentials in (MADE_UP, b"anything"):
            with pytest.raises(Unauthenticated):
                await bench.service(Caller(credentials, address="10.0.0.9"))


@OPEN_MODES
@in_virtual_time
async def test_another_machine_has_only_its_users_permissions(mode: Mode) -> None:
    async with bench_of(1, mode, allows_anonymous=False) as bench:
        token = await (await bench.service(ROOT)).users.create_token("ann", "test")
        local, remote = (Caller(token.text.encode(), address=at) for at in (LOCAL[0], REMOTE[0]))
        for _ in range(2):  # Neither caller may get the other's cached session.
            assert await bench.put(local, b"other") is Status.SUCCESS
            with pytest.raises(PermissionDenied, match="may not write"):
                await bench.put(remote, b"other")
        service = await bench.service(remote)
        with pytest.raises(PermissionDenied, match="lacks the role root"):
            await service.users.change(GrantRole("ann", "root"))
        with pytest.raises(PermissionDenied, match=BACKUP):
            await service.open_backup()
        await bench.change(GrantRole("ann", "root"))
        assert await bench.put(remote, b"other") is Status.SUCCESS


@in_virtual_time
async def test_credentials_for_a_cluster_without_users_get_the_remedies() -> None:
    async with cluster_of(1, allows_anonymous=False) as cluster:
        auth = cluster[await cluster.leader()].member.auth
        with pytest.raises(AnonymousDenied, match="ALLOW_ANONYMOUS"):
            await auth.service_for(Caller(MADE_UP, address="10.0.0.9"))


@OPEN_MODES
@in_virtual_time
async def test_an_unknown_host_name_needs_valid_credentials_from_any_address(mode: Mode) -> None:
    async with bench_of(1, mode, allows_anonymous=True) as bench:
        token = await (await bench.service(ROOT)).users.create_token("ann", "test")
        assert await bench.put(Caller(address="10.0.0.9"), b"k") is Status.SUCCESS
        with pytest.raises(UnknownHost, match=r"evil\.example .* ALLOWED_HOSTS"):
            await bench.service(Caller(address="127.0.0.1", unknown_host=b"evil.example"))
        with pytest.raises(Unauthenticated):
            await bench.service(Caller(MADE_UP, unknown_host=b"evil.example"))
        by_token = Caller(token.text.encode(), unknown_host=b"kv.example")
        assert await bench.put(by_token, b"jobs/1") is Status.SUCCESS


@in_virtual_time
async def test_authentication_is_not_enabled_beside_an_open_peer_port() -> None:
    async with bench_of(1, Mode.OPTIONAL, has_open_peers=True) as bench:
        with pytest.raises(Conflict, match="CLUSTER_SECRET_FILE"):
            await bench.change(SetMode(Mode.ON))
        assert bench.cluster[bench.leader].machine.users.mode is Mode.OPTIONAL


@in_virtual_time
async def test_what_has_the_password_hashes_needs_its_role_in_optional_mode() -> None:
    async with bench_of(1, Mode.OPTIONAL) as bench:
        for caller, error in ((Caller(), Unauthenticated), (ANN, PermissionDenied)):
            service = await bench.service(caller)
            with pytest.raises(error):
                await service.open_backup(stale=True)
            with pytest.raises(error):
                await service.changes(0, 0)
            with pytest.raises(error):
                service.cluster_log(1, 10)
            with pytest.raises(error):
                await service.change_members(AddLearner("stray:1"))
            await service.put(service.new_request_id(), b"k", b"1")
            await service.compact(service.new_request_id(), service.revision)
        await bench.change(GrantRole("ann", BACKUP), GrantRole("ann", OPERATOR))
        (await (await bench.service(ANN)).open_backup()).close()
