"""Each parameter of the OpenAPI document, sent as the empty string, is rejected or has a meaning.

An unset variable in a script sends such a request. The test takes a request that succeeds, and
empties one path, query or header parameter, or one text field of its body. The node must reject
that, unless ``MEANINGS`` has a check for it. A new parameter is tested without being listed.
"""

import asyncio
import copy
import fnmatch
import re
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import asynccontextmanager
from functools import cache
from typing import Any, NamedTuple
from urllib.parse import quote, urlencode

import msgspec
import pytest
from argon2 import PasswordHasher
from litestar.types import ASGIApp
from prometheus_client import CollectorRegistry

from kvorum.mvcc.commands import SetPassword
from kvorum.rest.app import create_app
from kvorum.rest.types import RestOptions
from tests.integration.node.users_bench import bench_of
from tests.support.rest.asgi import JSON, Reply, call
from tests.support.rest.routes import OPERATIONS, resolved
from tests.support.rest.stream_client import StreamClient
from tests.support.virtual_time import in_virtual_time

type Request = dict[str, Any]
"""The values of a request, under ``path``, ``query``, ``header`` and ``body``."""
type Place = tuple[str | int, ...]
"""Where a value is in a request, as in ``("body", "then", 0, "put", "key")``."""

# --- The parameters --------------------------------------------------------------------

ROUTES = {one["operationId"]: (method.upper(), path, one) for path, method, one in OPERATIONS}


def places_of(operation: dict[str, Any]) -> Iterator[Place]:
    for parameter in map(resolved, operation.get("parameters", ())):
        yield parameter["in"], parameter["name"]
    content = resolved(operation.get("requestBody", {})).get("content", {})
    if "application/json" in content:
        yield from text_fields(content["application/json"]["schema"], ("body",))


def text_fields(schema: dict[str, Any], place: Place) -> Iterator[Place]:
    schema = resolved(schema)
    if "string" in schema.get("type", ()) or "enum" in schema:
        yield place
    for keyword in ("oneOf", "anyOf", "allOf"):
        for alternative in schema.get(keyword, ()):
            yield from text_fields(alternative, place)
    for name, field in schema.get("properties", {}).items():
        yield from text_fields(field, (*place, name))
    if "items" in schema:
        yield from text_fields(schema["items"], (*place, 0))


def label(operation: str, place: Place) -> str:
    return f"{operation} " + ".".join(step for step in place if isinstance(step, str))


PARAMETERS = {
    label(name, place): (name, place)
    for name, (_, _, operation) in ROUTES.items()
    for place in places_of(operation)
}

# --- Requests that succeed -------------------------------------------------------------

STORED = {
    "a": {"valueBase64": "", "contentType": "image/png"},
    "k": {"value": 1},
    "z": {"value": 2},
}
PASSWORD = "correct horse battery"
SELECTIONS = ({"key": "k"}, {"prefix": "k"}, {"start": "k", "end": "l"})
OPEN_RANGES = ({"start": "k"}, {"end": "l"}, {"all": True})
VALUES = ({"value": 1}, {"valueBase64": "AA==", "contentType": "image/png"})
WRITES = [
    *({"put": {"key": "k", **value}} for value in VALUES),
    *({"delete": selection} for selection in SELECTIONS),
]
READS = [{"get": selection} for selection in SELECTIONS]
COMPARISONS = [
    *({**selection, "target": "value", "op": "=", "value": 1} for selection in SELECTIONS),
    {"key": "a", "target": "value", "op": "=", "valueBase64": "AA=="},
]


def queries(*given: dict[str, Any], **common: Any) -> list[Request]:
    return [{"query": query | common} for query in given]


def bodies(*given: dict[str, Any]) -> list[Request]:
    return [{"body": body} for body in given]


