"""The table of declared prefixes (:mod:`.declarations`), and the commands for quotas."""

from collections.abc import Sequence
from typing import Final
from zlib import crc32

from msgspec import msgpack
from msgspec.structs import replace

from kvorum.mvcc.commands import QuotaCommand, RemoveQuota, SetQuota
from kvorum.mvcc.folders import folder_of
from kvorum.mvcc.format_level import FAIR_SHARING_LEVEL, TEAMS_LEVEL
from kvorum.mvcc.head import Head
from kvorum.mvcc.keys.store import Store
from kvorum.mvcc.keys.store_table import STORE
from kvorum.mvcc.space.declarations import DeclaredPrefix, DeclaredPrefixes, PrefixLimits
from kvorum.mvcc.space.usage import charge_of
from kvorum.mvcc.table import (
    AdmitBudget,
    EachBlock,
    Frozen,
    Loader,
    State,
    Table,
    require_intact,
)
from kvorum.mvcc.types import (
    CommandRejected,
    KeyRange,
    RetentionDeclaration,
    Row,
    Status,
    prefix_range,
)
from kvorum.schemas.space import QUOTAS_MAX

QUOTAS_FULL_MESSAGE: Final = "too many prefixes have a quota: remove one"
QUOTA_MISSING_MESSAGE: Final = "the prefix has no quota"


class DeclarationBlock(Row, frozen=True, tag=22):
    """All declared prefixes, in key order. It is present only if there are any."""

    declared: Sequence[DeclaredPrefix]


class _Declarations(Table[DeclaredPrefixes]):
    """It is empty below format level 12, where only the retained histories have their limits."""

    blocks = frozendict({DeclarationBlock: TEAMS_LEVEL})
    commands = (SetQuota, RemoveQuota)

    def create(self) -> DeclaredPrefixes:
        return DeclaredPrefixes()

    def digests(self, state: State) -> Sequence[int]:
        declared = state[self].by_prefix.values()
        counts = [(each.size_bytes, each.uncounted) for each in declared]
        return [state[self].limits_digest, crc32(msgpack.encode(counts))] if declared else []

    def freeze(self, state: State) -> Frozen:
        copies = _verified_copies(state[self])
        return Frozen([DeclarationBlock(copies)] if copies else ())

    def load(self, state: State, head: Head) -> Loader:
        def add(block: DeclarationBlock) -> None:
            state[self] = DeclaredPrefixes(block.declared, limits_locks=_limits_locks(state))

        return EachBlock(add)

    def forget(self, state: State, key: bytes) -> None:
        """Do nothing: this table stores no values of keys."""

    def for_backup(self, state: State) -> DeclaredPrefixes:
        """Leave out the prefixes of locks, which level 12 lacks. An upgrade counts them again."""
        return DeclaredPrefixes(_verified_copies(state[self]))

    def for_new_cluster(self, state: State) -> DeclaredPrefixes:
        """Count the keys again, because a point-in-time restore does not maintain the sizes."""
        _declare(state)
        for declared in state[self].by_prefix.values():
            declared.size_bytes, declared.uncounted = 0, declared.limits.prefix
            while declared.uncounted is not None:
                _count_some(state[STORE], declared)
        return state[self]

    def execute(self, state: State, command: QuotaCommand, admit_budget: AdmitBudget) -> int:
        table = state[self]
        limits = table.limits_of(command.prefix)
        if isinstance(command, RemoveQuota) and not limits.quota_bytes:
            raise CommandRejected(Status.KEY_NOT_FOUND, QUOTA_MISSING_MESSAGE)
        if not limits.quota_bytes and len(table.with_quota) >= QUOTAS_MAX:
            raise CommandRejected(Status.CONFLICT, QUOTAS_FULL_MESSAGE)
        quota_bytes = command.quota_bytes if isinstance(command, SetQuota) else 0
        _declare(state, replace(limits, quota_bytes=quota_bytes))
        return 0

    def upgrade(self, state: State, former_level: int) -> None:
        if former_level < FAIR_SHARING_LEVEL <= state.level:
            _declare(state)

    def due_ms(self, state: State) -> int | None:
        return 0 if _first_uncounted(state[self]) is not None else None

    def run_due(self, state: State) -> None:
        declared = _first_uncounted(state[self])
        assert declared is not None, "only a count is ever due"
        _count_some(state[STORE], declared)


DECLARATIONS: Final = _Declarations()


def declare_histories(state: State, retained: Sequence[RetentionDeclaration]) -> None:
    """Record the limits of the retained histories. All other prefixes have none."""
    if state.level < TEAMS_LEVEL:
        return
    table = state[DECLARATIONS]
    wanted = {each.prefix: (each.bytes_max, each.age_s_max) for each in retained}
    for prefix in wanted.keys() | table.by_prefix.keys():
        present = table.limits_of(prefix)
        limits = PrefixLimits(prefix, present.quota_bytes, *wanted.get(prefix, (0, 0)))
        if limits != present:
            _declare(state, limits)


def _limits_locks(state: State) -> bool:
    return state.level >= FAIR_SHARING_LEVEL


def _declare(state: State, *changed: PrefixLimits) -> None:
    """Change limits, and finish the counts that are known at once."""
    table, store = state[DECLARATIONS], state[STORE]
    former = set(table.by_prefix)
    table.declare(*changed, limits_locks=_limits_locks(state))
    for prefix in table.by_prefix.keys() - former:
        declared = table.by_prefix[prefix]
        if prefix == folder_of(prefix):
            declared.size_bytes, declared.uncounted = store.usage.folders.size_of(prefix), None
        elif not (declared.limits.has_any or store.first_keys(prefix_range(prefix), 1)):
            declared.uncounted = None  # Most prefixes have no locks.


def _verified_copies(table: DeclaredPrefixes) -> list[DeclaredPrefix]:
    require_intact(table.compute_limits_digest() == table.limits_digest, "declarations")
    return [replace(each) for each in table.by_prefix.values()]


def _first_uncounted(table: DeclaredPrefixes) -> DeclaredPrefix | None:
    return next((each for each in table.by_prefix.values() if each.uncounted is not None), None)


def _count_some(store: Store, declared: DeclaredPrefix) -> None:
    """Add the next keys of a prefix to its size."""
    assert declared.uncounted is not None, "the count is not complete"
    count = store.thresholds.counted_keys_max
    rest = KeyRange(declared.uncounted, prefix_range(declared.limits.prefix).end)
    keys = store.first_keys(rest, count + 1)
    declared.size_bytes += sum(charge_of(key, store.get(key)) for key in keys[:count])
    declared.uncounted = keys[count] if len(keys) > count else None
