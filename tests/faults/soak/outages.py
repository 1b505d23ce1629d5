"""Requests that are abandoned while a node has no leader, or while it stops."""

import asyncio
import signal
import time
from collections.abc import Iterator
from contextlib import AsyncExitStack, contextmanager

import httpx
from google.protobuf.message import Message

from kvorum.etcd.api import METHODS
from kvorum.etcd.pb import etcd_pb2 as pb
from tests.faults.soak.clients import (
    Endpoint,
    Http,
    TransientRejection,
    check_status,
    grpc_connection,
    http2_post,
    http_request,
)
from tests.faults.soak.cluster import SoakCluster
from tests.faults.soak.etcd_requests import PATHS, to_json
from tests.support.processes.nodes import NodeProcess
from tests.support.wait import eventually

_LEASE = 0xDEAD
_POLLS_MAX = 10
_PENDING = b"kvorum_proposals_pending "


def _rest_writes(token: str) -> list[bytes]:
    value, slow = {"value": 1}, {"cookie": "a=b"}

    def txn(key: str) -> object:
        return {"then": [{"put": {"key": key, "value": 1}}]}

    return [
        http_request(token, "PUT", "/key/left/fast", value),
        http_request(token, "PUT", "/key/left/fast-ttl", value | {"ttlSeconds": 60}),
        http_request(token, "POST", "/txn", txn("left/fast-txn")),
        http_request(token, "PUT", "/key/left/litestar", value, slow),
        http_request(token, "PUT", "/key/left/large", {"value": "x" * 200_000}),
        http_request(token, "POST", "/txn", txn("left/litestar-txn"), slow),
        http_request(token, "POST", "/increment/left/counter"),
        http_request(token, "POST", "/leases", {"ttlSeconds": 600, "id": "left"}),
        http_request(token, "PUT", "/auth/roles/left"),
    ]


def _etcd_writes(via: str) -> list[tuple[str, Message]]:
    def put(kind: str) -> pb.PutRequest:
        return pb.PutRequest(key=f"left/{via}-{kind}".encode())

    conditional = put("conditional")
    is_new = pb.Compare(key=conditional.key, target="MOD", mod_revision=0)
    return [
        ("Put", put("put")),
        ("Txn", pb.TxnRequest(success=[{"request_put": put(kind)} for kind in "ab"])),
        ("Txn", pb.TxnRequest(compare=[is_new], success=[{"request_put": conditional}])),
        ("DeleteRange", pb.DeleteRangeRequest(key=b"kept")),
        ("LeaseGrant", pb.LeaseGrantRequest(ID=_LEASE, TTL=600)),
    ]


async def _start_writes(stack: AsyncExitStack, rest: Endpoint, etcd: Endpoint, unique: str) -> int:
    """Send writes in every way, each on a connection that ``stack`` aborts. Return their number."""
    retryable = {"idempotency-key": f"left-{unique}"}
    requests = _rest_writes(rest.token)
    requests.append(http_request(rest.token, "PUT", "/key/left/fast-id", {"value": 1}, retryable))
    for request in requests:
        (await stack.enter_async_context(Http(rest))).writer.write(request)
    for name, write in _etcd_writes("gateway"):
        http = await stack.enter_async_context(Http(etcd))
        http.writer.write(http_request(etcd.token, "POST", PATHS[name], to_json(write)))
    for name, write in _etcd_writes("websocket"):
        http = await stack.enter_async_context(Http(etcd))
        await http.start_websocket(PATHS[name], to_json(write))
    for name, write in _etcd_writes("http2"):
        await stack.enter_async_context(http2_post(etcd, PATHS[name], to_json(write)))
    client = await stack.enter_async_context(grpc_connection(etcd))
    for name, write in _etcd_writes("grpc"):
        call = client.stream(METHODS[name].path, metadata=(("token", etcd.token),))
        await call.send(write.SerializeToString(), last=True)
    return len(requests) + 4 * len(_etcd_writes(""))


@contextmanager
def _paused(node: NodeProcess) -> Iterator[None]:
    node.process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        node.process.send_signal(signal.SIGCONT)