EXAMPLES: dict[str, list[Request]] = {
    "putKey": bodies(*VALUES),
    "putKeyAgain": bodies(*VALUES),
    "compareAndSetKey": bodies({"oldValue": 1, "newValue": 2}),
    "listKeys": queries({}, *SELECTIONS),
    "deleteKeys": queries(*SELECTIONS),
    "keyHistory": queries({"key": "k"}),
    "listChanges": queries(*SELECTIONS),
    "listChangesets": queries(*SELECTIONS),
    "listPastKeys": queries(*SELECTIONS, revision=3),
    "keyUsage": queries(*SELECTIONS),
    "listVerdicts": queries({}, *SELECTIONS[:2]),
    "listMirrors": queries({}, *SELECTIONS[:2]),
    "watchKeys": queries(*SELECTIONS, fromRevision=1),
    "batch": bodies(*({"operations": [one]} for one in WRITES)),
    "checkChange": bodies(*({"operations": [one]} for one in WRITES)),
    "txn": bodies(
        *({"compare": [one]} for one in COMPARISONS),
        *({"then": [one]} for one in WRITES + READS),
        *({"compare": COMPARISONS[-1:], "else": [one]} for one in WRITES + READS),
    ),
    "grantLease": bodies({"ttlSeconds": 60}),
    "acquireLock": bodies({"lease": "held"}),
    "releaseLock": queries({"lease": "held"}),
    "releaseHolder": queries({"kind": "lock", "name": "a", "lease": "held", "token": 4}),
    "campaign": bodies({"lease": "held"}),
    "proclaim": bodies({"lease": "held", "value": 1}),
    "resign": queries({"lease": "held"}),
    "login": bodies({"user": "root", "password": PASSWORD}),
    "setUsersMode": bodies({"mode": "on", "password": PASSWORD}),
    "setOwnPassword": bodies({"password": PASSWORD + "!", "currentPassword": PASSWORD}),
    "setPassword": bodies({"password": PASSWORD}),
    "addUser": [{"path": {"name": "eve"}, "body": {"roles": ["jobs"]}}],
    "addRole": [{"path": {"name": "new"}}],
    "grantRole": [{"path": {"role": "spare"}}],
    "grantPermission": bodies(*({"access": "read", **one} for one in SELECTIONS + OPEN_RANGES)),
    "revokePermission": queries(*SELECTIONS),
    "createToken": bodies({"name": "new", "user": "ann"}),
    "revokeTokens": queries({"user": "ann"}),
    "addMember": bodies({"address": "n9:1"}),
    "drainMember": bodies({"seconds": 0}),
    "transferLeadership": bodies({}),
    "compact": bodies({"revision": 1}),
    "forgetKey": queries({"key": "k"}),
    "setRetention": [{"query": {"prefix": "k"}, "body": {"bytesMax": 4096}}],
    "removeRetention": queries({"prefix": "k"}),
    "setQuota": [{"query": {"prefix": "k"}, "body": {"bytesMax": 4096}}],
    "checkRoom": bodies({"transactions": [[{"key": "k", "valueBytes": 1}]]}),
    "removeQuota": queries({"prefix": "k"}),
}
"""An operation needs examples if it has required parameters, or some that exclude each other."""


def parent_of(request: Request, place: Place) -> Any:
    """Return the object or list that has the value at ``place``, or None if it is absent."""
    part: Any = request
    for step in place[:-1]:
        part = part[step] if isinstance(step, int) else part.get(step)
        if part is None:
            return None
    return part


def example_for(operation: str, place: Place) -> Request:
    """Return the first example that has the parameter, or else the first that can take it."""
    examples = [
        {"path": {}, "query": {}, "header": {}, **example}
        for example in EXAMPLES.get(operation, [{}])
    ]
    fitting = [example for example in examples if parent_of(example, place) is not None]
    assert fitting, f"add a request with {label(operation, place)} to EXAMPLES"
    return next((one for one in fitting if place[-1] in parent_of(one, place)), fitting[0])


def changed(request: Request, place: Place, value: str | None) -> Request:
    """Return a copy of the request with ``value`` at ``place``, or with nothing if it is None."""
    request = copy.deepcopy(request)
    parent = parent_of(request, place)
    if value is None:
        parent.pop(place[-1], None)
    else:
        parent[place[-1]] = value
    return request


# --- The node --------------------------------------------------------------------------


