"""The three-way comparison that finds the writes which a cluster has missed.

A backup or data directory, the *source*, and the cluster have the same history up to a revision,
the *common point*. After it, they may use the same revisions for different writes. A key that only
the source changed afterwards is brought back, and one that both changed is a conflict.

Restores and compactions discard history, but keys keep their revisions. These bound the common
point: it is before the first write that one side has and the other provably lacks, and not before
the last earlier write that both have. For example::

    revision   1     2     3     4     5
    source     a=0   b=0   c=1   b=1   d=1
    cluster    a=0   b=0   e=2   b=2

Both have revision 2, and their revisions 3 differ, so the common point is 2. `c` and `d` are
brought back, `b` is a conflict, and `e` stays. With less history, the bounds may not meet. A write
between them may belong to either period, so its key is *uncertain*, and left to the operator.

A restore leaves a gap in the revisions, and records its *origin*, which adds two rules:

- What the source had before its gap came from a backup. Those are the old values that an undo has
  removed, so they are never brought back unasked.
- The common point is not after the revision of the backup that only one side was restored from.
  It can be earlier, because the backup may come from a fork, which has the same cluster ID.

If the cluster's data has a gap but no origin, its backup is taken to end with its newest key. A
newer key that it deleted again looks like a key that only the source created.
"""

from bisect import bisect_right
from collections.abc import Callable, Iterable, Iterator
from enum import Enum, auto
from itertools import pairwise
from operator import attrgetter
from typing import NamedTuple

from kvorum.bulk.key_changes import KeyChange, is_same
from kvorum.client.model import KeyValue
from kvorum.schemas.restore_origin import RestoreOrigin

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


class Gap(NamedTuple):
    """The known revisions on either side of a restore."""

    before: int
    after: int
    has_lost_history: bool  # of writes after the restore


class Side:
    """The keys of one side at ``revision``, and their history after ``oldest_revision``.

    ``events`` pairs revisions with their changes. Those of one revision must be in write order.

    Attributes:
        items: All current keys.
        versions: The known versions of each key that passes ``is_tracked``, oldest first. The
            cluster's history omits the others, such as locks, so they prove nothing.
    """

    def __init__(
        self,
        cluster_id: str,
        items: Iterable[KeyValue],
        events: Iterable[tuple[int, Transition]],
        *,
        oldest_revision: int,
        revision: int,
        origin: RestoreOrigin | None,
        is_tracked: Callable[[str], bool],
    ) -> None:
        self.cluster_id = cluster_id
        self.oldest_revision = oldest_revision
        self.revision = revision
        self.origin = origin
        self.items = {exact_key(item): item for item in items}
        self.versions: dict[bytes, list[Version]] = {}
        for at, event in sorted(events, key=lambda pair: pair[0]):
            if oldest_revision < at <= revision and is_tracked(event.item.key):
                self._add_event(at, event)
        for key, item in self.items.items():
            if key not in self.versions and is_tracked(item.key):
                self.versions[key] = [Version(item.mod_revision, item)]

    def _add_event(self, revision: int, event: Transition) -> None:
        versions = self.versions.setdefault(exact_key(event.item), [])
        if not versions and event.old:  # The first change shows a version from before the history.
            versions.append(Version(event.old.mod_revision, event.old))
        if versions and versions[-1].revision == revision:  # A transaction wrote the key twice.
            versions.pop()
        versions.append(Version(revision, event.new))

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
        """Return whether this side has provably never had a version.

        Before the history, the only evidence is the key's state at its start. Suppose that the
        history starts at 9, with a key that was created at 3 and last written at 6. That rules out
        another write from 6 on, and a delete or another creation from 3 on. A write at 4 may have
        been overwritten, and a delete at 2 may have come before the creation.
        """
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

    def predates(self, origin: RestoreOrigin) -> bool:
        """Return whether this side's data has provably not gone through a restore."""
        if self.cluster_id == origin.cluster_id:
            return False
        if self.cluster_id == origin.backup_cluster_id or self.revision < origin.first_revision:
            return True
        return self.origin is not None and self.origin.backup_revision < origin.first_revision

    def last_restore(self) -> Gap | None:
        if self.origin is None:
            return self._last_gap()
        first_revision = self.origin.first_revision
        has_lost_history = self.oldest_revision > first_revision
        return Gap(self.origin.backup_revision, first_revision, has_lost_history)

    def _last_gap(self) -> Gap | None:
        """Infer a restore from the revisions that the keys have at the start of the history.

        Keys at 4 and 7, and a history from 10⁹ + 9, give a gap from 7 to 10⁹ + 9. Another key at
        10⁹ + 8 would end the gap there, and show that writes after the restore were compacted.
        """
        revisions = {versions[0].revision for versions in self.versions.values()}
        older = [0, *sorted(revision for revision in revisions if revision <= self.oldest_revision)]
        gaps = (
            Gap(before, after, has_lost_history=after <= older[-1])
            for before, after in pairwise([*older, self.oldest_revision])
            if after - before >= RESTORE_GAP
        )
        return max(gaps, default=None)


