"""The ``etcdserverpb.Maintenance`` and gRPC health services on an in-memory node."""

import asyncio
from hashlib import sha256
from unittest.mock import AsyncMock, Mock

import pytest

from kvorum.errors import FutureRevision, NoLeader, Rejected
from kvorum.etcd.api import member_number
from kvorum.etcd.maintenance import CHUNK_BYTES, PAGE_KEYS, Health, hash_keys
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.commands import Put, SetQuota
from kvorum.net.http2.calls import CallFailed, Status
from tests.support.etcd.fake_calls import FakeStreamCall, ask
from tests.support.etcd.node_services import node_services
from tests.support.rest.fake_service import FakeService

PATH = "/etcdserverpb.Maintenance/"


async def status(node: FakeService) -> pb.StatusResponse:
    return await ask(node_services(node), f"{PATH}Status", pb.EmptyRequest(), pb.StatusResponse)


async def alarms(node: FakeService) -> list[int]:
    response = await ask(node_services(node), f"{PATH}Alarm", pb.AlarmRequest(), pb.AlarmResponse)
    return [alarm.alarm for alarm in response.alarms]


async def move(node: FakeService, number: int) -> None:
    request = pb.MoveLeaderRequest(targetID=number)
    await ask(node_services(node), f"{PATH}MoveLeader", request, pb.HeaderResponse)


async def test_the_status_names_the_leader_by_its_number(node: FakeService) -> None:
    response = await status(node)
    assert response.leader == response.header.member_id == member_number("localhost:8001")
    assert response.version == "3.6.0"
    assert not response.errors
    node.leader_id = ""
    response = await status(node)
    assert response.leader == 0
    assert response.errors == ["etcdserver: no leader"]


async def test_a_full_store_is_an_alarm(node: FakeService) -> None:
    assert await alarms(node) == []
    node.quota_bytes = 1000
    await node.put("1", b"a", b"1" * 700)
    await node.put("2", b"b", b"1" * 700)  # rejected
    assert await alarms(node) == [pb.NOSPACE]
    assert "alarm:NOSPACE" in (await status(node)).errors[0]


async def test_a_prefix_at_its_quota_is_no_alarm_and_is_logged_at_a_limited_rate(
    node: FakeService, caplog: pytest.LogCaptureFixture
) -> None:
    await node.propose(SetQuota("1", b"team/", 1024))
    request = pb.PutRequest(key=b"team/a", value=b"1" * 1000)
    for _ in range(2):
        with pytest.raises(CallFailed) as failure:
            await ask(node_services(node), "/etcdserverpb.KV/Put", request, pb.PutResponse)
        assert failure.value.text == "etcdserver: mvcc: database space exceeded"
        assert caplog.text.count("the prefix 'team/' has no room") == 1
    assert await alarms(node) == []


async def test_an_unknown_alarm_action_changes_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    set_alarm = AsyncMock()
    monkeypatch.setattr(FakeService, "set_alarm", set_alarm, raising=False)
    request = pb.AlarmRequest(action=pb.AlarmRequest.AlarmAction.ValueType(7), alarm=pb.NOSPACE)
    response = await ask(node_services(FakeService()), f"{PATH}Alarm", request, pb.AlarmResponse)
    assert not response.alarms
    set_alarm.assert_not_called()


async def snapshot(monkeypatch: pytest.MonkeyPatch, content: bytes, size_bytes: int) -> bytes:
    """Stream a backup that declares ``size_bytes``, and whose file has ``content``."""
    read = AsyncMock(side_effect=lambda offset, size: content[offset : offset + size])
    backup = Mock(size_bytes=size_bytes, read=read)
    monkeypatch.setattr(FakeService, "open_backup", AsyncMock(return_value=backup), raising=False)
    call = FakeStreamCall()
    call.request(pb.EmptyRequest())
    try:
        await node_services(FakeService()).stream[f"{PATH}Snapshot"](call)
    finally:
        backup.close.assert_called_once()
    return b"".join(response.blob for response in call.sent(pb.SnapshotResponse))


@pytest.mark.parametrize("size_bytes", [1, 512, CHUNK_BYTES - 1, CHUNK_BYTES, CHUNK_BYTES + 1])
async def test_a_snapshot_is_padded_and_ends_with_its_hash(
    monkeypatch: pytest.MonkeyPatch, size_bytes: int
) -> None:
    padded = b"x" * size_bytes + bytes(-size_bytes % 512)
    sent = await snapshot(monkeypatch, b"x" * size_bytes, size_bytes)
    assert sent == padded + sha256(padded).digest()


