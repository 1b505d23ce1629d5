"""Authentication of etcd clients, and the effect of permission changes on them."""

import asyncio
from base64 import b64encode
from functools import partial

import bcrypt
import pytest
from prometheus_client import CollectorRegistry

from kvorum.errors import KvorumError, NoLeader, PasswordsWait
from kvorum.etcd.gateway import EtcdHttp
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.commands import (
    Access,
    GrantPermission,
    Mode,
    Permission,
    RevokeAllTokens,
    RevokePermission,
    SetMode,
)
from kvorum.mvcc.types import EVERYTHING, prefix_range, single_key
from kvorum.net.http2.calls import CallFailed, Status
from kvorum.node.auth.admin import NewToken
from kvorum.node.auth.security import NAME_CHARACTERS_MAX
from kvorum.node.authenticator import Authenticator
from kvorum.node.kv.audit import LOGGED_KEY_BYTES_MAX, Audit
from kvorum.node.types import ADDRESS
from kvorum.telemetry.audit import Event
from tests.integration.etcd.secured_node import LEASE, SecuredNode, secured_node
from tests.support.etcd.asgi_client import Client
from tests.support.etcd.fake_calls import FakeStreamCall
from tests.support.virtual_time import in_virtual_time

JOBS = Permission(Access.BOTH, prefix_range(b"jobs/"))
PUT = pb.PutRequest(key=b"jobs/1", value=b"1")
WATCH = pb.WatchRequest(
    create_request=pb.WatchCreateRequest(key=b"jobs/", range_end=b"jobs0", prev_kv=True)
)


async def sign_in(node: SecuredNode, name: str, password: str) -> None:
    request = pb.AuthenticateRequest(name=name, password=password)
    response = await node.ask("Authenticate", "stranger", request)
    assert isinstance(response, pb.AuthenticateResponse)
    node.tokens[name] = response.token


async def failure_of(node: SecuredNode, name: str, user: str, request: pb.PutRequest) -> CallFailed:
    with pytest.raises(CallFailed) as failed:
        await node.ask(name, user, request)
    return failed.value


@in_virtual_time
async def test_a_password_becomes_a_token() -> None:
    async with secured_node() as node:
        await node.ask("UserAdd", "root", pb.AuthUserAddRequest(name="ann", password="pw"))
        await node.ask(
            "UserGrantRole", "root", pb.AuthUserGrantRoleRequest(user="ann", role="root")
        )
        await sign_in(node, "ann", "pw")
        await node.ask("Put", "ann", PUT)
        for name, password in (("ann", "wrong"), ("bob", "pw"), ("ann", "")):
            with pytest.raises(CallFailed, match="authentication failed, invalid user ID or pass"):
                await sign_in(node, name, password)


@pytest.mark.parametrize("mode", [Mode.OFF, Mode.ON])
@in_virtual_time
async def test_the_audit_log_has_the_address_of_each_caller(mode: Mode) -> None:
    events: list[Event] = []
    async with secured_node(mode, Audit(events.append)) as node:
        events.clear()
        await node.ask("Put", "root", PUT)
        await node.ask("UserAdd", "root", pb.AuthUserAddRequest(name="ann", password="pw"))
        assert [event.address for event in events] == ["127.0.0.1", "127.0.0.1"]


@in_virtual_time
async def test_the_audit_log_has_the_client_address_of_a_watch() -> None:
    events: list[Event] = []
    async with secured_node(Mode.ON, Audit(events.append, has_reads=True)) as node:
        await node.add_user("ann", [JOBS])
        await node.ask("Put", "root", PUT)
        events.clear()
        call, talking = node.stream("Watch", "ann")
        call.peer = "10.0.0.7:50000"
        for key in (b"jobs/1", b"secret"):
            call.request(pb.WatchRequest(create_request=pb.WatchCreateRequest(key=key)))
            await call.next_response(pb.WatchResponse)
        talking.cancel()
    assert [(event.operation, event.address) for event in events] == [
        ("watch", "10.0.0.7"),
        ("ask", "10.0.0.7"),
    ]


@in_virtual_time
async def test_a_rejected_watch_is_in_the_audit_log() -> None:
    events: list[Event] = []
    async with secured_node(Mode.ON, Audit(events.append)) as node:
        await node.add_user("ann", [JOBS])
        events.clear()
        ADDRESS.set(None)  # As on a connection with no earlier call.
        request = pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"secret"))
        response = await node.ask("Watch", "ann", request)
        assert isinstance(response, pb.WatchResponse)
        assert response.canceled
    assert [(event.operation, event.address) for event in events] == [("ask", "127.0.0.1")]


