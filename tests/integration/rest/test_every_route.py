"""Every route is allowed with its required permission and denied without it.

Add a row here for each new route or method. Each is called by a user with exactly that permission,
an unauthenticated client, a user without roles, a user with a similar permission, and root.
"""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import msgspec
import pytest
from litestar.types import ASGIApp
from msgspec import Struct
from prometheus_client import CollectorRegistry

from kvorum.mvcc.commands import (
    Access,
    AddRole,
    AddToken,
    AddUser,
    GrantPermission,
    GrantRole,
    Permission,
)
from kvorum.mvcc.types import EVERYTHING, KeyRange, prefix_range, single_key
from kvorum.node.auth.admin import new_secret
from kvorum.node.auth.security import token_text
from kvorum.rest.app import create_app
from kvorum.rest.types import RestOptions
from tests.integration.node.users_bench import Bench, bench_of
from tests.support.rest.asgi import JSON, Reply, call
from tests.support.rest.routes import ROUTES, find_route
from tests.support.rest.secured_api import api_of
from tests.support.virtual_time import in_virtual_time

READ, WRITE, BOTH = Access
KEY, NEIGHBOUR = single_key(b"k"), single_key(b"l")
LOCK, ELECTION = prefix_range(b"_locks/a/"), prefix_range(b"_elections/a/")
OPERATOR, BACKUP, ROOTS = "kvorum:operator", "kvorum:backup", "root"

type Right = str | tuple[Access, KeyRange]


class Row(Struct, frozen=True):
    """A request and the permission it ``takes``: "" for any user, or None if it is public."""

    method: str
    target: str
    takes: Right | None = ""
    body: object = None
    headers: tuple[tuple[bytes, bytes], ...] = ()


