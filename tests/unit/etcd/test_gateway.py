"""The JSON gateway, probes and metrics on the etcd port."""

import asyncio
import json
from typing import NoReturn, cast

import pytest
from google.protobuf.json_format import MessageToDict
from google.protobuf.message import Message
from prometheus_client import CollectorRegistry

from kvorum.errors import InvalidRequest, NoLeader
from kvorum.etcd.api import METHODS
from kvorum.etcd.gateway import ROUTES, EtcdHttp, stream_error, to_json
from kvorum.etcd.metrics import NAMES, EtcdAliasRegistry
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.commands import Put
from kvorum.net.http2.calls import CallFailed, Handlers, Status, StreamCall
from kvorum.node.restrictions import Cause
from kvorum.telemetry.metrics.all_metrics import ServiceMetrics
from tests.support.etcd.asgi_client import Client
from tests.support.etcd.node_services import node_services
from tests.support.rest.fake_auth import auth_disabled
from tests.support.rest.fake_service import FakeService
from tests.support.wait import soon

HISTORY_AGE_S = 3600
"""The age at which the node compacts its history."""


def app(node: FakeService, handlers: Handlers | None = None) -> EtcdHttp:
    registry = CollectorRegistry()
    return EtcdHttp(
        auth_disabled(node),
        handlers or node_services(node),
        registry,
        check=lambda _: None,
    )


async def ask(node: FakeService, method: str, path: str, **options: bytes) -> Client:
    client = Client(method, path, **options)
    await app(node)(client.scope, client.receive, client.send)
    assert client.has_end
    return client


@pytest.mark.parametrize("body", [b"{", b"[]", b'{"key": 5}', b"\xff", b'{"ID": "x"}'])
async def test_an_invalid_body_is_rejected(body: bytes) -> None:
    response = await ask(FakeService(), "POST", "/v3/cluster/member/remove", body=body)
    assert (response.status, response.json["code"]) in ((400, 3), (404, 5))


async def test_routes_are_posted_to() -> None:
    assert (await ask(FakeService(), "GET", "/v3/kv/range")).status == 501
    client, handles_nothing = Client("POST", "/v3/kv/range"), Handlers({}, {})
    await app(FakeService(), handles_nothing)(client.scope, client.receive, client.send)
    assert client.status == 501


@pytest.mark.parametrize(
    ("method", "path", "status", "body"),
    [
        ("POST", "/health", 405, b"Method Not Allowed\n"),
        ("GET", "/v2/keys", 404, b"404 page not found\n"),
        ("GET", "/v3/nothing", 404, b'{"code":5,"message":"Not Found"}'),
    ],
)
async def test_unknown_routes_get_etcds_responses(
    method: str, path: str, status: int, body: bytes
) -> None:
    response = await ask(FakeService(), method, path)
    assert (response.status, response.body) == (status, body)


async def test_errors_have_the_fields_of_all_releases() -> None:
    response = await ask(FakeService(), "POST", "/v3/kv/put", body=b"{}")
    text = "etcdserver: key is not provided"
    assert response.status == 400
    assert response.json == {"error": text, "code": 3, "message": text}


@pytest.mark.parametrize(
    ("code", "status", "phrase"),
    [(Status.NOT_FOUND, 404, "Not Found"), (Status.CANCELLED, 499, "")],
)
def test_stream_errors_have_the_fields_of_all_releases(
    code: Status, status: int, phrase: str
) -> None:
    line = json.loads(stream_error(CallFailed(code, "gone")))
    assert line["error"] == {
        "grpc_code": int(code),
        "http_code": status,
        "message": "gone",
        "http_status": phrase,
        "code": int(code),
    }


async def test_data_after_a_request_is_ignored(node: FakeService) -> None:
    body = b' {"key": "YQ", "nothing": 5} {"key": "Yg"}'
    assert (await ask(node, "POST", "/v3/kv/put", body=body)).status == 200
    assert (node.value(b"a"), node.value(b"b")) == (b"", None)


@pytest.mark.parametrize(
    "body",
    [
        b'{"key": "Z!zE="}',
        b'{"key": "\xc3\xa9"}',
        b'{"key": "YWFhYQ="}',
        b'{"key": "a"}',
        b'{"key": "YQ==="}',
        b'{"key": "-_+/"}',
    ],
)
async def test_bytes_that_are_no_base64_are_not_guessed(node: FakeService, body: bytes) -> None:
    node.append(Put("p", b"g1", b"1"), Put("q", b"a", b"1"))
    revision = node.revision
    for path in ("/v3/kv/put", "/v3/kv/deleterange"):
        response = await ask(node, "POST", path, body=body)
        assert response.status == 400
        assert "invalid value for bytes field" in response.json["message"]
    inner = b'{"success": [{"requestDeleteRange": %b}]}' % body
    assert (await ask(node, "POST", "/v3/kv/txn", body=inner)).status == 400
    assert node.revision == revision


