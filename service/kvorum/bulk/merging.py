"""The three-way comparison that finds the writes which a cluster has missed.

A backup or data directory, the *source*, and the cluster have the same history up to a revision,
the *common point*. After it, they may use the same revisions for different writes. A key that only
the source changed afterwards is brought back, and one that both changed is a conflict.

Nothing records the common point, and restores and compactions discard history. But keys keep their
revisions, which bound it: it is before the first write that one side has and the other provably
lacks, and not before the last earlier write that both have. With complete histories, the bounds
meet. A write between them may belong to either period, so its key is left to the operator.

A restore leaves a gap in the revisions, which adds two rules:

- What the source had before its gap came from a backup. Those are the old values that an undo has
  removed, so they are never brought back unasked.
- If the cluster's history starts with a gap, its first state is a backup, which is taken to end
  with its newest key. A newer key that it deleted again has left no trace, and looks like a key
  that only the source created.
"""

from bisect import bisect_right
from collections.abc import Iterable, Iterator
from enum import Enum, auto
from itertools import pairwise
from operator import attrgetter
from typing import NamedTuple

from kvorum.bulk.change_set import KeyChange, is_same
from kvorum.client.model import KeyValue

RESTORE_GAP = 1_000_000_000
"""A restore raises the revision by at least this much, unless an operator lowers the bump."""
_REVISION = attrgetter("revision")


def exact_key(item: KeyValue) -> bytes:
    return item.key_bytes or item.key.encode()


class Transition(NamedTuple):
    """Two states of a key. One of them may be None, which means that the key does not exist."""

    old: KeyValue | None
    new: KeyValue | None

    @property
    def item(self) -> KeyValue:
        """The new state, or the old one of a deleted key."""
        item = self.new or self.old
        assert item is not None, "the states differ"
        return item

    @property
    def change(self) -> KeyChange:
        return KeyChange(self.item.key, self.old, self.new)


class Version(NamedTuple):
    """The state that a key got at a revision. ``item`` is None for a delete."""

    revision: int
    item: KeyValue | None


_UNSEEN = Version(0, None)


class Side:
    """The keys of one side at ``revision``, and their history after ``oldest_revision``.

    ``events`` pairs revisions with their changes. Those of one revision must be in write order.
    """

    def __init__(
        self,
        cluster_id: str,
        items: Iterable[KeyValue],
        events: Iterable[tuple[int, Transition]],
        *,
        oldest_revision: int,
        revision: int,
    ) -> None:
        self.cluster_id = cluster_id
        self.oldest_revision = oldest_revision
        self.revision = revision
        self.versions: dict[bytes, list[Version]] = {}
        for at, event in sorted(events, key=lambda pair: pair[0]):
            if oldest_revision < at <= revision:
                first = [Version(event.old.mod_revision, event.old)] if event.old else []
                versions = self.versions.setdefault(exact_key(event.item), first)
                if versions and versions[-1].revision == at:
                    versions.pop()
                versions.append(Version(at, event.new))
        for item in items:
            self.versions.setdefault(exact_key(item), [Version(item.mod_revision, item)])

    def __iter__(self) -> Iterator[tuple[bytes, Version]]:
        return ((key, version) for key, versions in self.versions.items() for version in versions)

    def latest(self, key: bytes) -> Version:
        return self.versions.get(key, [_UNSEEN])[-1]

    def at(self, key: bytes, revision: int) -> Version:
        """Return the last known version of a key up to a revision."""
        versions = self.versions.get(key, [])
        count = bisect_right(versions, revision, key=_REVISION)
        return versions[count - 1] if count else _UNSEEN

    def has(self, key: bytes, version: Version) -> bool:
        own = self.at(key, version.revision)
        return own.revision == version.revision and is_same(own.item, version.item)

    def lacks(self, key: bytes, version: Version) -> bool:
        """Return whether this side has provably never had a version."""
        if self.has(key, version):
            return False
        if version.revision > self.oldest_revision:
            return True
        first = self.at(key, self.oldest_revision).item
        if first is None:
            return False
        if version.item is None or version.item.create_revision != first.create_revision:
            return first.create_revision <= version.revision
        return first.mod_revision <= version.revision

    def last_restore(self) -> "Gap | None":
        revisions = {versions[0].revision for versions in self.versions.values()}
        older = [0, *sorted(revision for revision in revisions if revision <= self.oldest_revision)]
        gaps = (
            Gap(before, after, has_lost_history=after <= older[-1])
            for before, after in pairwise([*older, self.oldest_revision])
            if after - before >= RESTORE_GAP
        )
        return max(gaps, default=None)


class Gap(NamedTuple):
    """The known revisions on either side of a restore."""

    before: int
    after: int
    has_lost_history: bool  # of writes after the restore


