"""Changes as the bytes of a front end, each made once for everybody who watches alike."""

from collections.abc import Callable, Iterable, Iterator

from kvorum.mvcc.types import Event
from kvorum.node.watches.feed import Change, Changes, event_bytes

_FRAMES_BYTES_MAX = 8 << 20
_FRAMES_MAX = 1024
_PART_BYTES = 64 << 10
"""Frames that wait are sent together up to about this size."""


class Frames:
    """Frames of recent changes, bounded in number and bytes; the oldest go first.

    Those who watch the same keys are given the same events: these tell which frame it is. They
    are kept with it, since as long as they live nothing else can have their identities.
    """

    def __init__(
        self,
        make: Callable[[Change], bytes],
        *,
        frames_max: int = _FRAMES_MAX,
        bytes_max: int = _FRAMES_BYTES_MAX,
    ) -> None:
        self._make = make
        self._frames_max = frames_max
        self._bytes_max = bytes_max
        self._kept: dict[tuple[int, ...], tuple[tuple[Event, ...], bytes, int]] = {}
        self._bytes = 0
        self._told: tuple[Changes, bytes] = (), b""  # the last ones, and their only part

    def parts(self, changes: Changes) -> Iterator[bytes]:
        """What is to be sent of them, part by part, since the client may read slowly.

        If that is one part, as nearly always, it is made once for all readers who are given
        these changes one after the other.
        """
        if changes is self._told[0]:
            yield self._told[1]
            return
        parts = joined(map(self.of, changes))
        first = next(parts, b"")
        replaced_bytes = sum(_replaced_bytes(change.events) for change in changes)
        if len(first) < _PART_BYTES and replaced_bytes < self._bytes_max:  # nothing follows
            self._told = changes, first
        yield first
        yield from parts

    def of(self, change: Change) -> bytes:
        names = tuple(map(id, change.events))
        kept = self._kept.get(names)
        if kept is not None:
            return kept[1]
        frame = self._make(change)
        size_bytes = len(frame) + _replaced_bytes(change.events)
        if size_bytes <= self._bytes_max:
            self._kept[names] = change.events, frame, size_bytes
            self._bytes += size_bytes
            self._make_room()
        return frame

    def _make_room(self) -> None:
        while self._bytes > self._bytes_max or len(self._kept) > self._frames_max:
            *_, size_bytes = self._kept.pop(next(iter(self._kept)))
            self._bytes -= size_bytes


def are_kept(changes: Changes) -> bool:
    """Whether their frames are, for others who watch alike.

    Else there may be the values of a whole folder. To encode these takes seconds: do it event by
    event, with turns for others.
    """
    size_bytes = sum(event_bytes(event) for change in changes for event in change.events)
    return size_bytes <= _FRAMES_BYTES_MAX


def _replaced_bytes(events: Iterable[Event]) -> int:
    """Values that the store and its history may have let go of, and these events hold."""
    return sum(len(event.previous.value) for event in events if event.previous is not None)


def joined(frames: Iterable[bytes]) -> Iterator[bytes]:
    """As they are to be sent: each is made when its part is asked for."""
    part, size_bytes = list[bytes](), 0
    for frame in frames:
        part.append(frame)
        size_bytes += len(frame)
        if size_bytes >= _PART_BYTES:
            yield b"".join(part)
            part, size_bytes = [], 0
    if part:
        yield b"".join(part)