@pytest.mark.parametrize("key", ["YS8/", "YS8_", "YS8/\\n", "YS8\\r\\n/"])
async def test_all_forms_of_base64_are_read(node: FakeService, key: str) -> None:
    body = f'{{"key": "{key}", "value": "YQ"}}'.encode()
    assert (await ask(node, "POST", "/v3/kv/put", body=body)).status == 200
    assert node.value(b"a/?") == b"a"


async def test_the_standard_alphabet_is_read_in_nested_requests(node: FakeService) -> None:
    body = b'{"success": [{"requestPut": {"key": "YS8/", "value": "fn5+"}}]}'
    assert (await ask(node, "POST", "/v3/kv/txn", body=body)).status == 200
    assert node.value(b"a/?") == b"~~~"


async def test_a_client_that_disconnects_does_not_get_the_lock() -> None:
    ended = asyncio.Event()

    async def lock(call: StreamCall) -> None:
        try:
            await call.receive()
            await asyncio.Event().wait()
        finally:
            ended.set()

    serve = app(FakeService(), Handlers({}, {METHODS["Lock"].path: lock}))
    client = Client("POST", "/v3/lock/lock", b'{"name": "YQ"}')
    serving = asyncio.ensure_future(serve(client.scope, client.receive, client.send))
    client.leave()
    await asyncio.wait_for(ended.wait(), 10)
    await serving
    ended.clear()
    client = Client("POST", "/v3/lock/lock", b'{"name": "YQ"}')
    client.scope["headers"].append((b"grpc-timeout", b"10m"))
    await serve(client.scope, client.receive, client.send)
    assert ended.is_set()
    assert (client.status, client.json["code"]) == (504, 4)


async def test_a_stream_takes_several_requests() -> None:
    asked = []

    async def keep_alive(call: StreamCall) -> None:
        while (request := await call.receive()) is not None:
            asked.append(pb.LeaseKeepAliveRequest.FromString(request).ID)

    client = Client("POST", "/v3/lease/keepalive", b'{"ID": 5}\n{"ID": 6}{"ID": 7} ')
    serve = app(FakeService(), Handlers({}, {METHODS["LeaseKeepAlive"].path: keep_alive}))
    await serve(client.scope, client.receive, client.send)
    assert asked == [5, 6, 7]


def test_every_method_has_a_route() -> None:
    assert set(ROUTES.values()) == set(METHODS) - {"RangeStream"}  # gRPC only, as in etcd


async def test_a_stream_lasts_until_the_client_leaves(node: FakeService) -> None:
    client = Client("POST", "/v3/watch", b'{"create_request": {"key": "YQ"}}')
    serving = asyncio.ensure_future(app(node)(client.scope, client.receive, client.send))
    await soon(lambda: b'"created":true' in client.body)
    node.append(Put("p", b"a", b"1"))
    await soon(lambda: b'"events":' in client.body)
    assert node.hub.watchers == 1
    client.leave()
    await serving
    assert node.hub.watchers == 0


async def test_a_stream_that_fails_later_ends_with_an_error_line() -> None:
    async def keep_alive(call: StreamCall) -> None:
        await call.send(pb.LeaseKeepAliveResponse(ID=1).SerializeToString())
        raise Refused

    class Refused(Exception):
        """An exception that no handler should raise."""

    client = Client("POST", "/v3/lease/keepalive", b"{}")
    serve = app(FakeService(), Handlers({}, {METHODS["LeaseKeepAlive"].path: keep_alive}))
    with pytest.raises(Refused):
        await serve(client.scope, client.receive, client.send)
    assert not client.has_end


async def test_health_needs_a_leader_free_space_and_a_read(node: FakeService) -> None:
    assert (await ask(node, "GET", "/health")).json == {"health": "true", "reason": ""}
    node.failure = NoLeader("nobody answers")
    response = await ask(node, "GET", "/health")
    assert (response.status, response.json["reason"]) == (503, "RANGE ERROR:nobody answers")
    assert (await ask(node, "GET", "/health", query=b"serializable=true")).status == 200
    node.leads, node.leader_id = False, ""
    assert (await ask(node, "GET", "/health")).json["reason"] == "RAFT NO LEADER"
    assert (await ask(node, "GET", "/health", query=b"serializable=true")).status == 200


