"""Request bodies, server-sent events, client disconnects and route labels."""

import asyncio
from collections.abc import AsyncGenerator, Sequence
from typing import Any

import httpx
import pytest
from httpx_sse import EventSource
from litestar.types import Message, ReceiveMessage
from msgspec import Raw

from kvorum.errors import InvalidRequest, Overloaded, TooLarge
from kvorum.mvcc.types import Event, Record
from kvorum.net.asgi import BodyReader, cancel_on_disconnect
from kvorum.node.kv.watches.feed import Change, FrameCache
from kvorum.rest.controllers.watch import RETRY, EventFormat, sse_event, sse_heartbeat
from kvorum.rest.framework import Stream
from tests.support.rest.asgi import scope_with_context
from tests.support.rest.routes import find_route

# --- Body reader ----------------------------------------------------------------------

TOTAL_BYTES_MAX = 100


class Uploader:
    """A client that sends body parts and then finishes, disconnects or stalls."""

    def __init__(self, parts: Sequence[bytes], last: str) -> None:
        self._messages = [
            {"type": "http.request", "body": part, "more_body": True} for part in parts
        ]
        if last == "end":
            self._messages.append({"type": "http.request", "body": b"", "more_body": False})
        elif last == "leave":
            self._messages.append({"type": "http.disconnect"})

    async def receive(self) -> Any:
        if self._messages:
            return self._messages.pop(0)
        return await asyncio.get_running_loop().create_future()


async def test_parts_become_one_body() -> None:
    reader = BodyReader(TOTAL_BYTES_MAX)
    assert await reader.read(Uploader([b"ab", b"c", b"de"], "end").receive, None, 5) == b"abcde"


@pytest.mark.parametrize(
    ("client", "declared", "error"),
    [
        pytest.param(Uploader([b"abc", b"def"], "end"), None, TooLarge, id="too large in parts"),
        pytest.param(Uploader([], "silence"), 6, TooLarge, id="declared too large"),
        pytest.param(Uploader([b"ab"], "leave"), None, InvalidRequest, id="the client leaves"),
        pytest.param(Uploader([], "leave"), None, InvalidRequest, id="it leaves at once"),
    ],
)
async def test_an_incomplete_or_oversized_body_raises(
    client: Uploader, declared: int | None, error: type[Exception]
) -> None:
    with pytest.raises(error):
        await BodyReader(TOTAL_BYTES_MAX).read(client.receive, declared, 5)


async def test_unfinished_bodies_are_bounded_together_and_free_their_share() -> None:
    reader = BodyReader(TOTAL_BYTES_MAX)
    slow = asyncio.create_task(reader.read(Uploader([b"x" * 90], "silence").receive, None, 1000))
    await asyncio.sleep(0)  # it has sent its first part
    with pytest.raises(Overloaded, match="110 bytes"):
        await reader.read(Uploader([b"x" * 20], "silence").receive, None, 1000)
    slow.cancel()
    with pytest.raises(asyncio.CancelledError):
        await slow
    assert await reader.read(Uploader([b"x" * 90], "end").receive, None, 1000) == b"x" * 90


# --- Streaming ------------------------------------------------------------------------


def change(revision: int, *keys: bytes) -> Change:
    record = Record(b"1", revision, revision, 1)
    return Change(revision, tuple(Event(revision, key, record, None) for key in keys))


# Frames --------------------------------------------------------------------------------------


def read(stream: bytes) -> list[tuple[str, str, str]]:
    """Parse the stream with an SSE client library, omitting events without data."""
    response = httpx.Response(200, headers={"content-type": "text/event-stream"}, content=stream)
    events = EventSource(response).iter_sse()
    return [(event.event, event.data, event.id) for event in events if event.data]


def test_a_client_library_reads_the_frames() -> None:
    stream = (
        RETRY
        + sse_event(b"opened", Raw(b"{}"), 3)
        + sse_heartbeat()
        + sse_event(b"change", Raw(b'{"a":1}'), 4)
        + sse_heartbeat(7)
        + sse_event(b"cancelled", Raw(b"[]"))
    )
    assert read(stream) == [
        ("opened", "{}", "3"),
        ("change", '{"a":1}', "4"),
        ("cancelled", "[]", "7"),
    ]


