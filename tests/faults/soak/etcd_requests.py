"""Every method of the etcd API, over gRPC and the JSON gateway, and the peer port's methods."""

import asyncio
import json
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any

from google.protobuf import json_format
from google.protobuf.message import Message

from kvorum.etcd.api import METHODS, STREAMS
from kvorum.etcd.gateway import ROUTES
from kvorum.net.http2.calls import CallFailed, Status
from kvorum.net.http2.client import Client
from kvorum.transport.pb import kvorum_pb2
from tests.faults.soak.clients import (
    STEP_S_MAX,
    Endpoint,
    Http,
    TransientRejection,
    abandon,
    abandon_dials,
    first_data_frame,
    grpc_connection,
    http2_post,
    http_request,
)
from tests.faults.soak.cluster import PASSWORD

PATHS = {name: path for path, name in reversed(list(ROUTES.items()))}
"""The gateway's path of each method."""
ALL = {"key": b"e/", "range_end": b"e0"}
_PASSING = (Status.UNAVAILABLE, Status.DEADLINE_EXCEEDED, Status.RESOURCE_EXHAUSTED)

type Metadata = tuple[tuple[str, str], ...]
GO_METADATA: Metadata = (
    ("user-agent", "grpc-go/1.59.0"),
    ("client-api-version", "3.5"),
    ("grpc-accept-encoding", "gzip"),
    ("hasleader", "true"),
)
"""What etcd's Go client sends with ``WithRequireLeader``."""

type Transport = Callable[[str, Message], Awaitable[Any]]
"""Calls a method and returns its first response, or raises ``CallFailed``."""


def to_json(request: Message) -> bytes:
    return json_format.MessageToJson(request, indent=None).encode()


async def first_response(
    client: Client, token: str, path: str, request: bytes, extra: Metadata = ()
) -> bytes:
    """Call a gRPC method. A stream is cancelled after its first response."""
    metadata = (("token", token), ("authorization", f"Bearer {token}"), *extra)
    call = client.stream(path, metadata=metadata)
    try:
        await call.send(
            request, last=not path.endswith(("Watch/Watch", "KeepAlive")) or "kvorum" in path
        )
        response = await call.receive()
        if path.rpartition("/")[2] not in STREAMS:
            await call.receive()
        return response or b""
    finally:
        call.cancel()


def over_grpc(client: Client, token: str, extra: Metadata = ()) -> Transport:
    async def call(name: str, request: Message) -> Any:
        method = METHODS[name]
        response = await first_response(
            client, token, method.path, request.SerializeToString(), extra
        )
        return method.response.FromString(response)

    return call


def over_http(http: Http) -> Transport:
    async def call(name: str, request: Message) -> Any:
        if name not in STREAMS:
            return _from_json(name, (await http.send("POST", PATHS[name], to_json(request))).body)
        async with Http(http.endpoint) as own:
            own.writer.write(
                http_request(own.endpoint.token, "POST", PATHS[name], to_json(request))
            )
            return _from_json(name, (await own.response(is_endless=True)).body)

    return call


def over_http2(endpoint: Endpoint) -> Transport:
    async def call(name: str, request: Message) -> Any:
        async with http2_post(endpoint, PATHS[name], to_json(request)) as connection:
            return _from_json(name, await first_data_frame(connection))

    return call


def over_websocket(endpoint: Endpoint) -> Transport:
    async def call(name: str, request: Message) -> Any:
        async with Http(endpoint) as http:
            await http.start_websocket(PATHS[name], to_json(request))
            return _from_json(name, await http.websocket_message())

    return call


def _from_json(name: str, body: bytes) -> Message:
    content = json.loads(body)
    if "error" in content:
        error = content["error"] if isinstance(content["error"], dict) else content
        raise CallFailed(Status(error["code"]), error["message"])
    return json_format.ParseDict(content.get("result", content), METHODS[name].response())


class Etcd:
    """A client that checks each status, and records its requests."""

    def __init__(self, transport: Transport, sent: set[str]) -> None:
        self.transport = transport
        self.replayable: list[tuple[str, Message]] = []
        self._sent = sent

    async def __call__(self, method: str, status: Status = Status.OK, /, **fields: Any) -> Any:
        request = METHODS[method].request(**fields)
        self._sent.add(method)
        if "Auth/" not in METHODS[method].path:
            self.replayable.append((method, request))
        try:
            response = await self.transport(method, request)
        except CallFailed as failed:
            if failed.status is status:
                return None
            raise (TransientRejection if failed.status in _PASSING else AssertionError)(
                f"{method}: {failed}"
            ) from failed
        assert status is Status.OK, f"{method} succeeded, expected {status.name}"
        return response


