"""The first block of a snapshot. Commands that only show it need not load the tables."""

from typing import Annotated

import msgspec
from msgspec import Meta

from kvorum.mvcc.format_level import decode_level
from kvorum.mvcc.types import Introduction, Row

_Count = Annotated[int, Meta(ge=0)]


class Head(Row, frozen=True, tag=0):
    """The first block of a snapshot, with the state's counters and hash."""

    applied_index: _Count
    revision: _Count
    compacted_revision: _Count
    time_ms: _Count
    forgotten_index: _Count
    key_count: _Count
    size_bytes: _Count
    outcome_count: _Count
    lease_count: _Count
    is_full: bool
    state_hash: _Count
    members: dict[str, Introduction]


_head_decoder = msgspec.msgpack.Decoder(Head)


def decode_head(block: bytes) -> Head:
    """Decode a snapshot's first block. Raises ``ValueError`` if this release cannot read it."""
    decode_level(block[:1])
    try:
        return _head_decoder.decode(memoryview(block)[1:])
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise ValueError(f"invalid snapshot header block: {error}") from error
