"""Every operation of the REST API: successful, failed and abandoned."""

import json
import re
from collections.abc import Mapping
from typing import Any

from tests.faults.soak.clients import (
    STEP_S_MAX,
    Endpoint,
    Http,
    abandon,
    check_status,
    http_request,
)
from tests.faults.soak.cluster import PASSWORD, ROOT

OPERATIONS = [
    (method.upper(), path)
    for path, methods in json.loads((ROOT / "api/swagger.json").read_text())["paths"].items()
    for method in methods
    if method != "parameters"
]
PUT = {"put": {"key": "r/a", "value": 1}}
COMPARE = {"key": "r/a", "target": "version", "op": ">", "value": 0}
LARGE = bytes(100_000)
RAW = {"content-type": "application/octet-stream"}


class Rest:
    """A client that checks each status, and records its requests."""

    def __init__(self, http: Http, sent: set[tuple[str, str]]) -> None:
        self.http = http
        self.replayable: list[bytes] = []
        self._sent = sent

    async def __call__(
        self,
        line: str,
        body: object = None,
        status: int = 200,
        headers: Mapping[str, str] = {},
    ) -> Any:
        method, target = line.split()
        self._record(method, target, body, headers)
        response = await self.http.send(method, target, body, headers)
        check_status(line, response, status)
        return json.loads(response.body) if response.body.startswith(b'{"') else {}

    async def stream(self, target: str) -> None:
        """Open a stream, and disconnect after its first chunk."""
        request = self._record("GET", target, None, {})
        async with Http(self.http.endpoint) as http:
            http.writer.write(request)
            check_status(target, await http.response(is_endless=True), 200)

    def _record(self, method: str, target: str, body: object, headers: Mapping[str, str]) -> bytes:
        request = http_request(self.http.endpoint.token, method, target, body, headers)
        self._sent.add((method, _route_of(target)))
        if method == "GET" or not target.startswith(("/auth", "/cluster")):
            self.replayable.append(request)
        return request


def _route_of(target: str) -> str:
    path = target.partition("?")[0]
    for _, route in OPERATIONS:
        pattern = re.sub(r"\{\w+\}", "[^/]+", route.replace("{key}", ".+"))
        if re.fullmatch(pattern, path):
            return route
    return ""


async def repeat_rest(endpoint: Endpoint, unique: str, sent: set[tuple[str, str]]) -> None:
    """Send every kind of request once. ``unique`` makes names that no other round uses."""
    async with Http(endpoint) as http:
        rest = Rest(http, sent)
        for requests in (_keys, _ranges, _leases, _locks, _cluster, _roles, _logins):
            await requests(rest, unique)
        await _invalid_requests(endpoint, unique)
        for request in rest.replayable:
            await abandon(endpoint, request)
        await rest("DELETE /keys?prefix=r/")
        # An abandoned request can declare the retention again, without the next one removing it.
        removal = await http.send("DELETE", f"/retention?prefix=kept/{unique}/")
        if removal.status != 404:
            check_status("DELETE /retention", removal, 200)


async def revoke_leases(endpoint: Endpoint) -> None:
    """Revoke the leases of abandoned requests, of which faster rounds would leave more alive."""
    async with Http(endpoint) as http:
        for lease in (await http.call("GET", "/leases"))["leases"]:
            response = await http.send("DELETE", f"/leases/{lease['id']}")
            if response.status != 404:  # It may have expired.
                check_status("DELETE /leases", response, 200)


async def _keys(rest: Rest, unique: str) -> None:
    key = f"/key/r/{unique}"
    slow = {"cookie": "a=b"}  # The fast path declines unusual headers.
    for headers in ({}, slow):
        written = await rest(f"PUT {key}", {"value": 1}, 200, headers)
        await rest(f"POST {key}?previous=true", {"value": 2}, 200, headers)
        await rest(f"PATCH {key}", {"oldValue": 2, "newValue": 3}, 200, headers)
        await rest(f"PATCH {key}", {"oldValue": 2, "newValue": 3}, 409, headers)
        await rest(f"PUT {key}", {"value": 1}, 412, headers | {"if-none-match": "*"})
        for query in ("", "?consistency=stale", f"?revision={written['revision']}"):
            await rest(f"GET {key}{query}", None, 200, headers)
        await rest(f"DELETE {key}", None, 200, headers)
        await rest(f"GET {key}", None, 404, headers)
        await rest("POST /batch", {"operations": [PUT]}, 200, headers)
        txn = {"compare": [COMPARE], "then": [PUT, {"get": {"prefix": "r/"}}]}
        await rest("POST /txn", txn, 200, headers)
    for _ in range(2):
        await rest(f"PUT {key}", {"value": 1}, 200, {"idempotency-key": unique})
        await rest("POST /txn", {"then": [PUT]}, 200, {"idempotency-key": f"txn-{unique}"})
    await rest(f"GET /command/{unique}")
    await rest(f"HEAD {key}")
    await rest(f"OPTIONS {key}", None, 204)
    await rest("GET /key/r/a", None, 202, {"prefer": "respond-async"})
    await rest("PUT /key/r/later", {"value": 1}, 202, {"prefer": "respond-async"})
    await rest("PUT /key/r/brief", {"value": 1, "ttlSeconds": 1})
    await rest("POST /increment/r/counter")
    await rest("PUT /key/r/large", LARGE, 200, RAW)
    await rest("GET /key/r/large")
    await rest("DELETE /key/r/large")


