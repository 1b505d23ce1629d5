"""The ``etcdserverpb.KV`` service on an in-memory node."""

import asyncio
from collections.abc import Iterable

import pytest

from kvorum.errors import NoLeader, OutcomeUnknown
from kvorum.etcd.convert import lease_id
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.etcd.txn import RequestLimits
from kvorum.mvcc.commands import Begin, Command, Compact, Delete, LeaseGrant, LeaseRevoke, Put
from kvorum.mvcc.types import KeyRange
from kvorum.net.http2.calls import CallFailed, Status
from kvorum.node.options import RANGE_SLICE_KEYS
from tests.support.etcd.fake_calls import ask
from tests.support.etcd.node_services import node_services
from tests.support.rest.fake_service import INTERNAL_KEY, FakeService
from tests.unit.etcd.kv_client import Client

MANY = 3 * RANGE_SLICE_KEYS + 7


@pytest.fixture
async def node() -> FakeService:
    return FakeService()


@pytest.fixture
async def client(node: FakeService) -> Client:
    return Client(node)


def name(number: int) -> bytes:
    return b"k%06d" % number


def fill(node: FakeService, count: int = MANY) -> None:
    node.append(*(Put(f"f{n}", name(n), b"%d" % (n % 10)) for n in range(count)))


def keys_of(pairs: Iterable[pb.KeyValue]) -> list[bytes]:
    return [each.key for each in pairs]


# --- reading ---------------------------------------------------------------------------------


