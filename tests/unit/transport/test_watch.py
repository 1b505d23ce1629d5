"""The gRPC watch service and its encoding."""

import asyncio
from contextlib import suppress

import pytest

from kvorum.mvcc.types import Event, Record
from kvorum.node.auth.login import Caller
from kvorum.node.kv.watches.feed import Change
from kvorum.node.kv.watches.watch import Watch
from kvorum.transport.pb import kvorum_pb2 as pb
from kvorum.transport.watch import PART_BYTES, ChangeEncoder, WatchService, encode_change
from tests.support.node.quiet_watch import QuietWatch, Value


def record(value: bytes, revision: int = 7) -> Record:
    return Record(value, 3, revision, 2, "lease-1", "image/png")


def change() -> Change:
    put = Event(7, b"a", record(b"1"), record(b"0", 6))
    return Change(7, (put, Event(7, b"b", None, record(b"0", 6))))


def decoded(raw: bytes) -> pb.WatchChange:
    return pb.WatchResponse.FromString(raw).change


def test_all_record_fields_are_encoded() -> None:
    (raw,) = encode_change(change(), previous=True)
    put, delete = decoded(raw).events
    assert put.record == pb.Record(
        value=b"1",
        create_revision=3,
        mod_revision=7,
        version=2,
        lease="lease-1",
        content_type="image/png",
    )
    assert put.previous.value == delete.previous.value == b"0"
    assert put.previous.mod_revision == 6
    assert not delete.HasField("record")


@pytest.mark.parametrize(
    ("sizes", "parts"),
    [
        ([10, 10], [2]),
        ([PART_BYTES + 1, 10], [1, 1]),
        ([10, PART_BYTES + 1, 10], [1, 1, 1]),
        ([PART_BYTES // 2 - 10] * 4, [2, 2]),
    ],
)
def test_large_changes_are_split_between_events(sizes: list[int], parts: list[int]) -> None:
    events = tuple(Event(7, b"%d" % at, record(b"x" * size), None) for at, size in enumerate(sizes))
    reported = [decoded(raw) for raw in encode_change(Change(7, events), previous=False)]
    assert [len(part.events) for part in reported] == parts
    assert [part.continued for part in reported] == [True] * (len(parts) - 1) + [False]


class TestChangeEncoder:
    def test_encodes_once(self) -> None:
        encoder, reported = ChangeEncoder(), change()
        (first,) = encoder.encode(reported, previous=False)
        (second,) = encoder.encode(reported, previous=False)
        assert first is second
        assert [first] == list(encode_change(reported, previous=False))

    def test_with_and_without_previous_values(self) -> None:
        encoder, reported = ChangeEncoder(), change()
        plain, full = (encoder.encode(reported, previous=each) for each in (False, True))
        assert list(plain) == list(encode_change(reported, previous=False))
        assert list(full) == list(encode_change(reported, previous=True))

    def test_encodes_a_large_change_lazily(self, monkeypatch: pytest.MonkeyPatch) -> None:
        made = 0

        def encode_part(*_: object, **__: object) -> bytes:
            nonlocal made
            made += 1
            return b""

        monkeypatch.setattr("kvorum.transport.watch._encode_part", encode_part)
        deleted = record(b"x" * PART_BYTES)
        events = tuple(Event(7, b"%d" % number, None, deleted) for number in range(5))
        parts = iter(ChangeEncoder().encode(Change(7, events), previous=True))
        assert made == 0
        for number, _ in enumerate(parts, 1):
            assert made == number
        assert made == len(events)


# --- Service --------------------------------------------------------------------------------------

REQUEST = pb.WatchRequest(key=b"k").SerializeToString()


async def test_a_change_that_was_sent_is_not_kept_until_the_next_one(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def encode(_encoder: ChangeEncoder, _change: Change, *, previous: bool) -> tuple[bytes, ...]:
        assert not previous
        return (Value(9),)

    async def open_watch(*_: object, **__: object) -> Watch:
        return watch.as_watch()

    async def send(_response: bytes) -> None:
        pass

    monkeypatch.setattr(ChangeEncoder, "encode", encode)
    watch = QuietWatch(9)
    service = WatchService(open_watch, str, streams_max=1)
    serving = asyncio.create_task(service._serve(REQUEST, Caller(), send))
    await watch.is_quiet.wait()
    assert not Value.kept
    serving.cancel()
    with suppress(asyncio.CancelledError):
        await serving
