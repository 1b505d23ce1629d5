"""The ``etcdserverpb.Watch`` service on an in-memory node."""

import asyncio
from asyncio import Task
from collections.abc import AsyncIterator, Sequence
from itertools import count

import pytest

from kvorum.errors import Rejected
from kvorum.etcd.convert import add_pair
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.etcd.watch import NO_WATCH, ClientWatch
from kvorum.mvcc.commands import Compact, DeleteOp, Put, Txn
from kvorum.mvcc.types import Record
from kvorum.net.http2.calls import CallFailed, Handlers, Status
from tests.support.cycles import count_instances, without_collection
from tests.support.etcd.fake_calls import FakeStreamCall
from tests.support.etcd.node_services import PROGRESS_S, node_services
from tests.support.rest.fake_service import FakeService
from tests.support.wait import turns

PATH = "/etcdserverpb.Watch/Watch"
HISTORY_AGE_S = 3600
"""The age at which the node compacts its history."""


class Client:
    """One watch stream. ``call`` is the fake call, and ``task`` runs its handler."""

    def __init__(
        self,
        node: FakeService,
        call: FakeStreamCall | None = None,
        handlers: Handlers | None = None,
    ) -> None:
        handlers = handlers or node_services(node)
        self.call = call or FakeStreamCall(PATH)
        self.task: Task[None] = asyncio.create_task(handlers.stream[PATH](self.call))

    async def create(self, key: bytes = b"k", **wish: object) -> pb.WatchResponse:
        request = pb.WatchCreateRequest(key=key, **wish)  # type: ignore[arg-type]
        self.call.request(pb.WatchRequest(create_request=request))
        return await self.next()

    def ask_for_progress(self) -> None:
        self.call.request(pb.WatchRequest(progress_request=pb.WatchProgressRequest()))

    async def next(self) -> pb.WatchResponse:
        return await self.call.next_response(pb.WatchResponse)

    async def revisions(self, count: int) -> Sequence[int]:
        """Return the revisions of the next events."""
        reported: list[int] = []
        while len(reported) < count:
            response = await self.next()
            assert response.events
            reported += [event.kv.mod_revision for event in response.events]
            assert response.header.revision >= reported[-1]
        return reported


@pytest.fixture
async def node() -> FakeService:
    node = FakeService()
    put(node)
    return node


@pytest.fixture
async def client(node: FakeService) -> AsyncIterator[Client]:
    client = Client(node)
    yield client
    client.task.cancel()
    await asyncio.wait([client.task])
    assert node.hub.watchers == 0


def put(node: FakeService, count: int = 1, key: bytes = b"k") -> None:
    for _ in range(count):
        node.append(Put(node.new_request_id(), key, b"1"))


async def test_watches_of_one_stream_have_numbers_from_0_on(client: Client) -> None:
    taken = await client.create(watch_id=1)
    assert [taken.watch_id] + [(await client.create()).watch_id for _ in range(3)] == [1, 0, 2, 3]


async def test_an_ended_stream_is_freed_without_a_garbage_collection(node: FakeService) -> None:
    with without_collection():
        before, client = count_instances(ClientWatch), Client(node)
        await client.create()
        client.task.cancel()
        del client
        await turns()
        assert count_instances(ClientWatch) == before


async def test_an_empty_store_has_a_revision_before_it_is_watched() -> None:
    client = Client(FakeService())
    assert (await client.create()).header.revision > 0
    client.task.cancel()


async def test_a_disconnect_on_an_empty_store_does_not_affect_other_streams() -> None:
    node = FakeService()
    node.held = []
    handlers = node_services(node)
    first, second = Client(node, handlers=handlers), Client(node, handlers=handlers)
    await turns()
    first.task.cancel()
    await turns()
    node.release()
    assert (await second.create()).created
    second.task.cancel()


async def test_a_watch_continues_after_the_client_half_closes(
    node: FakeService, client: Client
) -> None:
    await client.create(start_revision=1)
    client.call.finish()
    assert await client.revisions(1) == [1]
    put(node)
    assert await client.revisions(1) == [2]


async def test_progress_is_reported_to_a_client_that_has_sent_its_last_request(
    client: Client,
) -> None:
    await client.create(progress_notify=True)
    client.call.finish()
    assert (await client.next()).header.revision == 1


