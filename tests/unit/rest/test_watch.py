"""Watches: their events, their resumption and their shared encodings."""

import asyncio
from itertools import count
from typing import cast

import pytest
from litestar.types import ASGIApp, Message, Receive, Scope, Send

from kvorum.errors import NoLeader, WatchEnded
from kvorum.mvcc.commands import Compact, Delete, DeleteOp, LeaseGrant, Put, PutOp, Txn
from kvorum.mvcc.types import Event, Record
from kvorum.node.kv.watches.feed import Change, Changes, FrameCache, ProgressNotifier
from kvorum.node.kv.watches.watch import Watch
from kvorum.rest.controllers.watch import EventFormat, WatchStream
from tests.support.node.quiet_watch import QuietWatch, Value
from tests.support.rest.asgi import call
from tests.support.rest.connections import Requests, framework_app
from tests.support.rest.fake_service import FakeService
from tests.support.rest.stream_client import StreamClient, StreamEvent, streaming

# --- Watches --------------------------------------------------------------------------

HISTORY_AGE_S = 3600
"""The age at which the node compacts its history."""


def put(service: FakeService, key: str, value: bytes = b"1", **more: object) -> None:
    command = Put(service.new_request_id(), key.encode(), value, **more)  # type: ignore[arg-type]  # fields of a put
    assert service.append(command)[0].success


def delete(service: FakeService, key: str) -> None:
    assert service.append(Delete(service.new_request_id(), key.encode()))[0].success


async def test_a_stream_starts_with_the_current_revision(
    app: ASGIApp, service: FakeService
) -> None:
    put(service, "a")
    async with streaming(app, b"/watch?prefix=") as client:
        assert client.status == 200
        assert client.headers == {
            b"kvorum-cluster": b"cluster",
            b"content-type": b"text/event-stream",
            b"cache-control": b"no-store",
            b"x-accel-buffering": b"no",
            b"connection": b"close",
            b"kvorum-revision": b"1",
        }
        assert await client.event() == StreamEvent("opened", {"revision": 1}, "1")


async def test_the_first_event_says_when_to_connect_again(app: ASGIApp) -> None:
    async with streaming(app, b"/watch?prefix=") as client:
        assert (await client.received()).startswith(b"retry: 1000\n")


async def test_change_events_have_their_revision_as_id(app: ASGIApp, service: FakeService) -> None:
    async with streaming(app, b"/watch?prefix=c") as client:
        await client.event()
        put(service, "colour", b'{"a":\n1}')
        put(service, "other")
        delete(service, "colour")
        assert await client.event() == StreamEvent(
            "change",
            {
                "revision": 1,
                "events": [
                    {
                        "type": "put",
                        "key": "colour",
                        "value": {"a": 1},
                        "createRevision": 1,
                        "modRevision": 1,
                        "version": 1,
                    }
                ],
            },
            "1",
        )
        assert await client.event() == StreamEvent(
            "change", {"revision": 3, "events": [{"type": "delete", "key": "colour"}]}, "3"
        )


async def test_events_include_bytes_and_leases(app: ASGIApp, service: FakeService) -> None:
    service.append(LeaseGrant("g", "worker-7", 10_000))
    async with streaming(app, b"/watch?key=photo") as client:
        await client.event()
        put(service, "photo", b"\x89PNG", content_type="image/png", lease="worker-7")
        [event] = (await client.event()).data["events"]
    assert event["valueBase64"] == "iVBORw=="
    assert event["contentType"] == "image/png"
    assert event["lease"] == "worker-7"
    assert "value" not in event


async def test_events_include_previous_values_on_request(
    app: ASGIApp, service: FakeService
) -> None:
    async with streaming(app, b"/watch?key=k&previous=true") as client:
        await client.event()
        put(service, "k", b"1")
        put(service, "k", b"2")
        delete(service, "k")
        previous = [(await client.event()).data["events"][0]["previous"] for _ in range(3)]
    assert previous == [
        None,
        {"key": "k", "value": 1, "createRevision": 1, "modRevision": 1, "version": 1},
        {"key": "k", "value": 2, "createRevision": 1, "modRevision": 2, "version": 2},
    ]


