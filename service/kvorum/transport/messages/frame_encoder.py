"""Frames for peers. What a leader tells one follower after the other is encoded once."""

from collections.abc import Sequence

from kvorum.raft.messages import AppendEntries, Message
from kvorum.telemetry.spans import TraceNote
from kvorum.transport.messages.encoding import encode_batch


class FrameEncoder:
    """Used by all links of a node. Keeps the last append that it encoded."""

    def __init__(self, frame_bytes_max: int) -> None:
        """``frame_bytes_max``: what a receiver takes."""
        self._frame_bytes_max = frame_bytes_max
        self._append: AppendEntries | None = None
        self._frame = b""

    def encode(self, messages: Sequence[Message], notes: Sequence[TraceNote] = ()) -> bytes:
        """One frame; without ``notes`` if it would be too long with them."""
        if notes:
            frame = encode_batch(messages, notes)
            if len(frame) <= self._frame_bytes_max:
                return frame
        first = messages[0]
        if len(messages) > 1 or type(first) is not AppendEntries:
            return encode_batch(messages)
        if self._append is None or not _are_alike(first, self._append):
            self._append, self._frame = first, encode_batch(messages)
        return self._frame


def _are_alike(one: AppendEntries, other: AppendEntries) -> bool:
    """Whether only their receivers differ, who are not in the frame."""
    return (
        one.prev == other.prev
        and one.commit == other.commit
        and one.round == other.round
        and one.term == other.term
        and one.sender == other.sender
        and one.entries == other.entries
    )
