"""The undo of a plain import: ``kvorum import FILE --undo REVISION``.

Each key that still has the file's value returns to its state at the revision. The undo needs no
record of how far the import came, because a key that it did not reach is still in that state.

======================  =====================  ==========================
the key now             the key then           the undo
======================  =====================  ==========================
as it was then          anything               has nothing to do
as the file has it      missing, or no lease   restores or deletes it
as the file has it      with a lease           leaves it, in ``leased``
anything else           anything               leaves it, in ``others``
======================  =====================  ==========================

Every write requires that its key is unchanged since it was read. A key that fails this is left too,
and the rest of its transaction is sent again. So other writers neither lose a write nor block it.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from kvorum.bulk.batching import OPERATIONS_MAX, change_batches
from kvorum.bulk.change_set import KeyChange, is_same
from kvorum.bulk.journal import Journal, Undo, cluster_uid_of, current_revision
from kvorum.bulk.lookups import stored_keys
from kvorum.bulk.past_states import past_keys
from kvorum.bulk.readers import Entry
from kvorum.bulk.resuming import is_as_written
from kvorum.bulk.selection import named
from kvorum.bulk.space import growth_bytes
from kvorum.client.errors import PermissionDenied, Refused
from kvorum.client.model import KeyValue
from kvorum.client.tool_client import ToolClient
from kvorum.client.txn import key
from kvorum.util.reporting import InvalidOption, Progress

NAMED_MAX = 100
"""The most keys for which the undo has an undo itself, which must name each of them."""


@dataclass
class UndoPlan:
    """The changes that undo an import, and the keys that it leaves. All are in key order."""

    revision: int  # before the keys were read
    changes: list[KeyChange] = field(default_factory=list)
    leased: list[str] = field(default_factory=list)
    others: list[str] = field(default_factory=list)
    unreadable: dict[str, str] = field(default_factory=dict)  # the reason for each key


def plan_undo(
    client: ToolClient, entries: Mapping[str, Sequence[Entry]], revision: int, on_progress: Progress
) -> UndoPlan:
    """Compare a file's keys with the cluster's, now and at ``revision``. Raises ``ToolError``.

    A repeated key has several ``entries``. A stopped import can have left any of them.
    """
    names = sorted(entries)
    plan = UndoPlan(current_revision(client, names[0]))
    if revision > plan.revision:
        raise InvalidOption(
            f"--undo {revision} is in the future: the store is at revision {plan.revision}"
        )
    rejected = set()

    def on_rejected(name: str, error: Refused) -> None:
        rejected.add(name)
        if isinstance(error, PermissionDenied):  # An invalid key cannot have been imported.
            plan.unreadable[name] = str(error)

    for first in range(0, len(names), OPERATIONS_MAX):
        part = names[first : first + OPERATIONS_MAX]
        stored = stored_keys(client, part, on_rejected)
        part = [name for name in part if name not in rejected]
        past = past_keys(client, part, revision)
        for name in part:
            _add(plan, entries[name], stored.get(name), past.get(name))
        on_progress(min(first + OPERATIONS_MAX, len(names)))
    return plan


def _add(
    plan: UndoPlan, entries: Sequence[Entry], now: KeyValue | None, then: KeyValue | None
) -> None:
    name = entries[0].key
    if is_same(now, then) and _lease_of(now) == _lease_of(then):
        return
    if not any(is_as_written(entry, now) for entry in entries):
        plan.others.append(name)
    elif _lease_of(then):
        plan.leased.append(name)
    else:
        plan.changes.append(KeyChange(name, now, then))


def write_undo(client: ToolClient, plan: UndoPlan, journal: Journal) -> list[int]:
    """Write a plan, and return the revisions of its writes.

    A key that another client has changed meanwhile moves from ``changes`` to ``others``.
    """
    names = [change.key for change in plan.changes]
    selection = named(names) if len(names) <= NAMED_MAX else None
    journal.begin(Undo(plan.revision, selection, cluster_uid_of(client)))
    # Those that free space come first, because the import may have stopped at the quota.
    transactions = list(change_batches(sorted(plan.changes, key=growth_bytes)))
    revisions = []
    overtaken: set[str] = set()
    for changes in transactions:
        remaining = changes
        while remaining:
            if revision := _write_unless_changed(client, remaining, journal):
                revisions.append(revision)
                break
            overtaken.update(_changed_keys(client, remaining))
            remaining = [change for change in remaining if change.key not in overtaken]
    journal.mark_complete()
    plan.changes = [change for change in plan.changes if change.key not in overtaken]
    plan.others = sorted({*plan.others, *overtaken})
    if selection and plan.changes:
        written = named(change.key for change in plan.changes)
        journal.correct_undo(Undo(plan.revision, written, cluster_uid_of(client)))
    return revisions


def _write_unless_changed(client: ToolClient, changes: list[KeyChange], journal: Journal) -> int:
    """Return the revision of the write, or 0 if one of the keys has changed."""
    guards = [key(change.key).mod_revision == _mod_revision(change.old) for change in changes]
    with journal.sending(changes=len(changes)):
        done = client.txn(when=guards, then=[change.operation for change in changes])
        if done.succeeded:
            journal.record(len(changes), done.revision)
    return done.revision if done.succeeded else 0


def _changed_keys(client: ToolClient, changes: list[KeyChange]) -> Iterable[str]:
    stored = stored_keys(client, [change.key for change in changes])
    for change in changes:
        if _mod_revision(stored.get(change.key)) != _mod_revision(change.old):
            yield change.key


def _mod_revision(item: object) -> int:
    return item.mod_revision if isinstance(item, KeyValue) else 0


def _lease_of(item: KeyValue | None) -> str:
    return "" if item is None else item.lease
