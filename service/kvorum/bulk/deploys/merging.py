"""One deploy: merging a file into a prefix, or replacing its keys, and updating the base."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import cached_property
from typing import NamedTuple

from kvorum.bulk.deploys.bases import KEYS_MAX, StoredBase
from kvorum.bulk.deploys.three_way import (
    Digests,
    digests_of,
    merge,
    name_digest,
    value_digest,
    with_digest,
)
from kvorum.bulk.history.authors import last_changes
from kvorum.bulk.history.past_states import DatedChange
from kvorum.bulk.key_changes import ChangeKind, KeyChange, Value, kind_of
from kvorum.bulk.planning.reconciling import Plan, Reconciler
from kvorum.bulk.selection import Scope
from kvorum.bulk.writing.journal import StepRejected
from kvorum.client.errors import ClientError, Full, PermissionDenied, TooLarge
from kvorum.client.tool_client import ToolClient
from kvorum.client.txn import Comparison
from kvorum.util.text import counted

_RESOLUTION = (
    "Give each of these keys the same value in the file and in the store, and deploy again. To "
    "overwrite all changes in the store, omit --merge."
)
_LEASE_RESOLUTION = (
    "No deploy writes a key that has a lease or a TTL, so first put such a key without one."
)


class StoreChange(NamedTuple):
    """How the store has changed a key, with its last change if the history has it."""

    key: str
    kind: ChangeKind
    last: DatedChange | None
    has_lease: bool


class MergeConflict(StepRejected):
    """The file and the store have both changed ``keys``, or a write has raced with the deploy."""

    def __init__(self, summary: str, keys: Sequence[StoreChange] = ()) -> None:
        hint = _RESOLUTION if keys else "Deploy again."
        if any(change.has_lease for change in keys):
            hint = f"{_LEASE_RESOLUTION} {hint}"
        super().__init__(summary, hint=hint)
        self.keys = keys


class Deploy:
    """The base of a prefix during one import with --replace."""

    def __init__(
        self,
        client: ToolClient,
        scope: Scope,
        file: Mapping[str, Value],
        warn: Callable[[str], None],
    ) -> None:
        self._client = client
        self._scope = scope
        self._entries = file
        self._warn = warn
        self._base: Digests | None = None
        self._restored: Digests | None = None  # the base after a revert of this changeset
        self._deployed: Digests = {}  # the base after this deploy
        self._is_started = False
        self.kept: list[StoreChange] = []
        """The keys that a merge leaves as they are, although they differ from the file."""

    @cached_property
    def _stored(self) -> StoredBase:
        return StoredBase(self._client, self._scope.name)

    @cached_property
    def _file(self) -> Digests:
        return digests_of(self._entries)

    # --- With --merge ------------------------------------------------------------------------

    def plan_merge(self, reconciler: Reconciler, check: Callable[[Plan], None]) -> Plan:
        """Return the changes to write. Raises :class:`MergeConflict`, or what ``check`` does."""
        if len(self._entries) > KEYS_MAX:
            count = len(self._entries)
            raise StepRejected(f"the file has {count:,} keys, and --merge takes {KEYS_MAX:,}")
        stored = self._stored  # It is read first, so its guard fails if the plan is older.
        plan = reconciler.plan()
        check(plan)
        self._base = stored.current(plan, self._file)
        merged = merge(plan.changes, plan.leased_changes, self._base)
        if merged.conflicts:
            keys = counted(len(merged.conflicts), "key")
            summary = f"both the file and the store have changed {keys} since the last deploy"
            if self._base is None:
                summary = f"{self._scope} has no deploy yet, and differs from the file in {keys}"
            raise MergeConflict(summary, self._described(merged.conflicts, plan))
        self.kept = self._described(merged.kept, plan)
        self._deployed = self._file
        return plan._replace(changes=merged.written)

    def write_merge(self, reconciler: Reconciler, plan: Plan) -> int:
        """Write a merge, and return its last revision. Raises :class:`MergeConflict`."""
        if not plan.changes:
            if not self._stored.set(self._deployed):
                raise self._overtaken()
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
            return self._overtaken()
        now = reconciler.plan()
        planned = plan.changed_revisions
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
        return [
            StoreChange(
                change.key, self._kind_of(change), found.get(change.key), change.key in leased
            )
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
        """Prepare to renew the base, if the prefix has one."""
        if self._is_started or not self._has_base():
            return
        self._base = self._stored.current(plan, self._file)
        self._deployed = self._without_leased(plan)
        with suppress(Full, TooLarge):  # A replacement may be what makes room.
            if len(self._entries) <= KEYS_MAX:
                if plan.changes:
                    self._start(reconciler, plan)
                elif not self._stored.set(self._deployed):
                    raise self._overtaken()
                return
        if not self._stored.set(None):
            raise self._overtaken()
        self._warn(f"the new base of {self._scope} does not fit, so the next --merge has none")

    def _without_leased(self, plan: Plan) -> Digests:
        """Return the file, with the earlier base for the keys that the plan leaves alone."""
        deployed, base = dict(self._file), self._base or {}
        for name in deployed.keys() & map(name_digest, plan.leased):
            with_digest(deployed, name, base.get(name))
        return deployed

    def _has_base(self) -> bool:
        try:
            return self._stored.exists
        except PermissionDenied:  # A node of 0.15.0 does not know that the key is the prefix's.
            return False

    # --- Both --------------------------------------------------------------------------------

    def _start(self, reconciler: Reconciler, plan: Plan) -> None:
        stored = self._stored
        self._restored = stored.before_interruption if reconciler.is_resumed else self._base
        if not stored.start(self._base, self._deployed, plan.revision):
            raise self._overtaken()
        self._is_started = True

    def finish(self) -> None:
        """Make the file the base, once its keys are written."""
        if self._is_started:
            try:
                self._stored.set(self._deployed)  # If this fails, a later deploy has taken over.
            except ClientError as error:
                self._warn(f"the next deploy must complete the base of {self._scope}: {error}")

    @contextmanager
    def taking_back(self, client: ToolClient) -> Iterator[None]:
        """Restore the earlier base, as far as the block reverts this deploy's keys."""
        if not self._is_started:
            yield
            return
        stored = self._stored
        stored.client = client  # That of the import is closed.
        with suppress(ClientError):  # The keys matter more, and the next write can make up for it.
            stored.start_take_back(self._restored, self._deployed)
        yield
        try:
            reason = "" if stored.set(self._restored) else self._overtaken().summary
        except ClientError as error:  # It must not hide that the keys were taken back.
            reason = str(error)
        if reason:
            self._warn(
                f"the rejected file may still be the base of {self._scope}, so that the next "
                f"--merge keeps the restored values ({reason}). Deploy once without --merge"
            )

    def _overtaken(self) -> MergeConflict:
        return MergeConflict(f"another deploy to {self._scope} has started meanwhile")
