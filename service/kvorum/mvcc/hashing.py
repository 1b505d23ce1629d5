"""The 64-bit state hash, which is updated incrementally with every change.

Replicas compare it to detect divergence, and snapshots are verified with it. Equal states must have
equal hashes however they were reached, so it cannot depend on memory order or on Python's
per-process hashing. It is therefore built from sums, with one term per record and per outcome that
is added and subtracted as they come and go.

Each term is the product of a content checksum and a combination of counters. This detects content
swapped between records, which a plain sum of checksums would miss. Sums are taken modulo a prime,
so a change in one factor changes the product. The hash detects faults, not tampering.
"""

from collections.abc import Callable, Sequence
from functools import lru_cache
from typing import Final
from zlib import crc32

import google_crc32c
from msgspec import msgpack

from kvorum.mvcc.types import SUCCESS_MESSAGE, Attribution, Author, Outcome, Record

PRIME: Final = (1 << 61) - 1
_MASK: Final = (1 << 64) - 1
# The multipliers are arbitrary, but below 2**30, where Python's integers are fastest.
_CREATED: Final = 0x2A54FF53
_VERSION: Final = 0x3C6EF372
_INDEX: Final = 0x2510E527
_TIME: Final = 0x1B05688D
_STATUS: Final = 0x1F83D9AB
_CHANGED: Final = 0x1B8A4E2D
_ORDINAL_FACTOR: Final = 0x3E6C53B5
REVISION_FACTOR: Final = 0x1D8AF6C7
_CHANGESET: Final = 0x2B3C9F15
DETAILS_BITS: Final = 32
"""The size of the lower half of a fingerprint (:mod:`kvorum.mvcc.requests.fingerprints`)."""
DETAILS_MASK: Final = (1 << DETAILS_BITS) - 1
_FOLD: Final = 0x9E3779B97F4A7C15
_BOUNDARY: Final = 0x5BE0CD19
"""Separates a key's checksum from its value, so that ``ab`` → ``c`` differs from ``a`` → ``bc``."""
_SMALL_PRIME: Final = (1 << 30) - 35
_checksum: Final[Callable[[int, bytes], int]] = google_crc32c.extend
"""The checksum of values. CRC-32C has hardware support and is ten times faster than zlib's."""


def record_digest(key_crc: int, record: Record) -> int:
    """Return one key-value record's contribution to the state hash, which sums all of them.

    ``key_crc`` is the CRC-32 of its key. The result is not reduced to 64 bits.
    """
    contents = _checksum(key_crc ^ _BOUNDARY, record.value)
    if record.lease or record.content_type:  # skipped in the common case
        contents = crc32(_attributes(record.lease, record.content_type), contents ^ _BOUNDARY)
    return (contents + 1) * (
        record.create_revision * _CREATED + record.version * _VERSION + record.mod_revision
    )


def put_checksum(key: bytes, value: bytes, lease: str, content_type: str) -> int:
    """Return the checksum of a key's contents, which is one factor of its :func:`record_digest`."""
    contents = _checksum(crc32(key) ^ _BOUNDARY, value)
    return (
        crc32(_attributes(lease, content_type), contents ^ _BOUNDARY)
        if lease or content_type
        else contents
    )


def put_digest(key_crc: int, old: Record | None, new: Record, checksums: list[int]) -> int:
    """Return how a put without a lease changes the sum of record hashes.

    Its :func:`put_checksum` is appended to ``checksums``, which spares a second computation.
    """
    start = key_crc ^ _BOUNDARY
    after = _checksum(start, new.value)
    if new.content_type:
        after = crc32(_attributes("", new.content_type), after ^ _BOUNDARY)
    checksums.append(after)
    if old is None:
        return (after + 1) * (new.mod_revision * (_CREATED + 1) + _VERSION)
    before = _checksum(start, old.value)
    if old.lease or old.content_type:
        before = crc32(_attributes(old.lease, old.content_type), before ^ _BOUNDARY)
    counters = old.create_revision * _CREATED + old.version * _VERSION
    return (after + 1) * (counters + _VERSION + new.mod_revision) - (before + 1) * (
        counters + old.mod_revision
    )


def record_digests(key_crcs: list[int], records: Sequence[Record]) -> list[int]:
    """Return the :func:`record_digest` of each of many records, faster than one by one."""
    digests = []
    lease, content_type, attributes = "", "", b""  # Neighbouring records often have the same.
    for key_crc, record in zip(key_crcs, records, strict=True):
        contents = _checksum(key_crc ^ _BOUNDARY, record.value)
        if record.lease != lease or record.content_type != content_type:
            lease, content_type = record.lease, record.content_type
            attributes = _attributes(lease, content_type) if lease or content_type else b""
        if attributes:
            contents = crc32(attributes, contents ^ _BOUNDARY)
        counters = record.create_revision * _CREATED + record.version * _VERSION
        digests.append((contents + 1) * (counters + record.mod_revision))
    return digests


def records_digest(key_crcs: list[int], records: Sequence[Record]) -> int:
    """Return the sum of :func:`record_digest` over many records."""
    return sum(record_digests(key_crcs, records))


