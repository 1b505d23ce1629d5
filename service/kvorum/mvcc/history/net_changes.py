"""What a changeset has done to each of its keys, which is all that its revert needs.

A revert writes the earlier records, but only compares the later ones. Those are therefore reduced
to a hash, so a changeset takes no more memory here than it counts in the history.
"""

from collections.abc import Generator, Sequence
from hashlib import sha256
from typing import Final, Protocol

from msgspec import Struct

from kvorum.mvcc.history.history_sources import HistorySource, PageLimits
from kvorum.mvcc.ordered import OrderedKeys
from kvorum.mvcc.types import Attribution, AuthorKind, KeyRange, Record, Row

_STEP: Final = PageLimits(count=500, size_bytes=2 << 20)


class Written(Row, frozen=True):
    """The record that a changeset has left, with a hash of its content type and its value."""

    lease: str
    size_bytes: int
    checksum: bytes


class NetChange(Row, frozen=True):
    """What a changeset did to a key. A side is None if the key did not exist.

    If another write of the key came between two of the changeset's, ``before`` is from after it.
    """

    key: bytes
    before: Record | None
    after: Written | None

    def has_left(self, record: Record | None) -> bool:
        """Return whether a record has the value, type and lease that the changeset has left."""
        after = self.after
        if after is None or record is None:
            return after is None and record is None
        if record.lease != after.lease or len(record.value) != after.size_bytes:
            return False
        return _checksum(record) == after.checksum


class NetChanges(Struct, frozen=True):
    """A whole changeset up to ``last_revision``, by key, with the origin of its first revision."""

    number: int
    last_revision: int
    attribution: Attribution | None
    message: str
    changes: Sequence[NetChange]


class Absence(Struct, frozen=True, gc=False):
    """How a key came to be missing.

    ``revision`` is that of the last write by a client, or 0 if the history lacks it. ``expired`` is
    the record that an expiry has removed since, at ``expired_revision``.
    """

    revision: int = 0
    expired: Record | None = None
    expired_revision: int = 0


class HistoryReads(Protocol):
    """Reads the histories of a state machine."""

    def history_of(self, keys: KeyRange) -> HistorySource: ...

    def history_of_changeset(self, changeset: int) -> HistorySource: ...


def absence_of(history: HistorySource, revision: int) -> Absence:
    """Explain why the one key of ``history`` does not exist at ``revision``.

    If it does exist, the result has no ``expired`` record.
    """
    changes = history.changes_of_key(revision + 1, 2)
    if not changes:
        return Absence()
    attribution = changes[0].attribution
    if attribution is not None and attribution.author.kind is AuthorKind.EXPIRY:
        return Absence(changes[-1].revision, changes[-1].record, changes[0].revision)
    return Absence(changes[0].revision)


def last_revision_of(number: int, history: HistorySource) -> int:
    """Return the newest revision of a changeset, or 0 unless the history has all of it."""
    if not history.has_all_of(number):
        return 0
    return next(history.labels.revisions_of(number, number - 1, history.revision), 0)


def read_net_changes(
    number: int, histories: HistoryReads
) -> Generator[None, None, NetChanges | None]:
    """Read a changeset in short steps. Return None if the history lacks a part of it at any step.

    The result shares its records with the history, so it copies no value.
    """
    last_revision = last_revision_of(number, histories.history_of_changeset(number))
    found: dict[bytes, NetChange] = {}
    keys: OrderedKeys[bytes] = OrderedKeys()  # Sorting them at the end would be one long step.
    interrupted: set[bytes] = set()  # Another client wrote these between two of the changes.
    attribution, message = None, ""
    position: tuple[int, int] | None = (last_revision, 0)
    while position is not None:
        history = histories.history_of_changeset(number)
        if not (last_revision and history.has_all_of(number)):
            return None
        page = history.changes_in(number, position, _STEP, _is_any)
        for past in page.events:  # newest first
            event, attribution = past.event, past.attribution
            later = found.get(event.key)
            if later is None:
                found[event.key] = NetChange(event.key, event.previous, _written(event.record))
                keys.add(event.key)
            elif later.before != event.record or event.key in interrupted:
                interrupted.add(event.key)
            else:
                found[event.key] = NetChange(event.key, event.previous, later.after)
        message = history.labels.find(number).message
        position = page.rest
        yield
    changes: list[NetChange] = []
    for chunk in keys.slices(b"", None):
        changes += [found.pop(key) for key in chunk]
        if found:
            yield
    return NetChanges(number, last_revision, attribution, message, changes)


def _is_any(_key: bytes) -> bool:
    return True


def _written(record: Record | None) -> Written | None:
    if record is None:
        return None
    return Written(record.lease, len(record.value), _checksum(record))


def _checksum(record: Record) -> bytes:
    checksum = sha256(record.content_type.encode() + b"\0")
    checksum.update(record.value)
    return checksum.digest()