async def test_a_stopping_node_fails_half_closed_streams(node: FakeService, client: Client) -> None:
    await client.create()
    client.call.finish()
    await turns()
    node.hub.close()
    with pytest.raises(CallFailed, match="UNAVAILABLE"):
        await client.task


async def test_a_watch_continues_from_history_to_live_events(
    node: FakeService, client: Client
) -> None:
    put(node, 600)
    await client.create(start_revision=2)
    assert await client.revisions(600) == list(range(2, 602))
    put(node)
    assert await client.revisions(1) == [602]


async def test_a_slow_reader_misses_nothing() -> None:
    node = FakeService(watch_buffer_events_max=10)
    call = FakeStreamCall()
    client = Client(node, call)
    put(node)
    await client.create()
    call.reads.clear()
    for _ in range(200):
        put(node)
        await turns()
    call.reads.set()
    assert await client.revisions(200) == list(range(2, 202))
    put(node)
    assert await client.revisions(1) == [202]
    client.task.cancel()


async def test_a_slow_watch_is_cancelled_when_its_events_are_compacted() -> None:
    node = FakeService(watch_buffer_events_max=10)
    call = FakeStreamCall()
    client = Client(node, call)
    put(node)
    await client.create()
    call.reads.clear()
    for _ in range(50):
        put(node)
        await turns()
    node.append(Compact("c", 45))
    call.reads.set()
    response = await client.next()
    while response.events:
        response = await client.next()
    assert (response.watch_id, response.canceled, response.compact_revision) == (0, True, 46)
    assert (await client.create(start_revision=46)).created
    assert await client.revisions(6) == list(range(46, 52))
    client.task.cancel()


async def test_a_watch_from_a_compacted_revision_gets_the_oldest_one(
    node: FakeService, client: Client
) -> None:
    put(node, 5)
    node.append(Compact("c", 3))
    assert not (await client.create(start_revision=2)).canceled
    response = await client.next()
    assert (response.canceled, response.compact_revision) == (True, 4)


async def test_a_stopping_node_fails_watches_with_unavailable(
    node: FakeService, client: Client
) -> None:
    await client.create()
    node.hub.close()
    with pytest.raises(CallFailed) as caught:
        await client.task
    assert caught.value.status is Status.UNAVAILABLE
    other = Client(node)
    other.call.request(pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"k")))
    with pytest.raises(CallFailed, match="UNAVAILABLE"):
        await other.task


async def test_require_leader_is_rejected_without_a_leader(node: FakeService) -> None:
    node.leader_id = ""
    with pytest.raises(CallFailed, match="UNAVAILABLE: etcdserver: no leader"):
        await Client(node, FakeStreamCall(PATH, {"hasleader": "true"})).task


async def test_require_leader_survives_a_leader_change(node: FakeService) -> None:
    """The Go client ends its watches on a "no leader" error."""
    node.leader_id, node.is_between_leaders = "", True
    client = Client(node, FakeStreamCall(PATH, {"hasleader": "true"}))
    await turns()
    assert not client.task.done()
    node.leader_id = "Node-2"
    await client.create()
    put(node)
    assert await client.revisions(1) == [node.machine.revision]
    client.task.cancel()


async def test_require_leader_ends_when_the_leader_is_lost() -> None:
    node = FakeService()
    handlers = node_services(node)
    wants, other = (
        Client(node, FakeStreamCall(PATH, metadata), handlers)
        for metadata in ({"hasleader": "true"}, {})
    )
    for client in (wants, other):
        await client.create()
    await asyncio.sleep(60)
    assert not wants.task.done()
    node.leader_id = ""
    with pytest.raises(CallFailed, match="UNAVAILABLE: etcdserver: no leader"):
        await wants.task
    await asyncio.sleep(60)
    put(node)
    assert await other.revisions(1) == [node.machine.revision]
    other.task.cancel()


async def test_progress_does_not_overtake_events(node: FakeService, client: Client) -> None:
    await client.create(start_revision=1)
    await client.create(b"other")
    for _ in range(20):
        put(node, 3)
        client.ask_for_progress()
    await turns()
    reported = 0
    for response in client.call.sent(pb.WatchResponse):
        assert all(event.kv.mod_revision > reported for event in response.events)
        if not response.events:
            assert response.watch_id == -1
            reported = response.header.revision
    assert reported == 61


