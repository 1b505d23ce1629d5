"""Frames are made once for all who watch in the same form, and forgotten with it."""

import asyncio
from itertools import count
from typing import cast

import pytest

from kvorum.errors import WatchEnded
from kvorum.mvcc.types import Event, Record
from kvorum.node.watches.feed import Change, Changes
from kvorum.node.watches.watch import Watch
from kvorum.rest.watches.frames import Form, FramesOfForms, change_frame, long_parts
from kvorum.rest.watches.watch_api import WatchApi, parse_watch
from tests.unit.rest.conftest import OPTIONS
from tests.unit.rest.fake_guard import guarding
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
    frames = FramesOfForms()
    for form in (Form(), Form(previous=True), Form(preview=5)):
        assert frames.of(form) is frames.of(form)
    assert frames.of(Form(preview=5)) is not frames.of(Form(preview=6))


def test_forms_that_nobody_uses_are_forgotten() -> None:
    frames = FramesOfForms()
    usual, seldom, used = (frames.of(form) for form in (Form(), Form(preview=1), Form(preview=2)))
    for characters in range(3, 100):
        frames.of(Form(preview=characters))
        assert frames.of(Form(preview=2)) is used
    assert frames.of(Form()) is usual
    assert frames.of(Form(preview=1)) is not seldom


@pytest.mark.parametrize("form", [Form(), Form(previous=True), Form(previous=True, preview=9)])
def test_a_change_is_the_same_event_whole_or_in_parts(form: Form) -> None:
    parts = list(long_parts(FramesOfForms().of(form), (FOLDER,), form))
    assert b"".join(parts) == change_frame(form, FOLDER)
    if form == Form(previous=True):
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
    api = WatchApi(OPTIONS, guarding(FakeService()).own)
    request = parse_watch(b"prefix=&previous=true", (), 64)
    sent = [part async for part in api._parts(cast("Watch", OneChange()), request, None)]
    running.cancel()
    assert next(turns) >= len(sent) - 3 > 100
