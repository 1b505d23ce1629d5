"""A model of a store that can be copied, restored and compacted, for comparisons of two sides."""

from copy import copy

from kvorum.bulk.recovery.lost_writes import source_side
from kvorum.bulk.recovery.merging import RESTORE_GAP, Merge
from kvorum.bulk.selection import Scope
from kvorum.client.model import KeyValue
from kvorum.schemas.restore_origin import RestoreOrigin


class ModelStore:
    """It implements ``SourceHistory``. A value of None deletes a key."""

    def __init__(self, **values):
        self.cluster_id = "first"
        self.revision = self.oldest_revision = 0
        self.origin = None
        self.items = {}
        self.touched = set()
        """The keys that were written or deleted since this store was copied."""
        self._events = []
        self.write(**values)

    def write(self, **values):
        for key, value in values.items():
            old, new = self.items.pop(key, None), None
            if old is None and value is None:
                continue
            self.revision += 1
            if value is not None:
                created, version = (old.create_revision, old.version) if old else (self.revision, 0)
                new = KeyValue(key, str(value).encode(), created, self.revision, version + 1)
                self.items[key] = new
            self._events.append((self.revision, old, new))
            self.touched.add(key)
        return self

    def copy(self):
        copied = copy(self)
        copied.items, copied.touched, copied._events = dict(self.items), set(), list(self._events)
        return copied

    def compact(self, revision=None):
        self.oldest_revision = self.revision if revision is None else revision
        return self

    def restore(self, above=0, *, is_recorded=True):
        backup = self.cluster_id, self.revision
        self.revision = max(self.revision, above) + RESTORE_GAP
        self.cluster_id = f"restored at {self.revision}"
        self.origin = (
            RestoreOrigin(self.cluster_id, self.revision, *backup) if is_recorded else None
        )
        return self.compact()

    def __iter__(self):
        return iter(self.items.values())

    def events(self):
        return (event for event in self._events if event[0] > self.oldest_revision)


def merged(source, cluster, prefix=""):
    scope = Scope(prefix, is_prefix=True)
    return Merge(source_side(source, scope), source_side(cluster, scope))


def names(steps):
    return {step.item.key for step in steps}