class Node:
    """The REST API of a secured node, as root uses it."""

    def __init__(self, app: ASGIApp, token: str, member: str) -> None:
        self._app = app
        self._authorization = (b"authorization", b"Bearer " + token.encode())
        self._names = {
            "key": "k",
            "increment": "k",
            "command": "a",
            "locks": "a",
            "elections": "a",
            "leases": "held",
            "users": "ann",
            "roles": "jobs",
            "members": member,
            "changesets": "2",
        }
        """The usual path parameter of each collection."""

    async def send(self, operation: str, request: Request) -> Reply:
        """Send a request. The reply has what a stream sends within a second."""
        method, template, _ = ROUTES[operation]
        segments = template.split("/")
        for number, segment in enumerate(segments):
            if segment.startswith("{"):
                usual = self._names[segments[number - 1]]
                segments[number] = quote(request.get("path", {}).get(segment[1:-1], usual), "")
        target = f"{'/'.join(segments)}?{urlencode(request.get('query', {}))}".encode()
        given = request.get("header", {})
        headers = [(name.lower().encode(), value.encode()) for name, value in given.items()]
        headers += [JSON, self._authorization]
        if operation not in STREAMS:
            body = msgspec.json.encode(request["body"]) if "body" in request else b""
            return await call(self._app, method, target, headers=headers, body=body)
        client = StreamClient(self._app, method, target, headers=headers)
        await client.begin()
        await asyncio.sleep(1)  # Virtual time passes only when the node is idle.
        received = await client.received()
        client.leave()
        await client.done()
        return Reply(client.status, client.headers, received)

    async def delete(self, path: bytes) -> Reply:
        return await call(self._app, "DELETE", path, headers=[self._authorization])

    async def do(self, operation: str, **request: Any) -> Any:
        reply = await self.send(operation, request)
        assert reply.status in (200, 201), (operation, reply)
        return reply.json

    async def fill(self, operation: str) -> None:
        """Create what the examples of an operation refer to."""
        for key, value in STORED.items():
            await self.do("putKey", path={"key": key}, body=value)
        await self.do("grantLease", body={"id": "held", "ttlSeconds": DAY_S})
        await self.do("addRole", path={"name": "spare"})
        token = await self.do("createToken", body={"name": "old", "user": "ann"})
        self._names["tokens"] = token["id"]
        for earlier in EXAMPLES[NEEDS[operation]] if operation in NEEDS else ():
            await self.do(NEEDS[operation], **earlier)

    async def state(self) -> dict[str, Any]:
        return {listing: stable(await self.do(listing)) for listing in LISTINGS}


STREAMS = ("watchKeys", "observeElection", "changes", "snapshot")
LISTINGS = (
    "listKeys",
    "listLeases",
    "listUsers",
    "listRoles",
    "listTokens",
    "listRetention",
    "listQuotas",
)
NEEDS = {
    "findLock": "acquireLock",
    "releaseLock": "acquireLock",
    "releaseHolder": "acquireLock",
    "findElection": "campaign",
    "proclaim": "campaign",
    "resign": "campaign",
    "revokePermission": "grantPermission",
    "removeRetention": "setRetention",
    "removeQuota": "setQuota",
    "forgetKey": "setRetention",
}
"""The operation whose examples must be sent first."""
NEED_A_PEER = ("promoteMember", "removeMember", "transferLeadership")
"""A single node responds to valid requests of these operations with 409."""
DAY_S = 86_400
VOLATILE = re.compile("requestId|token|id|.*(Seconds|Ms|At)")
"""The fields that can differ between two nodes that got the same requests."""


def stable(value: Any) -> Any:
    if isinstance(value, dict):
        return {name: stable(one) for name, one in value.items() if not VOLATILE.fullmatch(name)}
    return [stable(one) for one in value] if isinstance(value, list) else value


@cache
def password_hash() -> str:
    """Return a hash of ``PASSWORD`` that is quick to verify."""
    return PasswordHasher(time_cost=1, memory_cost=8, parallelism=1).hash(PASSWORD)