async def repeat_grpc(
    endpoint: Endpoint, unique: str, sent: set[str], extra: Metadata = ()
) -> None:
    """Call every method, and then cancel, time out and abandon the same calls."""
    metadata = (("token", endpoint.token), *extra)
    async with grpc_connection(endpoint) as client:
        etcd = Etcd(over_grpc(client, endpoint.token, extra), sent)
        for requests in (_keys, _leases, _cluster, _users, _passwords):
            await requests(etcd, unique)
        await etcd("RangeStream", **ALL)
        await Etcd(over_grpc(client, unique), sent)("AuthDisable", Status.UNAUTHENTICATED)
        for path in (*(method.path for method in METHODS.values()), f"/{unique}/Method"):
            for token in (endpoint.token, unique):
                with suppress(CallFailed):
                    await first_response(client, token, path, b"\xff", extra)
        async with grpc_connection(endpoint) as lost:
            for name, request in etcd.replayable:
                path, data = METHODS[name].path, request.SerializeToString()
                cancelled = client.stream(path, metadata=metadata)
                await cancelled.send(data, last=True)
                cancelled.cancel()
                late = client.stream(path, metadata=(*metadata, ("grpc-timeout", "1u")))
                await late.send(data, last=True)
                with suppress(CallFailed):
                    await late.receive()
                late.cancel()
                await lost.stream(path, metadata=metadata).send(data, last=True)
        await etcd("DeleteRange", **ALL)


async def repeat_gateway(endpoint: Endpoint, unique: str, sent: set[str]) -> None:
    """Call every method over HTTP/1.1 and abandon it, and call some over the other protocols."""
    async with Http(endpoint) as http:
        etcd = Etcd(over_http(http), sent)
        for requests in (_keys, _leases, _cluster, _users):
            await requests(etcd, unique)
        for transport in (over_http2(endpoint), over_websocket(endpoint)):
            other = Etcd(transport, sent)
            await other("Put", key=b"e/a")
            await other("Put", Status.INVALID_ARGUMENT)
            await other("Range", **ALL)
            await other("Watch", create_request=ALL)
        for path in ("/health", "/version", "/livez", "/readyz", "/metrics", f"/v3/{unique}"):
            await http.send("GET", path)
        for path in PATHS.values():
            await http.send("POST", path, b"{")
        for name, request in etcd.replayable:
            await abandon(
                endpoint, http_request(endpoint.token, "POST", PATHS[name], to_json(request))
            )
        await abandon(endpoint, http_request(endpoint.token, "POST", PATHS["Put"], b"{}")[:-1])
        await etcd("DeleteRange", **ALL)


async def repeat_native_grpc(endpoint: Endpoint) -> None:
    """Call kvorum's own gRPC methods, which the peer port and partly the etcd port serve."""
    watch = kvorum_pb2.WatchRequest(prefix=b"e/").SerializeToString()
    async with grpc_connection(endpoint) as client:
        await first_response(client, endpoint.token, "/grpc.health.v1.Health/Check", b"")
        await first_response(client, endpoint.token, "/kvorum.v1.Watch/Watch", watch)
        raft = "/raft_protocol.RaftService"
        for path in ("/kvorum.v1.Watch/Watch", f"{raft}/RequestForVote", f"{raft}/AppendEntries"):
            with suppress(CallFailed):
                await first_response(client, endpoint.token, path, b"\xff")
        metadata = (("authorization", f"Bearer {endpoint.token}"),)
        left_open = client.stream("/kvorum.v1.Watch/Watch", metadata=metadata)
        await left_open.send(watch, last=True)
        await left_open.receive()
    async with grpc_connection(endpoint) as client:
        with suppress(CallFailed):
            await first_response(client, endpoint.token, f"{raft}/Stream", b"\xff")
    await abandon_dials(endpoint)


