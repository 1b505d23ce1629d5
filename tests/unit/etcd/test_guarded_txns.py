"""Transactions worked out by the front end, while others write."""

import asyncio

import pytest

from kvorum.errors import Rejected
from kvorum.etcd.kv import ATTEMPTS
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.http2.calls import CallFailed
from kvorum.mvcc.commands import Command, Delete, Put
from tests.unit.etcd.fake_calls import FakeUnaryCall, ask
from tests.unit.etcd.node_services import node_services
from tests.unit.rest.fake_service import FakeService


class Contended(FakeService):
    """``rivals`` are quicker: each is applied just before a command that a front end proposes."""

    def __init__(self, *rivals: Command) -> None:
        super().__init__()
        self.rivals = list(rivals)
        self.failures: list[Exception | None] = []
        """Of the commands that are proposed, in order."""

    def before_write(self) -> None:
        if self.rivals:
            self.append(self.rivals.pop(0))
        self.failure = self.failures.pop(0) if self.failures else None


def by_value(end: bytes = b"") -> pb.Compare:
    return pb.Compare(key=b"a", range_end=end, target=pb.Compare.VALUE, value=b"1")


def put(key: bytes, value: bytes = b"mine") -> pb.RequestOp:
    return pb.RequestOp(request_put=pb.PutRequest(key=key, value=value))


def get(key: bytes) -> pb.RequestOp:
    return pb.RequestOp(request_range=pb.RangeRequest(key=key))


async def carried_out(node: FakeService, request: pb.TxnRequest) -> pb.TxnResponse:
    return await ask(node_services(node), "/etcdserverpb.KV/Txn", request, pb.TxnResponse)


async def test_what_was_compared_has_changed_meanwhile() -> None:
    node = Contended(Put("r", b"a", b"2"))
    node.append(Put("1", b"a", b"1"))
    request = pb.TxnRequest(compare=[by_value()], success=[put(b"a")], failure=[get(b"a")])
    answer = await carried_out(node, request)
    assert not answer.succeeded
    assert answer.responses[0].response_range.kvs[0].value == b"2"
    assert node.value(b"a") == b"2"
    assert node.revision == answer.header.revision == 2


async def test_what_else_changed_does_not_matter() -> None:
    node = Contended(Put("r", b"b", b"2"))
    node.append(Put("1", b"a", b"1"))
    entries = len(node.log)
    answer = await carried_out(node, pb.TxnRequest(compare=[by_value()], success=[put(b"a")]))
    assert answer.succeeded
    assert len(node.log) == entries + 2, "the rival's and one of its own"


@pytest.mark.parametrize(
    "rival", [Put("r", b"b", b"2"), Put("r", b"a", b"2"), Delete("r", b"a")], ids=str
)
async def test_a_range_that_was_compared_has_changed(rival: Command) -> None:
    """All keys had the value; now there is another one, or one less, so that none is left."""
    node = Contended(rival)
    node.append(Put("1", b"a", b"1"))
    request = pb.TxnRequest(compare=[by_value(b"c")], success=[put(b"d")])
    assert not (await carried_out(node, request)).succeeded
    assert node.value(b"d") is None


async def test_a_range_without_keys_has_one_by_now() -> None:
    node = Contended(Put("r", b"b", b"1"))
    node.append(Put("1", b"z", b"1"))
    there = pb.Compare(key=b"a", range_end=b"c", result=pb.Compare.GREATER)  # version > 0
    request = pb.TxnRequest(compare=[there], success=[put(b"d")], failure=[put(b"e")])
    assert (await carried_out(node, request)).succeeded
    assert (node.value(b"d"), node.value(b"e")) == (b"mine", None)