@pytest.mark.parametrize("line_break", ["\n", "\r", "\r\n"])
def test_a_line_break_within_json_ends_no_field(line_break: str) -> None:
    data = f'{{"a":{line_break}1,{line_break}"b":"x\\ny"}}'.encode()
    [(_, reported, _)] = read(sse_event(b"change", Raw(data)))
    assert reported.replace(" ", "") == '{"a":1,"b":"x\\ny"}'


class Maker:
    def __init__(self, size_bytes: int = 10) -> None:
        self.made: list[int] = []
        self._size_bytes = size_bytes

    def __call__(self, made: Change) -> bytes:
        self.made.append(made.revision)
        return b"x" * self._size_bytes


def test_identical_changes_share_one_frame() -> None:
    maker = Maker()
    frames = FrameCache(maker)
    one = change(1, b"a", b"b")
    same = Change(1, tuple(one.events))
    assert frames.of(one) is frames.of(one)
    assert frames.of(same) is frames.of(one)
    assert maker.made == [1]


def test_different_changes_get_different_frames() -> None:
    maker = Maker()
    frames = FrameCache(maker)
    both = change(1, b"a", b"b")
    for events in (both.events, both.events[:1], both.events[1:]):
        frames.of(Change(1, events))
    assert len(maker.made) == 3
    assert EventFormat().encode(both) != EventFormat().encode(Change(1, both.events[:1]))


def test_frames_are_bounded_in_number() -> None:
    maker = Maker()
    frames = FrameCache(maker, frames_max=3)
    changes = [change(revision, b"k") for revision in range(1, 6)]
    for one in changes:
        frames.of(one)
    for one in changes[2:]:
        frames.of(one)
    assert maker.made == [1, 2, 3, 4, 5]
    frames.of(changes[0])
    assert maker.made == [1, 2, 3, 4, 5, 1]


def test_frames_are_bounded_in_bytes() -> None:
    maker = Maker(size_bytes=40)
    frames = FrameCache(maker, bytes_max=100)
    changes = [change(revision, b"k") for revision in range(1, 4)]
    for one in (*changes, changes[2], changes[1], changes[0]):
        frames.of(one)
    assert maker.made == [1, 2, 3, 1]


def test_values_that_were_replaced_count_too() -> None:
    """A frame references its events, and they reference the previous values."""
    maker = Maker()
    frames = FrameCache(maker, bytes_max=1000)
    old = Record(bytes(600), 1, 1, 1)
    changes = [Change(n, (Event(n, b"k", None, old),)) for n in (2, 3)]
    for one in (*changes, changes[1], changes[0]):
        frames.of(one)
    assert maker.made == [2, 3, 2]
    large = Change(4, (Event(4, b"k", None, Record(bytes(1000), 1, 1, 1)),))
    reported = (large,)
    assert [*frames.parts(reported), *frames.parts(reported)] == [b"x" * 10] * 2
    assert maker.made == [2, 3, 2, 4, 4]


def test_a_frame_that_is_too_large_is_not_kept() -> None:
    maker = Maker(size_bytes=200)
    frames = FrameCache(maker, bytes_max=100)
    one = change(1, b"k")
    assert frames.of(one) == frames.of(one)
    assert maker.made == [1, 1]


def test_readers_of_the_same_changes_share_what_is_sent() -> None:
    frames = FrameCache(Maker())
    changes = change(1, b"a"), change(2, b"b")
    [first], [second] = frames.parts(changes), frames.parts(changes)
    assert first == frames.of(changes[0]) + frames.of(changes[1])
    assert second is first
    [other] = frames.parts((change(3, b"a"),))
    assert other == b"x" * 10
    [third] = frames.parts(changes)
    assert third == first


