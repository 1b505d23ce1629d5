"""Fingerprints, which show that a request ID is reused for another request (format level 11).

Every replica stores the fingerprint of a command with its outcome. The node that serves a request
compares that with the fingerprint of its own command, before it returns the outcome.

A fingerprint leaves out whatever two attempts of one request can differ in: ``after_index``, the
changeset and its message, and the salts, secrets and IDs that a node generates. It has two halves::

    outline   the kind of command and, for a transaction, the first key that it writes; 0 for a put
    details   a checksum of everything else

Some commands are derived from the node's state, which can change between attempts. For those, only
the outline is compared. Checksums detect mistakes, not attacks: a user's request IDs are its own.
Fingerprints are replicated state, so the rules here must never change.
"""

from collections.abc import Callable
from typing import Final
from zlib import crc32

import google_crc32c
from msgspec import msgpack
from msgspec.structs import replace

from kvorum.mvcc.commands import (
    AddToken,
    AddUser,
    Change,
    ChangeUsers,
    GrantPermission,
    PlainCommand,
    Put,
    RehashPassword,
    RevokePermission,
    RotateToken,
    SetPassword,
    SetUp,
    Txn,
)
from kvorum.mvcc.hashing import DETAILS_BITS, DETAILS_MASK, put_checksum
from kvorum.mvcc.types import KeyRange

_OUTLINE_MASK: Final = (1 << 28) - 1
_checksum: Final[Callable[[int, bytes], int]] = google_crc32c.extend
_encode: Final = msgpack.Encoder().encode


def fingerprint_of(command: PlainCommand) -> int:
    if type(command) is Put:
        checksum = put_checksum(command.key, command.value, command.lease, command.content_type)
        return crc32(b"%d" % command.ttl_ms, checksum) if command.ttl_ms else checksum
    kind = Txn if isinstance(command, Txn) else type(command)  # A retry may revive no lease.
    outline = _encode(kind.__struct_config__.tag)
    if isinstance(command, ChangeUsers):
        details = _encode((command.change.__struct_config__.tag, _chosen_part(command.change)))
    else:
        details = _encode(replace(command, request_id="", after_index=0))
    if isinstance(command, Txn) and command.then:
        outline += command.then[0].key
    return (_checksum(0, outline) & _OUTLINE_MASK | 1) << DETAILS_BITS | _checksum(0, details)


def _chosen_part(change: Change) -> object:
    """Return the part of an auth change that the client has chosen, except for a password."""
    chosen: object = change
    match change:
        case AddUser():
            chosen = change.name, change.roles
        case SetPassword() | RehashPassword():
            chosen = change.name
        case AddToken():
            chosen = change.user, change.name
        case RotateToken():
            chosen = change.id, change.overlap_ms
        case SetUp():
            chosen = [user.name for user in change.users]
        case GrantPermission():
            chosen = change.role, change.permission.access, _bounds(change.permission.keys)
        case RevokePermission():
            chosen = change.role, _bounds(change.keys)
    return chosen


def _bounds(keys: KeyRange) -> tuple[bytes, bytes | None]:
    """Return a range's bounds. "All keys" has two encodings, of which the node picks one."""
    return b"" if keys.start == b"\0" else keys.start, keys.end


def outline_of(fingerprint: int) -> int:
    """Return a fingerprint that matches all with the same outline. It must not be a put's."""
    return fingerprint & ~DETAILS_MASK


def are_different(stored: int, own: int) -> bool:
    """Return whether two fingerprints are those of different requests. 0 means unknown."""
    if stored == own or not stored or not own:
        return False
    return outline_of(stored) != own