async def test_a_large_response_is_complete_and_from_one_revision(
    node: FakeService, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("kvorum.etcd.kv.TIME_SLICE_S", 0)
    client = Client(node)
    fill(node)
    call = client.begin("Range", pb.RangeRequest(key=b"k", range_end=b"l"))
    turns = 0
    while not call.result.done():
        await asyncio.sleep(0)
        turns += 1
        node.append(Put(f"w{turns}", b"k%d" % turns, b"1"), Put(f"x{turns}", name(MANY - 1), b"x"))
    response = pb.RangeResponse.FromString(await call.result)
    assert turns > 3, "others had their turns"
    revision, keys = response.header.revision, KeyRange(b"k", b"l")
    page = node.machine.range(keys, revision=revision, limit=2 * MANY, bytes_max=1 << 30)
    found = [(each.key, each.value, each.mod_revision) for each in response.kvs]
    assert found == [(key, record.value, record.mod_revision) for key, record in page.items]
    assert response.count == len(found) >= MANY
    assert not response.more
    assert revision < node.revision


async def test_a_client_that_gives_up_costs_nothing_more(node: FakeService, client: Client) -> None:
    fill(node)
    call = client.begin("Range", pb.RangeRequest(key=b"k", range_end=b"l"))
    await asyncio.sleep(0)
    call.give_up()
    assert keys_of((await client.get(b"k", b"l", limit=1)).kvs) == [name(0)]
    with pytest.raises(CallFailed, match="CANCELLED"):
        call.result.result()


async def test_pages_of_a_list_count_what_is_left_of_it(node: FakeService, client: Client) -> None:
    fill(node)
    first = await client.get(b"k", b"l", limit=1000)
    node.append(Put("new", b"k5", b"1"))
    reported, response = keys_of(first.kvs), first
    while response.more:
        assert response.count == MANY - len(reported) + len(response.kvs)
        after = reported[-1] + b"\0"
        response = await client.get(after, b"l", limit=1000, revision=first.header.revision)
        reported += keys_of(response.kvs)
    assert response.count == len(response.kvs)
    assert reported == [name(n) for n in range(MANY)]


@pytest.mark.parametrize("limit", [0, 1, RANGE_SLICE_KEYS, RANGE_SLICE_KEYS + 1, MANY, MANY + 1])
async def test_every_order_with_every_limit(node: FakeService, client: Client, limit: int) -> None:
    fill(node)
    cut = slice(limit or None)
    present = [name(n) for n in range(MANY)]
    by_value = sorted(present, key=lambda key: int(key[1:]) % 10)
    Range = pb.RangeRequest  # noqa: N806 - a class
    for target, order, expected in (
        (Range.KEY, Range.DESCEND, present[::-1]),
        (Range.CREATE, Range.ASCEND, present),
        (Range.MOD, Range.DESCEND, present[::-1]),
        (Range.VALUE, Range.NONE, by_value),
    ):
        response = await client.get(b"k", b"l", limit=limit, sort_target=target, sort_order=order)
        assert keys_of(response.kvs) == expected[cut]
        assert response.more is (0 < limit < MANY)
        assert response.count == MANY


async def test_filters_reach_over_slices(node: FakeService, client: Client) -> None:
    fill(node)
    last = MANY - 3
    response = await client.get(b"k", b"l", min_mod_revision=last + 1, limit=2)
    assert keys_of(response.kvs) == [name(last), name(last + 1)]
    assert response.more
    assert response.count == MANY


async def test_compaction_during_a_large_response(
    node: FakeService, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("kvorum.etcd.kv.TIME_SLICE_S", 0)
    client = Client(node)
    fill(node)
    call = client.begin("Range", pb.RangeRequest(key=b"k", range_end=b"l"))
    number = 0
    while not call.result.done():
        number += 1
        node.append(Put(f"w{number}", name(0), b"1"))
        node.append(Compact(f"c{number}", node.revision))
        await asyncio.sleep(0)
    with pytest.raises(CallFailed, match="request timed out"):
        await call.result


async def test_a_read_without_a_leader(node: FakeService, client: Client) -> None:
    fill(node, 1)
    node.failure = NoLeader("nobody")
    for end in (b"", b"b"):
        with pytest.raises(CallFailed, match="etcdserver: no leader"):
            await client.get(b"a", end)
        assert (await client.get(b"a", end, serializable=True)).count == 0


async def test_keys_of_the_past_are_counted_in_slices(
    node: FakeService, client: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("kvorum.mvcc.keys.store.COUNTED_AT_ONCE", 3)
    for number in range(12):
        key = b"%d" % (number % 5)
        node.append(Put(f"p{number}", key, b"1"))
        if number % 3:
            node.append(Delete(f"d{number}", key))
    keys = KeyRange(b"1", b"4")
    for revision in range(2, node.revision + 1):
        response = await client.get(b"1", b"4", revision=revision, count_only=True)
        assert response.count == node.machine.count(keys, revision)


async def test_a_transaction_can_read_the_stores_own_key(node: FakeService, client: Client) -> None:
    request = pb.TxnRequest(success=[put_op(b"a", b"1"), range_op(INTERNAL_KEY)])
    assert not (await client.txn(request)).responses[1].response_range.kvs
    assert node.value(b"a") == b"1"


async def test_a_lagging_node_does_not_write_the_first_revision(
    node: FakeService, client: Client
) -> None:
    node.held = []
    call = client.begin("Range", pb.RangeRequest(key=b"a"))
    await asyncio.sleep(0)
    node.append(Put("1", b"a", b"1"))
    node.release()
    assert pb.RangeResponse.FromString(await call.result).count == 1
    assert node.revision == 1


async def test_the_stores_own_key_is_not_shown(client: Client) -> None:
    await client.put(b"a", b"1")
    with pytest.raises(CallFailed, match="permission denied"):
        await client.get(INTERNAL_KEY)
    with pytest.raises(CallFailed, match="permission denied"):
        await client.put(INTERNAL_KEY, b"1")


async def test_a_store_without_a_write_gets_a_revision_and_stays_empty(
    node: FakeService, client: Client
) -> None:
    one, everything, txn = await asyncio.gather(
        client.get(b"a"), client.get(b"\0", b"\0"), client.txn(pb.TxnRequest())
    )
    assert one.header.revision == everything.header.revision == txn.header.revision == 1
    assert everything.count == 0
    assert node.revision == 1


async def test_a_store_without_a_write_gets_a_revision_before_a_local_read(client: Client) -> None:
    """Patroni starts with such a read, and watches from the revision in its response."""
    assert (await client.get(b"a", b"b", serializable=True)).header.revision == 1


# --- writing ---------------------------------------------------------------------------------


async def test_other_front_ends_see_json_as_what_it_is(node: FakeService, client: Client) -> None:
    await client.put(b"a", b'{"b": 1}')
    await client.put(b"c", b"me")
    json, raw = node.machine.get(b"a"), node.machine.get(b"c")
    assert json is not None
    assert raw is not None
    assert (json.value, json.content_type) == (b'{"b": 1}', "")
    assert (raw.value, raw.content_type) == (b"me", "application/octet-stream")


async def test_an_unknown_outcome_is_never_called_no_leader(
    node: FakeService, client: Client
) -> None:
    node.failure = OutcomeUnknown("who knows", request_id="1")
    then = [pb.RequestOp(request_put=pb.PutRequest(key=b"a"))]
    for write in (
        client.put(b"a", b"1"),
        client.put(b"a", b"me"),
        client.delete(b"a"),
        client.delete(b"a", b"b"),
        client.txn(pb.TxnRequest(success=then)),
    ):
        with pytest.raises(CallFailed) as failure:
            await write
        assert failure.value.status is Status.UNAVAILABLE
        assert failure.value.text == "etcdserver: request timed out"


async def test_many_keys_are_deleted_and_returned(node: FakeService, client: Client) -> None:
    fill(node)
    response = await client.delete(name(1), b"l")
    assert response.deleted == MANY - 1
    assert keys_of(response.prev_kvs) == [name(n) for n in range(1, MANY)]
    assert node.machine.key_count == 1


async def test_only_kvorums_own_limits_extend_the_error_string(client: Client) -> None:
    """Clients recognize the 1.5 MiB limit by its exact error string."""
    with pytest.raises(CallFailed, match=r"request is too large: the key has .* KEY_BYTES_MAX"):
        await client.put(b"k" * 10_000, b"1")
    with pytest.raises(CallFailed, match=r"request is too large$"):
        await client.put(b"k", bytes(3 << 19))


ALL_EXIST = pb.Compare(
    key=b"k", range_end=b"l", target=pb.Compare.VERSION, result=pb.Compare.NOT_EQUAL, version=9
)


async def test_any_number_of_keys_is_compared_and_deleted_at_one_revision(
    node: FakeService, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The response is complete although the next entry compacts the deletion."""
    monkeypatch.setattr("kvorum.etcd.kv.TIME_SLICE_S", 0)
    client = Client(node)
    fill(node, 10_001)
    request = pb.TxnRequest(compare=[ALL_EXIST], success=[delete_op(b"k", b"l")])
    call = client.begin("Txn", request)
    assert not call.result.done()
    node.append(Compact("c", 10_002))
    assert node.machine.compacted_revision == 10_002
    response = pb.TxnResponse.FromString(await call.result)
    deleted = response.responses[0].response_delete_range
    assert keys_of(deleted.prev_kvs) == [name(n) for n in range(10_001)]
    assert (deleted.deleted, response.header.revision) == (10_001, 10_002)
    assert node.machine.key_count == 0


async def test_a_key_that_is_too_long_to_put_does_not_exist(client: Client) -> None:
    key = b"k" * 10_000
    assert (await client.get(key)).count == 0
    assert (await client.get(key, serializable=True)).count == 0
    assert (await client.delete(key)).deleted == 0


async def test_the_limits_are_settings_that_the_log_names(caplog: pytest.LogCaptureFixture) -> None:
    request = pb.TxnRequest(success=[put(b"%d" % n, bytes(10)) for n in range(200)])
    RequestLimits(200, 5000).check_txn(request)
    RequestLimits(200, 5000).check_size(request)
    limits = RequestLimits(199, 2000)
    for _ in range(2):
        with pytest.raises(CallFailed, match=r"too many operations in txn request$"):
            limits.check_txn(request)
        with pytest.raises(CallFailed, match=r"request is too large$"):
            limits.check_size(request)
    named = [message.split()[-1] for message in caplog.messages]
    assert named == ["ETCD_MAX_TXN_OPS", "ETCD_MAX_REQUEST_BYTES"]


async def test_a_serializable_transaction_needs_no_read_index(
    node: FakeService, client: Client
) -> None:
    await client.put(b"a", b"1")
    read = pb.RequestOp(request_range=pb.RangeRequest(key=b"a", serializable=True))
    caught_up = node.caught_up
    assert (await client.txn(pb.TxnRequest(success=[read]))).responses[0].response_range.count == 1
    assert node.caught_up == caught_up
    await client.txn(pb.TxnRequest(success=[read, range_op(b"a")]))
    assert node.caught_up == caught_up + 1


async def test_a_lease_of_another_front_end_has_a_number(node: FakeService, client: Client) -> None:
    node.append(Put("1", b"a", b"1", ttl_ms=60_000))
    [reported] = (await client.get(b"a")).kvs
    assert reported.lease > 0
    compare = pb.Compare(key=b"a", target=pb.Compare.LEASE, lease=reported.lease)
    assert (await client.txn(pb.TxnRequest(compare=[compare]))).succeeded


async def test_leases_are_known_by_their_numbers(node: FakeService, client: Client) -> None:
    node.append(LeaseGrant("1", lease_id(-77), 60_000))
    put = pb.RequestOp(request_put=pb.PutRequest(key=b"a", value=b"me", lease=-77))
    compare = pb.Compare(key=b"a", target=pb.Compare.LEASE, lease=-77)
    assert (await client.txn(pb.TxnRequest(success=[put]))).succeeded
    assert [each.lease for each in (await client.get(b"a")).kvs] == [-77]
    assert (await client.txn(pb.TxnRequest(compare=[compare]))).succeeded
    node.append(LeaseRevoke("2", lease_id(-77)))
    assert not (await client.get(b"a")).kvs
    with pytest.raises(CallFailed, match="requested lease not found"):
        await client.txn(pb.TxnRequest(success=[put]))


# --- transactions ----------------------------------------------------------------------------


def range_op(key: bytes, end: bytes = b"") -> pb.RequestOp:
    return pb.RequestOp(request_range=pb.RangeRequest(key=key, range_end=end))


def put_op(key: bytes, value: bytes) -> pb.RequestOp:
    return pb.RequestOp(request_put=pb.PutRequest(key=key, value=value, prev_kv=True))


def delete_op(key: bytes, end: bytes) -> pb.RequestOp:
    deletion = pb.DeleteRangeRequest(key=key, range_end=end, prev_kv=True)
    return pb.RequestOp(request_delete_range=deletion)


async def test_reads_see_the_writes_before_them_and_no_others(
    node: FakeService, client: Client
) -> None:
    for key in (b"a", b"b", b"c", b"d"):
        await client.put(key, b"old")
    everything, before = range_op(b"\0", b"\0"), node.revision
    response = await client.txn(
        pb.TxnRequest(
            success=[
                put_op(b"a", b"new"),
                everything,
                delete_op(b"b", b"c\0"),
                delete_op(b"c", b"d\0"),
                everything,
                put_op(b"e", b"new"),
            ]
        )
    )
    responses = response.responses
    assert [(each.key, each.value) for each in responses[1].response_range.kvs] == [
        (b"a", b"new"),
        (b"b", b"old"),
        (b"c", b"old"),
        (b"d", b"old"),
    ]
    assert keys_of(responses[2].response_delete_range.prev_kvs) == [b"b", b"c"]
    assert keys_of(responses[3].response_delete_range.prev_kvs) == [b"d"]
    assert keys_of(responses[4].response_range.kvs) == [b"a"]
    assert responses[4].response_range.count == 1
    assert node.value(b"e") == b"new"
    assert node.revision == response.header.revision == before + 1


@pytest.mark.parametrize("keys", [(b"a", b""), (b"a", b"b")])
async def test_a_transaction_with_too_large_a_response_fails(
    client: Client, monkeypatch: pytest.MonkeyPatch, keys: tuple[bytes, bytes]
) -> None:
    monkeypatch.setattr("kvorum.etcd.txn.RESULTS_BYTES_MAX", 150)
    await client.put(b"a", bytes(60))
    inner = pb.RequestOp(request_txn=pb.TxnRequest(success=[range_op(*keys)]))
    assert len((await client.txn(pb.TxnRequest(success=[inner]))).responses) == 1
    with pytest.raises(CallFailed, match=r"RESOURCE_EXHAUSTED: .* read less at a time"):
        await client.txn(pb.TxnRequest(success=[inner, inner]))


async def test_an_oversized_response_says_that_the_write_was_applied(
    client: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("kvorum.etcd.txn.RESULTS_BYTES_MAX", 100)
    await client.put(b"a", bytes(60))
    await client.put(b"b", bytes(60))
    with pytest.raises(CallFailed, match=r"RESOURCE_EXHAUSTED: .* was applied"):
        await client.txn(pb.TxnRequest(success=[put_op(b"a", b"new"), delete_op(b"b", b"c")]))
    assert [each.value for each in (await client.get(b"a", b"z")).kvs] == [b"new"]


async def test_a_read_only_transaction_adds_no_log_entry(node: FakeService, client: Client) -> None:
    await client.put(b"a", b"1")
    entries = len(node.log)
    inner = pb.TxnRequest(success=[range_op(b"a")], failure=[range_op(b"b")])
    response = await client.txn(pb.TxnRequest(success=[pb.RequestOp(request_txn=inner)]))
    [reported] = response.responses[0].response_txn.responses
    assert keys_of(reported.response_range.kvs) == [b"a"]
    assert len(node.log) == entries


async def test_a_new_store_can_be_compacted_to_its_first_revision(
    node: FakeService, client: Client
) -> None:
    node.append(Begin("begin"))
    compaction = pb.CompactionRequest(revision=1)
    path = "/etcdserverpb.KV/Compact"
    response = await ask(node_services(node), path, compaction, pb.HeaderResponse)
    assert response.header.revision == 1
    assert (await client.put(b"a", b"1")).header.revision == 2
    assert not (await client.get(b"a", revision=1)).kvs


# --- Transactions with concurrent writers ---------------------------------------------------------


class Contended(FakeService):
    """A node that applies one of ``rivals`` just before each proposed command."""

    def __init__(self, *rivals: Command) -> None:
        super().__init__()
        self.rivals = list(rivals)

    def before_write(self) -> None:
        if self.rivals:
            self.append(self.rivals.pop(0))


def by_value(end: bytes = b"") -> pb.Compare:
    return pb.Compare(key=b"a", range_end=end, target=pb.Compare.VALUE, value=b"1")


def put(key: bytes, value: bytes = b"mine") -> pb.RequestOp:
    return pb.RequestOp(request_put=pb.PutRequest(key=key, value=value))


async def carried_out(node: FakeService, request: pb.TxnRequest) -> pb.TxnResponse:
    return await ask(node_services(node), "/etcdserverpb.KV/Txn", request, pb.TxnResponse)


async def test_a_concurrent_change_to_a_compared_key_is_seen() -> None:
    node = Contended(Put("r", b"a", b"2"))
    node.append(Put("1", b"a", b"1"))
    request = pb.TxnRequest(compare=[by_value()], success=[put(b"a")], failure=[range_op(b"a")])
    response = await carried_out(node, request)
    assert not response.succeeded
    assert response.responses[0].response_range.kvs[0].value == b"2"
    assert node.value(b"a") == b"2"
    assert node.revision == response.header.revision == 2


async def test_a_concurrent_change_to_another_key_does_not_matter() -> None:
    node = Contended(Put("r", b"b", b"2"))
    node.append(Put("1", b"a", b"1"))
    entries = len(node.log)
    response = await carried_out(node, pb.TxnRequest(compare=[by_value()], success=[put(b"a")]))
    assert response.succeeded
    assert len(node.log) == entries + 2, "the rival's and one of its own"


@pytest.mark.parametrize(
    "rival", [Put("r", b"b", b"2"), Put("r", b"a", b"2"), Delete("r", b"a")], ids=str
)
async def test_a_range_that_was_compared_has_changed(rival: Command) -> None:
    """All keys had the value, but a concurrent write adds another or empties the range."""
    node = Contended(rival)
    node.append(Put("1", b"a", b"1"))
    request = pb.TxnRequest(compare=[by_value(b"c")], success=[put(b"d")])
    assert not (await carried_out(node, request)).succeeded
    assert node.value(b"d") is None


async def test_a_concurrent_put_into_an_empty_compared_range_is_seen() -> None:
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
    response = await ask(node_services(node), "/etcdserverpb.KV/Put", request, pb.PutResponse)
    assert response.prev_kv.value == b"newer"
    assert response.header.revision == 3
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


async def test_a_busy_key_costs_one_log_entry() -> None:
    rivals = (Put(f"r{number}", b"a", b"1") for number in range(2))
    node = Contended(*rivals)
    node.append(Put("1", b"a", b"1"))
    response = await carried_out(node, pb.TxnRequest(compare=[by_value()], success=[put(b"b")]))
    assert (response.succeeded, response.header.revision) == (True, 3)


def nested(ops: Iterable[pb.RequestOp]) -> pb.RequestOp:
    return pb.RequestOp(request_txn=pb.TxnRequest(success=ops))


async def test_thousands_of_nested_writes_are_one_command(node: FakeService) -> None:
    inner = [nested(put(b"%d-%d" % (one, n)) for n in range(64)) for one in range(64)]
    await carried_out(node, pb.TxnRequest(success=inner))
    assert node.machine.key_count == 64 * 64


async def test_the_operations_of_all_levels_are_limited(node: FakeService) -> None:
    inner = [nested([nested([range_op(b"a")] * 26)] * 26)] * 26
    with pytest.raises(CallFailed, match=r"at most 16384 .* ETCD_MAX_TXN_OPS"):
        await carried_out(node, pb.TxnRequest(success=inner))