async def test_a_truncated_backup_is_not_sent_as_a_valid_snapshot(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    with pytest.raises(OSError, match="ends at byte 100 of 1000"):
        await snapshot(monkeypatch, b"x" * 100, 1000)


async def test_a_backup_that_cannot_be_written_fails_with_a_status_that_is_not_retried(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    full = AsyncMock(side_effect=Rejected("no space left"))
    monkeypatch.setattr(FakeService, "open_backup", full, raising=False)
    call = FakeStreamCall()
    call.request(pb.EmptyRequest())
    with pytest.raises(CallFailed, match="no space left") as caught:
        await node_services(FakeService()).stream[f"{PATH}Snapshot"](call)
    assert caught.value.status is Status.FAILED_PRECONDITION


async def test_leadership_goes_to_the_member_with_that_number(node: FakeService) -> None:
    await move(node, member_number("localhost:8001"))
    assert node.transfers == []
    await move(node, member_number("localhost:8002"))
    assert node.transfers == ["localhost:8002"]
    with pytest.raises(CallFailed, match="not leader"):
        await move(node, member_number("localhost:8003"))


async def test_the_compacted_revision_is_the_one_that_a_client_named(node: FakeService) -> None:
    for number in range(5):
        await node.put(str(number), b"a", b"1")

    async def compacted() -> int:
        request = pb.HashKVRequest()
        response = await ask(node_services(node), f"{PATH}HashKV", request, pb.HashKVResponse)
        return response.compact_revision

    assert await compacted() == -1
    for revision in (3, 5):
        request = pb.CompactionRequest(revision=revision)
        path = "/etcdserverpb.KV/Compact"
        await ask(node_services(node), path, request, pb.HeaderResponse)
        assert await compacted() == revision


async def test_the_hash_is_of_keys_at_a_revision_whatever_came_later(node: FakeService) -> None:
    for number in range(PAGE_KEYS + 1):
        await node.put(f"{number}", b"%05d" % number, b"1")
    before = await hash_keys(node, 0)
    await node.put("last", b"%05d" % PAGE_KEYS, b"2")
    after = await hash_keys(node, 0)
    assert after.checksum != before.checksum
    assert await hash_keys(node, before.revision) == before
    await node.delete("first", b"00000")
    assert (await hash_keys(node, 0)).checksum != after.checksum


async def test_hashing_yields_to_the_event_loop(node: FakeService) -> None:
    node.append(*(Put(str(number), b"%d" % number, b"1") for number in range(2 * PAGE_KEYS)))
    hashing = asyncio.ensure_future(hash_keys(node, 0))
    await asyncio.sleep(0)
    assert not hashing.done()
    await hashing


async def test_the_hash_of_a_revision_that_is_still_to_come_asks_no_other_member(
    node: FakeService,
) -> None:
    await node.put("p", b"a", b"1")
    node.failure = NoLeader("none")
    with pytest.raises(FutureRevision):
        await hash_keys(node, 2)


@pytest.mark.parametrize("name", ["", "etcdserverpb.KV", "raft_protocol.RaftService"])
async def test_a_node_serves_while_it_is_ready(node: FakeService, name: str) -> None:

    async def status() -> pb.HealthCheckResponse.ServingStatus.ValueType:
        response = await ask(
            Health(node).handlers(),
            "/grpc.health.v1.Health/Check",
            pb.HealthCheckRequest(service=name),
            pb.HealthCheckResponse,
        )
        return response.status

    assert await status() == pb.HealthCheckResponse.SERVING
    node.ready = (False, "no leader is known")
    assert await status() == pb.HealthCheckResponse.NOT_SERVING


@pytest.mark.parametrize("name", ["readiness", "liveness", "etcd", "shop.v1.Store", "etcdserverpb"])
async def test_a_probe_may_choose_its_own_service_name(node: FakeService, name: str) -> None:
    handlers = Health(node, interval_s=0).handlers()
    request = pb.HealthCheckRequest(service=name)
    checked = await ask(handlers, "/grpc.health.v1.Health/Check", request, pb.HealthCheckResponse)

    call = FakeStreamCall()
    call.request(request)
    watching = asyncio.ensure_future(handlers.stream["/grpc.health.v1.Health/Watch"](call))
    try:
        watched = await call.next_response(pb.HealthCheckResponse)
    finally:
        watching.cancel()
    assert checked.status == watched.status == pb.HealthCheckResponse.SERVING


async def test_the_health_of_an_unknown_service_is_not_found(node: FakeService) -> None:
    handlers = Health(node, interval_s=0).handlers()
    request = pb.HealthCheckRequest(service="etcdserverpb.Typo")
    with pytest.raises(CallFailed) as caught:
        await ask(handlers, "/grpc.health.v1.Health/Check", request, pb.HealthCheckResponse)
    assert caught.value.status is Status.NOT_FOUND

    call = FakeStreamCall()
    call.request(request)
    watching = asyncio.ensure_future(handlers.stream["/grpc.health.v1.Health/Watch"](call))
    try:
        response = await call.next_response(pb.HealthCheckResponse)
        assert not watching.done(), "the protocol keeps the stream open"
    finally:
        watching.cancel()
    assert response.status == pb.HealthCheckResponse.SERVICE_UNKNOWN


async def test_a_health_watch_reports_only_changes() -> None:
    node, call = FakeService(), FakeStreamCall()
    [watch] = Health(node, interval_s=0).handlers().stream.values()
    call.request(pb.HealthCheckRequest())
    watching = asyncio.ensure_future(watch(call))
    try:
        first = await call.next_response(pb.HealthCheckResponse)
        node.ready = (False, "leaving")
        second = await call.next_response(pb.HealthCheckResponse)
    finally:
        watching.cancel()
    assert [first.status, second.status] == [
        pb.HealthCheckResponse.SERVING,
        pb.HealthCheckResponse.NOT_SERVING,
    ]