@in_virtual_time
async def test_the_audit_log_truncates_long_user_names_of_failed_logins() -> None:
    events: list[Event] = []
    async with secured_node(Mode.ON, Audit(events.append)) as node:
        events.clear()
        with pytest.raises(CallFailed, match="authentication failed"):
            await sign_in(node, "n" * 1_000_000, "pw")
    assert [event.user for event in events] == ["n" * NAME_CHARACTERS_MAX]


@in_virtual_time
async def test_the_audit_log_has_the_beginnings_of_long_keys() -> None:
    """Both ends of a range remain visible."""
    events: list[Event] = []
    async with secured_node(Mode.ON, Audit(events.append)) as node:
        events.clear()
        request = pb.DeleteRangeRequest(key=b"a" * 1_000_000, range_end=b"z" * 1_000_000)
        await node.ask("DeleteRange", "root", request)
    start, end = "a" * LOGGED_KEY_BYTES_MAX, "z" * LOGGED_KEY_BYTES_MAX
    assert [event.keys for event in events] == [(f"{start}… … {end}…",)]


@in_virtual_time
async def test_a_denied_user_change_is_audited_once() -> None:
    events: list[Event] = []
    async with secured_node(Mode.ON, Audit(events.append)) as node:
        await node.add_user("ann")
        events.clear()
        for name, request in (
            ("UserDelete", pb.AuthUserDeleteRequest(name="jobs")),
            ("RoleGrantPermission", pb.AuthRoleGrantPermissionRequest(name="jobs")),
        ):
            with pytest.raises(CallFailed, match="permission denied"):
                await node.ask(name, "ann", request)
        assert [(event.asked, event.subject) for event in events] == [
            ("deleteUser", "jobs"),
            ("changeUsers", ""),
        ]


@in_virtual_time
async def test_authentication_cannot_be_enabled_if_root_has_no_password() -> None:
    async with secured_node(Mode.OFF) as node:
        await node.auth.internal.users.change(RevokeAllTokens("root"))
        with pytest.raises(CallFailed, match="root has no password"):
            await node.ask("AuthEnable", "stranger", pb.EmptyRequest())
        await node.ask("Put", "stranger", PUT)
        password = pb.AuthUserChangePasswordRequest(name="root", password="pw")
        await node.ask("UserChangePassword", "stranger", password)
        await node.ask("AuthEnable", "stranger", pb.EmptyRequest())
        await sign_in(node, "root", "pw")
        await node.ask("AuthDisable", "root", pb.EmptyRequest())


@pytest.mark.parametrize("mode", [Mode.ON, Mode.OPTIONAL])
@in_virtual_time
async def test_root_keeps_a_password_while_there_are_users(mode: Mode) -> None:
    async with secured_node(mode) as node:
        await node.ask("UserAdd", "root", pb.AuthUserAddRequest(name="ann", password="pw"))
        await node.auth.internal.users.set_password("root", "pw", characters_min=1)
        await sign_in(node, "root", "pw")
        roots = pb.AuthUserChangePasswordRequest(name="root")
        with pytest.raises(CallFailed, match="invalid auth management"):
            await node.ask("UserChangePassword", "root", roots)
        await sign_in(node, "root", "pw")
        await node.ask("UserChangePassword", "root", pb.AuthUserChangePasswordRequest(name="ann"))
        assert not (await node.auth.internal.users.user("ann")).has_password
        await node.ask("AuthDisable", "root", pb.EmptyRequest())
        await node.ask("UserChangePassword", "stranger", roots)


@in_virtual_time
async def test_missing_and_invalid_tokens_get_the_errors_of_etcd() -> None:
    async with secured_node() as node:
        node.tokens["liar"] = "kvt_0000000000000000_1_" + "0" * 64
        anonymous = await failure_of(node, "Put", "stranger", PUT)
        liar = await failure_of(node, "Put", "liar", PUT)
    assert (anonymous.status, anonymous.text) == (
        Status.INVALID_ARGUMENT,
        "etcdserver: user name is empty",
    )
    assert (liar.status, liar.text) == (
        Status.UNAUTHENTICATED,
        "etcdserver: invalid auth token",
    )


