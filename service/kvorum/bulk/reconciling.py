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
"""

import re
from collections.abc import Callable, Iterable, Mapping
from typing import NamedTuple

from kvorum.bulk.batching import (
    BATCH_BYTES_MAX,
    OPERATIONS_MAX,
    change_batches,
    encoded_bytes,
    entry_of,
)
from kvorum.bulk.change_set import KeyChange, is_same
from kvorum.bulk.journal import (
    Journal,
    StepRejected,
    Undo,
    changing_nothing,
    cluster_uid_of,
    current_revision,
)
from kvorum.bulk.lookups import leased_count, stored_keys
from kvorum.bulk.readers import Entry
from kvorum.bulk.selection import Selection
from kvorum.bulk.space import Space, growth_bytes
from kvorum.client.errors import ClientError, Full, TooLarge
from kvorum.client.model import KeyValue
from kvorum.client.tool_client import ToolClient
from kvorum.client.txn import Comparison, key, keys, put
from kvorum.client.wire import calls
from kvorum.util.text import printable, shortened

CHANGES_MAX = OPERATIONS_MAX - 1
"""The most keys that one transaction changes. Each needs a comparison, and so does the range."""
KEYS_MAX = 10_000
"""The most keys of a range that a node compares in one transaction."""
_POSITION = re.compile(r"(?:then|else)\[(\d+)\]\.put\.(.*)")
"""A node's error about one operation of a transaction."""


class DoesNotFit(StepRejected):
    def __init__(self, reason: str) -> None:
        super().__init__(f"the rollback does not fit one transaction: {reason}")


class Plan(NamedTuple):
    """The changes to the keys that were stored at ``revision``.

    The keys ``leased`` differ too, but are left alone.
    """

    scope: Selection
    revision: int
    changes: list[KeyChange]
    leased: list[str]
    mod_revisions: Mapping[str, int]  # of all stored keys
    first_keys: list[str]  # as many stored keys as can be guarded
    longest_key: str

    @property
    def stored(self) -> int:
        return len(self.mod_revisions)

    @property
    def lost_leases(self) -> int:
        """How many keys with a lease it overwrites or deletes."""
        return leased_count(change.old for change in self.changes)

    def check_fits(self) -> None:
        """Raise ``DoesNotFit`` if there are too many keys for one transaction."""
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

    def key_changed_since(self, earlier: "Plan") -> str | None:
        """Return a key that was written or deleted between an earlier plan and this one."""
        differing = self.mod_revisions.items() ^ earlier.mod_revisions.items()
        return min((name for name, _ in differing), default=None)


