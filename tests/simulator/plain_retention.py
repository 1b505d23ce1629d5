"""A reference model of declared prefixes. It stores only each one's limits and start.

The rows are derived from the reference store, which keeps every revision.
"""

from collections.abc import Callable, Sequence

from msgspec import Struct
from msgspec.structs import replace

from kvorum.mvcc.commands import SetRetention
from kvorum.mvcc.types import RetentionDeclaration, StartReason, Status


class PlainTable(Struct, frozen=True):
    """A declaration, and the revision after which its history is complete."""

    declaration: RetentionDeclaration
    start: int
    reason: StartReason = StartReason.DECLARED


class Revision(Struct, frozen=True):
    """A revision's log time, and what its message and each of its changes cost in a history."""

    time_ms: int
    sizes_bytes: dict[bytes, int]
    message_bytes: int = 0

    def size_in(self, prefix: bytes) -> int:
        size_bytes = sum(size for key, size in self.sizes_bytes.items() if key.startswith(prefix))
        return size_bytes and size_bytes + self.message_bytes


class PlainRetention:
    def __init__(self) -> None:
        self.tables: dict[bytes, PlainTable] = {}

    @property
    def reserved_bytes(self) -> int:
        return sum(table.declaration.bytes_max for table in self.tables.values())

    def in_order(self) -> list[PlainTable]:
        return [self.tables[prefix] for prefix in sorted(self.tables)]

    def declare(
        self, command: SetRetention, revision: int, has_room: Callable[[int], bool]
    ) -> Status:
        prefix, bytes_max, age_s_max = command.prefix, command.bytes_max, command.age_s_max
        table = self.tables.get(prefix)
        if table is None:
            overlaps = any(p.startswith(prefix) or prefix.startswith(p) for p in self.tables)
            if overlaps or len(self.tables) == 64:
                return Status.CONFLICT
            table = PlainTable(RetentionDeclaration(prefix, 0, 0), revision)
        elif command.only_raises:
            ages_s = (age_s_max, table.declaration.age_s_max)
            bytes_max = max(bytes_max, table.declaration.bytes_max)
            age_s_max = 0 if 0 in ages_s else max(ages_s)
        growth_bytes = bytes_max - table.declaration.bytes_max
        if growth_bytes > 0 and not has_room(growth_bytes):
            return Status.FULL
        self.tables[prefix] = replace(
            table, declaration=RetentionDeclaration(prefix, bytes_max, age_s_max)
        )
        return Status.SUCCESS

    def remove(self, prefix: bytes) -> Status:
        return Status.SUCCESS if self.tables.pop(prefix, None) else Status.KEY_NOT_FOUND

    def forget(self, key: bytes, revisions: Sequence[Revision]) -> None:
        """Move the start to the last of ``revisions`` that changed ``key``, if that is later."""
        changed = [n for n, revision in enumerate(revisions, 1) if key in revision.sizes_bytes]
        last = max(changed, default=0)
        for prefix, table in self.tables.items():
            if key.startswith(prefix) and last > table.start:
                self.tables[prefix] = replace(table, start=last, reason=StartReason.FORGET)

    def enforce_limits(self, revisions: Sequence[Revision], now_ms: int) -> None:
        """Drop the oldest revisions of each prefix until the rest meet both of its limits."""
        for prefix, table in self.tables.items():
            limits = table.declaration
            later = list(enumerate(revisions[table.start :], table.start + 1))
            size_bytes = sum(revision.size_in(prefix) for _, revision in later)
            for number, revision in later:
                if not revision.size_in(prefix):
                    continue
                if size_bytes > limits.bytes_max:
                    reason = StartReason.BUDGET
                elif limits.age_s_max and now_ms - revision.time_ms > limits.age_s_max * 1000:
                    reason = StartReason.AGE
                else:
                    break
                size_bytes -= revision.size_in(prefix)
                self.tables[prefix] = PlainTable(limits, number, reason)
