"""What a revert does with each key, and how it divides a changeset into pages. No I/O.

A key returns to its earlier state if it still has the value and the lease that the changeset gave
it. Revisions are not compared, so reverts stack: after the newer of two changesets has been
reverted, the older one finds its own values again. For the same reason, an interrupted revert can
start over.

The earlier state includes the lease. A key comes back on that lease, and if it would have expired
by now, the revert deletes it. An expiry does not count as another client's change, so a key also
comes back after the lease that the changeset gave it has expired.

The entries of locks and elections are never written. A new entry has a new fencing token and a new
place in its queue, and a deleted one would pass the lock on while its holder still works.
"""

from bisect import bisect_left
from collections.abc import Sequence
from enum import Enum, auto
from typing import Final

from msgspec import Struct

from kvorum.mvcc.history.net_changes import Absence, NetChange
from kvorum.mvcc.thresholds import Thresholds
from kvorum.mvcc.types import Record
from kvorum.node.options import TXN_OPS_MAX
from kvorum.schemas.lease_ids import is_lock_entry

PAGE_BYTES_MAX: Final = 512 << 10
"""The keys and values of a page that has more than one key."""


class RevertAction(Enum):
    """What a revert does with a key."""

    RESTORE = auto()
    RECREATE = auto()
    DELETE = auto()
    KEEP = auto()  # Another client has changed it.
    LOCK = auto()  # It is the entry of a lock or an election.
    EXPIRED = auto()  # It is missing, and would have expired by now.
    LEASE_ENDED = auto()  # It should return, but its earlier lease is gone.

    @property
    def writes(self) -> bool:
        return self in (RevertAction.RESTORE, RevertAction.RECREATE, RevertAction.DELETE)


class EarlierLease(Enum):
    """The state of the lease that a key had before the changeset."""

    USABLE = auto()  # It exists, it is a TTL with time left, or the key had none.
    EXPIRED = auto()
    ENDED = auto()  # It was revoked, or nothing is known about its end.


class RevertPosition(Struct, frozen=True):
    """The first key of a page, or b"" for the first page.

    If ``seen_revision`` is set, keys that were written after it are kept whatever their value. It
    is the revision of the preview, or else of the first plan that has lost a race.
    """

    key: bytes = b""
    seen_revision: int = 0


def decide(
    change: NetChange, state: Record | Absence, lease: EarlierLease, seen_revision: int
) -> RevertAction | None:
    """Decide on a key. None means that the changeset left it as it was, or that it is so again."""
    current = state if isinstance(state, Record) else None
    if _is_same(change.before, current) or change.has_left(change.before):
        return None
    if is_lock_change(change):
        return RevertAction.LOCK
    if lease is EarlierLease.EXPIRED and current is None:
        return RevertAction.EXPIRED
    if _has_changed_since(change, state, seen_revision):
        return RevertAction.KEEP
    if change.before is None or lease is EarlierLease.EXPIRED:
        return RevertAction.DELETE
    restoring = RevertAction.RECREATE if current is None else RevertAction.RESTORE
    return RevertAction.LEASE_ENDED if lease is EarlierLease.ENDED else restoring


def is_lock_change(change: NetChange) -> bool:
    sides = (change.before, change.after)
    return any(side is not None and is_lock_entry(change.key, side.lease) for side in sides)


def _has_changed_since(change: NetChange, state: Record | Absence, seen_revision: int) -> bool:
    if isinstance(state, Record):
        return 0 < seen_revision < state.mod_revision or not change.has_left(state)
    if 0 < seen_revision < state.expired_revision:  # The preview has seen the record that expired.
        is_as_left = change.has_left(state.expired)
    else:
        is_as_left = change.after is None or change.has_left(state.expired)
    return 0 < seen_revision < state.revision or not is_as_left


def _is_same(one: Record | None, other: Record | None) -> bool:
    if one is None or other is None:
        return one is other
    return (one.lease, one.content_type, one.value) == (
        other.lease,
        other.content_type,
        other.value,
    )


def page_of(
    changes: Sequence[NetChange], first_key: bytes, thresholds: Thresholds
) -> tuple[Sequence[NetChange], bytes]:
    """Return a page, and the first key of the next one or b"". They do not depend on the store."""
    first = bisect_left(changes, first_key, key=lambda change: change.key)
    keys_max = min(TXN_OPS_MAX, thresholds.delete_keys_max)
    size_bytes = 0
    for index in range(first, len(changes)):
        change = changes[index]
        size_bytes += 2 * len(change.key)  # It is in a comparison too.
        size_bytes += 0 if change.before is None else len(change.before.value)
        size_bytes += 0 if change.after is None else change.after.size_bytes
        if index - first == keys_max or (index > first and size_bytes > PAGE_BYTES_MAX):
            return changes[first:index], change.key
    return changes[first:], b""


def has_several_pages(changes: Sequence[NetChange], thresholds: Thresholds) -> bool:
    return bool(page_of(changes, b"", thresholds)[1])
