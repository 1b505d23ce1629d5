"""Changes as they stand in answers: each is encoded once for everybody who watches alike."""

import asyncio
from collections.abc import AsyncGenerator, Sequence
from io import BytesIO
from typing import Final

from kvorum.etcd.keys.turns import TURN_S
from kvorum.etcd.pairs import pair
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.types import Event
from kvorum.node.watches.feed import Changes
from kvorum.node.watches.frames import Frames

PART_BYTES_MAX: Final = 2 << 20
"""Of an answer's events, for clients that take larger changes in parts."""
_MORE_FOLLOWS: Final = pb.WatchResponse(fragment=True).SerializeToString()


class EventBytes:
    """The repeated field ``events`` of answers, for all streams of a node."""

    def __init__(self) -> None:
        self._plain = Frames(lambda change: _encoded(change.events, with_previous=False))
        self._with_previous = Frames(lambda change: _encoded(change.events, with_previous=True))

    def of(self, changes: Changes, *, with_previous: bool) -> bytes:
        """All of them: an encoded field may be appended to others of its kind."""
        frames = self._with_previous if with_previous else self._plain
        return b"".join(map(frames.of, changes))


async def long_answers(
    head: bytes, changes: Changes, *, with_previous: bool, is_cut: bool
) -> AsyncGenerator[bytes, None]:
    """The same behind ``head``, made event by event: others have their turns in between.

    One answer, or if it ``is_cut`` several: none is too large unless it has a single event.
    """
    loop = asyncio.get_running_loop()
    answer, until_s = _begun(head), loop.time() + TURN_S
    for change in changes:
        for event in change.events:
            following = _encoded((event,), with_previous=with_previous)
            size_bytes = answer.tell() - len(head)
            if is_cut and size_bytes and size_bytes + len(following) > PART_BYTES_MAX:
                answer.write(_MORE_FOLLOWS)
                yield answer.getvalue()
                answer = _begun(head)
            answer.write(following)
            if loop.time() >= until_s:
                await asyncio.sleep(0)
                until_s = loop.time() + TURN_S
    yield answer.getvalue()


def _begun(head: bytes) -> BytesIO:
    """It grows, and gives its bytes away, without copying what it has."""
    answer = BytesIO()
    answer.write(head)
    return answer


def _encoded(events: Sequence[Event], *, with_previous: bool) -> bytes:
    told = [_event(event, with_previous=with_previous) for event in events]
    return pb.WatchResponse(events=told).SerializeToString()


def _event(event: Event, *, with_previous: bool) -> pb.Event:
    """A deleted key has nothing but its name, and the revision at which it went."""
    previous = event.previous if with_previous else None
    former = None if previous is None else pair(event.key, previous)
    if event.record is not None:
        return pb.Event(type=pb.Event.PUT, kv=pair(event.key, event.record), prev_kv=former)
    gone = pb.KeyValue(key=event.key, mod_revision=event.revision)
    return pb.Event(type=pb.Event.DELETE, kv=gone, prev_kv=former)