async def test_one_revision_is_one_event(app: ASGIApp, service: FakeService) -> None:
    put(service, "x/gone")
    async with streaming(app, b"/watch?prefix=x/") as client:
        await client.event()
        writes = PutOp(b"x/a", b"1"), PutOp(b"y", b"2"), DeleteOp(b"x/gone"), PutOp(b"x/b", b"3")
        service.append(Txn("t", (), writes))
        reported = await client.event()
    assert [(event["type"], event["key"]) for event in reported.data["events"]] == [
        ("put", "x/a"),
        ("delete", "x/gone"),
        ("put", "x/b"),
    ]


@pytest.mark.parametrize(
    ("query", "kinds"),
    [
        (b"types=put", ["put", "put"]),
        (b"types=delete", ["delete"]),
        (b"types=delete,put", ["put", "delete", "put"]),
    ],
)
async def test_types_are_filtered(
    app: ASGIApp, service: FakeService, query: bytes, kinds: list[str]
) -> None:
    async with streaming(app, b"/watch?key=k&" + query) as client:
        await client.event()
        put(service, "k")
        delete(service, "k")
        put(service, "k")
        reported = [(await client.event()).data["events"][0]["type"] for _ in kinds]
    assert reported == kinds


@pytest.mark.parametrize(
    ("query", "keys"),
    [
        (b"key=b", ["b"]),
        (b"prefix=b", ["b", "ba"]),
        (b"start=b&end=c", ["b", "ba"]),
        (b"start=ba", ["ba", "c"]),
        (b"end=b", ["a"]),
        (b"prefix=", ["a", "b", "ba", "c"]),
    ],
)
async def test_keys_are_selected(
    app: ASGIApp, service: FakeService, query: bytes, keys: list[str]
) -> None:
    async with streaming(app, b"/watch?fromRevision=1&" + query) as client:
        for key in ("a", "b", "ba", "c"):
            put(service, key)
        await client.event()
        assert [(await client.event()).data["events"][0]["key"] for _ in keys] == keys


async def test_a_stream_can_start_at_a_past_revision(app: ASGIApp, service: FakeService) -> None:
    for _ in range(5):
        put(service, "k")
    async with streaming(app, b"/watch?key=k&fromRevision=4") as client:
        assert await client.event() == StreamEvent("opened", {"revision": 5}, "3")
        assert [(await client.event()).last_id for _ in range(2)] == ["4", "5"]
        put(service, "k")
        assert (await client.event()).last_id == "6"


async def test_short_changes_that_wait_are_sent_together(
    app: ASGIApp, service: FakeService
) -> None:
    """There are many short changes, on both sides of a long one."""
    sizes = [1_000] * 100 + [100_000] + [1_000] * 100
    for size in sizes:
        put(service, "k", b'"%b"' % (b"x" * size))
    sent_bytes = list[int]()

    async def noting(scope: Scope, receive: Receive, send: Send) -> None:
        async def note(message: Message) -> None:
            if message["type"] == "http.response.body":
                sent_bytes.append(len(message["body"]))
            await send(message)

        await app(scope, receive, note)

    async with streaming(noting, b"/watch?key=k&fromRevision=1") as client:
        await client.event()
        assert [(await client.event()).data["revision"] for _ in sizes] == [*range(1, 202)]
    assert len(sent_bytes) < 10
    assert max(sent_bytes) < 110_000


async def test_a_reconnect_resumes_after_last_event_id(app: ASGIApp, service: FakeService) -> None:
    for _ in range(5):
        put(service, "k")
    header = (b"last-event-id", b"3")
    async with streaming(app, b"/watch?key=k&fromRevision=1", header) as client:
        assert (await client.event()).last_id == "3"
        assert [(await client.event()).last_id for _ in range(2)] == ["4", "5"]


async def test_the_next_revision_is_waited_for(app: ASGIApp, service: FakeService) -> None:
    for _ in range(2):
        put(service, "k")
    async with streaming(app, b"/watch?key=k&fromRevision=3") as client:
        assert (await client.event()).last_id == "2"
        put(service, "k")
        assert (await client.event()).last_id == "3"


