"""One deploy: merging a file into a prefix, or replacing its keys, and updating the base."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from functools import cached_property

from kvorum.bulk.deploys import conflicts
from kvorum.bulk.deploys.bases import KEYS_MAX, StoredBase
from kvorum.bulk.deploys.conflicts import MergeConflict, StoreChange
from kvorum.bulk.deploys.pending import has_take_back_after, is_accepted_at, running_take_back
from kvorum.bulk.deploys.three_way import (
    Digests,
    Merged,
    digests_of,
    merge,
    name_digest,
    overlaps,
    value_digest,
    with_digest,
)
from kvorum.bulk.formats.spool import Spooled
from kvorum.bulk.history.authors import last_changes
from kvorum.bulk.key_changes import ChangeKind, KeyChange, Value, kind_of
from kvorum.bulk.planning.reconciling import Plan, Reconciler
from kvorum.bulk.selection import Scope
from kvorum.bulk.writing.journal import StepRejected
from kvorum.client.errors import ClientError, Full, TooLarge
from kvorum.client.tool_client import ToolClient
from kvorum.client.txn import Comparison
from kvorum.schemas.lease_ids import is_lock_entry
from kvorum.util.text import counted


@dataclass
class TakeBack:
    """The attempt to take a deploy back.

    ``base_revision`` is that of the deploy's last write to its base, so a newer base is a later
    deploy's. The caller sets ``is_declined`` if it has reverted nothing.
    """

    base_revision: int
    is_declined: bool = False


class Deploy:
    """The base of a prefix during one import with --replace or --merge."""

    def __init__(
        self,
        client: ToolClient,
        scope: Scope,
        file: Mapping[str, Value],
        warn: Callable[[str], None],
        *,
        has_only_strings: bool,
    ) -> None:
        """Read the base. That precedes every plan, so its guard fails if a plan is outdated."""
        self._stored = StoredBase(client, scope.name)
        self._client = client
        self._scope = scope
        self._entries = file
        self._warn = warn
        self._has_only_strings = has_only_strings
        self._base: Digests | None = None
        self._restored: Digests | None = None  # the base after a revert of this changeset
        self._deployed: Digests = {}  # the base after this deploy
        self._is_started = False
        self._last_revision = 0
        self.kept: list[StoreChange] = []
        """The keys that a merge leaves as they are, although they differ from the file."""

    @cached_property
    def _file(self) -> Digests:
        return digests_of(self._entries)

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
        """Return the missing keys of the base that the history shows to have expired.

        If the last change of a missing key is a write, a take-back has put its TTL back too late.
        """
        base = self._base or {}
        missing = {
            change.key
            for change in plan.changes
            if change.old is None and name_digest(change.key) in base
        }
        return {
            key
            for key, last in last_changes(self._client, self._scope, missing).items()
            if last.author == "expiry"
            or (last.change.new is not None and last.revision <= plan.revision)
        }

    def _check_not_all_deleted(self, merged: Merged, plan: Plan) -> None:
        base = self._base or {}
        deleted = [change for change in (*merged.kept, *merged.conflicts) if change.old is None]
        if deleted and not any(name_digest(key) in base for key in plan.mod_revisions):
            raise conflicts.all_deleted(self._scope, self._described(deleted, plan))

    def _check_conflicts(self, merged: Merged, plan: Plan) -> None:
        if merged.conflicts:
            keys = counted(len(merged.conflicts), "key")
            summary = f"both the file and the store have changed {keys} since the last deploy"
            if self._base is None:
                summary = f"{self._scope} has no deploy yet, and differs from the file in {keys}"
            raise conflicts.differing(summary, self._described(merged.conflicts, plan))

    def _check_overlaps(self, merged: Merged, plan: Plan) -> None:
        """Raise if a key that stays only in the store overlaps with one of the file."""
        extra = [
            change
            for change in (*merged.kept, *plan.leased_changes)
            if change.new is None and not _is_lock(change)
        ]
        if not extra:
            return
        of_file = self._entries.keys() - {each.key for each in merged.kept if each.old is None}
        if found := overlaps((change.key for change in extra), of_file, self._scope.name):
            keys = self._described([change for change in extra if change.key in found], plan)
            raise conflicts.overlapping([each._replace(overlaps=found[each.key]) for each in keys])

    def write_merge(self, reconciler: Reconciler, plan: Plan) -> int:
        """Write a merge, and return its last revision. Raises :class:`MergeConflict`."""
        self._check_no_take_back(plan)
        if not plan.changes:
            self._start_unchanged(reconciler, plan)
            return plan.revision

        def start() -> Comparison:
            self._start(reconciler, plan)
            return self._stored.guard

        if not reconciler.write_unless_changed(plan, start):
            raise self._lost_race(reconciler, plan)
        return reconciler.revisions[-1]

    def _lost_race(self, reconciler: Reconciler, plan: Plan) -> MergeConflict:
        """Record which keys were written, and find those that another client has changed."""
        written = reconciler.changes
        base = dict(self._base or {})
        for change in written:
            with_digest(base, name_digest(change.key), value_digest(change.new))
        if not self._stored.set(base if written else self._base):
            return conflicts.overtaken(self._scope)
        now = reconciler.plan()
        planned = plan.changed_revisions
        raced = [
            change
            for change in (*now.changes, *now.leased_changes)
            if change.key in planned and now.mod_revisions.get(change.key, 0) != planned[change.key]
        ]
        summary = f"another client has written below {self._scope} during this deploy"
        return conflicts.differing(summary, self._described(raced, now))

    def _described(self, differences: Sequence[KeyChange], plan: Plan) -> list[StoreChange]:
        found = last_changes(self._client, self._scope, {change.key for change in differences})
        leased = set(plan.leased)
        return [
            StoreChange(change, self._kind_of(change), found.get(change.key), change.key in leased)
            for change in differences
        ]

    def _kind_of(self, difference: KeyChange) -> ChangeKind:
        """Return how the store has changed a key since the base, or else against the file."""
        earlier = (
            difference.new if self._base is None else self._base.get(name_digest(difference.key))
        )
        return "deleted" if difference.old is None else kind_of(earlier, difference.old)

    # --- Without --merge ---------------------------------------------------------------------

    def start_replacement(self, reconciler: Reconciler, plan: Plan) -> None:
        """Prepare to renew the base. Call it for each plan, because a new one has new writes.

        A prefix without a base gets one only if a take-back must be stopped.
        """
        self._check_no_take_back(plan)
        stored = self._stored
        had_base = stored.exists
        if not had_base and is_accepted_at(self._client, self._scope, plan.revision):
            return
        if not self._is_started:
            self._base = stored.current(plan, self._file)
        self._deployed = self._without_leased(plan)
        with suppress(Full, TooLarge):  # A replacement may be what makes room.
            if len(self._entries) <= KEYS_MAX:
                start = self._start if plan.changes else self._start_unchanged
                start(reconciler, plan)
                reconciler.conditions = [stored.guard]
                return
        self._is_started = False
        reconciler.conditions = []
        if not stored.set(None):
            raise conflicts.overtaken(self._scope)
        if had_base:
            self._warn(f"the new base of {self._scope} does not fit, so the next --merge has none")

    def check_not_overtaken(self) -> None:
        """Raise :class:`MergeConflict` if a later deploy has started, which this must not undo."""
        if self._is_started and self._stored.is_overtaken():
            raise conflicts.overtaken(self._scope)

    def _without_leased(self, plan: Plan) -> Digests:
        """Return the file, with the earlier base for the keys that the plan leaves alone."""
        deployed, base = dict(self._file), self._base or {}
        for name in deployed.keys() & map(name_digest, plan.leased):
            with_digest(deployed, name, base.get(name))
        return deployed

    # --- Both --------------------------------------------------------------------------------

    def _check_no_take_back(self, plan: Plan) -> None:
        """Raise if a take-back has outdated a plan, or has started and may still do so."""
        if changeset := running_take_back(self._client, self._scope, plan.revision):
            raise conflicts.taking_back(self._scope, changeset)

    def _start_unchanged(self, reconciler: Reconciler, plan: Plan) -> None:
        """Start a deploy that writes no key. Unless a take-back may follow, it needs no record."""
        if not is_accepted_at(self._client, self._scope, plan.revision):
            self._start(reconciler, plan)
        elif not self._stored.set(self._deployed):
            raise conflicts.overtaken(self._scope)

    def _start(self, reconciler: Reconciler, plan: Plan) -> None:
        """Record the deploy, which stops later take-backs, and check that none has come before."""
        stored = self._stored
        if not self._is_started:
            self._restored = stored.before_interruption if reconciler.is_resumed else self._base
        if not stored.start(self._base, self._deployed, plan.revision):
            raise conflicts.overtaken(self._scope)
        self._is_started = True
        has_gap = stored.mod_revision > plan.revision + 1
        if has_gap and has_take_back_after(self._client, self._scope, plan.revision):
            stored.cancel()
            raise MergeConflict(f"a change below {self._scope} was taken back during this deploy")

    def finish(self, revision: int) -> None:
        """Make the file the base, once its keys are written up to ``revision``."""
        self._last_revision = revision
        if self._is_started:
            try:
                self._stored.set(self._deployed)  # If this fails, a later deploy has taken over.
            except ClientError as error:
                self._warn(f"the next deploy must complete the base of {self._scope}: {error}")

    @contextmanager
    def taking_back(self, client: ToolClient) -> Iterator[TakeBack | None]:
        """Restore the earlier base, as far as the block reverts this deploy's keys."""
        if not self._is_started:
            yield None
            return
        stored = self._stored
        stored.client = client  # That of the import is closed.
        is_recorded = None
        with suppress(ClientError):  # The keys matter more, and the next write can make up for it.
            is_recorded = stored.start_take_back(
                self._restored, self._deployed, self._last_revision
            )
        attempt = TakeBack(stored.mod_revision)
        yield attempt
        try:
            is_set = stored.set(self._deployed if attempt.is_declined else self._restored)
            reason = "" if is_set else conflicts.overtaken(self._scope).summary
        except ClientError as error:  # It must not hide that the keys were taken back.
            reason = str(error)
        # With the record, the next deploy finds out from the keys how far the take-back got.
        if reason and not (is_recorded or attempt.is_declined):
            self._warn(
                f"the rejected file may still be the base of {self._scope}, so that the next "
                f"--merge keeps the restored values ({reason}). Deploy once without --merge"
            )


def _is_lock(change: KeyChange) -> bool:
    return isinstance(change.old, Spooled) and is_lock_entry(change.key.encode(), change.old.lease)