async def _keys(etcd: Etcd, unique: str) -> None:
    key = f"e/{unique}".encode()
    revision = (await etcd("Put", key=key, value=b"1")).header.revision
    await etcd("Put", key=b"e/a", value=b"1", prev_kv=True)
    await etcd("Put", key=key, ignore_value=True)
    await etcd("Put", Status.NOT_FOUND, key=key, lease=404)
    await etcd("Range", key=key)
    await etcd("Range", Status.OUT_OF_RANGE, key=key, revision=1 << 60)
    for options in (
        {"limit": 1},
        {"serializable": True, "count_only": True},
        {"sort_target": "MOD", "sort_order": "DESCEND"},
        {"min_mod_revision": revision, "revision": revision},
    ):
        await etcd("Range", **ALL, **options)
    put, get = {"request_put": {"key": key}}, {"request_range": {"key": key}}
    is_new = {"key": key, "target": "MOD", "mod_revision": 0}
    await etcd("Txn", compare=[is_new], success=[put], failure=[get])
    await etcd("Txn", success=[{"request_range": ALL}])
    nested = {"request_txn": {"success": [put, {"request_range": ALL}]}}
    await etcd("Txn", compare=[{**ALL, "result": "GREATER", "version": 0}], success=[nested])
    await etcd("Watch", create_request=ALL)
    await etcd("Watch", create_request={**ALL, "start_revision": revision, "prev_kv": True})
    await etcd("DeleteRange", key=key, prev_kv=True)
    await etcd("DeleteRange", **ALL, prev_kv=True)
    await etcd("Compact", Status.OUT_OF_RANGE, revision=1 << 60)


async def _leases(etcd: Etcd, unique: str) -> None:
    name = f"e/{unique}".encode()
    lease = (await etcd("LeaseGrant", TTL=STEP_S_MAX)).ID
    await etcd("Put", key=b"e/leased", lease=lease)
    await etcd("LeaseKeepAlive", ID=lease)
    await etcd("LeaseTimeToLive", ID=lease, keys=True)
    await etcd("LeaseLeases")
    await etcd("Unlock", key=(await etcd("Lock", name=name, lease=lease)).key)
    leader = (await etcd("Campaign", name=name, lease=lease, value=b"1")).leader
    await etcd("Proclaim", leader=leader, value=b"2")
    await etcd("Leader", name=name)
    await etcd("Observe", name=name)
    await etcd("Resign", leader=leader)
    await etcd("LeaseRevoke", ID=lease)
    await etcd("LeaseRevoke", Status.NOT_FOUND, ID=lease)


async def _cluster(etcd: Etcd, _unique: str) -> None:
    for name in ("MemberList", "Alarm", "Status", "Defragment", "Hash", "HashKV", "Snapshot"):
        await etcd(name)
    await etcd("MemberAdd", Status.INVALID_ARGUMENT, peerURLs=["?"])
    await etcd("MemberRemove", Status.NOT_FOUND, ID=404)
    await etcd("MemberUpdate", Status.NOT_FOUND, ID=404, peerURLs=["http://localhost:1"])
    await etcd("MemberPromote", Status.NOT_FOUND, ID=404)
    await etcd("MoveLeader", Status.FAILED_PRECONDITION, targetID=404)
    await etcd("Downgrade", Status.INVALID_ARGUMENT, version="?")


async def _users(etcd: Etcd, unique: str) -> None:
    await etcd("UserAdd", name=unique, options={"no_password": True})
    await etcd("RoleAdd", name=unique)
    await etcd("RoleGrantPermission", name=unique, perm=ALL)
    await etcd("UserGrantRole", user=unique, role=unique)
    await etcd("UserGet", name=unique)
    await etcd("RoleGet", role=unique)
    for name in ("UserList", "RoleList", "AuthStatus", "AuthEnable"):
        await etcd(name)
    await etcd("UserRevokeRole", name=unique, role=unique)
    await etcd("RoleRevokePermission", role=unique, **ALL)
    await etcd("RoleDelete", role=unique)
    await etcd("UserDelete", name=unique)


async def _passwords(etcd: Etcd, unique: str) -> None:
    await etcd("UserAdd", name=unique, password=PASSWORD)
    await etcd("Authenticate", name=unique, password=PASSWORD)
    await etcd("UserDelete", name=unique)
    await etcd("UserChangePassword", Status.FAILED_PRECONDITION, name=unique, password=PASSWORD)


async def write_folders(endpoint: Endpoint, times: int = 1) -> None:
    """Write to so many folders that each history is short, and is full after a few rounds."""
    puts = [{"request_put": {"key": b"team-%d/a" % number}} for number in range(200)]
    async with grpc_connection(endpoint) as client:
        etcd = Etcd(over_grpc(client, endpoint.token), set())
        for _ in range(times):
            await etcd("Txn", success=puts[:100])
            await etcd("Txn", success=puts[100:])


async def fill_tables(endpoint: Endpoint) -> None:
    """Fill the bounded tables that ordinary rounds would take minutes to fill."""
    async with grpc_connection(endpoint) as client:
        etcd = Etcd(over_grpc(client, endpoint.token), set())
        for _ in range(11):
            await asyncio.gather(*(etcd("LeaseGrant", TTL=2) for _ in range(100)))
            await asyncio.gather(*(etcd("Put", key=b"e/a") for _ in range(200)))
    await write_folders(endpoint, times=40)  # These fill the shared history, and then their own.