async def test_a_put_keeps_the_value_that_is_there_when_it_is_applied() -> None:
    node = Contended(Put("r", b"a", b"newer", content_type="text/plain"))
    node.append(Put("1", b"a", b"1"))
    request = pb.PutRequest(key=b"a", ignore_value=True, prev_kv=True)
    answer = await ask(node_services(node), "/etcdserverpb.KV/Put", request, pb.PutResponse)
    assert answer.prev_kv.value == b"newer"
    assert answer.header.revision == 3
    record = node.machine.get(b"a")
    assert record is not None
    assert (record.value, record.content_type, record.lease) == (b"newer", "text/plain", "")


async def test_a_put_keeps_the_lease_of_another_front_end() -> None:
    node = FakeService()
    node.append(Put("1", b"a", b"1", ttl_ms=60_000))
    request = pb.PutRequest(key=b"a", value=b"2", ignore_lease=True)
    await ask(node_services(node), "/etcdserverpb.KV/Put", request, pb.PutResponse)
    assert node.value(b"a") == b"2"
    assert node.machine.lease_count == 1
    node.pass_time(61)
    assert node.value(b"a") is None


async def test_rivals_without_end_are_too_many_requests() -> None:
    rivals = 1 + ATTEMPTS  # before it stands in line, and then
    node = Contended(*(Put(f"r{number}", b"a", b"%d" % number) for number in range(rivals)))
    node.append(Put("1", b"a", b"1"))
    request = pb.PutRequest(key=b"a", ignore_value=True)
    with pytest.raises(CallFailed, match="too many requests"):
        await ask(node_services(node), "/etcdserverpb.KV/Put", request, pb.PutResponse)
    assert node.revision == 1 + rivals, "nothing of it was applied"


@pytest.mark.parametrize(("count", "limit"), [(10, 512), (69, 4096)])
async def test_more_than_one_command_may_hold(count: int, limit: int) -> None:
    node = FakeService()
    inner = [
        pb.RequestOp(
            request_txn=pb.TxnRequest(success=[put(b"%d-%d" % (one, n)) for n in range(59)])
        )
        for one in range(count)
    ]
    with pytest.raises(CallFailed, match=f"request is too large: at most {limit} "):
        await carried_out(node, pb.TxnRequest(success=inner))
    assert not node.machine.key_count


async def test_whoever_fails_in_a_line_lets_the_others_go_on() -> None:
    """Both have lost a race; the write of the first one then fails."""
    node = Contended(Put("r1", b"a", b"2"), Put("r2", b"a", b"3"))
    node.append(Put("1", b"a", b"1"))
    node.failures = [None, None, Rejected("x")]
    request = pb.PutRequest(key=b"a", ignore_value=True)
    path = "/etcdserverpb.KV/Put"
    handlers = node_services(node)
    answers = await asyncio.gather(
        *(ask(handlers, path, request, pb.PutResponse) for _ in range(2)), return_exceptions=True
    )
    assert [type(answer) for answer in answers] == [CallFailed, pb.PutResponse]


async def test_whoever_gives_up_in_a_line_tries_no_more(monkeypatch: pytest.MonkeyPatch) -> None:
    """Both have lost a race; then the second one's client goes away."""
    monkeypatch.setattr("kvorum.etcd.keys.turns.TURN_S", 60)  # both lose in the same one
    node = Contended(Put("r1", b"a", b"2"), Put("r2", b"a", b"3"))
    node.append(Put("1", b"a", b"1"))
    handlers, path = node_services(node), "/etcdserverpb.KV/Put"
    request = pb.PutRequest(key=b"a", ignore_value=True).SerializeToString()
    calls = [FakeUnaryCall(path) for _ in range(2)]
    for call in calls:
        handlers.unary[path](call, request)
    while node.rivals:  # noqa: ASYNC110 - nobody tells when they have lost
        await asyncio.sleep(0)
    calls[1].give_up()
    await calls[0].result
    entries = len(node.log)
    for _ in range(20):
        await asyncio.sleep(0)
    assert not calls[1].result.done()
    assert len(node.log) == entries
