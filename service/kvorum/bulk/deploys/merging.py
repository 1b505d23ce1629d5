"""One deploy: merging a file into a prefix, or replacing its keys, and updating the base."""

from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from functools import cached_property
from itertools import pairwise

from kvorum.bulk.deploys import conflicts
from kvorum.bulk.deploys.bases import KEYS_MAX, StoredBase
from kvorum.bulk.deploys.conflicts import AllDeleted, MergeConflict, StoreChange
from kvorum.bulk.deploys.three_way import (
    NO_BASE,
    Base,
    Digests,
    Merged,
    digests_of,
    merge,
    name_digest,
    new_overlaps,
    replaced_by,
    value_digest,
    with_digest,
)
from kvorum.bulk.formats.spool import Spooled
from kvorum.bulk.history.authors import last_changes
from kvorum.bulk.key_changes import ChangeKind, KeyChange, Value, kind_of
from kvorum.bulk.planning.lookups import parents
from kvorum.bulk.planning.reconciling import Plan, Reconciler
from kvorum.bulk.selection import Scope
from kvorum.bulk.writing.journal import StepRejected
from kvorum.client.errors import ClientError, Full, TooLarge
from kvorum.client.tool_client import ToolClient
from kvorum.client.txn import Comparison
from kvorum.schemas.lease_ids import is_lock_entry
from kvorum.util.text import counted