async def _pending_writes(rest: Endpoint) -> int:
    async with Http(rest) as http:
        lines = (await http.send("GET", "/metrics")).body.splitlines()
    return next(int(float(line.split()[1])) for line in lines if line.startswith(_PENDING))


async def _has_leader(rest: Endpoint) -> bool:
    async with Http(rest) as http:
        return bool((await http.call("GET", "/cluster/info"))["leaderId"])


async def _await_disconnects(rest: Endpoint) -> None:
    """Wait until the node has dropped its writes, or has had ample time to notice their clients.

    A disconnect takes several iterations of the node's event loop, and so does each poll.
    """
    for _ in range(_POLLS_MAX):
        if not await _pending_writes(rest):
            return
        await asyncio.sleep(0.02)


async def abandon_writes(cluster: SoakCluster, number: int, unique: str, *, tls: bool) -> None:
    """Abandon writes that wait for a leader on node ``number``, and check that none is applied."""
    node, other = cluster[number], cluster[3 - number]
    rest = cluster.endpoint(node, "REST_ADDRESS", tls=tls)
    etcd = cluster.endpoint(node, "ETCD_ADDRESS", tls=tls)
    async with Http(rest) as http:
        await http.call("PUT", "/key/kept", {"value": 1})
    async with AsyncExitStack() as staying:
        with _paused(other):
            while await _has_leader(rest):  # noqa: ASYNC110 - the caller sets a timeout
                await asyncio.sleep(0.02)
            deadline_s = time.monotonic() + 2 * int(node.environ["MAX_ELECTION_TIMEOUT_MS"]) / 1000
            async with AsyncExitStack() as leaving:
                count = await _start_writes(leaving, rest, etcd, unique)
                while await _pending_writes(rest) < count:
                    if time.monotonic() > deadline_s:
                        raise TransientRejection(
                            "the node stopped waiting before all writes had arrived"
                        )
                    await asyncio.sleep(0.02)
            await _await_disconnects(rest)
            patient = await staying.enter_async_context(Http(etcd))
            put, timeout = to_json(pb.PutRequest(key=b"stayed")), {"grpc-timeout": "60S"}
            patient.writer.write(http_request(etcd.token, "POST", PATHS["Put"], put, timeout))
        check_status("the write of a client that stayed", await patient.response(), 200)
    async with Http(rest) as http:
        applied = [item["key"] for item in (await http.call("GET", "/keys?prefix=left/"))["items"]]
        statuses = {"/key/kept": 200, "/leases/left": 404}
        for path, status in (statuses | {f"/leases/{_LEASE:016x}": 404}).items():
            applied += [path] if (await http.send("GET", path)).status != status else []
        roles = (await http.call("GET", "/auth/roles"))["roles"]
        applied += [role for role in roles if role["name"] == "left"]
        metrics = (await http.send("GET", "/metrics")).body.decode().splitlines()
    assert not applied, f"writes were applied after their clients had disconnected: {applied}"
    counted = [line for line in metrics if 'status="499"' in line]
    assert sum(float(line.split()[-1]) for line in counted) >= len(_rest_writes("")), counted


async def stop_during_requests(cluster: SoakCluster) -> None:
    """Start a node without its peer, and stop it while requests that cannot finish are open."""
    node = cluster[1]
    node.launch()
    await asyncio.to_thread(eventually, "the node listens", lambda: _listens(node))
    rest = cluster.endpoint(node, "REST_ADDRESS")
    async with Http(rest) as probe, Http(rest) as upload, Http(rest) as last:
        probe.writer.write(http_request("", "GET", "/readyz?startWaitMs=60000"))
        upload.writer.write(http_request("", "POST", "/auth/login", {"user": "root"})[:-1])
        await last.send("GET", "/livez")
        assert await asyncio.to_thread(node.stop) == 0, node.log
        assert await probe.reader.read(12) == b"HTTP/1.1 503", "the probe got no response"


def _listens(node: NodeProcess) -> bool:
    node.check_alive()
    try:
        return node.request("GET", "/livez").status_code == 200
    except httpx.TransportError:
        return False