ANY_VERSION = (b"if-match", b"*")
LEASED = {"ttlSeconds": 60, "id": "leased"}
COMPARE = {"key": "k", "target": "version", "op": ">", "value": 0}
PUT = {"put": {"key": "k", "value": 1}}
HELLO = {"prefix": "k", "host": "web-1", "pid": 1, "progress": {}}
ROWS = (
    Row("GET", "/livez", None),
    Row("GET", "/readyz", None),
    Row("GET", "/"),
    Row("GET", "/swagger", None),
    Row("GET", "/swagger/openapi.json", None),
    Row("GET", "/console/", None),
    Row("GET", "/console/index.html", None),
    Row("GET", "/metrics"),
    Row("GET", "/cluster/info"),
    Row("GET", "/cluster/status"),
    Row("GET", "/cluster/load"),
    Row("GET", "/verdicts"),
    Row("GET", "/cluster/members"),
    Row("GET", "/cluster/log", ROOTS),
    Row("GET", "/snapshot", BACKUP),
    Row("GET", "/changes", BACKUP),
    Row("POST", "/cluster/members", OPERATOR, {"address": "n9:1"}),
    Row("DELETE", "/cluster/members/{member}", OPERATOR),
    Row("POST", "/cluster/members/{member}/promote", OPERATOR),
    Row("POST", "/cluster/members/{member}/drain", OPERATOR, {"seconds": 0}),
    Row("POST", "/cluster/transfer", OPERATOR),
    Row("POST", "/compact", OPERATOR, {"revision": 1}),
    Row("POST", "/compact", OPERATOR, {"keepRevisions": 1000}),  # Compacts nothing.
    Row("GET", "/quotas"),
    Row("POST", "/quotas/check", (READ, KEY), {"transactions": [[{"key": "k", "valueBytes": 1}]]}),
    Row("PUT", "/quotas?prefix=q", ROOTS, {"bytesMax": 4096}),
    Row("PUT", "/quotas?prefix=q&dryRun=true", ROOTS, {"bytesMax": 4096}),
    Row("DELETE", "/quotas?prefix=q", ROOTS),
    Row("GET", "/retention"),
    Row("PUT", "/retention?prefix=k", ROOTS, {"bytesMax": 4096}),
    Row("PUT", "/retention?prefix=k&dryRun=true", ROOTS, {"bytesMax": 4096}),
    Row("DELETE", "/retention?prefix=k", ROOTS),
    Row("POST", "/retention/forget?key=k", ROOTS),
    Row("POST", "/retention/forget?key=k&dryRun=true", ROOTS),
    Row("GET", "/key/k", (READ, KEY)),
    Row("GET", "/key/k?consistency=stale", (READ, KEY)),
    Row("GET", "/key/k?revision=1", (READ, KEY)),
    Row("PUT", "/key/k", (WRITE, KEY), {"value": 1}),
    Row("POST", "/key/k", (WRITE, KEY), {"value": 1}),
    Row("DELETE", "/key/k", (WRITE, KEY)),
    Row("PATCH", "/key/k", (BOTH, KEY), {"oldValue": 1, "newValue": 2}),
    Row("POST", "/increment/k", (BOTH, KEY)),
    Row("PUT", "/key/k?previous=true", (BOTH, KEY), {"value": 1}),
    Row("DELETE", "/key/k?previous=true", (BOTH, KEY)),
    Row("PUT", "/key/k", (BOTH, KEY), {"value": 1}, (ANY_VERSION,)),
    Row("DELETE", "/key/k", (BOTH, KEY), None, (ANY_VERSION,)),
    Row("GET", "/keys?start=k&end=k%00", (READ, KEY)),
    Row("GET", "/keys?start=k&end=k%00&countOnly=true", (READ, KEY)),
    Row("GET", "/keys?prefix=k&delimiter=/", (READ, prefix_range(b"k"))),
    Row("GET", "/history/changes?prefix=k", (READ, prefix_range(b"k"))),
    Row("GET", "/history/changesets?prefix=k", (READ, prefix_range(b"k"))),
    Row("GET", "/history/keys?prefix=k&revision=1", (READ, prefix_range(b"k"))),
    Row("GET", "/changesets/{number}/revert", (BOTH, KEY)),
    Row("POST", "/changesets/{number}/revert", (BOTH, KEY)),
    Row("POST", "/checks", (BOTH, KEY), {"operations": [PUT]}),
    Row("GET", "/mirrors"),
    Row("POST", "/mirrors/stream", (READ, prefix_range(b"k")), HELLO),
    Row("POST", "/mirrors/answers", "", {"ticket": "unknown n1", "number": 1}),
    Row("POST", "/mirrors/reports", "", {"ticket": "unknown n1", "number": 1, "progress": {}}),
    Row("GET", "/usage?prefix=k", (READ, prefix_range(b"k"))),
    Row("GET", "/history?key=k", (READ, KEY)),
    Row("DELETE", "/keys?start=k&end=k%00", (WRITE, KEY)),
    Row("POST", "/txn", (WRITE, KEY), {"then": [PUT]}),
    Row("POST", "/txn", (READ, KEY), {"else": [{"get": {"key": "k"}}]}),
    Row("POST", "/txn", (READ, KEY), {"compare": [COMPARE]}),
    Row("POST", "/batch", (WRITE, KEY), {"operations": [PUT]}),
    Row("GET", "/watch?key=k", (READ, KEY)),
    Row("GET", "/leases", (READ, EVERYTHING)),
    Row("POST", "/leases", "", {"ttlSeconds": 60}),
    Row("GET", "/leases/leased?keys=true", (READ, KEY)),
    Row("POST", "/leases/leased/keepalive", (WRITE, KEY)),
    Row("DELETE", "/leases/leased", (WRITE, KEY)),
    Row("GET", "/locks", (READ, prefix_range(b"_locks/"))),
    Row("GET", "/locks/a", (READ, LOCK)),
    Row("POST", "/locks/a", (BOTH, LOCK), {"ttlSeconds": 60}),
    Row("DELETE", "/locks/a?lease=free", (WRITE, LOCK)),
    Row("GET", "/holders"),
    Row("DELETE", "/holders?kind=lock&name=a&lease=free&token=1", (BOTH, LOCK)),
    Row("GET", "/elections", (READ, prefix_range(b"_elections/"))),
    Row("GET", "/elections/a", (READ, ELECTION)),
    Row("GET", "/elections/a/observe", (READ, ELECTION)),
    Row("POST", "/elections/a", (BOTH, ELECTION), {"ttlSeconds": 60}),
    Row("PUT", "/elections/a", (BOTH, ELECTION), {"lease": "free", "value": 1}),
    Row("DELETE", "/elections/a?lease=free", (WRITE, ELECTION)),
    Row("GET", "/command/x"),
    Row("POST", "/auth/login", None, {"user": "ann"}),
    Row("GET", "/auth/me"),
    Row("PUT", "/auth/me/password", ROOTS, {"password": "too short"}),  # All callers use tokens.
    Row("GET", "/auth/mode", ROOTS),
    Row("PUT", "/auth/mode", ROOTS, {"mode": "on", "password": "?"}),
    Row("GET", "/auth/users", ROOTS),
    Row("GET", "/auth/users/ann", ROOTS),
    Row("PUT", "/auth/users/eve", ROOTS),
    Row("PATCH", "/auth/users/ann", ROOTS, {"password": "correct horse battery"}),
    Row("DELETE", "/auth/users/eve", ROOTS),
    Row("PUT", "/auth/users/ann/roles/jobs", ROOTS),
    Row("DELETE", "/auth/users/ann/roles/jobs", ROOTS),
    Row("GET", "/auth/roles", ROOTS),
    Row("GET", "/auth/roles/jobs", ROOTS),
    Row("PUT", "/auth/roles/new", ROOTS),
    Row("DELETE", "/auth/roles/new", ROOTS),
    Row("POST", "/auth/roles/jobs/permissions", ROOTS, {"access": "read", "key": "k"}),
    Row("DELETE", "/auth/roles/jobs/permissions?key=k", ROOTS),
    Row("GET", "/auth/tokens", ROOTS),
    Row("POST", "/auth/tokens", ROOTS, {"name": "t", "user": "ann"}),
    Row("DELETE", "/auth/tokens?user=ann", ROOTS),
    Row("DELETE", "/auth/tokens/{token}", ROOTS),
    Row("POST", "/auth/tokens/{token}/rotate", ROOTS),
    Row("POST", "/auth/cookie"),
    Row("POST", "/auth/logout"),  # Last, because it revokes the token that the other rows use.
)