class Changed(Enum):
    """Whether a side changed a key after the common point."""

    NO = auto()
    UNKNOWN = auto()
    YES = auto()


class Merge:
    """The comparison of two sides. Each transition leads from the cluster's state to the source's.

    The lists are in key order.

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
        self.source = source
        self.cluster = cluster
        self.earliest, self.latest = _common_point(source, cluster)
        self.source_restore = self._own_restore(source)
        self._cluster_restore = self._own_restore(cluster)
        gap = self._cluster_restore
        if cluster.origin is None and gap and not gap.has_lost_history:
            # Without a record, the backup is taken to end with its newest key.
            self.latest = min(self.latest, max(self.earliest, gap.before))
        self._restored_up_to = self.source_restore.before if self.source_restore else 0
        self.changes: list[Transition] = []
        self.conflicts: list[Transition] = []
        self.uncertain: list[Transition] = []
        self.possibly_deleted: list[Transition] = []
        self.revived: list[Transition] = []
        for key in sorted(source.items.keys() | cluster.items.keys()):
            step = Transition(cluster.items.get(key), source.items.get(key))
            if _is_equivalent(step.old, step.new):
                continue
            if key in source.versions or key in cluster.versions:
                self._classify(key, step)

    @property
    def is_related(self) -> bool:
        """Whether a shared write or a recorded origin shows that the sides have a common past."""
        if self.earliest:
            return True
        if self.source.origin is None and self.cluster.origin is None:
            return False  # A cluster that is created again has the same ID.
        return not _cluster_ids(self.source).isdisjoint(_cluster_ids(self.cluster))

    @property
    def knows_cluster_deletes(self) -> bool:
        """Whether the cluster's history covers all the time in which the source made changes."""
        if self.cluster.oldest_revision <= self.earliest:
            return True
        gap = self._cluster_restore
        if self.cluster.origin is None or gap is None or gap.has_lost_history:
            return False
        # Only the deletes up to the backup are unknown. After an undo, those have come before the
        # source's own restore, and so before its changes.
        if self.source_restore:
            return gap.before < self.source_restore.after
        return gap.before <= self.latest

    @property
    def knows_source_deletes(self) -> bool:
        """Whether the source's history reaches back to the common point, or to its restore."""
        if self.source_restore:
            return not self.source_restore.has_lost_history
        return self.source.oldest_revision <= self.earliest

    def is_from_backup(self, key: bytes) -> bool:
        """Return whether the source got its version of a key from its own restore."""
        return 0 < self.source.latest(key).revision <= self._restored_up_to

    def _own_restore(self, side: Side) -> Gap | None:
        """Return a side's last restore, unless the other side is known to share it."""
        if self.source.cluster_id == self.cluster.cluster_id:  # Every restore changes the ID.
            return None
        gap = side.last_restore()
        return gap if gap and gap.after > self.earliest else None

    def _classify(self, key: bytes, step: Transition) -> None:
        """Add a key that differs to the list for the sides that have changed it."""
        by_source = self._changed_by_source(key)
        by_cluster = self._changed(self.cluster, key, other=self.source)
        if step.old is None and by_cluster is not Changed.NO:
            self.revived.append(step)
        if by_source is Changed.NO:
            return
        if by_source is Changed.UNKNOWN and key not in self.source.versions:
            # A complete history would show the delete, so the source has never had the key.
            if not self.knows_source_deletes:
                self.possibly_deleted.append(step)
        elif Changed.UNKNOWN in (by_source, by_cluster):
            self.uncertain.append(step)
        elif by_cluster is Changed.YES:
            self.conflicts.append(step)
        else:
            self.changes.append(step)

    def _changed_by_source(self, key: bytes) -> Changed:
        changed = self._changed(self.source, key, other=self.cluster)
        if not self.is_from_backup(key):
            return changed
        # A backup's value is no write of the source. The operator decides on one that the cluster
        # has provably never had, as from another cluster's backup.
        return Changed.UNKNOWN if changed is Changed.YES else Changed.NO

    def _changed(self, side: Side, key: bytes, *, other: Side) -> Changed:
        if key not in side.versions:
            return self._existed(other, key)
        revision = side.latest(key).revision
        if revision <= self.earliest:
            return Changed.NO
        if revision <= self.latest:
            return Changed.UNKNOWN
        return Changed.YES

    def _existed(self, witness: Side, key: bytes) -> Changed:
        """Return whether a key existed at the common point, so that the other side deleted it.

        Each of the witness's versions shows that the key existed from its creation until the next
        version. If the common point is between 5 and 8, a key that existed from 3 to 9 was there,
        one from 6 to 9 may have been, and one from 2 to 4 or from 9 on was not.
        """
        last_possible = self.latest
        if witness is self.source:  # The cluster may have had any key of the source's backup.
            last_possible = max(last_possible, self._restored_up_to)
        versions = witness.versions[key]
        ends = [version.revision for version in versions[1:]]
        ends.append(witness.revision + 1)
        result = Changed.NO
        for version, end in zip(versions, ends, strict=True):
            if version.item is None:
                continue
            created = version.item.create_revision
            if created <= self.earliest and end > self.latest:
                return Changed.YES
            if created <= last_possible and end > self.earliest:
                result = Changed.UNKNOWN
        return result


