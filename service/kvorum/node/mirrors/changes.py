"""The changes below the prefixes of this node's instances.

They show which revision an instance needs, and which keys its stream still lacks. They are read
from the store's events after each entry, because the next one may compact them.

Nothing depends on the history before a prefix was first followed, which may be compacted. An
instance that has read the prefix earlier is up to date if no key is newer, and none is missing.
"""

from collections import deque
from dataclasses import dataclass
from typing import Final

from kvorum.errors import Compacted
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import prefix_range
from kvorum.node.consensus.context import NodeContext
from kvorum.node.mirrors.prefixes import Prefixes
from kvorum.node.mirrors.verdicts import is_record_key, scan
from kvorum.schemas.verdicts import RECORDS

CHANGES_MAX: Final = 1024
"""The revisions that are kept for one prefix. An older one counts as the oldest of those."""
KEYS_MAX: Final = 10_000
"""The changed keys that are kept for one prefix. A stream that lacks more gets all keys again."""
_EVENTS_AT_ONCE: Final = 1024
_RECORDS: Final = RECORDS.encode()


@dataclass(slots=True)
class Change:
    """A revision that has changed a prefix, and when this node saw it.

    ``active_s`` is when an instance last finished it, or else ``at_s``.
    """

    revision: int
    at_s: float
    active_s: float


class PrefixChanges:
    """The changes of one prefix after revision ``since``, at which it had ``key_count`` keys."""

    def __init__(self, prefix: bytes, machine: StateMachine, now_s: float) -> None:
        self.prefix = prefix
        self.since = machine.revision
        self.key_count = machine.count(prefix_range(prefix))
        if _RECORDS.startswith(prefix):
            self.key_count -= machine.count(prefix_range(_RECORDS))
        self.users = 0
        self.is_lost = False
        """Whether changes were missed, so that this object is of no more use."""
        self._is_scanned = False
        self._first = Change(1, now_s, now_s)  # the last write up to `since`, or a dropped change
        self._changes: deque[Change] = deque()
        self._keys: dict[bytes, int] = {}  # the last revision of each, oldest first
        self._keys_since = self.since

    async def find_last_write(self, machine: StateMachine) -> None:
        """Scan the prefix for its last write up to ``since``, unless that has been done."""
        if self._is_scanned:
            return
        async for key, record in scan(machine, prefix_range(self.prefix)):
            if self._first.revision < record.mod_revision <= self.since and not is_record_key(key):
                self._first.revision = record.mod_revision
        self._is_scanned = True

    def add(self, revision: int, key: bytes, now_s: float) -> None:
        if not self._changes or self._changes[-1].revision < revision:
            self._changes.append(Change(revision, now_s, now_s))
            if len(self._changes) > CHANGES_MAX:
                self._first = self._changes.popleft()
        if len(self._keys) >= KEYS_MAX:
            self._keys, self._keys_since = {}, revision
        else:
            self._keys.pop(key, None)
            self._keys[key] = revision

    def last_until(self, revision: int) -> Change:
        """Return the last change up to ``revision``, or the newest if that is 0."""
        for change in reversed(self._changes):
            if not revision or change.revision <= revision:
                return change
        if 0 < revision < self._first.revision:
            return Change(revision, self._first.at_s, self._first.active_s)
        return self._first

    def first_after(self, revision: int) -> Change | None:
        """Return the first change after ``revision``, or None if there is none."""
        if revision < self._first.revision:
            return self._first
        first = None
        for change in reversed(self._changes):
            if change.revision <= revision:
                break
            first = change
        return first

    def note_finished(self, after: int, until: int, now_s: float) -> None:
        """Record that an instance has put the changes in (``after``, ``until``] in force."""
        for change in (*reversed(self._changes), self._first):
            if change.revision <= after:
                return
            if change.revision <= until:
                change.active_s = now_s

    def keys_after(self, revision: int) -> list[bytes] | None:
        """Return the keys that have changed after ``revision``, or None if that is not known."""
        if revision < self._keys_since:
            return None
        changed = []
        for key, changed_at in reversed(self._keys.items()):
            if changed_at <= revision:
                break
            changed.append(key)
        return changed


class Changes:
    """The changes of all prefixes that this node's instances follow."""

    def __init__(self, context: NodeContext) -> None:
        self._machine = context.machine
        self._now_s = context.clock.monotonic_s
        self.by_prefix: dict[bytes, PrefixChanges] = {}
        self._prefixes = Prefixes()
        self._read_revision = 0

    def acquire(self, prefix: bytes) -> PrefixChanges:
        """Follow a prefix until the matching :meth:`release`."""
        self.update()
        changes = self.by_prefix.get(prefix)
        if changes is None:
            changes = self.by_prefix[prefix] = PrefixChanges(prefix, self._machine, self._now_s())
            self._prefixes.replace(self.by_prefix)
        changes.users += 1
        return changes

    def release(self, changes: PrefixChanges) -> None:
        changes.users -= 1
        if not changes.users and not changes.is_lost:
            del self.by_prefix[changes.prefix]
            self._prefixes.replace(self.by_prefix)

    def update(self) -> None:
        """Read the events since the last call. A snapshot may have replaced them."""
        after, self._read_revision = self._read_revision, self._machine.revision
        if not self.by_prefix or after == self._read_revision:
            return
        store, prefixes = self._machine.store, self._prefixes
        try:
            while after < self._read_revision and (events := store.events(after, _EVENTS_AT_ONCE)):
                after = events[-1].revision
                for revision, key in prefixes.covered(events):
                    if not is_record_key(key):
                        for prefix in prefixes.above(key):
                            self.by_prefix[prefix].add(revision, key, self._now_s())
        except Compacted:
            for changes in self.by_prefix.values():
                changes.is_lost = True
            self.by_prefix.clear()
            prefixes.replace(())
