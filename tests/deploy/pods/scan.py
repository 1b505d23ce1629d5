"""Check what a test pod serves without credentials, on every port, route and method.

The client can reach all of the pod's addresses and uses both plain text and TLS, but has neither a
password nor a certificate.
"""

import asyncio
import re
import ssl
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

import httpx
import msgspec
from google.protobuf.json_format import MessageToJson
from grpc_health.v1 import health_pb2
from grpc_reflection.v1alpha import reflection_pb2

from kvorum.etcd.api import METHODS as ETCD
from kvorum.etcd.api import STREAMS
from kvorum.etcd.gateway import ROUTES as GATEWAY
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.net.http2.calls import CallFailed, Status
from kvorum.net.http2.client import Client, connect
from kvorum.transport.pb import kvorum_pb2, raft_pb2
from tests.deploy.pods.probes import unverified_context
from tests.deploy.pods.sandbox import ROOT
from tests.support.etcd.permission_table import ROWS, is_auth_error
from tests.support.rest.routes import ROUTES

type Asked = tuple[str, str]
"""An HTTP method and a path."""
type Answers = dict[Asked, tuple[int, str]]
"""The status and body for each request. Status 0 means that no response arrived."""

_LISTENS = {"tcp": "0A", "tcp6": "0A", "udp": "07", "udp6": "07"}
"""The states of listening sockets (the kernel's include/net/tcp_states.h)."""
METHODS = ("GET", "HEAD", "POST", "PUT", "PATCH", "DELETE")
_OURS = (kvorum_pb2.DESCRIPTOR, raft_pb2.DESCRIPTOR)
_COMMON = (health_pb2.DESCRIPTOR, reflection_pb2.DESCRIPTOR)
_AT_ONCE = 16
_PATIENCE_S = 10.0


def ports(pid: int) -> set[int]:
    """Return the ports that listen in the process's network namespace, except on loopback."""
    found = set()
    for protocol, listens in _LISTENS.items():
        for line in Path(f"/proc/{pid}/net/{protocol}").read_text().splitlines()[1:]:
            place, state = line.split()[1], line.split()[3]
            address, port = place.split(":")
            is_own = address.endswith("7F") or address == "0" * 24 + "01000000"
            if state == listens and not is_own:
                found.add(int(port, 16))
    return found


def rest_requests() -> list[Asked]:
    """Return every HTTP method for every path in the route table and the OpenAPI document."""
    document = msgspec.json.decode((ROOT / "api/swagger.json").read_bytes())
    paths = {*ROUTES, *document["paths"], "/nowhere"}
    return [(method, _filled(path)) for path in sorted(paths) for method in METHODS]


def etcd_requests() -> list[Asked]:
    """Return requests for the HTTP endpoints of the etcd port."""
    probes = ("health", "livez", "readyz", "version", "metrics", "debug/vars", "nowhere")
    return [*(("GET", f"/{path}") for path in probes), *(("POST", path) for path in GATEWAY)]


def _body_of(path: str) -> str:
    """Return a valid request body if ``path`` is an etcd gateway method, and otherwise "{}"."""
    name = GATEWAY.get(path, "")
    return MessageToJson(ROWS[name][0].request, indent=None) if name else "{}"


def _filled(path: str) -> str:
    return re.sub(r"\{\w+\}", "index.html" if "{asset}" in path else "x", path)


def stranger() -> ssl.SSLContext:
    """Return a client TLS context that neither presents nor verifies a certificate."""
    context = unverified_context()
    context.set_ecdh_curve("prime256v1")  # Always available, and faster than some defaults.
    return context


async def ask_all(
    ip: str, port: int, asked: Iterable[Asked], tls: ssl.SSLContext | None
) -> Answers:
    """Send all requests concurrently. Raises ``httpx.TimeoutException`` if one times out."""
    url = f"{'https' if tls else 'http'}://{ip}:{port}"
    places = httpx.Limits(max_connections=_AT_ONCE)
    patience = httpx.Timeout(_PATIENCE_S, pool=None)
    headers = {"Content-Type": "application/json", **({} if tls else {"Connection": "close"})}
    async with httpx.AsyncClient(
        base_url=url, verify=tls or True, limits=places, timeout=patience, headers=headers
    ) as client:

        async def ask(one: Asked) -> tuple[Asked, tuple[int, str]]:
            return one, await _ask(client, *one)

        return dict(await asyncio.gather(*map(ask, asked)))


async def _ask(client: httpx.AsyncClient, method: str, path: str) -> tuple[int, str]:
    body = "" if method in {"GET", "HEAD"} else _body_of(path)
    try:
        async with client.stream(method, path, content=body) as response:
            if "content-length" in response.headers:
                await response.aread()  # Allows the connection to be reused.
                return response.status_code, f"{response.headers} {response.text}"
            begun = await anext(response.aiter_text(), "")  # A stream never ends.
            return response.status_code, begun
    except httpx.TimeoutException:
        raise
    except httpx.TransportError, ssl.SSLError:
        return 0, ""


def calls() -> Iterator[tuple[str, bytes]]:
    """Yield the path and a valid request for every gRPC method that kvorum serves."""
    for name, rows in ROWS.items():
        yield ETCD[name].path, rows[0].request.SerializeToString()
    watch = kvorum_pb2.WatchRequest(prefix=b"").SerializeToString()
    for file in (*_OURS, *_COMMON):
        yield from ((path, watch if "kvorum.v1" in path else b"") for path in _paths(file))


def _paths(file: Any) -> Iterator[str]:
    for service in file.services_by_name.values():
        yield from (f"/{service.full_name}/{method.name}" for method in service.methods)


async def call_all(
    ip: str, port: int, tls: ssl.SSLContext | None
) -> dict[str, bytes | CallFailed | None]:
    """Call every gRPC method and return its first message or error, or None if it sends none."""
    async with connect(ip, port, tls=tls) as client:
        return {path: await _call(client, path, request) for path, request in calls()}


async def _call(client: Client, path: str, request: bytes) -> bytes | CallFailed | None:
    try:
        call = client.stream(path, timeout_s=_PATIENCE_S)
        try:
            await call.send(request, last=path.rpartition("/")[2] not in STREAMS)
            return await call.receive()
        finally:
            call.cancel()
    except CallFailed as failure:
        return failure


def is_served(path: str, said: bytes | CallFailed | None) -> bool:
    """Return whether the call got past authentication, whatever its result."""
    if isinstance(said, CallFailed):
        others = (Status.UNIMPLEMENTED, Status.UNAVAILABLE)  # UNAVAILABLE: the connection failed.
        return not is_auth_error(said) and said.status not in others
    match path.rpartition("/")[2]:
        case "Watch" if said is not None and path.startswith("/etcdserverpb"):
            return not pb.WatchResponse.FromString(said).canceled
        case "LeaseKeepAlive" if said is not None:
            return pb.LeaseKeepAliveResponse.FromString(said).TTL > 0
    return True