class Deploy:
    """The base of a prefix during one import with --replace or --merge."""

    def __init__(
        self,
        client: ToolClient,
        scope: Scope,
        file: Mapping[str, Value],
        warn: Callable[[str], None],
        *,
        deleted: Collection[str],
        has_only_strings: bool,
    ) -> None:
        """Read the base. That precedes every plan, so its guard fails if a plan is outdated.

        ``deleted`` are the keys that lines of the file delete.
        """
        self._stored = StoredBase(client, scope.name)
        self._client = client
        self._scope = scope
        self._entries = file
        self._deleted = deleted
        self._warn = warn
        self._has_only_strings = has_only_strings
        self._base: Base | None = None
        self._deployed: Digests = {}  # the file of the next base
        self._is_started = False
        self.kept: list[StoreChange] = []
        """The keys that a merge leaves as they are, although they differ from the file."""

    @cached_property
    def _file(self) -> Digests:
        return digests_of(self._entries)

    @property
    def _earlier(self) -> Base:
        return self._base or NO_BASE

    # --- With --merge ------------------------------------------------------------------------

    def plan_merge(self, reconciler: Reconciler, check: Callable[[Plan], None]) -> Plan:
        """Return the changes to write. Raises :class:`MergeConflict`, or what ``check`` does."""
        if len(self._entries) > KEYS_MAX:
            count = len(self._entries)
            raise StepRejected(f"the file has {count:,} keys, and --merge takes {KEYS_MAX:,}")
        plan = reconciler.plan()
        check(plan)
        self._base = self._stored.current(plan, self._file)
        merged = merge(
            plan.changes,
            plan.leased_changes,
            self._base,
            expired=self._expired(plan),
            has_only_strings=self._has_only_strings,
        )
        self._check_not_all_deleted(merged, plan)
        self._check_conflicts(merged, plan)
        self._check_overlaps(merged, plan)
        self.kept = self._described(merged.kept, plan)
        self._deployed = self._file
        return plan._replace(changes=merged.written)

    def _expired(self, plan: Plan) -> set[str]:
        """Return the missing keys of the base that the history shows to have expired."""
        missing = {
            change.key
            for change in plan.changes
            if change.old is None and name_digest(change.key) in self._earlier.file
        }
        found = last_changes(self._client, self._scope, missing)
        return {key for key, last in found.items() if last.author == "expiry"}

    def _check_not_all_deleted(self, merged: Merged, plan: Plan) -> None:
        deployed = self._earlier.file
        deleted = [change for change in (*merged.kept, *merged.conflicts) if change.old is None]
        if deleted and not any(name_digest(key) in deployed for key in plan.mod_revisions):
            raise AllDeleted(self._scope, self._described(deleted, plan))

    def _check_conflicts(self, merged: Merged, plan: Plan) -> None:
        if merged.conflicts:
            keys = counted(len(merged.conflicts), "key")
            summary = f"both the file and the store have changed {keys} since the last deploy"
            if self._base is None:
                summary = f"{self._scope} has no deploy yet, and differs from the file in {keys}"
            raise MergeConflict(summary, self._described(merged.conflicts, plan))

    def _check_overlaps(self, merged: Merged, plan: Plan) -> None:
        """Raise if the deploy adds a key that overlaps with one that stays only in the store."""
        locks = {change.key for change in plan.leased_changes if _is_lock(change)}
        extra = [
            change
            for change in (*merged.kept, *plan.leased_changes)
            if change.new is None and change.key not in locks
        ]
        added = [change.key for change in merged.written if change.old is None]
        if not (extra and added):
            return
        stored = plan.mod_revisions.keys() - locks
        if found := new_overlaps((each.key for each in extra), added, stored, self._scope.name):
            keys = self._described([change for change in extra if change.key in found], plan)
            raise conflicts.overlapping([each._replace(overlaps=found[each.key]) for each in keys])

    def write_merge(self, reconciler: Reconciler, plan: Plan) -> int:
        """Write a merge, and return its last revision. Raises :class:`MergeConflict`."""
        if not plan.changes:
            self._start(plan)
            return plan.revision

        def start() -> Comparison:
            self._start(plan)
            return self._stored.guard

        if not reconciler.write_unless_changed(plan, start):
            raise self._lost_race(reconciler, plan)
        return reconciler.revisions[-1]

    def _lost_race(self, reconciler: Reconciler, plan: Plan) -> MergeConflict:
        """Record which keys were written, and find the others that another client has changed.

        A key that was edited after this deploy wrote it is no conflict: the next deploy keeps it.
        """
        written = reconciler.changes
        file = dict(self._earlier.file)
        for change in written:
            with_digest(file, name_digest(change.key), value_digest(change.new))
        if not self._stored.set(self._base_after(file, written) if written else self._base):
            return conflicts.overtaken(self._scope)
        now = reconciler.plan()
        done = {change.key for change in written}
        planned = {key: old for key, old in plan.changed_revisions.items() if key not in done}
        raced = [
            change
            for change in (*now.changes, *now.leased_changes)
            if change.key in planned and now.mod_revisions.get(change.key, 0) != planned[change.key]
        ]
        summary = f"another client has written below {self._scope} during this deploy"
        return MergeConflict(summary, self._described(raced, now))

    def _described(self, differences: Sequence[KeyChange], plan: Plan) -> list[StoreChange]:
        found = last_changes(self._client, self._scope, {change.key for change in differences})
        leased = set(plan.leased)
        names = sorted({*self._entries, *self._deleted})
        starts = {name for name, following in pairwise(names) if following.startswith(name)}
        stored, prefix = plan.mod_revisions.keys(), self._scope.name
        folders = {parent for key in stored for parent in parents(key, prefix)}

        def is_separate(key: str) -> bool:
            return (
                key not in starts and key not in folders and stored.isdisjoint(parents(key, prefix))
            )

        return [
            StoreChange(
                change,
                self._kind_of(change),
                found.get(change.key),
                has_lease=change.key in leased,
                is_separate=is_separate(change.key),
            )
            for change in differences
        ]

    def _kind_of(self, difference: KeyChange) -> ChangeKind:
        """Return how the store has changed a key since the base, or else against the file."""
        if difference.old is None:
            return "deleted"
        if self._base is None:
            return kind_of(difference.new, difference.old)
        return kind_of(self._base.file.get(name_digest(difference.key)), difference.old)

    # --- Without --merge ---------------------------------------------------------------------

    @property
    def has_base(self) -> bool:
        return self._stored.exists

    def start_replacement(self, reconciler: Reconciler, plan: Plan) -> None:
        """Prepare to renew the existing base. Call it for each plan, whose writes may differ."""
        stored = self._stored
        if not self._is_started:
            self._base = stored.current(plan, self._file)
        self._deployed = self._without_leased(plan)
        with suppress(Full, TooLarge):  # A replacement may be what makes room.
            if len(self._entries) <= KEYS_MAX:
                self._start(plan)
                reconciler.conditions = [stored.guard]
                return
        self._is_started = False
        reconciler.conditions = []
        if not stored.set(None):
            raise conflicts.overtaken(self._scope)
        self._warn(f"the new base of {self._scope} does not fit, so the next --merge has none")

    def check_not_overtaken(self) -> None:
        """Raise :class:`MergeConflict` if a later deploy has started, which this must not undo."""
        if self._is_started and self._stored.is_overtaken():
            raise conflicts.overtaken(self._scope)

    def _without_leased(self, plan: Plan) -> Digests:
        """Return the file, with the earlier base for the keys that the plan leaves alone."""
        deployed = dict(self._file)
        for name in deployed.keys() & map(name_digest, plan.leased):
            with_digest(deployed, name, self._earlier.file.get(name))
        return deployed

    # --- Both --------------------------------------------------------------------------------

    def _start(self, plan: Plan) -> None:
        """Record the deploy. If it has no key to write, its file becomes the base at once."""
        if plan.changes:
            deploy = Base(self._deployed, replaced_by(plan.changes))
            is_recorded = self._stored.start(self._earlier, deploy, plan.revision)
        else:
            is_recorded = self._stored.set(self._base_after(self._deployed, ()))
        if not is_recorded:
            raise conflicts.overtaken(self._scope)
        self._is_started = True

    def cancel(self) -> None:
        """Put the earlier base back, because the deploy has written no key."""
        if self._is_started:
            self._conclude(self._base)

    def finish(self, written: Sequence[KeyChange]) -> None:
        """Make the file the base, once all of its changes are written."""
        if self._is_started:
            self._conclude(self._base_after(self._deployed, written))

    def _conclude(self, base: Base | None) -> None:
        try:
            self._stored.set(base)  # If its guard fails, a later deploy has taken over.
        except ClientError as error:
            self._warn(f"the next deploy must complete the base of {self._scope}: {error}")

    def _base_after(self, file: Digests, written: Sequence[KeyChange]) -> Base:
        return self._earlier.followed_by(Base(file, replaced_by(written)))


def _is_lock(change: KeyChange) -> bool:
    return isinstance(change.old, Spooled) and is_lock_entry(change.key.encode(), change.old.lease)
