"""A rollback: one transaction that gives a key or a prefix its earlier values.

The transaction must fail if a key has changed since the plan was made. One comparison of the range
detects writes, but not deletes, so each key is also required to exist. If there are more keys than
comparisons, those that the rollback writes come first, and the keys are counted just before the
transaction. A delete that escapes both does not overlap the rollback's writes, and has the same
effect as one just after it.
"""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from kvorum.bulk.batching import BATCH_BYTES_MAX, OPERATIONS_MAX
from kvorum.bulk.change_set import KeyChange, changes_between
from kvorum.bulk.history import OLDER_STATE_HINT, Scope
from kvorum.client import Client
from kvorum.client.errors import Compacted, NotFound, TooLarge
from kvorum.client.model import KeyValue
from kvorum.client.txn import Comparison, key, keys
from kvorum.util.reporting import ToolError
from kvorum.util.text import printable

CHANGES_MAX = OPERATIONS_MAX - 1
"""The most keys that a rollback changes. Each needs a comparison, and so does the range."""
KEYS_MAX = 10_000
"""The most keys of a range that a node compares in one transaction."""


class DoesNotFit(ToolError):
    def __init__(self, reason: str) -> None:
        super().__init__(
            f"the rollback does not fit one transaction: {reason}. Nothing was changed"
        )


class Plan(NamedTuple):
    """The changes to the keys ``present``. The keys ``leased`` differ too, but are left alone."""

    scope: Scope
    present: list[KeyValue]
    changes: list[KeyChange]
    leased: list[str]


def current_keys(client: Client, scope: Scope) -> list[KeyValue]:
    return _read(client, scope, revision=0)


def keys_at(client: Client, scope: Scope, revision: int) -> list[KeyValue]:
    """Read the keys at a past revision. At revision 0, before the first write, there are none."""
    try:
        items = _read(client, scope, max(revision, 1))
    except Compacted as error:
        raise ToolError(
            f"revision {revision} has been compacted: the history reaches back to revision "
            f"{error.oldest_revision}. Nothing was changed",
            hint=OLDER_STATE_HINT,
        ) from error
    return items if revision else []


def _read(client: Client, scope: Scope, revision: int) -> list[KeyValue]:
    if scope.is_prefix:
        return list(client.range(prefix=scope.name, revision=revision))
    try:
        return [client.get(scope.name, revision=revision)]
    except NotFound:
        return []


def plan_rollback(scope: Scope, present: list[KeyValue], past: Iterable[KeyValue]) -> Plan:
    """Plan the changes that turn the present keys into the past ones. Raises ``ToolError``."""
    old = {item.key: item for item in present if scope.covers(item.key)}
    new = {item.key: item for item in past if scope.covers(item.key)}
    plan = Plan(scope, present, [], [])
    for change in changes_between(old, new):
        sides = [items[change.key] for items in (old, new) if change.key in items]
        if any(item.lease for item in sides):
            plan.leased.append(change.key)
        elif any(item.key_bytes for item in sides):
            raise ToolError(
                f"the key {printable(change.key)} is not UTF-8. Nothing was changed",
                hint="Restore or delete it with etcdctl, and repeat this command.",
            )
        else:
            plan.changes.append(change)
    return plan


def is_sure_to_fit(changes: Sequence[KeyChange], key_count: int) -> bool:
    """Return whether changes to a prefix of ``key_count`` keys fit a node's default limits."""
    size_bytes = sum(len(change.new.raw) for change in changes if change.new is not None)
    return len(changes) <= CHANGES_MAX and key_count <= KEYS_MAX and size_bytes <= BATCH_BYTES_MAX


def check_fits(plan: Plan) -> None:
    if len(plan.changes) > CHANGES_MAX:
        raise DoesNotFit(f"it changes {len(plan.changes)} keys, and the limit is {CHANGES_MAX}")
    if plan.changes and len(plan.present) > KEYS_MAX:
        raise DoesNotFit(f"{plan.scope} has {len(plan.present)} keys, and the limit is {KEYS_MAX}")


def apply_rollback(client: Client, plan: Plan) -> int | None:
    """Write a plan and return its revision, or None if a key has changed since it was made."""
    if plan.scope.is_prefix and client.count(prefix=plan.scope.name) != len(plan.present):
        return None
    try:
        done = client.txn(when=_guards(plan), then=[change.operation for change in plan.changes])
    except TooLarge as error:
        raise DoesNotFit(str(error)) from error
    return done.revision if done.succeeded else None


def _guards(plan: Plan) -> list[Comparison]:
    name, is_prefix = plan.scope
    newest = max((item.mod_revision for item in plan.present), default=0)
    unwritten = (keys(prefix=name) if is_prefix else key(name)).mod_revision < newest + 1
    changed = {change.key for change in plan.changes}
    names = [item.key for item in plan.present if item.key_bytes is None]
    names.sort(key=lambda name: name not in changed)
    return [unwritten, *(key(name).exists for name in names[:CHANGES_MAX])]