class Reconciler:
    """Makes the keys of ``scope`` equal to ``wanted``, and records its writes in ``journal``.

    With ``keeps_leased``, a key is left alone if it has a lease or is wanted with one. Otherwise a
    lease counts as a difference.
    """

    def __init__(
        self,
        client: ToolClient,
        scope: Selection,
        wanted: Iterable[Entry | KeyValue],
        journal: Journal,
        *,
        keeps_leased: bool,
        warn: Callable[[str], None] = lambda _text: None,
    ) -> None:
        self._client = client
        self.scope = scope
        self._wanted = {_exact_key(item): item for item in wanted}
        self._journal = journal
        self._keeps_leased = keeps_leased
        self._warn = warn
        self.revisions: list[int] = []
        """The revisions of its writes."""
        self._written: list[Plan] = []
        self._overtaken_key: str | None = None  # It differed after the last batches.

    def plan(self) -> Plan:
        """Compare the stored keys with the wanted ones. Raises ``ToolError``."""
        missing = dict(self._wanted)
        pairs: list[tuple[KeyValue | None, Entry | KeyValue | None]] = []
        first_keys: list[str] = []
        longest_key = max((item.key for item in missing.values()), key=len, default="")
        mod_revisions = {}
        # Only a range reports the revision at which it was read.
        names = self.scope.names
        revision = current_revision(self._client, names[0]) if names else 0
        items = self._stored()
        for item in items:
            mod_revisions[item.key] = item.mod_revision
            longest_key = max(longest_key, item.key, key=len)
            if item.key_bytes is None and len(first_keys) < CHANGES_MAX:
                first_keys.append(item.key)
            wanted = missing.pop(_exact_key(item), None)
            if self._differs(item, wanted):
                pairs.append((item, wanted))
        pairs += [(None, wanted) for wanted in missing.values()]
        changes, leased = self._without_leased(pairs)
        revision = getattr(items, "revision", revision)
        return Plan(self.scope, revision, changes, leased, mod_revisions, first_keys, longest_key)

    def _stored(self) -> Iterable[KeyValue]:
        if self.scope.names:
            return stored_keys(self._client, self.scope.names).values()
        return self._client.range(**self.scope.bounds)

    def _differs(self, item: KeyValue, wanted: Entry | KeyValue | None) -> bool:
        if wanted is None:
            return self.scope.covers(item.key)
        return not is_same(item, wanted) or (bool(item.lease) and not self._keeps_leased)

    def _without_leased(
        self, pairs: Iterable[tuple[KeyValue | None, Entry | KeyValue | None]]
    ) -> tuple[list[KeyChange], list[str]]:
        """Return the changes to make, and the keys that are left alone, both in key order."""
        changes = []
        leased = []
        for old, new in pairs:
            name = next(side.key for side in (old, new) if side is not None)
            items = [side for side in (old, new) if isinstance(side, KeyValue)]
            if self._keeps_leased and any(item.lease for item in items):
                leased.append(name)
            elif any(item.key_bytes for item in items):
                raise StepRejected(
                    f"the key {printable(name)} is not UTF-8",
                    hint="Restore or delete it with etcdctl, and repeat this command.",
                )
            else:
                changes.append(KeyChange(name, old, new))
        return sorted(changes, key=lambda change: change.key), sorted(leased)

    def write(self, plan: Plan, *, may_split: bool) -> int | None:
        """Write a plan. Return a revision with the wanted keys, or None if another client wrote.

        Raises ``DoesNotFit`` if the plan needs several transactions, unless ``may_split`` is set.
        """
        uid = cluster_uid_of(self._client)
        self._journal.begin(Undo(plan.revision, self.scope, uid, leased=plan.lost_leases))
        # The largest value goes first, so that nothing has changed if the nodes reject it.
        changes = sorted(plan.changes, key=lambda change: -len(entry_of(change).raw))
        if not may_split:
            return self._write_atomically(plan, changes)
        space = self._space()
        if not (space.has_alarm or _fits(space, changes)):
            advice = "Delete other keys, or raise QUOTA_BYTES on all nodes"
            effect = "" if self._journal.may_have_changed else " Nothing was changed."
            raise Full(f"{space.shortage(changes)}.{effect} {advice}")
        try:
            return self._write_atomically(plan, changes)
        except DoesNotFit:
            return self._write_batches(plan, self._in_fitting_order(changes, space))

    def shortage(self, plan: Plan) -> str:
        """Describe why the store has no room for a plan, or return "" if it has."""
        space = self._space()
        return "" if _fits(space, plan.changes) else space.shortage(plan.changes)

    def _space(self) -> Space:
        try:
            store = self._client.executor.run(calls.node_status()).store
        except ClientError:  # The quota is unknown. A proxy may pass only the routes for keys.
            return Space()
        return Space(store["sizeBytes"], store["quotaBytes"], store["isFull"])

    def _in_fitting_order(self, changes: list[KeyChange], space: Space) -> list[KeyChange]:
        """Return ``changes``, whose largest value is first, in an order that the quota allows."""
        if space.has_alarm or space.accepts(change_batches(changes)):
            return changes
        # No delete may precede a put that the nodes reject. They check an unused branch too.
        longest = max(changes, key=lambda change: len(change.key.encode()))
        for change, operation in (
            (changes[0], changes[0].operation),
            (longest, put(longest.key, None)),
        ):
            try:
                with changing_nothing():
                    self._client.txn(otherwise=operation)
            except TooLarge as error:
                position = _POSITION.match(str(error))
                raise _rejected(change, position[2] if position else str(error)) from error
        self._warn("the store has room only for the result, so the deletes come first")
        return sorted(changes, key=growth_bytes)

    def _write_atomically(self, plan: Plan, changes: list[KeyChange]) -> int | None:
        plan.check_fits()
        # Only a count can show that a key without a guard has been deleted.
        has_unguarded = not self.scope.names and plan.stored > len(plan.first_keys)
        if has_unguarded and self.count() != plan.stored:
            return None
        operations = [change.operation for change in changes]
        try:
            with self._journal.sending(changes=len(changes)):
                done = self._client.txn(when=plan.guards, then=operations)
                if done.succeeded:
                    self._record(changes, done.revision)
        except TooLarge as error:
            if position := _POSITION.match(str(error)):
                raise _rejected(changes[int(position[1])], position[2]) from error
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
        transactions = list(change_batches(changes))
        if self._journal.writes + len(transactions) > 1:
            self._journal.announce()
        for batch in transactions:
            with self._journal.sending(changes=len(batch)):
                done = self._client.batch(change.operation for change in batch)
                self._record(batch, done.revision)
        self._written.append(plan)
        left = self.plan()
        if left.changes:
            self._overtaken_key = left.changes[0].key
            return None
        self._journal.mark_complete()
        return left.revision

    def blocking_key(self, plan: Plan) -> str | None:
        """Return a key of the client that made :meth:`write` fail, unless it has left no trace."""
        if self._written and self._written[-1] is plan:
            return self._overtaken_key
        return self.plan().key_changed_since(plan)

    @property
    def changes(self) -> list[KeyChange]:
        """The changes that it has written."""
        return [change for plan in self._written for change in plan.changes]

    @property
    def undo(self) -> Undo | None:
        """The rollback that undoes its writes, once it has made all of them."""
        undo = self._journal.undo
        if undo is None or not self.revisions:
            return None
        undo = undo._replace(leased=sum(plan.lost_leases for plan in self._written))
        if self._journal.is_announced:  # A second form of the command would only confuse.
            return undo
        return undo._replace(revision=self.revisions[0] - 1, fits=self._undo_fits())

    def _undo_fits(self) -> bool:
        """Return whether the undo is sure to fit one transaction, with the default limits."""
        changes = [change.reverse for change in self.changes]
        # Assume the worst case: each change added a key, and each guard has the longest key.
        key_count = max((plan.stored for plan in self._written), default=0) + len(changes)
        longest_key = max((plan.longest_key for plan in self._written), key=len, default="")
        size_bytes = min(key_count, CHANGES_MAX) * encoded_bytes(Entry(0, longest_key, b""))
        size_bytes += sum(encoded_bytes(entry_of(change)) for change in changes)
        is_few = len(changes) <= CHANGES_MAX and key_count <= KEYS_MAX
        return is_few and size_bytes <= BATCH_BYTES_MAX


def _exact_key(item: Entry | KeyValue) -> str | bytes:
    return item.key_bytes if isinstance(item, KeyValue) and item.key_bytes else item.key


def _fits(space: Space, changes: list[KeyChange]) -> bool:
    """Return whether the quota allows the changes at once, or with those that free space first."""
    return space.accepts([changes]) or space.accepts(
        change_batches(sorted(changes, key=growth_bytes))
    )


def _rejected(change: KeyChange, reason: str) -> StepRejected:
    line = f"line {change.new.line}: " if isinstance(change.new, Entry) else ""
    name = shortened(printable(change.key), 80)
    return StepRejected(f"{line}{name}: the {reason}")