@pytest.mark.parametrize("error", [NoLeader("nobody leads"), PasswordsWait("64 are checked")])
@in_virtual_time
async def test_a_transient_login_failure_is_unavailable(
    error: KvorumError, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The Go client retries on unknown errors, but ends its watches on etcd's own messages."""

    async def login(*_: object, **__: object) -> NewToken:
        raise error

    async with secured_node() as node:
        monkeypatch.setattr(Authenticator, "login", login)
        with pytest.raises(CallFailed) as failed:
            await sign_in(node, "root", "pw")
        assert failed.value.status is Status.UNAVAILABLE
        assert failed.value.text == f"etcdserver: {error}"


@in_virtual_time
async def test_a_duplicated_token_header_is_accepted() -> None:
    """PyPI's etcd3 sends the token twice over TLS, and the server joins the two headers."""
    async with secured_node() as node:
        node.tokens["twice"] = f"{node.tokens['root']},{node.tokens['root']}"
        await node.ask("Put", "twice", PUT)


@in_virtual_time
async def test_all_requests_are_allowed_while_authentication_is_off() -> None:
    async with secured_node(Mode.OFF) as node:
        node.tokens["liar"] = "nonsense"
        await node.ask("Put", "liar", PUT)
        await node.ask("RoleAdd", "stranger", pb.AuthRoleAddRequest(name="new"))
        with pytest.raises(CallFailed, match="authentication is not enabled"):
            await sign_in(node, "root", "pw")


@in_virtual_time
async def test_a_failed_login_is_not_fatal_in_optional_mode() -> None:
    """Clients continue without a token if none is needed, but give up on any other error."""
    async with secured_node(Mode.OPTIONAL) as node:
        for attempt in range(8):  # Enough to trigger throttling.
            with pytest.raises(CallFailed, match="authentication is not enabled"):
                await sign_in(node, "patroni", f"pw{attempt}")
        reasons = [one.client.reason for one in node.auth.unauthenticated.recent()]
        assert {one.client.user for one in node.auth.unauthenticated.recent()} == {"patroni"}
        assert any("authentication failed" in reason for reason in reasons)
        assert any("wrong passwords" in reason for reason in reasons)
        await node.auth.internal.users.change(SetMode(Mode.ON))
        with pytest.raises(CallFailed, match="too many requests"):
            await sign_in(node, "patroni", "pw")
        with pytest.raises(CallFailed, match="authentication failed"):
            await sign_in(node, "bob", "pw")


@in_virtual_time
async def test_users_can_read_their_own_user_and_roles() -> None:
    async with secured_node() as node:
        await node.add_user("ann", [JOBS])
        user = await node.ask("UserGet", "ann", pb.AuthUserGetRequest(name="ann"))
        role = await node.ask("RoleGet", "ann", pb.AuthRoleGetRequest(role="ann"))
        assert isinstance(user, pb.AuthUserGetResponse)
        assert isinstance(role, pb.AuthRoleGetResponse)
        assert list(user.roles) == ["ann"]
        [permission] = role.perm
        assert (permission.permType, permission.key, permission.range_end) == (
            2,
            b"jobs/",
            b"jobs0",
        )


@in_virtual_time
async def test_all_keys_are_granted_as_by_rest() -> None:
    r"""Clients of etcd request a permission for all keys with the key ``\0``."""
    all_keys = pb.Permission(permType=pb.Permission.READWRITE, key=b"\0", range_end=b"\0")
    async with secured_node() as node:
        await node.add_user("ann", [JOBS])
        grant = pb.AuthRoleGrantPermissionRequest(name="ann", perm=all_keys)
        await node.ask("RoleGrantPermission", "root", grant)
        await node.ask("LeaseLeases", "ann", pb.EmptyRequest())
        users = node.auth.internal.users
        everything = Permission(Access.BOTH, EVERYTHING)
        assert everything in (await users.role("ann")).permissions
        await users.change(RevokePermission("ann", EVERYTHING))
        await users.change(GrantPermission("ann", everything))
        role = await node.ask("RoleGet", "ann", pb.AuthRoleGetRequest(role="ann"))
        assert isinstance(role, pb.AuthRoleGetResponse)
        assert role.perm[0] == all_keys
        revocation = pb.AuthRoleRevokePermissionRequest(role="ann", key=b"\0", range_end=b"\0")
        await node.ask("RoleRevokePermission", "root", revocation)
        assert (await users.role("ann")).permissions == (JOBS,)


@in_virtual_time
async def test_a_watch_is_cancelled_when_read_permission_is_revoked() -> None:
    async with secured_node() as node:
        await node.add_user("ann", [JOBS])
        call, talking = node.stream("Watch", "ann")
        call.request(WATCH)
        assert (await call.next_response(pb.WatchResponse)).created
        await node.auth.internal.users.change(RevokePermission("ann", JOBS.keys))
        await node.ask("Put", "root", PUT)
        ended = await call.next_response(pb.WatchResponse)
        assert ended.canceled
        assert not ended.events
        assert ended.cancel_reason == (
            "rpc error: code = PermissionDenied desc = etcdserver: permission denied"
        )
        talking.cancel()


@in_virtual_time
async def test_a_revoked_token_ends_a_stream_as_unavailable() -> None:
    async with secured_node() as node:
        await node.add_user("ann", [JOBS])
        call, talking = node.stream("Watch", "ann")
        call.request(WATCH)
        assert (await call.next_response(pb.WatchResponse)).created
        await node.auth.internal.users.change(RevokeAllTokens("ann"))
        with pytest.raises(CallFailed) as failed:
            await talking
        assert failed.value.status is Status.UNAVAILABLE


async def lag(node: SecuredNode, call: FakeStreamCall) -> None:
    """Write to jobs/1 until a client that does not read has fallen behind."""
    call.reads.clear()
    for _ in range(40):
        await node.ask("Put", "root", PUT)


@in_virtual_time
async def test_a_revocation_on_a_slow_watch_does_not_affect_other_watches() -> None:
    async with secured_node(watch_buffer_events_max=16) as node:
        await node.add_user("ann", [JOBS, Permission(Access.READ, single_key(b"other"))])
        call, talking = node.stream("Watch", "ann")
        call.request(WATCH)
        call.request(pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"other")))
        assert [(await call.next_response(pb.WatchResponse)).created for _ in range(2)] == [
            True
        ] * 2
        await lag(node, call)
        await node.auth.internal.users.change(RevokePermission("ann", JOBS.keys))
        call.reads.set()
        async with asyncio.timeout(60):
            while not (response := await call.next_response(pb.WatchResponse)).canceled:
                assert response.events
        assert (response.watch_id, "PermissionDenied" in response.cancel_reason) == (0, True)
        await node.ask("Put", "root", pb.PutRequest(key=b"other"))
        assert (await call.next_response(pb.WatchResponse)).watch_id == 1
        talking.cancel()