async def test_heartbeats_show_that_the_stream_lives(app: ASGIApp) -> None:
    loop = asyncio.get_running_loop()
    async with streaming(app, b"/watch?key=k&heartbeatSeconds=2") as client:
        await client.event()
        start_s = loop.time()
        assert await client.event() == StreamEvent("", None, None, "heartbeat")
        assert loop.time() - start_s == pytest.approx(2, abs=0.1)


async def test_a_heartbeat_moves_the_id_along_with_the_store(
    app: ASGIApp, service: FakeService
) -> None:
    async with streaming(app, b"/watch?key=k&heartbeatSeconds=1") as client:
        await client.event()
        put(service, "other")
        assert await client.event() == StreamEvent("", None, "1", "heartbeat")
        assert await client.event() == StreamEvent("", None, None, "heartbeat")


async def test_bookmarks_carry_the_revision_reached(app: ASGIApp, service: FakeService) -> None:
    async with streaming(app, b"/watch?key=k&heartbeatSeconds=1&bookmarks=true") as client:
        await client.event()
        put(service, "other")
        assert await client.event() == StreamEvent("bookmark", {"revision": 1}, "1")
        put(service, "other")
        put(service, "k")
        assert (await client.event()).last_id == "3"
        assert await client.event() == StreamEvent("bookmark", {"revision": 3}, "3")


async def test_a_compacted_start_revision_is_an_error_that_names_the_oldest(
    app: ASGIApp, service: FakeService
) -> None:
    for _ in range(5):
        put(service, "k")
    assert service.append(Compact("c", 4))[0].success
    reply = await call(app, "GET", b"/watch?key=k&fromRevision=4")
    assert (reply.status, reply.json["type"]) == (410, "urn:kvorum:problem:compacted")
    assert reply.json["oldestRevision"] == 5
    async with streaming(app, b"/watch?key=k&fromRevision=5") as client:
        await client.event()
        assert (await client.event()).last_id == "5"


async def test_a_node_that_stops_ends_its_streams_at_once(
    app: ASGIApp, service: FakeService
) -> None:
    put(service, "k")
    async with streaming(app, b"/watch?key=k") as client:
        await client.event()
        put(service, "other")
        await asyncio.sleep(0)
        service.hub.close()
        end = await client.event()
        assert (end.event, end.data["reason"], end.data["resumeRevision"]) == (
            "cancelled",
            "stopping",
            3,
        )
        assert end.last_id == "2"
        assert end.data["detail"]
        assert await client.end() == b""
    assert (await call(app, "GET", b"/watch?key=k")).status == 503


async def test_a_slow_reader_is_cancelled_with_a_resume_revision() -> None:
    service = FakeService(watch_buffer_events_max=100)
    app = framework_app(service)
    async with streaming(app, b"/watch?prefix=") as client:
        await client.event()
        client.stop_reading()
        for number in range(1000):
            put(service, f"k{number}")
            await asyncio.sleep(0)
        client.read_on()
        reported = 0
        while (event := await client.event()).event == "change":
            reported += 1
            assert event.data["revision"] == reported
        assert (event.event, event.data["reason"]) == ("cancelled", "lagging")
        assert (event.data["resumeRevision"], event.last_id) == (reported + 1, str(reported))
        assert reported < 1000
        await client.end()


async def test_a_disconnect_closes_the_watch_at_once(app: ASGIApp, service: FakeService) -> None:
    async with streaming(app, b"/watch?key=k&heartbeatSeconds=300") as client:
        await client.event()
        assert service.hub.watchers == 1
        client.leave()
        await client.done()
        assert service.hub.watchers == 0
        assert not client.is_complete


async def test_a_disconnect_closes_the_watch_of_a_client_that_is_not_reading(
    app: ASGIApp, service: FakeService
) -> None:
    async with streaming(app, b"/watch?key=k") as client:
        await client.event()
        client.stop_reading()
        put(service, "k")
        await asyncio.sleep(0)
        client.leave()
        await client.done()
        assert service.hub.watchers == 0


async def test_a_server_that_gives_up_closes_the_watch(app: ASGIApp, service: FakeService) -> None:
    client = StreamClient(app, "GET", b"/watch?key=k")
    await client.event()
    client.task.cancel()
    await asyncio.wait([client.task])
    assert client.task.cancelled()
    assert service.hub.watchers == 0