async def _ranges(rest: Rest, unique: str) -> None:
    page = await rest("GET /keys?prefix=r/&limit=1")
    await rest(f"GET /keys?cursor={page['cursor']}")
    for query in ("countOnly=true", "delimiter=/", "reverse=true&limit=1000", "contains=a"):
        await rest(f"GET /keys?prefix=r/&{query}")
    await rest("GET /history?key=r/a&limit=3")
    await rest("GET /history/changes?prefix=r/&limit=3")
    await rest("GET /history/changesets?prefix=r/&limit=3")
    await rest(f"GET /history/keys?prefix=r/&revision={page['revision']}&limit=3")
    mistake = await rest(f"PUT /key/reverted/{unique}", {"value": 1})
    await rest(f"GET /changesets/{mistake['revision']}/revert?values=true")
    await rest(f"POST /changesets/{mistake['revision']}/revert")
    await rest("GET /usage?prefix=r/")
    await rest("GET /verdicts?prefix=r/")
    await rest("GET /holders")
    await rest.stream("/watch?prefix=r/")
    await rest.stream(f"/watch?prefix=r/&previous=true&fromRevision={page['revision'] - 5}")
    await rest.stream(f"/changes?after={page['revision'] - 5}")
    # This keeps more revisions than the folders' histories have, so they stay full.
    await rest("POST /compact", {"keepRevisions": 5000})
    await rest(f"PUT /retention?prefix=kept/{unique}/", {"bytesMax": 1024})
    await rest(f"PUT /key/kept/{unique}/a", {"value": 1, "ttlSeconds": 1})
    await rest("GET /retention")
    await rest("PUT /quotas?prefix=kept/", {"bytesMax": 1 << 30})
    await rest("GET /quotas")
    await rest("POST /quotas/check", {"transactions": [[{"key": "kept/a", "valueBytes": 1}]]})
    await rest("DELETE /quotas?prefix=kept/&dryRun=true")
    await rest(f"POST /retention/forget?key=kept/{unique}/a&dryRun=true")  # Others read the past.
    await rest(f"DELETE /retention?prefix=kept/{unique}/")


async def _leases(rest: Rest, unique: str) -> None:
    lease = (await rest("POST /leases", {"ttlSeconds": STEP_S_MAX}, 201))["id"]
    await rest("PUT /key/r/leased", {"value": 1, "lease": lease})
    await rest(f"POST /leases/{lease}/keepalive")
    await rest(f"GET /leases/{lease}?keys=true")
    await rest("GET /leases")
    await rest(f"DELETE /leases/{lease}")
    await rest(f"POST /leases/{unique}/keepalive", None, 404)


async def _locks(rest: Rest, unique: str) -> None:
    for kind in ("locks", "elections"):
        path = f"/{kind}/{unique}"
        lease = (await rest(f"POST {path}", {"ttlSeconds": STEP_S_MAX}))["lease"]
        await rest(f"POST {path}", {"ttlSeconds": 5, "queue": False}, 409)
        await rest(f"GET {path}")
        await rest(f"GET /{kind}")
        waiter = {"ttlSeconds": 5, "waitSeconds": 60}
        async with Http(rest.http.endpoint) as http:  # This client disconnects while it waits.
            http.writer.write(http_request(http.endpoint.token, "POST", path, waiter))
            await rest("PUT /key/r/a", {"value": 1})
            await rest("PUT /key/r/a", {"value": 1})
        if kind == "elections":
            await rest(f"PUT {path}", {"lease": lease, "value": 1})
            await rest.stream(f"{path}/observe")
        await rest(f"DELETE {path}?lease={lease}")
        await rest(f"DELETE /leases/{lease}")
    held = await rest(f"POST /locks/released-{unique}", {"ttlSeconds": STEP_S_MAX})
    acquisition = f"name=released-{unique}&lease={held['lease']}&token={held['token']}"
    await rest(f"DELETE /holders?kind=lock&{acquisition}")
    await rest(f"DELETE /leases/{held['lease']}")