async def test_a_stream_without_watches_makes_no_progress(client: Client) -> None:
    client.ask_for_progress()
    assert (await client.create()).created


async def test_a_watch_at_a_future_revision_delays_progress_notifications(
    node: FakeService, client: Client
) -> None:
    await client.create(start_revision=3)
    await client.create()
    put(node)
    client.ask_for_progress()
    await turns()
    assert [response.watch_id for response in client.call.sent(pb.WatchResponse)] == [1]
    put(node, 2)
    client.ask_for_progress()
    await turns()
    *_, last = client.call.sent(pb.WatchResponse)
    assert (last.watch_id, last.header.revision) == (-1, 4)


async def test_the_last_historical_response_has_the_progress_revision(
    node: FakeService, client: Client
) -> None:
    put(node)
    put(node, 5, b"other")
    await client.create(start_revision=1)
    response = await client.next()
    assert [event.kv.mod_revision for event in response.events] == [1, 2]
    assert response.header.revision == 7


@pytest.mark.parametrize(("gathered_max", "responses"), [(1000, 1), (300, 2)])
async def test_history_is_batched_for_clients_that_accept_fragments(
    node: FakeService,
    client: Client,
    monkeypatch: pytest.MonkeyPatch,
    *,
    gathered_max: int,
    responses: int,
) -> None:
    monkeypatch.setattr("kvorum.etcd.watch._BATCH_MAX", gathered_max)
    put(node, 900)
    put(node, 50, b"other")
    await client.create(start_revision=2, fragment=True)
    reported: list[list[int]] = []
    while sum(map(len, reported)) < 900:
        reported.append([event.kv.mod_revision for event in (await client.next()).events])
    assert [revision for each in reported for revision in each] == list(range(2, 902))
    assert len(reported) == responses
    put(node)
    assert await client.revisions(1) == [952]


async def test_idle_watches_report_progress_only_with_progress_notify(
    node: FakeService, client: Client
) -> None:
    await client.create(progress_notify=True)
    await client.create()
    await client.create(b"other", progress_notify=True)
    put(node)
    await client.revisions(2)
    await asyncio.sleep(PROGRESS_S * 1.5)
    first = [(each.watch_id, each.header.revision) for each in client.call.sent(pb.WatchResponse)]
    await asyncio.sleep(PROGRESS_S)
    then = [(each.watch_id, each.header.revision) for each in client.call.sent(pb.WatchResponse)]
    assert (first, then) == ([(2, 2)], [(0, 2), (2, 2)])


def let_time_pass(node: FakeService, history_ages: float) -> None:
    """Advance the log's clock, while other keys are written."""
    for _ in range(10):
        node.pass_time(history_ages * HISTORY_AGE_S / 10)
        put(node, key=b"other")


async def test_a_quiet_watch_with_progress_notify_can_be_resumed_after_any_time() -> None:
    node = FakeService()
    put(node, 2)
    client = Client(node, handlers=node_services(node, progress_s=1e6))
    await client.create(progress_notify=True)
    resume_revision = 2
    for _ in range(8):
        let_time_pass(node, 0.4)
        await asyncio.sleep(60)
        for response in client.call.sent(pb.WatchResponse):
            assert (response.watch_id, len(response.events)) == (0, 0)
            resume_revision = response.header.revision + 1
        assert node.machine.compacted_revision < resume_revision
    assert node.machine.compacted_revision > 2
    put(node)
    client.task.cancel()
    other = Client(node)
    await other.create(start_revision=resume_revision)
    assert await other.revisions(1) == [node.revision]
    other.task.cancel()


async def test_progress_is_never_sent_unrequested(node: FakeService, client: Client) -> None:
    """Go programs commonly read the first event of every response."""
    await client.create()
    for _ in range(4):
        let_time_pass(node, 0.4)
        await asyncio.sleep(60)
    assert node.machine.compacted_revision > 1
    assert not client.call.sent(pb.WatchResponse)