@pytest.mark.parametrize("path", ["/health", "/readyz", "/readyz/linearizable_read"])
async def test_options_also_checks_health(node: FakeService, path: str) -> None:
    assert (await ask(node, "OPTIONS", path)).status == 200
    node.failure = NoLeader("no leader")
    assert (await ask(node, "OPTIONS", path)).status == 503


async def test_health_responses_are_counted_by_result(node: FakeService) -> None:
    node.leads, node.leader_id = False, ""
    serve = app(node)
    for path, query in (
        ("/health", b"serializable=true"),
        *[("/health", b"")] * 2,
        ("/livez", b""),
    ):
        client = Client("GET", path, query=query)
        await serve(client.scope, client.receive, client.send)
    counts = {each.name: each.samples[0].value for each in serve.health_counts.collect()}
    assert counts == {"etcd_server_health_success": 1, "etcd_server_health_failures": 2}


async def test_probes(node: FakeService) -> None:
    assert (await ask(node, "GET", "/livez")).body == b"ok\n"
    assert (await ask(node, "GET", "/readyz")).body == b"ok\n"
    assert (await ask(node, "GET", "/version")).json["etcdserver"] == "3.6.0"
    node.ready = (False, "catching up")
    response = await ask(node, "GET", "/readyz")
    assert response.status == 503
    assert b"[+]serializable_read ok\n[-]linearizable_read failed: catching up\n" in response.body
    assert (await ask(node, "GET", "/readyz", query=b"exclude=linearizable_read")).status == 200
    assert (await ask(node, "GET", "/readyz/serializable_read")).status == 200


async def test_a_node_that_has_diverged_reports_the_corrupt_alarm(node: FakeService) -> None:
    node.readiness._restrictions.add(Cause.DIVERGED, "any wording")
    assert (await ask(node, "GET", "/health")).json["reason"] == "ALARM CORRUPT"
    response = await ask(node, "GET", "/readyz/data_corruption")
    assert response.status == 503
    assert response.body.startswith(b"[-]data_corruption failed: alarm activated: CORRUPT")
    assert (await ask(node, "GET", "/livez")).status == 200


async def test_cross_site_requests_are_rejected() -> None:
    def refuse(_: object) -> None:
        raise InvalidRequest("a page of another site")

    node, client = FakeService(), Client("POST", "/v3/kv/put")
    serve = EtcdHttp(auth_disabled(node), node_services(node), CollectorRegistry(), check=refuse)
    await serve(client.scope, client.receive, client.send)
    assert client.status == 403


async def test_metrics_have_the_names_that_dashboards_ask_for() -> None:
    registry = EtcdAliasRegistry()
    metrics = ServiceMetrics(registry, version="1")
    metrics.member.raft.proposals_failed.inc("overloaded")
    node, client = FakeService(), Client("GET", "/metrics")
    serve = EtcdHttp(auth_disabled(node), node_services(node), registry, check=lambda _: None)
    await serve(client.scope, client.receive, client.send)
    text = client.body.decode()
    assert 'etcd_server_proposals_failed_total{reason="overloaded"} 1\n' in text
    assert 'kvorum_proposals_failed_total{reason="overloaded"} 1.0\n' in text
    assert "# TYPE etcd_disk_wal_fsync_duration_seconds histogram" in text
    known = {metric.name for metric in registry.collect()}
    assert set(NAMES) <= known


async def test_a_request_is_carried_out_before_the_next_one_is_read() -> None:
    got = []

    async def keep_alive(call: StreamCall) -> None:
        while (request := await call.receive()) is not None:
            got.append(pb.LeaseKeepAliveRequest.FromString(request).ID)

    client = Client("POST", "/v3/lease/keepalive", b'{"ID": 5} {"ID": nothing}')
    serve = app(FakeService(), Handlers({}, {METHODS["LeaseKeepAlive"].path: keep_alive}))
    await serve(client.scope, client.receive, client.send)
    assert got == [5]
    assert "invalid request body" in client.body.decode()


async def test_a_body_with_too_many_objects_is_rejected() -> None:
    response = await ask(FakeService(), "POST", "/v3/kv/range", body=b"{}" * 1_000_000)
    assert (response.status, response.json["code"]) == (400, 3)
    assert "too many operations" in response.json["message"]


async def test_a_transaction_within_its_limits_is_read_however_many_objects_it_has() -> None:
    reads = [{"requestRange": {"key": "YQ=="}}] * 60
    nested = [{"requestTxn": {"success": reads}}] * 60
    body = json.dumps({"success": nested}).encode()
    response = await ask(FakeService(), "POST", "/v3/kv/txn", body=body)
    assert (response.status, len(response.json["responses"])) == (200, 60)


