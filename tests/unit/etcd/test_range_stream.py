"""``RangeStream``, whose messages must merge into the response of ``Range``."""

import asyncio
from typing import Any

import pytest

from kvorum.etcd.api import METHODS
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.etcd.ranges import CHUNK_BYTES
from kvorum.mvcc.commands import Compact, Delete, Put
from kvorum.net.http2.calls import CallFailed
from kvorum.node.options import RANGE_SLICE_KEYS
from tests.support.etcd.fake_calls import FakeStreamCall, ask
from tests.support.etcd.node_services import node_services
from tests.support.rest.fake_service import FakeService

PATH = METHODS["RangeStream"].path
KEYS = 2 * RANGE_SLICE_KEYS + 5


def filled(count: int = KEYS, value: bytes = b"1") -> FakeService:
    node = FakeService()
    node.append(*(Put(f"w{n}", b"k%04d" % (count - n), value) for n in range(count)))
    return node


def request(**fields: Any) -> pb.RangeRequest:
    return pb.RangeRequest(**{"key": b"k", "range_end": b"l", **fields})


def start(node: FakeService, **fields: Any) -> tuple[FakeStreamCall, asyncio.Task[None]]:
    call = FakeStreamCall(PATH)
    call.request(request(**fields))
    return call, asyncio.create_task(node_services(node).stream[PATH](call))


async def merged(call: FakeStreamCall, serving: asyncio.Task[None]) -> pb.RangeResponse:
    await serving
    whole = pb.RangeResponse()
    for chunk in call.sent(pb.RangeStreamResponse):
        assert (whole.HasField("header"), whole.count, whole.more) == (False, 0, False)
        assert chunk.ByteSize() < 2 * CHUNK_BYTES
        whole.MergeFrom(chunk.range_response)
    return whole


async def test_the_chunks_merge_into_the_response_of_range() -> None:
    node = filled()
    limits = (-1, 0, 1, RANGE_SLICE_KEYS, RANGE_SLICE_KEYS + 1, KEYS - 1, KEYS, KEYS + 1)
    variants: list[dict[str, Any]] = [
        *({"limit": limit} for limit in limits),
        {"revision": 700, "limit": 600},
        {"keys_only": True, "sort_order": pb.RangeRequest.ASCEND},
        {"count_only": True, "limit": 3},
        {"sort_target": pb.RangeRequest.MOD},
        {"key": b"k0007", "range_end": b"", "serializable": True},
        {"key": b"x", "range_end": b"y"},
        {"key": b"l", "range_end": b"k"},
    ]
    for fields in variants:
        path = METHODS["Range"].path
        expected = await ask(node_services(node), path, request(**fields), pb.RangeResponse)
        assert await merged(*start(node, **fields)) == expected, fields


async def test_large_values_are_split_by_size() -> None:
    assert len((await merged(*start(filled(100, bytes(50_000))))).kvs) == 100


@pytest.mark.parametrize("is_compacted", [False, True])
async def test_a_slow_reader_stays_at_its_revision(*, is_compacted: bool) -> None:
    node = filled()
    call, serving = start(node)
    first = await call.next_response(pb.RangeStreamResponse)
    node.append(Delete("d", b"k%04d" % KEYS), Put("p", b"kz", b"1"))
    if is_compacted:
        node.append(Compact("c", node.revision))
        with pytest.raises(CallFailed, match="required revision has been compacted"):
            await serving
    else:
        rest = await merged(call, serving)
        assert len(first.range_response.kvs) + len(rest.kvs) == rest.count == KEYS
        assert (rest.kvs[-1].key, rest.header.revision) == (b"k%04d" % KEYS, node.revision - 2)


@pytest.mark.parametrize(
    ("fields", "error"),
    [
        ({"key": b""}, "INVALID_ARGUMENT: etcdserver: key is not provided"),
        ({"revision": 9}, "OUT_OF_RANGE: .* future revision"),
        ({"sort_order": pb.RangeRequest.DESCEND}, "UNIMPLEMENTED: .* custom sort orders"),
        ({"min_mod_revision": 1}, "UNIMPLEMENTED: .* revision filters"),
    ],
)
async def test_errors_match_etcd(fields: dict[str, Any], error: str) -> None:
    with pytest.raises(CallFailed, match=error):
        await merged(*start(filled(1), **fields))