def test_large_output_is_encoded_lazily_in_parts() -> None:
    maker = Maker(size_bytes=30_000)
    changes = tuple(change(revision, b"k") for revision in range(1, 8))
    for _ in range(2):
        parts = FrameCache(maker).parts(changes)
        assert len(next(parts)) == 90_000
        assert len(maker.made) == 3, "the client may read slowly"
        assert [len(part) for part in parts] == [90_000, 30_000]
        assert maker.made == list(range(1, 8))
        maker.made.clear()


def test_a_full_part_does_not_drop_later_changes() -> None:
    frames = FrameCache(Maker(size_bytes=70_000))
    changes = change(1, b"k"), change(2, b"k")
    for _ in range(2):
        assert [len(part) for part in frames.parts(changes)] == [70_000, 70_000]


# Presence ------------------------------------------------------------------------------------


class Client:
    """A fake ASGI ``receive`` that reports a disconnect or an error on demand."""

    def __init__(self) -> None:
        self.left = asyncio.Event()
        self.error: Exception | None = None

    async def receive(self) -> ReceiveMessage:
        await self.left.wait()
        if self.error is not None:
            raise self.error
        return {"type": "http.disconnect"}


async def test_the_block_completes_if_the_client_stays_connected() -> None:
    client = Client()
    async with cancel_on_disconnect(client.receive):
        await asyncio.sleep(0)
        reached = True
    assert reached


async def test_a_disconnect_cancels_the_block() -> None:
    client = Client()
    reached = []
    async with cancel_on_disconnect(client.receive):
        reached.append("body")
        client.left.set()
        await asyncio.Event().wait()
        reached.append("beyond")
    reached.append("after")
    assert reached == ["body", "after"]


async def test_an_exception_in_the_block_propagates() -> None:
    client = Client()
    with pytest.raises(TimeoutError, match="mine"):
        async with cancel_on_disconnect(client.receive):
            raise TimeoutError("mine")


async def test_an_exception_from_receive_propagates() -> None:
    client = Client()
    client.error = RuntimeError("broken")
    client.left.set()
    with pytest.raises(RuntimeError, match="broken"):
        async with cancel_on_disconnect(client.receive):
            await asyncio.Event().wait()


async def test_an_outer_cancellation_propagates() -> None:
    client = Client()

    async def request() -> None:
        async with cancel_on_disconnect(client.receive):
            await asyncio.Event().wait()

    task = asyncio.create_task(request())
    await asyncio.sleep(0)
    task.cancel()
    await asyncio.wait([task])
    assert task.cancelled()


async def test_the_disconnect_listener_ends_with_the_block() -> None:
    client = Client()
    before = asyncio.all_tasks()
    async with cancel_on_disconnect(client.receive):
        assert len(asyncio.all_tasks() - before) == 1
    await asyncio.sleep(0)
    assert asyncio.all_tasks() == before


class Part(bytes):
    """Bytes that count in ``released`` when they are freed."""

    released = 0

    def __del__(self) -> None:
        Part.released += 1


async def test_a_sent_part_is_released_before_the_next() -> None:
    client = Client()

    async def parts() -> AsyncGenerator[bytes]:
        yield Part(b"x")
        assert Part.released == 1
        client.left.set()
        await asyncio.Event().wait()

    async def send(_message: Message) -> None:
        pass

    await Stream(parts(), lambda: None, ())._send(scope_with_context(), client.receive, send)


# Labels --------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("path", "label"),
    [
        ("/watch", "/watch"),
        ("/leases", "/leases"),
        ("/leases/x", "/leases/{id}"),
        ("/leases/x/keepalive", "/leases/{id}/keepalive"),
        ("/locks", "/locks"),
        ("/locks/a/b", "/locks/{name}"),
        ("/elections", "/elections"),
        ("/elections/x", "/elections/{name}"),
        ("/elections/a/b/observe", "/elections/{name}/observe"),
        ("/key/a/b", "/key/{key}"),
        ("/compact", "/compact"),
        ("/snapshot", "/snapshot"),
        ("/watches", "other"),
    ],
)
def test_labels_are_templates(path: str, label: str) -> None:
    assert find_route(path) == label
