"""Making selected keys equal to a wanted state, for `rollback` and `import --replace`.

Only the keys that differ are written, in one transaction if they fit. That transaction must fail if
a key has changed since the plan was made. One comparison of the range detects writes, but not
deletes, so each key is also required to exist. If there are more keys than comparisons, those that
the plan changes come first, and the keys are counted just before the transaction. A delete that
escapes both does not overlap the plan's writes, and has the same effect as one just after them.

For example, ``app/a`` and ``app/b`` are stored, the newer one at revision 7. ``app/a`` is wanted as
it is, and ``app/c`` instead of ``app/b``::

    when   no key below app/ is newer than revision 7, app/b exists, and app/a exists
    then   put app/c, and delete app/b

Named keys need one comparison each, of their revision.

Changes that do not fit are written in batches, without comparisons. The keys are read again
afterwards, to detect other writers. The puts come first, so that readers miss no key, unless the
store has room only for the result.

A merge changes only some of the keys that differ. Each of its transactions compares the revisions
of just the keys that it writes, because any other write has the same effect as one just after it.

The running applications check one transaction as it is written. They are asked beforehand about
several, and about a deploy, which first writes its base.

A plan has all keys in memory, but its values are in a :class:`~kvorum.bulk.formats.spool.Spool`.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from functools import cached_property
from operator import attrgetter
from typing import NamedTuple

from kvorum.bulk.formats.spool import Spool, Spooled
from kvorum.bulk.key_changes import KeyChange, Sameness, is_same
from kvorum.bulk.planning.lookups import stored_keys
from kvorum.bulk.planning.room import growth_bytes, shortage
from kvorum.bulk.selection import Selection
from kvorum.bulk.writing.batching import (
    OPERATIONS_MAX,
    change_batches,
    check_accepted,
)
from kvorum.bulk.writing.journal import (
    Journal,
    StepRejected,
    current_revision,
)
from kvorum.bulk.writing.whole_check import checked_whole
from kvorum.client.errors import Full, TooLarge
from kvorum.client.model import KeyValue
from kvorum.client.sync.changesets import Changeset
from kvorum.client.tool_client import ToolClient
from kvorum.client.txn import Comparison, key, keys
from kvorum.schemas.lease_ids import has_own_ttl
from kvorum.util.reporting import ToolError
from kvorum.util.text import common_prefix, printable

ATTEMPTS_MAX = 5
"""How often a replacement is planned while another client interferes."""
CHANGES_MAX = OPERATIONS_MAX - 1
"""The most keys that one transaction changes. Each needs a comparison, and so does the range."""
KEYS_MAX = 10_000
"""The most keys of a range that a node compares in one transaction."""
BYTES_MAX = 15 << 20
"""The size of the largest transaction that any node accepts."""


class DoesNotFit(StepRejected):
    def __init__(self, reason: str) -> None:
        super().__init__(f"the rollback does not fit one transaction: {reason}")


class Plan(NamedTuple):
    """The changes to the keys that were stored at ``revision``.

    The keys of ``leased_changes`` differ too, but are left alone.
    """

    scope: Selection
    revision: int
    changes: list[KeyChange]
    leased_changes: list[KeyChange]
    mod_revisions: Mapping[str, int]  # of all stored keys
    first_keys: list[str]  # as many stored keys as can be guarded

    @property
    def leased(self) -> list[str]:
        return [change.key for change in self.leased_changes]

    @property
    def stored(self) -> int:
        return len(self.mod_revisions)

    def check_fits(self) -> None:
        """Raise ``DoesNotFit`` if it is certainly too large for one transaction."""
        if len(self.changes) > 1 and sum(map(_size_bytes, self.changes)) > BYTES_MAX:
            raise DoesNotFit(f"its values exceed {BYTES_MAX >> 20} MiB")
        if len(self.changes) > CHANGES_MAX:
            raise DoesNotFit(f"it changes {len(self.changes)} keys, and the limit is {CHANGES_MAX}")
        if self.changes and not self.scope.names and self.stored > KEYS_MAX:
            raise DoesNotFit(f"{self.scope} has {self.stored} keys, and the limit is {KEYS_MAX}")

    @property
    def guards(self) -> list[Comparison]:
        if self.scope.names:
            names = dict.fromkeys([*(change.key for change in self.changes), *self.scope.names])
            guarded = list(names)[:OPERATIONS_MAX]
            return [key(name).mod_revision == self.mod_revisions.get(name, 0) for name in guarded]
        changed = [change.key for change in self.changes if change.old is not None]
        existing = list(dict.fromkeys([*changed, *self.first_keys]))[:CHANGES_MAX]
        newest_revision = max(self.mod_revisions.values(), default=0)
        unwritten = keys(**self.scope.bounds).mod_revision < newest_revision + 1
        return [unwritten, *(key(name).exists for name in existing)]

    @property
    def changed_revisions(self) -> dict[str, int]:
        """The keys that it changes, with their mod revisions, which are 0 for missing ones."""
        return {change.key: self.mod_revisions.get(change.key, 0) for change in self.changes}

    def key_changed_since(self, earlier: Plan) -> str | None:
        """Return a key that was written or deleted between an earlier plan and this one."""
        differing = self.mod_revisions.items() ^ earlier.mod_revisions.items()
        return min((name for name, _ in differing), default=None)


class Reconciler:
    """Makes the keys of ``scope`` equal to ``wanted``, and records its writes in ``journal``.

    A key is left alone if it has a lease, or is wanted with one. With ``ends_ttls``, a wanted key
    that has its own TTL is written all the same. ``same`` compares two values.
    """

    def __init__(
        self,
        client: ToolClient,
        scope: Selection,
        wanted: Iterable[Spooled],
        journal: Journal,
        *,
        same: Sameness = is_same,
        ends_ttls: bool = False,
        warn: Callable[[str], None] = lambda _text: None,
    ) -> None:
        self._client = client
        self.scope = scope
        self._wanted = {_exact_key(item): item for item in wanted}
        self._journal = journal
        self._same = same
        self._ends_ttls = ends_ttls
        self._warn = warn
        self.revisions: list[int] = []
        """The revisions of its writes."""
        self.leased: list[str] = []
        """The keys that its last plan has left alone."""
        self.blocked: list[KeyChange] = []
        """Those of them that are wanted with another value."""
        self.conditions: list[Comparison] = []
        """What each transaction of :meth:`write` requires. They displace the last keys' guards."""
        self._written: list[Plan] = []
        self._checked: Plan | None = None
        self._overtaken_key: str | None = None  # It differed after the last batches.
        self._continued = 0
        self._on_batch: Callable[[Changeset], None] = lambda _changeset: None

    @cached_property
    def _changeset(self) -> Changeset:
        return self._journal.begin(self._client, self._continued)

    def resume(self, number: int, on_batch: Callable[[Changeset], None]) -> None:
        """Before the first write, continue the changeset ``number``, unless that is 0.

        If the writes take several transactions, ``on_batch`` gets their changeset after each.
        """
        self._continued = number
        self._on_batch = on_batch

    def plan(self) -> Plan:
        """Compare the stored keys with the wanted ones. Raises ``ToolError``."""
        missing, spool = dict(self._wanted), Spool()
        pairs: list[tuple[Spooled | None, Spooled | None]] = []
        first_keys: list[str] = []
        mod_revisions = {}
        # Only a range reports the revision at which it was read.
        names = self.scope.names
        revision = current_revision(self._client, names[0]) if names else 0
        items = self._stored()
        for item in items:
            mod_revisions[item.key] = item.mod_revision
            if item.key_bytes is None and len(first_keys) < CHANGES_MAX:
                first_keys.append(item.key)
            wanted = missing.pop(_exact_key(item), None)
            if self._differs(item, wanted):
                pairs.append((spool.keep(item), wanted))
        pairs += [(None, wanted) for wanted in missing.values()]
        changes, leased = self._without_leased(pairs)
        self.leased = [change.key for change in leased]
        self.blocked = [
            change
            for change in leased
            if change.new is not None and not self._same(change.old, change.new)
        ]
        revision = getattr(items, "revision", revision)
        return Plan(self.scope, revision, changes, leased, mod_revisions, first_keys)

    def _stored(self) -> Iterable[KeyValue]:
        if self.scope.names:
            return stored_keys(self._client, self.scope.names)
        return self._client.range(**self.scope.bounds)

    def _differs(self, item: KeyValue, wanted: Spooled | None) -> bool:
        if wanted is None:
            return self.scope.covers(item.key)
        return not self._same(item, wanted) or bool(item.lease) != bool(wanted.lease)

    def _without_leased(
        self, pairs: Iterable[tuple[Spooled | None, Spooled | None]]
    ) -> tuple[list[KeyChange], list[KeyChange]]:
        """Return the changes to make, and those that are left out, both in key order."""
        changes = []
        leased = []
        for old, new in pairs:
            items = [side for side in (old, new) if side is not None]
            name = items[0].key
            ends_ttl = (
                self._ends_ttls
                and old is not None
                and new is not None
                and has_own_ttl(name.encode(), old.lease)
            )
            if any(item.lease for item in items) and not ends_ttl:
                leased.append(KeyChange(name, old, new))
            elif any(item.key_bytes for item in items):
                raise StepRejected(
                    f"the key {printable(name)} is not UTF-8",
                    hint="Restore or delete it with etcdctl, and repeat this command.",
                )
            else:
                changes.append(KeyChange(name, old, new, ends_ttl=ends_ttl))
        by_key = attrgetter("key")
        return sorted(changes, key=by_key), sorted(leased, key=by_key)

    def write(self, plan: Plan, *, may_split: bool) -> int | None:
        """Write a plan. Return a revision with the wanted keys, or None if another client wrote.

        Raises ``DoesNotFit`` if the plan needs several transactions, unless ``may_split`` is set.
        """
        # The puts go first, so that readers miss no key.
        changes = sorted(plan.changes, key=lambda change: -_size_bytes(change))
        if not may_split:
            return self._write_atomically(plan, changes)
        self._check_room(changes)
        try:
            return self._write_atomically(plan, changes)
        except DoesNotFit:
            check_accepted(self._client, changes)
            with self.checked(plan):
                return self._write_batches(plan, self._in_fitting_order(changes))

    @contextmanager
    def checked(self, plan: Plan) -> Iterator[None]:
        """Ask the applications about a plan that the block writes, unless an outer block has.

        Raises ``SettingsRejected``.
        """
        if plan is self._checked or not plan.changes:
            yield
            return
        self._checked = plan
        prefix = common_prefix([change.key for change in plan.changes])
        with checked_whole(self._client, plan.changes, self._warn, prefix=prefix):
            yield

    def write_unless_changed(self, plan: Plan, start: Callable[[], Comparison]) -> bool:
        """Write a plan. Stop, and return False, if another client has written one of its keys.

        ``start`` is called before the first write, and returns a further condition for all writes.
        """
        changes = sorted(plan.changes, key=lambda change: -_size_bytes(change))
        self._check_room(changes)
        check_accepted(self._client, changes)
        with self.checked(plan):
            guard = start()
            if len(changes) <= CHANGES_MAX and sum(map(_size_bytes, changes)) <= BYTES_MAX:
                with suppress(TooLarge):  # The node's limit of a request is lower.
                    return self._write_guarded(plan, [changes], guard)
            changes = self._in_fitting_order(changes)
            return self._write_guarded(plan, list(change_batches(changes, CHANGES_MAX)), guard)

    def _write_guarded(self, plan: Plan, batches: list[list[KeyChange]], guard: Comparison) -> bool:
        revisions = plan.changed_revisions
        for batch in batches:
            guards = [key(change.key).mod_revision == revisions[change.key] for change in batch]
            operations = [change.operation for change in batch]
            self._journal.announce()
            with self._journal.sending(changes=len(batch)):
                done = self._client.txn(
                    when=[guard, *guards], then=operations, changeset=self._changeset
                )
                if done.succeeded:
                    self._record(batch, done.revision)
            if not done.succeeded:
                return False
            self._written.append(plan._replace(changes=batch))
            if len(batches) > 1:
                self._on_batch(self._changeset)
        self._journal.mark_complete()
        return True

    def _check_room(self, changes: list[KeyChange]) -> None:
        if problem := self._shortage(changes):
            raise Full(
                problem + ("" if self._journal.may_have_changed else ". Nothing was changed")
            )

    def shortage(self, plan: Plan) -> str:
        """Describe why the quotas have no room for a plan, or return "" if they have."""
        return self._shortage(plan.changes)

    def _shortage(self, changes: list[KeyChange]) -> str:
        """Check the changes as one transaction, or else with those that free space first."""
        is_atomic = len(changes) <= CHANGES_MAX and sum(map(_size_bytes, changes)) <= BYTES_MAX
        steps = [changes] if is_atomic else change_batches(sorted(changes, key=growth_bytes))
        return shortage(self._client, steps)

    def _in_fitting_order(self, changes: list[KeyChange]) -> list[KeyChange]:
        """Return ``changes``, whose largest value is first, in an order that the quota allows."""
        if not shortage(self._client, change_batches(changes)):
            return changes
        self._warn("the store has room only for the result, so the deletes come first")
        return sorted(changes, key=growth_bytes)

    def _write_atomically(self, plan: Plan, changes: list[KeyChange]) -> int | None:
        plan.check_fits()
        # Only a count can show that a key without a guard has been deleted.
        has_unguarded = not self.scope.names and plan.stored > len(plan.first_keys)
        if has_unguarded and self.count() != plan.stored:
            return None
        operations = [change.operation for change in changes]
        guards = [*self.conditions, *plan.guards][:OPERATIONS_MAX]
        try:
            with self._journal.sending(changes=len(changes)):
                done = self._client.txn(when=guards, then=operations, changeset=self._changeset)
                if done.succeeded:
                    self._record(changes, done.revision)
        except TooLarge as error:
            check_accepted(self._client, changes)
            raise DoesNotFit(str(error)) from error
        if not done.succeeded:
            return None
        self._written.append(plan)
        self._journal.mark_complete()
        return done.revision

    def _record(self, changes: list[KeyChange], revision: int) -> None:
        self._journal.record(len(changes), revision)
        self.revisions.append(revision)

    def count(self) -> int:
        """Return the number of stored keys."""
        if self.scope.names:
            return len(list(self._stored()))
        return self._client.count(**self.scope.bounds)

    def _write_batches(self, plan: Plan, changes: list[KeyChange]) -> int | None:
        for batch in change_batches(changes):
            self._journal.announce()
            with self._journal.sending(changes=len(batch)):
                revision = self._send_batch(batch)
                if revision is not None:
                    self._record(batch, revision)
            if revision is None:
                return None
            self._on_batch(self._changeset)
        self._written.append(plan)
        left = self.plan()
        if left.changes:
            self._overtaken_key = left.changes[0].key
            return None
        self._journal.mark_complete()
        return left.revision

    def _send_batch(self, batch: list[KeyChange]) -> int | None:
        """Return the revision of the write, or None if one of ``conditions`` has failed."""
        operations = [change.operation for change in batch]
        if not self.conditions:
            return self._client.batch(operations, changeset=self._changeset).revision
        done = self._client.txn(when=self.conditions, then=operations, changeset=self._changeset)
        return done.revision if done.succeeded else None

    def blocking_key(self, plan: Plan) -> str | None:
        """Return a key of the client that made :meth:`write` fail, unless it has left no trace."""
        if self._written and self._written[-1] is plan:
            return self._overtaken_key
        return self.plan().key_changed_since(plan)

    @property
    def changes(self) -> list[KeyChange]:
        """The changes that it has written."""
        return [change for plan in self._written for change in plan.changes]


def _exact_key(item: KeyValue | Spooled) -> str | bytes:
    return item.key_bytes or item.key


def _size_bytes(change: KeyChange) -> int:
    return change.new.size_bytes if isinstance(change.new, Spooled) else 0


def replace(
    reconciler: Reconciler,
    starting: Callable[[Plan], AbstractContextManager[None]],
    on_lost_race: Callable[[], None] = lambda: None,
) -> int:
    """Return a revision at which the stored keys equal the wanted ones. Raises ``ToolError``.

    It plans again if another client interferes, unless ``on_lost_race`` raises. Until a key is
    written, each plan runs inside ``starting``, which raises if the plan must not be started.
    """
    key = None
    for attempt in range(1, ATTEMPTS_MAX + 1):
        plan = reconciler.plan()
        with nullcontext() if reconciler.revisions else starting(plan):
            revision = reconciler.write(plan, may_split=True) if plan.changes else plan.revision
        if revision is not None:
            return revision
        on_lost_race()
        if attempt == ATTEMPTS_MAX:
            key = reconciler.blocking_key(plan)
    example = "" if key is None else f", such as {printable(key)}"
    raise ToolError(f"another client keeps changing the keys below {reconciler.scope}{example}")