@asynccontextmanager
async def node_for(operation: str) -> AsyncIterator[Node]:
    async with bench_of(1) as bench:
        await bench.change(SetPassword("root", password_hash()))
        auth = bench.cluster[bench.leader].member.auth
        token = await auth.login("root", PASSWORD)
        app = create_app(auth, RestOptions(version="0"), registry=CollectorRegistry())
        node = Node(app, token.text, bench.leader)
        await node.fill(operation)
        yield node


class Outcome(NamedTuple):
    status: int
    body: Any
    state: dict[str, Any]


async def outcome_of(operation: str, request: Request) -> Outcome:
    """Send a request to a new node."""
    async with node_for(operation) as node:
        reply = await node.send(operation, request)
        is_json = b"json" in reply.headers[b"content-type"] and operation not in STREAMS
        body = stable(reply.json) if is_json else reply.body
        return Outcome(reply.status, body, await node.state())


# --- What an empty value can mean ------------------------------------------------------

type Check = Callable[[str, Place, Request], Awaitable[None]]
"""Asserts a meaning, given the operation, the parameter, and the request in which it is empty."""


async def assert_same(operation: str, request: Request, other: Request) -> None:
    outcome = await outcome_of(operation, request)
    assert outcome.status in (200, 201), outcome
    assert outcome == await outcome_of(operation, other)


async def as_if_omitted(operation: str, place: Place, request: Request) -> None:
    await assert_same(operation, request, changed(request, place, None))


async def as_if_true(operation: str, place: Place, request: Request) -> None:
    await assert_same(operation, request, changed(request, place, "true"))


async def selects_all_keys(operation: str, place: Place, request: Request) -> None:
    unbounded = changed(changed(request, place, None), (*place[:-1], "start"), "")
    await assert_same(operation, request, unbounded)


async def stores_no_bytes(operation: str, _place: Place, request: Request) -> None:
    items = (await outcome_of(operation, request)).state["listKeys"]["items"]
    assert [item["valueBase64"] for item in items if item["key"] == "k"] == [""]


async def is_accepted(operation: str, _place: Place, request: Request) -> None:
    assert (await outcome_of(operation, request)).status == 200


async def matches_no_bytes(operation: str, _place: Place, request: Request) -> None:
    assert (await outcome_of(operation, request)).body["succeeded"]


OTHER_SELECTIONS = (
    *("listKeys query", "listChanges query", "listPastKeys query", "keyUsage query"),
    "listChangesets query",
    *("watchKeys query", "txn body.compare", "txn body.then.get", "txn body.else.get"),
)
MEANINGS: dict[str, Check] = {
    # A flag needs no value, as in ?previous.
    "* query.previous": as_if_true,
    "* query.dryRun": as_if_true,
    "listKeys query.reverse": as_if_true,
    "listKeys query.keysOnly": as_if_true,
    "listKeys query.countOnly": as_if_true,
    "listKeys query.ignoreCase": as_if_true,
    "watchKeys query.bookmarks": as_if_true,
    "findLease query.keys": as_if_true,
    "readyz query.verbose": as_if_true,
    "previewRevert query.values": as_if_true,
    # Selections, except those of deletes, grants and their revocations.
    "listVerdicts query.prefix": as_if_omitted,
    "listMirrors query.prefix": as_if_omitted,
    "listMirrors query.followers": as_if_omitted,
    "listMirrors query.brief": as_if_true,
    **{f"{where}.prefix": selects_all_keys for where in OTHER_SELECTIONS},
    **{f"{where}.start": as_if_omitted for where in OTHER_SELECTIONS},
    **{f"{where}.end": as_if_omitted for where in OTHER_SELECTIONS},
    # Filters, and the position of the first page.
    "listKeys query.delimiter": as_if_omitted,
    "listKeys query.contains": as_if_omitted,
    "listTokens query.user": as_if_omitted,
    "list* query.cursor": as_if_omitted,
    "checkRoom body.cursor": as_if_omitted,
    "checkRoom body.transactions.contentType": as_if_omitted,
    "*[Rr]evert* query.cursor": as_if_omitted,
    "list* query.after": as_if_omitted,
    "watchKeys header.Last-Event-ID": as_if_omitted,
    # Others.
    "watchKeys header.X-Kvorum-Verdict-Key": as_if_omitted,
    "listVerdicts header.X-Kvorum-Connections": as_if_omitted,
    "* header.Prefer": as_if_omitted,
    "* header.X-Kvorum-Message": as_if_omitted,
    "getKey header.If-None-Match": as_if_omitted,
    "login body.name": as_if_omitted,
    "putKey* body.valueBase64": stores_no_bytes,
    "checkChange body.*.put.valueBase64": is_accepted,
    "* body.*.put.valueBase64": stores_no_bytes,
    "txn body.compare.valueBase64": matches_no_bytes,
}
"""The check for each parameter that may be empty, by a pattern of its label."""

