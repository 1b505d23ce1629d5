"""Changes as the frames of a watch."""

from collections.abc import Callable, Iterator
from functools import partial

import msgspec
from msgspec import UNSET, Struct, UnsetType

from kvorum.mvcc.types import Event
from kvorum.node.watches.feed import Change, Changes, Frames, are_kept, joined
from kvorum.rest.http import event_stream as sse
from kvorum.rest.keys.schemas import KeyValue
from kvorum.rest.keys.shown_value import (
    key_preview,
    key_text,
    key_value,
    preview_fields,
    record_fields,
)
from kvorum.rest.watches.schemas import WatchChange, WatchEvent

_FORMS_MAX = 8
_PREVIEWS_BYTES_MAX = 1 << 20
_EVENT_BYTES = 128
"""Of an event besides its key and values, about."""

_encode = msgspec.json.Encoder().encode


class Form(Struct, frozen=True):
    """What a watcher wants of each event.

    ``previous``: what the key held before; ``preview``: so many characters of values, 0: all.
    """

    previous: bool = False
    preview: int = 0


class FramesOfForms:
    """Frames for all who watch in the same form; those of seldom ones are forgotten."""

    def __init__(self) -> None:
        self._usual = {form: Frames(_maker(form)) for form in (Form(), Form(previous=True))}
        self._others: dict[Form, Frames] = {}

    def of(self, form: Form) -> Frames:
        frames = self._usual.get(form) or self._others.pop(form, None)
        if frames is None:
            frames = Frames(_maker(form), bytes_max=_PREVIEWS_BYTES_MAX)
        if form.preview:
            self._others[form] = frames  # the newest stand last
            if len(self._others) > _FORMS_MAX:
                del self._others[next(iter(self._others))]
        return frames


def _maker(form: Form) -> Callable[[Change], bytes]:
    return partial(change_frame, form)


def about_bytes(changes: Changes, form: Form) -> int:
    """How long their frames are, about: without making them."""
    size = 0
    for change in changes:
        for event in change.events:
            size += len(event.key) + _EVENT_BYTES
            if event.record is not None and not form.preview:
                size += len(event.record.value)
            if form.previous and event.previous is not None and not form.preview:
                size += len(event.previous.value)
    return size


def long_parts(frames: Frames, changes: Changes, form: Form) -> Iterator[bytes]:
    """What is to be sent of one long change; ``frames`` are those of the form."""
    if are_kept(changes):
        return frames.parts(changes)
    return joined(_frame_by_events(form, *changes))


def _frame_by_events(form: Form, change: Change) -> Iterator[bytes]:
    """The same bytes as :func:`change_frame` gives."""
    before, end = change_frame(form, Change(change.revision, ())).split(b"]")
    for event in change.events:
        yield before + sse.in_one_line(_encode(_event(event, form)))
        before = b","
    yield b"]" + end


def change_frame(form: Form, change: Change) -> bytes:
    events = [_event(event, form) for event in change.events]
    data = _encode(WatchChange(revision=change.revision, events=events))
    return sse.frame(b"change", data, last_id=change.revision)


def _event(event: Event, form: Form) -> WatchEvent:
    record, previous = event.record, _previous(event, form) if form.previous else UNSET
    if record is None:
        return WatchEvent(type="delete", key=key_text(event.key), previous=previous)
    shown = preview_fields(record, form.preview) if form.preview else record_fields(record)
    return WatchEvent(type="put", key=key_text(event.key), previous=previous, **shown)


def _previous(event: Event, form: Form) -> KeyValue | UnsetType | None:
    if event.previous is None:
        return None
    if form.preview:
        return key_preview(event.key, event.previous, form.preview)
    return key_value(event.key, event.previous)