async def _cluster(rest: Rest, unique: str) -> None:
    for path in (
        "/livez",
        "/readyz?verbose",
        "/cluster/status",
        "/cluster/log?limit=5",
        "/snapshot",
    ):
        await rest(f"GET {path}")
    for path in (
        "/cluster/load",
        "/",
        "/swagger/index.html",
        "/console/",
        "/metrics",
        "/cluster/members",
    ):
        await rest(f"GET {path}")
    info = await rest("GET /cluster/info")
    await rest(f"POST /cluster/members/{info['info']['nodeId']}/drain", {"seconds": 0})
    await rest("POST /cluster/transfer", {"target": unique}, 404)
    await rest("POST /cluster/members", {"address": unique}, 400)
    await rest(f"POST /cluster/members/{unique}/promote", None, 404)
    await rest(f"DELETE /cluster/members/{unique}", None, 404)


async def _roles(rest: Rest, unique: str) -> None:
    user, role = f"/auth/users/{unique}", f"/auth/roles/{unique}"
    await rest(f"PUT {user}", None, 201)
    await rest(f"PUT {role}", None, 201)
    await rest(f"POST {role}/permissions", {"access": "both", "prefix": "r/"})
    await rest(f"PUT {user}/roles/{unique}")
    for path in (user, role, "/auth/users", "/auth/roles", "/auth/tokens", "/auth/mode"):
        await rest(f"GET {path}")
    token = await rest("POST /auth/tokens", {"name": "soak", "user": unique}, 201)
    bearer = {"authorization": f"Bearer {token['token']}"}
    await rest("PUT /key/r/a", {"value": 1}, 200, bearer)
    await rest("GET /key/forbidden", None, 403, bearer)
    await rest(f"POST /auth/tokens/{token['id']}/rotate")
    await rest(f"DELETE /auth/tokens/{token['id']}")
    await rest(f"DELETE /auth/tokens?user={unique}")
    await _evict_revoked_token(rest, bearer)
    await rest(f"DELETE {role}/permissions?prefix=r/")
    await rest(f"DELETE {user}/roles/{unique}")
    await rest(f"DELETE {role}")
    await rest(f"DELETE {user}")


async def _logins(rest: Rest, unique: str) -> None:
    user = f"/auth/users/{unique}"
    await rest(f"PUT {user}", None, 201)
    await rest(f"PATCH {user}", {"password": PASSWORD})
    login = await rest("POST /auth/login", {"user": unique, "password": PASSWORD})
    bearer = {"authorization": f"Bearer {login['token']}"}
    await rest("GET /auth/me", None, 200, bearer)
    await rest("PUT /auth/me/password", {"password": "short"}, 403, bearer)
    await rest("PUT /auth/mode", {"mode": "off"}, 403, bearer)
    await rest("POST /auth/cookie", None, 200, bearer)
    await rest("POST /auth/logout", None, 200, bearer)
    await _evict_revoked_token(rest, bearer)
    await rest(f"DELETE {user}")


async def _evict_revoked_token(rest: Rest, bearer: Mapping[str, str]) -> None:
    """Use a revoked token once more, which removes it from the node's cache of credentials.

    That cache is bounded, but would look like a leak for the many hours that it takes to fill.
    """
    await rest("GET /auth/me", None, 401, bearer)


async def _invalid_requests(endpoint: Endpoint, unique: str) -> None:
    """Send each operation with an unknown parameter, with a wrong token and with half a body."""
    async with Http(endpoint) as http, Http(endpoint._replace(token=unique)) as unknown:
        for method, route in (*OPERATIONS, ("GET", f"/{unique}")):
            target = re.sub(r"\{\w+\}", unique, route) + f"?{unique}=1"
            await http.send(method, target)
            await unknown.send(method, target)
    for target in (f"/key/r/{unique}", "/auth/users/root"):
        request = http_request(endpoint.token, "PUT", target, {"value": 1})
        for part in (request[:-3], request[:20]):
            await abandon(endpoint, part)
    await abandon(endpoint, http_request(endpoint.token, "GET", "/keys?prefix=r/") * 3)
    await abandon(endpoint, b"\0 not HTTP\r\n\r\n")
    await abandon(endpoint._replace(tls=None), b"\x16\x03\x01\x02\x00")  # a partial TLS handshake