WRONG_NAMES = {
    "login body.user": 401,
    "login body.password": 401,
    "setOwnPassword body.currentPassword": 403,
    "setPassword body.currentPassword": 403,
    "addUser body.roles": 409,
    "createToken body.user": 409,
    "transferLeadership body.target": 404,
}
"""The status for each empty value that is rejected like any other wrong name or password."""


def meaning_of(name: str) -> Check | None:
    patterns = (pattern for pattern in MEANINGS if fnmatch.fnmatchcase(name, pattern))
    return next((MEANINGS[pattern] for pattern in patterns), None)


# --- Tests -----------------------------------------------------------------------------


def test_the_tables_name_only_what_the_document_has() -> None:
    assert [pattern for pattern in MEANINGS if not fnmatch.filter(PARAMETERS, pattern)] == []
    assert WRONG_NAMES.keys() <= PARAMETERS.keys()
    assert EXAMPLES.keys() <= ROUTES.keys()


@pytest.mark.parametrize("operation", sorted({name for name, _ in PARAMETERS.values()}))
@in_virtual_time
async def test_an_empty_parameter_without_a_meaning_is_rejected(operation: str) -> None:
    examples: list[Request] = []
    async with node_for(operation) as node:
        before = await node.state()
        for name, (owner, place) in PARAMETERS.items():
            if owner != operation or meaning_of(name):
                continue
            example = example_for(operation, place)
            if example not in examples:
                examples.append(example)
            reply = await node.send(operation, changed(example, place, ""))
            expected = (400, 404) if place[0] == "path" else (WRONG_NAMES.get(name, 400),)
            assert reply.status in expected, f"{name}: reject it if empty, or add it to MEANINGS"
        assert await node.state() == before
    for example in examples:  # The empty value must be the only reason for the rejection.
        async with node_for(operation) as node:
            reply = await node.send(operation, example)
        assert reply.status in ((409,) if operation in NEED_A_PEER else (200, 201)), reply


@pytest.mark.parametrize(
    "path",
    [
        *("/auth/roles//jobs", "/auth/users//ann/", "/auth/users/ann//", "/auth/users//%61nn"),
        *("/auth//users/ann", "/leases//held", "/leases/%2Fheld"),
    ],
)
@in_virtual_time
async def test_an_empty_segment_selects_no_other_resource(path: str) -> None:
    async with node_for("deleteUser") as node:
        before = await node.state()
        assert (await node.delete(path.encode())).status == 404
        assert await node.state() == before


@pytest.mark.parametrize("operation", ["batch", "txn"])
@in_virtual_time
async def test_all_selects_every_key_and_stands_alone(operation: str) -> None:
    field = "then" if operation == "txn" else "operations"
    async with node_for(operation) as node:
        for wrong in ({"all": False}, {"all": True, "prefix": "k"}, {"all": True, "prefix": ""}):
            reply = await node.send(operation, {"body": {field: [{"delete": wrong}]}})
            assert reply.status == 400
        await node.do(operation, body={field: [{"delete": {"all": True}}]})
        assert (await node.do("listKeys"))["items"] == []


@pytest.mark.parametrize("name", list(filter(meaning_of, PARAMETERS)))
@in_virtual_time
async def test_an_empty_parameter_has_its_listed_meaning(name: str) -> None:
    (operation, place), check = PARAMETERS[name], meaning_of(name)
    assert check is not None
    await check(operation, place, changed(example_for(operation, place), place, ""))