@pytest.mark.parametrize("is_resumed_ahead", [False, True])
async def test_progress_never_goes_back(*, is_resumed_ahead: bool) -> None:
    """A watch that replays history must not lower the revision from which clients resume."""
    node, seen = FakeService(history_revisions_max=10_000), 3000
    put(node)
    client = Client(node)
    if is_resumed_ahead:  # the client comes from a node that is ahead of this one
        await client.create(b"quiet", start_revision=seen + 1)
        client.call.reads.clear()
        create = pb.WatchCreateRequest(key=b"k", start_revision=1)
        client.call.request(pb.WatchRequest(create_request=create))
        await turns()
    put(node, seen)
    if not is_resumed_ahead:
        await client.create(start_revision=1)
    client.call.reads.set()
    progress: list[int] = []
    for _ in range(500):
        client.ask_for_progress()
        await asyncio.sleep(0)
        responses = client.call.sent(pb.WatchResponse)
        assert not any(each.canceled for each in responses)
        progress += [each.header.revision for each in responses if each.watch_id == NO_WATCH]
    assert min(progress) >= seen
    client.task.cancel()


async def test_history_arrives_in_batches_of_many_revisions(
    node: FakeService, client: Client
) -> None:
    put(node, 799)
    await client.create(start_revision=1)
    assert len((await client.next()).events) == 800


async def test_a_node_that_cannot_authorize_a_watch_returns_unavailable(
    node: FakeService, client: Client
) -> None:
    """Clients treat a rejected watch as final."""
    await client.create()
    node.raised = Rejected("this node is cut off")
    client.call.request(pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"k")))
    with pytest.raises(CallFailed, match="UNAVAILABLE: etcdserver: this node is cut off"):
        await client.task


async def test_a_change_is_encoded_once_for_all_who_watch_alike(
    node: FakeService, monkeypatch: pytest.MonkeyPatch
) -> None:
    encoded: list[bytes] = []

    def counted(parts: list[bytes], tag: bytes, key: bytes, record: Record) -> None:
        encoded.append(key)
        add_pair(parts, tag, key, record)

    client = Client(node)
    for _ in range(50):
        await client.create()
    monkeypatch.setattr("kvorum.etcd.watch.add_pair", counted)
    put(node)
    assert await client.revisions(50) == [2] * 50
    assert encoded == [b"k"]
    client.task.cancel()


@pytest.mark.parametrize("takes_parts", [False, True])
async def test_a_large_deletion_is_sent_in_slices(
    node: FakeService, client: Client, monkeypatch: pytest.MonkeyPatch, *, takes_parts: bool
) -> None:
    monkeypatch.setattr("kvorum.etcd.watch.TIME_SLICE_S", 0)
    keys = [b"folder/%03d" % number for number in range(600)]
    for key in keys:
        node.append(Put(node.new_request_id(), key, b"x" * 20_000))
    await client.create(b"folder/", range_end=b"folder0", prev_kv=True, fragment=takes_parts)
    turns = count()

    async def others() -> None:
        while True:
            next(turns)
            await asyncio.sleep(0)

    node.append(Txn("t", (), tuple(map(DeleteOp, keys))))
    running = asyncio.create_task(others())
    responses = [await client.next()]
    while responses[-1].fragment:
        responses.append(await client.next())
    running.cancel()
    assert next(turns) >= len(keys)
    assert (len(responses) > 5) == takes_parts
    events = [event for response in responses for event in response.events]
    assert [event.kv.key for event in events] == keys
    assert {len(event.prev_kv.value) for event in events} == {20_000}


async def test_progress_does_not_overtake_events_that_are_sent_in_slices(
    node: FakeService, client: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("kvorum.etcd.watch.TIME_SLICE_S", 0)
    keys = [b"folder/%03d" % number for number in range(600)]
    for key in keys:
        node.append(Put(node.new_request_id(), key, b"x" * 20_000))
    await client.create(b"folder/", range_end=b"folder0", prev_kv=True, fragment=True)
    node.append(Txn("t", (), tuple(map(DeleteOp, keys))))
    response = await client.next()
    client.ask_for_progress()
    while response.fragment:
        response = await client.next()
    assert [event.kv.key for event in response.events[-1:]] == keys[-1:]
    assert (await client.next()).watch_id == NO_WATCH


async def test_cancelling_the_progress_watch_id_gets_a_response(client: Client) -> None:
    """The Erlang client does this, and waits for a response."""
    await client.create()
    client.call.request(pb.WatchRequest(cancel_request=pb.WatchCancelRequest(watch_id=NO_WATCH)))
    response = await client.next()
    assert (response.watch_id, response.canceled) == (NO_WATCH, True)