@in_virtual_time
async def test_a_slow_stream_ends_with_its_token_like_any_other() -> None:
    async with secured_node(watch_buffer_events_max=16) as node:
        await node.add_user("ann", [JOBS])
        call, talking = node.stream("Watch", "ann")
        call.request(WATCH)
        assert (await call.next_response(pb.WatchResponse)).created
        await lag(node, call)
        await node.auth.internal.users.change(RevokeAllTokens("ann"))
        call.reads.set()
        with pytest.raises(CallFailed) as failed:
            await talking
        assert failed.value.status is Status.UNAVAILABLE


@in_virtual_time
async def test_a_lease_is_not_renewed_after_a_revocation() -> None:
    async with secured_node() as node:
        await node.add_user("ann", [JOBS])
        await node.prepare()
        call, talking = node.stream("LeaseKeepAlive", "ann")

        async def renewed_s() -> int:
            call.request(pb.LeaseKeepAliveRequest(ID=LEASE))
            return (await call.next_response(pb.LeaseKeepAliveResponse)).TTL

        assert await renewed_s() == 60
        await node.auth.internal.users.change(RevokePermission("ann", JOBS.keys))
        assert await renewed_s() == 0
        talking.cancel()


@in_virtual_time
async def test_anonymous_clients_are_served_again_after_authentication_is_disabled() -> None:
    async with secured_node() as node:
        await failure_of(node, "Put", "stranger", PUT)
        await node.auth.internal.users.change(SetMode(Mode.OFF))
        await node.ask("Put", "stranger", PUT)


@pytest.mark.parametrize("path", ["/health", "/livez", "/readyz", "/version", "/metrics"])
@in_virtual_time
async def test_health_endpoints_need_no_credentials_but_metrics_do(path: str) -> None:
    async with secured_node() as node:
        serve = EtcdHttp(node.auth, node.handlers, CollectorRegistry(), check=lambda _: None)
        statuses = []
        for token in ("", node.tokens["root"]):
            client = Client("GET", path)
            client.scope["headers"].append((b"authorization", token.encode()))
            await serve(client.scope, client.receive, client.send)
            statuses.append(client.status)
    assert statuses == [401 if path == "/metrics" else 200, 200]


@in_virtual_time
async def test_root_needs_no_password_if_it_can_use_a_certificate() -> None:
    async with secured_node(Mode.OFF, has_client_ca=True) as node:
        await node.auth.internal.users.change(RevokeAllTokens("root"))
        await node.ask("AuthEnable", "stranger", pb.EmptyRequest())
        assert (await node.auth.internal.users.status()).mode is Mode.ON


@in_virtual_time
async def test_a_password_can_be_set_by_its_bcrypt_hash() -> None:
    hashed = b64encode(bcrypt.hashpw(b"pw", bcrypt.gensalt(4))).decode()
    async with secured_node() as node:
        await node.add_user("ann")
        change = partial(pb.AuthUserChangePasswordRequest, name="ann")
        for user, text, error in (
            ("ann", hashed, "permission denied"),
            ("root", "bm9uc2Vuc2U=", "must be a Base64 bcrypt hash"),
            ("root", "ü", "must be a Base64 bcrypt hash"),
        ):
            with pytest.raises(CallFailed, match=error):
                await node.ask("UserChangePassword", user, change(hashedPassword=text))
        await node.ask("UserChangePassword", "root", change(hashedPassword=hashed))
        await sign_in(node, "ann", "pw")
