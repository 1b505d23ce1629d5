"""Choose the rollback that ends an application's rejection of its settings.

Workers keep the settings of their last valid revision. As soon as the stored keys are valid again,
they take all of them. So restoring only the rejected keys would release the rest of an accident:
after a folder is deleted, every optional setting would fall back to its default.

The history shows which writes made the keys differ from that revision. If one write caused the
rejection, and later ones changed only rejected keys, the remedy undoes them all. Any other change
may be a valid one that must stay, such as a new password. The remedy is then the rejected keys
alone, which a worker has validated, and it lists the other changes that the workers will take.

A write that no worker saw may have been valid, although it changed a key that is rejected now. So a
write is blamed only if a rejected value is its own, or if a worker rejected its revision. A
rollback passes over every value that a key has had since the valid revision. If one of those is
from a write that is not blamed, there is no remedy: it could be the password that is in force.
"""

import asyncio
from collections import defaultdict
from collections.abc import Callable, Sequence
from typing import NamedTuple

from kvorum.errors import Compacted, FutureRevision
from kvorum.mvcc.history_sources import PageLimits
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import KeyRange, Record, prefix_range, single_key
from kvorum.schemas.verdicts import KeptChange, Remedy, is_record
from kvorum.util.text import common_prefix

KEYS_MAX = 10_000
"""A prefix with more keys gets no remedy."""
KEPT_MAX = 500
"""A remedy that would keep more changes is not offered, because it must name each of them."""
WRITES_MAX = 100
"""The most writes of one key that are examined."""
_PAGE = PageLimits(count=256, size_bytes=1 << 20, value_bytes_max=0)
_STEP_WRITES = 1000


class Difference(NamedTuple):
    """A key that differs from its valid state, and the revisions that have changed it since."""

    key: bytes
    valid: Record | None
    stored: Record | None
    revisions: list[int]

    @property
    def name(self) -> str:
        return self.key.decode(errors="replace")

    @property
    def is_utf8(self) -> bool:
        return self.name.encode() == self.key

    @property
    def has_lease(self) -> bool:
        """Whether a rollback leaves it alone."""
        return any(record is not None and record.lease for record in (self.valid, self.stored))

    def as_kept(self) -> KeptChange:
        if self.valid is None:
            return KeptChange(self.name, "added")
        return KeptChange(self.name, "deleted" if self.stored is None else "changed")


class Rejected(NamedTuple):
    """What the workers have recorded about a rejection."""

    keys: Sequence[str]
    """The rejected keys, if rolling back just those makes the settings valid."""
    revisions: Sequence[int]
    """The revisions since the valid one that a worker has rejected, in order."""


# --- The decision ----------------------------------------------------------------------------


def choose_remedy(
    prefix: str,
    differences: Sequence[Difference],
    rejected: Rejected,
    may_read: Callable[[KeyRange], bool],
) -> Remedy:
    """Return the remedy for a caller, which is empty if no rollback is safe."""
    if not all(may_read(single_key(difference.key)) for difference in differences):
        return Remedy()  # It would restore, or have to name, a key that the caller may not read.
    invalid = [difference for difference in differences if difference.name in rejected.keys]
    culprits = {max(difference.revisions, default=0) for difference in invalid}
    blamed = culprits.union(rejected.revisions)
    if not all(blamed.issuperset(difference.revisions) for difference in invalid):
        return Remedy()
    remedy = None
    # Only the first revision that was rejected can be a cause. The later ones inherit its fault.
    if _is_all_accident(differences, rejected.keys, culprits.union(rejected.revisions[:1])):
        remedy = _undo(prefix, differences, rejected.keys, may_read)
    if remedy is None and rejected.keys:
        kept = [change.as_kept() for change in differences if change.name not in rejected.keys]
        remedy = Remedy(keys=list(rejected.keys), key_count=len(rejected.keys), kept=kept)
    return remedy if remedy is not None and len(remedy.kept) <= KEPT_MAX else Remedy()