async def test_head_does_not_stream(app: ASGIApp, service: FakeService) -> None:
    reply = await call(app, "HEAD", b"/watch?key=k")
    assert (reply.status, reply.body) == (200, b"")
    assert service.hub.watchers == 0


@pytest.mark.parametrize("path", [b"/watch/", b"//watch", b"/%77atch"])
async def test_a_path_is_found_by_the_rules_of_all_routes(
    app: ASGIApp, service: FakeService, path: bytes
) -> None:
    assert (await call(app, "HEAD", path + b"?key=k")).status == 200
    async with streaming(app, path + b"?key=k") as client:
        assert (await client.event()).event == "opened"


async def test_the_number_of_watches_is_limited() -> None:
    service = FakeService(watchers_max=1)
    app = framework_app(service)
    async with streaming(app, b"/watch?key=k"):
        reply = await call(app, "GET", b"/watch?key=k")
    assert reply.status == 429
    assert reply.headers[b"retry-after"] == b"1"


async def test_a_node_that_stopped_serving_returns_503(app: ASGIApp, service: FakeService) -> None:
    service.raised = NoLeader("this node stopped serving")
    reply = await call(app, "GET", b"/watch?key=k")
    assert (reply.status, reply.json["summary"]) == (503, "this node stopped serving")


@pytest.mark.parametrize(
    ("query", "status", "names"),
    [
        (b"", 400, "key"),
        (b"key=", 400, "key"),
        (b"key=a&prefix=b", 400, "prefix"),
        (b"start=b&end=a", 400, "start"),
        (b"key=" + b"k" * 65, 413, "key"),
        (b"key=%FF", 400, "key"),
        (b"key=%2", 400, "key"),
        (b"key=a&fromRevision=0", 400, "fromRevision"),
        (b"key=a&fromRevision=x", 400, "fromRevision"),
        (b"key=a&fromRevision=99999999999999999999", 400, "fromRevision"),
        (b"key=a&types=put,cas", 400, "types"),
        (b"key=a&types=", 400, "types"),
        (b"key=a&previous=maybe", 400, "previous"),
        (b"key=a&bookmarks=1", 400, "bookmarks"),
        (b"key=a&heartbeatSeconds=0", 400, "heartbeatSeconds"),
        (b"key=a&heartbeatSeconds=301", 400, "heartbeatSeconds"),
        (b"key=a&fromRevison=3", 400, "fromRevison"),
    ],
)
async def test_a_wrong_parameter_is_rejected_by_name(
    app: ASGIApp, query: bytes, status: int, names: str
) -> None:
    reply = await call(app, "GET", b"/watch?" + query)
    assert reply.status == status
    assert names in reply.json["error"]
    assert reply.headers[b"content-type"] == b"application/problem+json"
    assert reply.json["instance"] == "/watch"


@pytest.mark.parametrize("value", [b"x", b"-1", b"1.5", b"9223372036854775807", b"1" * 30])
async def test_a_wrong_last_id_is_rejected(app: ASGIApp, value: bytes) -> None:
    reply = await call(app, "GET", b"/watch?key=k", headers=[(b"last-event-id", value)])
    assert reply.status == 400
    assert "Last-Event-ID" in reply.json["error"]


async def test_a_stream_is_recorded_in_metrics_when_it_opens(service: FakeService) -> None:
    recorder = Requests()
    app = framework_app(service, recorder)
    async with streaming(app, b"/watch?key=k") as client:
        await client.event()
        assert recorder.seen == [("/watch", "GET", 200)]
    await call(app, "GET", b"/watch")
    assert recorder.seen == [("/watch", "GET", 200), ("/watch", "GET", 400)]


@pytest.mark.parametrize(
    ("query", "headers"),
    [(b"&fromRevision=3", []), (b"", [(b"last-event-id", b"2")]), (b"&fromRevision=99999", [])],
)
async def test_a_watch_cannot_start_at_a_future_revision(
    app: ASGIApp, service: FakeService, query: bytes, headers: list[tuple[bytes, bytes]]
) -> None:
    await call(app, "PUT", b"/key/a", body=b'{"value":1}')
    reply = await call(app, "GET", b"/watch?prefix=" + query, headers=headers)
    assert (reply.status, reply.json["type"]) == (400, "urn:kvorum:problem:future-revision")
    assert service.caught_up == 1


