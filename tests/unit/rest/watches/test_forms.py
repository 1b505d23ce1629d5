"""Frames are made once for all who watch in the same form, and forgotten with it."""

import asyncio
from itertools import count
from typing import cast

import pytest

from kvorum.errors import WatchEnded
from kvorum.mvcc.types import Event, Record
from kvorum.node.watches.feed import Change, Changes, FrameCache, ProgressNotifier
from kvorum.node.watches.watch import Watch
from kvorum.rest.controllers.watch import EventFormat, WatchStream
from tests.unit.rest.fake_service import FakeService

OLD = Record(b'"%b"' % (b"x" * 10_000), 1, 2, 2)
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


def test_forms_that_nobody_uses_are_forgotten() -> None:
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
    """A watch that tells it and ends."""

    revision = 2

    def __init__(self) -> None:
        self._changes: Changes = (FOLDER,)

    async def next(self, _timeout_s: float) -> Changes:
        changes, self._changes = self._changes, ()
        if not changes:
            raise WatchEnded("that was all", reason="closed", resume_revision=4)
        return changes


async def test_others_have_their_turns_while_a_long_change_is_sent() -> None:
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