class Changed(Enum):
    """Whether a side changed a key after the common point."""

    NO = auto()
    UNKNOWN = auto()
    YES = auto()


class Merge:
    """The comparison of two sides. Each transition leads from the cluster's state to the source's.

    Attributes:
        earliest: The lower bound of the common point.
        latest: Its upper bound.
        source_restore: The restore that the source went through after ``earliest``, if any.
        changes: The keys that only the source changed.
        conflicts: The keys that both sides changed.
        uncertain: The keys for which the histories do not show which sides changed them.
        possibly_deleted: The keys that either the cluster created or the source deleted.
        revived: The source's keys that the cluster has deleted, or may have.
    """

    def __init__(self, source: Side, cluster: Side) -> None:
        self.source, self.cluster = source, cluster
        self.earliest, self.latest = _common_point(source, cluster)
        self.source_restore = self._own_restore(source)
        gap = self._own_restore(cluster)
        if gap and not gap.has_lost_history:
            self.latest = min(self.latest, max(self.earliest, gap.before))
        self._restored_up_to = self.source_restore.before if self.source_restore else 0
        self.changes: list[Transition] = []
        self.conflicts: list[Transition] = []
        self.uncertain: list[Transition] = []
        self.possibly_deleted: list[Transition] = []
        self.revived: list[Transition] = []
        for key in sorted(source.versions.keys() | cluster.versions.keys()):
            self._classify(key)

    @property
    def knows_source_deletes(self) -> bool:
        """Whether the source's history reaches back to the common point, or to its restore."""
        if self.source_restore:
            return not self.source_restore.has_lost_history
        return self.source.oldest_revision <= self.earliest

    def _own_restore(self, side: Side) -> Gap | None:
        if self.source.cluster_id == self.cluster.cluster_id:  # Every restore changes the ID.
            return None
        gap = side.last_restore()
        return gap if gap and gap.after > self.earliest else None

    def _classify(self, key: bytes) -> None:
        step = Transition(self.cluster.latest(key).item, self.source.latest(key).item)
        if is_same(step.old, step.new) and _has_lease(step.old) == _has_lease(step.new):
            return
        by_source, by_cluster = self._changed_by_source(key), self._changed(self.cluster, key)
        if step.old is None and by_cluster is not Changed.NO:
            self.revived.append(step)
        if by_source is Changed.NO:
            return
        if by_source is Changed.UNKNOWN and key not in self.source.versions:
            if not self.knows_source_deletes:
                self.possibly_deleted.append(step)
        elif Changed.UNKNOWN in (by_source, by_cluster):
            self.uncertain.append(step)
        elif by_cluster is Changed.YES:
            self.conflicts.append(step)
        else:
            self.changes.append(step)

    def _changed_by_source(self, key: bytes) -> Changed:
        changed = self._changed(self.source, key)
        if 0 < self.source.latest(key).revision <= self._restored_up_to:
            return Changed.UNKNOWN if changed is Changed.YES else Changed.NO
        return changed

    def _changed(self, side: Side, key: bytes) -> Changed:
        if key not in side.versions:
            return self._existed(self.cluster if side is self.source else self.source, key)
        revision = side.latest(key).revision
        if revision <= self.earliest:
            return Changed.NO
        return Changed.YES if revision > self.latest else Changed.UNKNOWN

    def _existed(self, witness: Side, key: bytes) -> Changed:
        """Return whether a key existed at the common point, so that the other side deleted it."""
        latest = max(self.latest, self._restored_up_to) if witness is self.source else self.latest
        versions = witness.versions[key]
        ends = [*(version.revision for version in versions[1:]), witness.revision + 1]
        result = Changed.NO
        for (_, item), end in zip(versions, ends, strict=True):
            if item and item.create_revision <= self.earliest and end > self.latest:
                return Changed.YES
            if item and item.create_revision <= latest and end > self.earliest:
                result = Changed.UNKNOWN
        return result


def _has_lease(item: KeyValue | None) -> bool:
    return item is not None and bool(item.lease)


def _common_point(source: Side, cluster: Side) -> tuple[int, int]:
    """Return the lowest and the highest revision that can be the last common one."""
    latest = min(source.revision, cluster.revision)
    for side, other in ((source, cluster), (cluster, source)):
        for key, version in side:
            if version.revision <= latest and other.lacks(key, version):
                latest = version.revision - 1
    # A later match is a coincidence, as when a client repeats a lost write.
    shared = (
        version.revision
        for key, version in source
        if version.revision <= latest and cluster.has(key, version)
    )
    earliest = max(shared, default=0)
    if earliest and max(source.oldest_revision, cluster.oldest_revision) <= earliest:
        return latest, latest  # The revisions in between changed none of these keys.
    return earliest, latest