async def test_an_idle_watch_gets_a_new_event_id_before_compaction_passes_it() -> None:
    service = FakeService()
    put(service, "k")
    app = framework_app(service)
    async with streaming(app, b"/watch?key=k&heartbeatSeconds=300") as client:
        await client.event()
        for _ in range(80):
            service.pass_time(HISTORY_AGE_S / 25)
            put(service, "other")
            await asyncio.sleep(1)
        compacted_revision = service.machine.compacted_revision
        assert compacted_revision > 1
        last_id = (await client.received()).rpartition(b"id: ")[2]
    assert int(last_id) >= compacted_revision


async def test_a_replaced_value_is_not_kept_until_the_next_change() -> None:
    watch = QuietWatch(9 << 20)  # More than the shared frame cache holds.
    stream = WatchStream(
        watch.as_watch(), EventFormat(), last_id=0, heartbeat_s=15, bookmarks=False
    )

    async def read() -> None:
        async for _ in stream.chunks({}, ProgressNotifier(FakeService()), None):
            pass

    reading = asyncio.create_task(read())
    await watch.is_quiet.wait()
    assert not Value.kept
    reading.cancel()


# --- Shared encodings -----------------------------------------------------------------

FOLDER = Change(
    3,
    (
        Event(3, b"new", Record(b'{"a":\n[1]}', 3, 3, 1), None),
        *(
            Event(3, b"%d" % at, None, Record(b'"%b"' % bytes(10_000), 1, 2, 2))
            for at in range(900)
        ),
    ),
)
"""A key is put, and others are deleted with 9 MB of values."""


def test_watchers_of_one_form_share_their_frames() -> None:
    frames: dict[tuple[bool, int], FrameCache] = {}
    for form in (EventFormat(), EventFormat(previous=True), EventFormat(preview=5)):
        assert form.cache(frames) is form.cache(frames)
    assert EventFormat(preview=5).cache(frames) is not EventFormat(preview=6).cache(frames)


def test_unused_frame_caches_are_evicted() -> None:
    frames: dict[tuple[bool, int], FrameCache] = {}
    usual, seldom, used = (
        form.cache(frames)
        for form in (EventFormat(), EventFormat(preview=1), EventFormat(preview=2))
    )
    for characters in range(3, 100):
        EventFormat(preview=characters).cache(frames)
        assert EventFormat(preview=2).cache(frames) is used
    assert EventFormat().cache(frames) is usual
    assert EventFormat(preview=1).cache(frames) is not seldom


@pytest.mark.parametrize(
    "form", [EventFormat(), EventFormat(previous=True), EventFormat(previous=True, preview=9)]
)
def test_a_change_is_the_same_event_whole_or_in_parts(form: EventFormat) -> None:
    parts = list(form.encode_large(form.cache({}), FOLDER))
    assert b"".join(parts) == form.encode(FOLDER)
    if form == EventFormat(previous=True):
        assert max(map(len, parts)) < 100_000


class OneChange:
    """A watch that delivers one change and ends."""

    revision = 2

    def __init__(self) -> None:
        self._changes: Changes = (FOLDER,)

    async def next(self, _timeout_s: float) -> Changes:
        changes, self._changes = self._changes, ()
        if not changes:
            raise WatchEnded("that was all", reason="closed", resume_revision=4)
        return changes


async def test_a_large_change_yields_to_the_event_loop() -> None:
    turns = count()

    async def others() -> None:
        while True:
            next(turns)
            await asyncio.sleep(0)

    running = asyncio.create_task(others())
    watch, form = cast("Watch", OneChange()), EventFormat(previous=True)
    stream = WatchStream(watch, form, last_id=2, heartbeat_s=15, bookmarks=False)
    sent = [part async for part in stream.chunks({}, ProgressNotifier(FakeService()), None)]
    running.cancel()
    assert next(turns) >= len(sent) - 3 > 100
