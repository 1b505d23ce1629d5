"""No kind of request or stream leaves a reference cycle, in the pure or the compiled build.

Nodes almost never run a full garbage collection, so the cycles of long-lived streams would pile up.
The soak does not see them, because it collects before it counts.
"""

import asyncio
import json
from collections.abc import Awaitable, Iterator
from contextlib import closing
from pathlib import Path

import pytest
import uvloop

from tests.faults.soak.checked_writes import repeat_checks
from tests.faults.soak.clients import Endpoint, Http, grpc_connection, http_request
from tests.faults.soak.cluster import SoakCluster
from tests.faults.soak.etcd_requests import (
    ALL,
    GO_METADATA,
    PATHS,
    Etcd,
    over_grpc,
    repeat_gateway,
    repeat_grpc,
    repeat_native_grpc,
)
from tests.faults.soak.outages import abandon_writes
from tests.faults.soak.rest_requests import Rest, repeat_rest

pytestmark = pytest.mark.long  # `.ci/run` selects this file for the compiled build.

IN_LIBRARIES = (
    "_get_class_mro_and_typevar_mappings",  # msgspec, when it inspects a type
    "_find_method_handler",  # grpcio, when a call starts on the peer port
    "AbortError",  # grpcio, when such a call is rejected
)
WATCH = json.dumps({"create_request": {"key": "aw=="}}).encode()
WEBSOCKET_CLOSE = b"\x88\x80" + bytes(4)


async def end_gateway_streams(etcd: Endpoint) -> None:
    """Disconnect from a watch that requires a leader, and close a WebSocket as a browser does."""
    async with Http(etcd) as http:
        headers = {"grpc-metadata-hasleader": "true"}
        http.writer.write(http_request(etcd.token, "POST", PATHS["Watch"], WATCH, headers))
        assert b"created" in (await http.response(is_endless=True)).body
    async with Http(etcd) as http:
        await http.start_websocket(PATHS["Watch"], WATCH)
        assert b"created" in await http.websocket_message()
        http.writer.write(WEBSOCKET_CLOSE)
        await http.reader.read()


async def use_as_application(rest: Endpoint, etcd: Endpoint) -> None:
    """Send the requests for which a user other than root gets a service of their own."""
    async with Http(rest) as http:
        root = Rest(http, set())
        await root("PUT /auth/users/app", None, 201)
        await root("PUT /auth/roles/app", None, 201)
        await root("POST /auth/roles/app/permissions", {"access": "both", "prefix": "e/"})
        await root("PUT /auth/users/app/roles/app")
        token = (await root("POST /auth/tokens", {"name": "app", "user": "app"}, 201))["token"]
    async with grpc_connection(etcd) as client:
        call = Etcd(over_grpc(client, token), set())
        await call("Txn", success=[{"request_put": {"key": b"e/a"}}, {"request_range": ALL}])
        await call("Unlock", key=(await call("Lock", name=b"e/lock")).key)


def requests(cluster: SoakCluster) -> Iterator[tuple[str, Awaitable[None]]]:
    rest, etcd, peer = (
        cluster.endpoint(cluster[1], f"{port}_ADDRESS") for port in ("REST", "ETCD", "SELF")
    )
    etcd_with_tls = cluster.endpoint(cluster[2], "ETCD_ADDRESS", tls=True)
    yield "REST", repeat_rest(rest, "rest", set())
    yield (
        "checks",
        repeat_checks(rest, cluster.endpoint(cluster[2], "REST_ADDRESS"), "checks", set()),
    )
    yield "gRPC", repeat_grpc(etcd, "grpc", set())
    yield "Go's gRPC", repeat_grpc(etcd_with_tls, "go", set(), GO_METADATA)
    yield "gateway", repeat_gateway(etcd, "gateway", set())
    yield "gateway streams", end_gateway_streams(etcd_with_tls)
    yield "kvorum's gRPC", repeat_native_grpc(etcd)
    yield "peer port", repeat_native_grpc(peer)
    yield "no leader", abandon_writes(cluster, 1, "outage", tls=False)
    yield "application", use_as_application(rest, etcd)


async def find_cycles(cluster: SoakCluster) -> list[str]:
    await asyncio.to_thread(cluster.start_all)
    await cluster.log_in()
    await cluster.collect_garbage()
    found = []
    for name, sending in requests(cluster):
        await sending
        cycles = await cluster.collect_garbage()
        found += [f"after {name}, {count} times: {cycle}" for cycle, count in cycles.items()]
    return found


@pytest.mark.timeout(300)
def test_no_request_or_stream_leaves_cyclic_garbage(tmp_path: Path) -> None:
    timeouts = {"MIN_ELECTION_TIMEOUT_MS": "2000", "MAX_ELECTION_TIMEOUT_MS": "3000"}
    with closing(SoakCluster(tmp_path, **timeouts)) as cluster:
        found = uvloop.run(find_cycles(cluster))
    own = [cycle for cycle in found if not any(name in cycle for name in IN_LIBRARIES)]
    assert not own, "\n".join(own)