def _is_all_accident(
    differences: Sequence[Difference], rejected: Sequence[str], causes: set[int]
) -> bool:
    """Return whether the first write is one of ``causes``, and no valid change has followed."""
    keys_by_write = defaultdict(set)
    for difference in differences:
        for revision in difference.revisions:
            keys_by_write[revision].add(difference.name)
    if len(keys_by_write) <= 1:
        return True
    if min(keys_by_write) not in causes:
        return False
    first, *later = (keys_by_write[revision] for revision in sorted(keys_by_write))
    return not first.isdisjoint(rejected) and set().union(*later).issubset(rejected)


def _undo(
    prefix: str,
    differences: Sequence[Difference],
    rejected: Sequence[str],
    may_read: Callable[[KeyRange], bool],
) -> Remedy | None:
    """Return the one rollback that undoes all differences, or None if there is none."""
    restored = [difference.name for difference in differences if not difference.has_lease]
    kept = [difference.as_kept() for difference in differences if difference.has_lease]
    if not restored or not all(difference.is_utf8 for difference in differences):
        return None
    if kept and not rejected:  # The settings may be invalid because of a key with a lease.
        return None
    if len(restored) == 1:
        return Remedy(keys=restored, key_count=1, kept=kept)
    # The narrowest folder needs the fewest permissions, and covers the fewest later changes.
    start = common_prefix(restored)
    folder = start[: max(start.rfind("/") + 1, len(prefix))]
    for scope in (folder, start):
        if scope and may_read(prefix_range(scope.encode())):
            return Remedy(prefix=scope, key_count=len(restored), kept=kept)
    return None


# --- Reading the history ---------------------------------------------------------------------


class _TooLarge(Exception):
    """The prefix has more than ``KEYS_MAX`` keys, or a key more than ``WRITES_MAX`` writes."""


async def find_differences(
    machine: StateMachine, prefix: str, valid_revision: int, revision: int
) -> list[Difference] | None:
    """Compare the keys of a prefix at two revisions. Return None if that is not possible.

    The cost depends on the prefix, and not on how many other keys have been written since.
    """
    keys = prefix_range(prefix.encode())
    differences = []
    examined = 0
    try:
        valid = await _keys_at(machine, keys, valid_revision)
        stored = await _keys_at(machine, keys, revision)
        for key in sorted(valid.keys() | stored.keys()):
            old = valid.get(key)
            new = stored.get(key)
            if _is_same(old, new):
                continue
            writes = _writes(machine, key, valid_revision, revision)
            differences.append(Difference(key, old, new, _changing(old, writes)))
            examined += len(writes)
            if examined >= _STEP_WRITES:
                examined = 0
                await asyncio.sleep(0)
    except Compacted, FutureRevision, _TooLarge:
        return None
    return differences


async def _keys_at(machine: StateMachine, keys: KeyRange, revision: int) -> dict[bytes, Record]:
    found: dict[bytes, Record] = {}
    first = b""
    while True:
        page = machine.history_of(keys).keys_at(revision, _PAGE, first)
        found.update(item for item in page.items if not is_record(item[0].decode(errors="replace")))
        if len(found) > KEYS_MAX:
            raise _TooLarge
        if not page.more or page.last is None:
            return found
        first = page.last + b"\0"
        await asyncio.sleep(0)


def _writes(
    machine: StateMachine, key: bytes, after: int, until: int
) -> list[tuple[int, Record | None]]:
    """Return the revision and the result of each write of a key, oldest first."""
    history = machine.history_of(single_key(key))
    if after < history.oldest_revision:
        raise Compacted("compacted meanwhile", oldest_revision=history.oldest_revision)
    changes = history.changes_of_key(until + 1, WRITES_MAX + 1)
    writes = [(past.revision, past.record) for past in reversed(changes) if past.revision > after]
    if len(writes) > WRITES_MAX:
        raise _TooLarge
    return writes


def _changing(record: Record | None, writes: list[tuple[int, Record | None]]) -> list[int]:
    """Return the revisions that changed a value. An import also writes those that it keeps."""
    revisions = []
    for revision, written in writes:
        if not _is_same(record, written):
            revisions.append(revision)
        record = written
    return revisions


def _is_same(one: Record | None, other: Record | None) -> bool:
    if one is None or other is None:
        return one is other
    return (one.value, one.content_type) == (other.value, other.content_type)