def overwrite_digest(key_crc: int, old: Record, new: Record) -> int:
    """Return how the sum of record hashes changes when a key's record ``old`` becomes ``new``.

    ``new`` must be the next version of ``old``.
    """
    start = key_crc ^ _BOUNDARY
    before, after = _checksum(start, old.value), _checksum(start, new.value)
    if old.lease or old.content_type:
        before = crc32(_attributes(old.lease, old.content_type), before ^ _BOUNDARY)
    if new.lease or new.content_type:
        after = crc32(_attributes(new.lease, new.content_type), after ^ _BOUNDARY)
    counters = old.create_revision * _CREATED + old.version * _VERSION
    return (after + 1) * (counters + _VERSION + new.mod_revision) - (before + 1) * (
        counters + old.mod_revision
    )


@lru_cache(maxsize=256)  # Most values written through etcd's API have the same content type.
def _attributes(lease: str, content_type: str) -> bytes:
    return f"{lease}\0{content_type}".encode()  # Neither can contain a NUL.


def event_factor(revision: int, ordinal: int, time_ms: int) -> int:
    """Return the multiplier with which a history event enters the state hash.

    ``ordinal`` is the event's position within its revision. An event contributes this factor times
    the change that it made to the sum of record hashes. Events have different factors, so a record
    that was created and later deleted does not cancel out.
    """
    return revision * REVISION_FACTOR + ordinal * _ORDINAL_FACTOR + time_ms


def event_factors(first_revision: int, count: int, time_ms: int) -> range:
    """Return the hash multipliers of ``count`` consecutive revisions with one event each."""
    first = event_factor(first_revision, 0, time_ms)
    return range(first, first + count * REVISION_FACTOR, REVISION_FACTOR)


def revision_factors(revision: int, count: int, time_ms: int) -> range:
    """Return the hash multipliers of ``count`` events of one revision, in order."""
    first = event_factor(revision, 0, time_ms)
    return range(first, first + count * _ORDINAL_FACTOR, _ORDINAL_FACTOR)


def attribution_digest(revision: int, unix_ms: int, author: Author) -> int:
    """Return the contribution of a revision's time and author to the state hash."""
    return author_factor(author) * (revision * REVISION_FACTOR + unix_ms)


def author_factor(author: Author) -> int:
    """Return the factor of :func:`attribution_digest` that depends only on the author."""
    return crc32(author.name.encode(), author.kind) + 1


def retained_digest(
    key: bytes,
    previous: Record | None,
    position: tuple[int, int, int],
    attribution: Attribution | None,
    message_bytes: int,
) -> int:
    """Return the contribution of a retained change, which replaced ``previous``, to the state hash.

    ``position`` is the change's revision, ordinal and log time.
    """
    revision, ordinal, time_ms = position
    key_crc = crc32(key)
    contents = key_crc + 1 if previous is None else record_digest(key_crc, previous)
    digest = contents * event_factor(revision, ordinal, time_ms)
    if attribution is not None:
        digest += attribution_digest(revision, attribution.unix_ms, attribution.author)
    return digest + message_bytes * revision if message_bytes else digest


def outcome_digest(outcome: Outcome, index: int) -> int:
    """Return the contribution (below 2**62) of a stored request outcome to the state hash.

    ``index`` is the log entry that produced the outcome.
    """
    fingerprint = outcome.fingerprint
    contents = crc32(outcome.request_id.encode(), fingerprint & DETAILS_MASK)
    counters = index * _INDEX + outcome.time_ms * _TIME + outcome.revision
    counters += outcome.changed * _CHANGED
    if fingerprint > DETAILS_MASK or outcome.changeset:
        counters += (fingerprint >> DETAILS_BITS) + outcome.changeset * _CHANGESET
    if outcome.status or outcome.message != SUCCESS_MESSAGE:  # skipped in the common case
        contents = crc32(outcome.message.encode(), contents ^ _BOUNDARY)
        counters += outcome.status * _STATUS
    if outcome.result is not None:
        contents = crc32(msgpack.encode(outcome.result), contents ^ _BOUNDARY)
    return (contents + 1) * (counters % _SMALL_PRIME + 1)


def success_digests(
    request_ids: Sequence[str],
    fingerprints: Sequence[int],
    first_revision: int,
    index: int,
    time_ms: int,
) -> list[int]:
    """Return the hashes of the outcomes of successful plain puts, one per revision.

    This is a faster form of :func:`outcome_digest` for consecutive revisions.
    """
    counters = (index * _INDEX + time_ms * _TIME + _CHANGED + first_revision) % _SMALL_PRIME
    contents = map(crc32, map(str.encode, request_ids), fingerprints, strict=False)
    return [(crc + 1) * (count % _SMALL_PRIME + 1) for count, crc in enumerate(contents, counters)]


def combine(*parts: int) -> int:
    """Mix 64-bit numbers into one hash. Changing any single part changes the result."""
    digest = 0
    for part in parts:
        digest = (digest ^ part) * _FOLD & _MASK
        digest ^= digest >> 32
    return digest