def _is_equivalent(one: KeyValue | None, other: KeyValue | None) -> bool:
    """Return whether two states have the same value, and either both or neither have a lease."""
    return is_same(one, other) and _has_lease(one) == _has_lease(other)


def _has_lease(item: KeyValue | None) -> bool:
    return item is not None and bool(item.lease)


def _cluster_ids(side: Side) -> set[str]:
    """Return the ID of a side's cluster, and that of the backup from which it was restored."""
    if side.origin is None:
        return {side.cluster_id}
    return {side.cluster_id, side.origin.backup_cluster_id}


def _common_point(source: Side, cluster: Side) -> tuple[int, int]:
    """Return the lowest and the highest revision that can be the last common one."""
    latest = min(_last_shareable(source, cluster), _last_shareable(cluster, source))
    if _starts_from(cluster, source, latest):
        return latest, latest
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


def _last_shareable(side: Side, other: Side) -> int:
    """Return the last revision of a side before anything that the other provably lacks."""
    last = side.revision
    if side.origin is not None and other.predates(side.origin):
        last = side.origin.backup_revision
    for key, version in side:
        if version.revision <= last and other.lacks(key, version):
            last = version.revision - 1
    return last


def _starts_from(cluster: Side, source: Side, revision: int) -> bool:
    """Return whether the cluster was restored from exactly the source's state at a revision.

    The origin alone does not prove that, because the backup may come from a fork of the source.
    """
    origin = cluster.origin
    if origin is None:
        return False
    if origin.backup_cluster_id != source.cluster_id or origin.backup_revision != revision:
        return False
    if source.oldest_revision > revision or cluster.oldest_revision > origin.first_revision:
        return False  # One of the two states is compacted.
    keys = source.versions.keys() | cluster.versions.keys()
    return all(
        is_same(source.at(key, revision).item, cluster.at(key, revision).item) for key in keys
    )