def test_there_is_a_row_for_every_route() -> None:
    known = {(route, method) for route, methods in ROUTES.items() for method in methods}
    assert {(find_route(row.target.partition("?")[0]), row.method) for row in ROWS} == known


class Front:
    """The REST API of a secured node, with a token for each test user."""

    def __init__(self, bench: Bench, app: ASGIApp) -> None:
        self._bench = bench
        self._app = app
        self._tokens: dict[str, str] = {}
        self._anns = ""  # the id of a token
        self._changeset = ""  # the last write of the key

    async def token(self, *has: Right) -> str:
        """Return a login token for a user with exactly these permissions and roles."""
        name = repr(has)
        if name not in self._tokens:
            user = f"user {len(self._tokens)}"
            await self._bench.change(AddUser(user))
            for number, right in enumerate(has):
                role = right if isinstance(right, str) else f"{user} {number}"
                if not isinstance(right, str):
                    grant = GrantPermission(role, Permission(*right))
                    await self._bench.change(AddRole(role), grant)
                await self._bench.change(GrantRole(user, role))
            token_id, secret, digest = new_secret()
            await self._bench.change(AddToken(token_id, user, digest, idle_ms=1 << 40))
            self._tokens[name] = token_text(token_id, 1, secret)
        return self._tokens[name]

    async def ask(self, row: Row, token: str = "") -> Reply:
        headers = [JSON, *row.headers]
        if token:
            headers.append((b"authorization", b"Bearer " + token.encode()))
        body = b"" if row.body is None else msgspec.json.encode(row.body)
        target = row.target.replace("{member}", self._bench.leader).replace("{token}", self._anns)
        target = target.replace("{number}", self._changeset)
        return await call(self._app, row.method, target.encode(), headers=headers, body=body)

    async def prepare(self) -> None:
        """Recreate the lease, its key and ann's token, which earlier requests may have removed."""
        root = await self.token("root")
        await self.ask(Row("DELETE", "/auth/tokens?user=ann"), root)
        made = await self.ask(Row("POST", "/auth/tokens", body={"name": "a", "user": "ann"}), root)
        self._anns = made.json["id"]
        await self.ask(Row("POST", "/leases", body=LEASED), root)
        put = Row("PUT", "/key/k?lease=leased", body={"value": 1})
        self._changeset = str((await self.ask(put, root)).json["revision"])


@asynccontextmanager
async def fronted() -> AsyncIterator[Front]:
    async with bench_of(1) as bench:
        auth = bench.cluster[bench.leader].member.auth
        app = create_app(auth, RestOptions(version="0"), registry=CollectorRegistry())
        yield Front(bench, app)


def neighbours(right: Right) -> tuple[tuple[Right, ...], ...]:
    """Return sets of permissions that come close to ``right`` but do not include it."""
    if isinstance(right, str):
        others: list[Right] = [one for one in (OPERATOR, BACKUP) if one != right]
        return ((*others, (BOTH, EVERYTHING)),)
    access, keys = right
    if keys == EVERYTHING:
        return (((BOTH, KeyRange(b"b", None)),),)
    elsewhere = (BOTH, NEIGHBOUR)
    if access is BOTH:
        return (elsewhere, (READ, keys)), (elsewhere, (WRITE, keys))
    return ((elsewhere, (WRITE if access is READ else READ, keys)),)


