"""The first block of a snapshot. Commands that only show it need not load the tables."""

from collections.abc import Iterable, Mapping
from typing import Annotated, Final

import msgspec
from msgspec import Meta

from kvorum.mvcc.format_level import decode_level
from kvorum.mvcc.types import Introduction, RetentionDeclaration, Row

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


DECLARATION_MARK: Final = "="
"""Starts the IDs under which an older backup lists declarations among the members."""


def declaration_entries(declarations: Iterable[RetentionDeclaration]) -> dict[str, Introduction]:
    """Encode declarations as the entries that a backup stores."""
    entries: dict[str, Introduction] = {}
    for declaration in declarations:
        limits = Introduction(uid=str(declaration.bytes_max), name=str(declaration.age_s_max))
        entries[DECLARATION_MARK + declaration.prefix.hex()] = limits
    return entries


def declarations_in(members: Mapping[str, Introduction]) -> list[RetentionDeclaration]:
    """Decode the declarations among the entries of a backup, in key order."""
    declarations: list[RetentionDeclaration] = []
    for member_id, limits in sorted(members.items()):
        if member_id.startswith(DECLARATION_MARK):
            prefix = bytes.fromhex(member_id.removeprefix(DECLARATION_MARK))
            declarations.append(RetentionDeclaration(prefix, int(limits.uid), int(limits.name)))
    return declarations