async def test_an_idle_watch_gets_no_unrequested_progress(node: FakeService) -> None:
    """Some clients treat every line as a change."""
    node.append(Put("p", b"a", b"1"))
    client = Client("POST", "/v3/watch", b'{"create_request": {"key": "YQ"}}')
    serving = asyncio.ensure_future(app(node)(client.scope, client.receive, client.send))
    await asyncio.sleep(1)
    for number in range(40):
        node.pass_time(HISTORY_AGE_S / 10)
        node.append(Put(f"q{number}", b"b", b"1"))
        await asyncio.sleep(30)
    client.leave()
    await serving
    assert client.body.count(b"\n") == 1


_PAIRS = [
    pb.KeyValue(key=b"%d" % number, value="ü".encode(), version=number) for number in range(1000)
]
_RANGE = pb.RangeResponse(
    header=pb.ResponseHeader(revision=5), kvs=_PAIRS, more=True, count=1 << 60
)


@pytest.mark.parametrize(
    "response",
    [
        _RANGE,
        pb.TxnResponse(succeeded=True, responses=[pb.ResponseOp(response_range=_RANGE)] * 2),
        pb.WatchResponse(watch_id=-1, events=[pb.Event(type=pb.Event.DELETE, kv=_PAIRS[1])] * 1000),
        pb.LeaseLeasesResponse(leases=[pb.LeaseStatus(ID=number) for number in range(3000)]),
        pb.SnapshotResponse(remaining_bytes=1, blob=bytes(10_000), version="3.6.0"),
        pb.LeaseTimeToLiveResponse(ID=1, keys=[b"[%d]" % number for number in range(3000)]),
        pb.AuthRoleListResponse(roles=[f"role-{number}" for number in range(1000)]),
    ],
    ids=lambda response: type(response).__name__,
)
async def test_a_large_response_is_converted_in_slices(
    response: Message, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("kvorum.etcd.gateway.TIME_SLICE_S", 0)
    monkeypatch.setattr("kvorum.etcd.gateway._PARSED_BYTES", 100)
    writing = asyncio.ensure_future(to_json(type(response), response.SerializeToString()))
    await asyncio.sleep(0)
    assert not writing.done()
    assert json.loads(await writing) == MessageToDict(response, preserving_proto_field_name=True)


class Unsized:
    """A range response that forbids ``ByteSize``, which would encode all of it."""

    def __init__(self) -> None:
        message = pb.RangeResponse()
        self.ListFields, self.MergeFromString = message.ListFields, message.MergeFromString

    def ByteSize(self) -> NoReturn:  # noqa: N802 - as messages have it
        raise AssertionError


async def test_a_large_response_is_not_encoded_to_find_its_size() -> None:
    encoded = pb.RangeResponse(kvs=_PAIRS).SerializeToString()
    written = json.loads(await to_json(cast("type[Message]", Unsized), encoded))
    assert len(written["kvs"]) == len(_PAIRS)


async def test_a_large_response_is_parsed_in_pieces() -> None:
    """Virtual time does not pass during the conversion, so only parsing yields."""
    lease = pb.LeaseTimeToLiveResponse(ID=-1, keys=[bytes(1 << 10)] * 640)
    writing, turns = asyncio.ensure_future(to_json(type(lease), lease.SerializeToString())), 0
    while not writing.done():
        await asyncio.sleep(0)
        turns += 1
    assert turns >= 10


async def test_a_long_list_of_keys_takes_many_slices(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("kvorum.etcd.gateway.TIME_SLICE_S", 0)
    lease = pb.LeaseTimeToLiveResponse(keys=[b"%d" % number for number in range(20_000)])
    writing, turns = asyncio.ensure_future(to_json(type(lease), lease.SerializeToString())), 0
    while not writing.done():
        await asyncio.sleep(0)
        turns += 1
    assert turns >= 20


async def test_a_short_response_takes_one_slice() -> None:
    writing = asyncio.ensure_future(
        to_json(pb.RangeResponse, pb.RangeResponse(count=1).SerializeToString())
    )
    await asyncio.sleep(0)
    assert writing.result() == b'{"count":"1"}'


async def test_a_stream_that_fails_at_once_has_a_status_and_an_error_object() -> None:
    response = await ask(FakeService(), "POST", "/v3/election/observe", body=b"x")
    assert (response.status, response.json["code"], response.json["error"]["code"]) == (400, 3, 3)