@in_virtual_time
@pytest.mark.parametrize("is_reading", [True, False])
async def test_each_route_requires_exactly_its_permission(is_reading: bool) -> None:
    async with fronted() as front:
        for row in ROWS:
            if (row.method == "GET") is not is_reading:
                continue
            await front.prepare()
            anonymous = await front.ask(row)
            assert (anonymous.status == 401) is (row.takes is not None), row
            assert b'"n1"' not in anonymous.body, "a 401 does not name the leader"
            without = await front.ask(row, await front.token())
            assert (without.status == 403) is bool(row.takes), (row, without)
            if row.takes:
                for others in neighbours(row.takes):
                    refused = await front.ask(row, await front.token(*others))
                    assert refused.status == 403, (row, others, refused)
                    assert refused.json["type"] == "urn:kvorum:problem:permission-denied"
                allowed = await front.ask(row, await front.token(row.takes))
                assert allowed.status not in (401, 403, 500), (row, allowed)
            await front.prepare()
            assert (await front.ask(row, await front.token("root"))).status not in (401, 403, 500)


@in_virtual_time
@pytest.mark.parametrize("is_chunked", [False, True])
async def test_a_route_that_takes_no_body_rejects_one(is_chunked: bool) -> None:
    options = b'{"dryRun": true}'
    framing = [(b"transfer-encoding", b"chunked")] if is_chunked else []
    async with api_of() as api:
        app = create_app(
            api.node.member.auth, RestOptions(version="0"), registry=CollectorRegistry()
        )
        number = await api.put("a", 1)
        revert = f"POST /changesets/{number}/revert"
        for line in (
            revert,
            "DELETE /key/a",
            "DELETE /keys?all=true",
            "DELETE /leases/l",
            "GET /keys",
        ):
            method, target = line.split()
            body = [b"", options] if is_chunked else options
            reply = await call(app, method, target.encode(), headers=[JSON, *framing], body=body)
            assert (reply.status, b"takes no body" in reply.body) == (400, True), line
        empty = await call(app, "DELETE", b"/key/a", headers=framing, body=[b"", b""])
        assert empty.status == 200


@in_virtual_time
async def test_order_of_request_checks() -> None:
    """Checks run in this order: HTTP validity, origin, authentication, and routing."""
    async with fronted() as front:
        nowhere, foreign = Row("POST", "/nowhere"), (b"origin", b"https://other.example")
        two_hosts = ((b"host", b"other"), foreign)
        assert (await front.ask(msgspec.structs.replace(nowhere, headers=two_hosts))).status == 400
        assert (await front.ask(msgspec.structs.replace(nowhere, headers=(foreign,)))).status == 403
        assert (await front.ask(nowhere)).status == 401
        assert (await front.ask(Row("PUT", "/livez"))).status == 405
        assert (await front.ask(nowhere, "kvt_wrong")).status == 401
        assert (await front.ask(nowhere, await front.token())).status == 404


@in_virtual_time
async def test_basic_is_offered_first_to_programs_and_never_to_a_pages_script() -> None:
    """Some programs read only the first challenge, and a browser opens a dialog for Basic."""
    program = b'Basic realm="kvorum", charset="UTF-8", Bearer realm="kvorum"'
    navigation = b'Bearer, Basic realm="kvorum", charset="UTF-8"'
    browser = (b"user-agent", b"Mozilla/5.0")
    powershell = b"Mozilla/5.0 (Windows NT; Windows NT 10.0; en-US) WindowsPowerShell/5.1.19041.1"
    winhttp = b"Mozilla/4.0 (compatible; Win32; WinHttp.WinHttpRequest.5)"
    async with fronted() as front:
        for headers, challenges in (
            ((), program),
            (((b"user-agent", powershell),), program),
            (((b"user-agent", winhttp), (b"accept", b"*/*")), program),
            (((b"sec-fetch-mode", b"navigate"), browser), navigation),
            (((b"sec-fetch-mode", b"cors"), browser), b"Bearer"),
            ((browser, (b"accept", b"text/html,*/*;q=0.8")), navigation),
            ((browser, (b"accept", b"*/*")), b"Bearer"),
        ):
            response = await front.ask(Row("GET", "/keys", headers=headers))
            assert response.headers[b"www-authenticate"] == challenges, headers
