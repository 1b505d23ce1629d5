"""Describes the prefixes that retain their history, for responses, the status and metrics."""

from kvorum.mvcc.retention_table import RetentionTable
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import StartReason
from kvorum.schemas.retention import SHORT_HISTORY_S, RetentionItem


def describe_tables(machine: StateMachine, now_unix_ms: int) -> list[RetentionItem]:
    return [describe_table(table, now_unix_ms) for table in machine.retention.tables]


def describe_table(table: RetentionTable, now_unix_ms: int) -> RetentionItem:
    declaration, start = table.declaration, table.start
    wanted_s = min(declaration.age_s_max or SHORT_HISTORY_S, SHORT_HISTORY_S)
    is_recent = now_unix_ms - start.unix_ms < wanted_s * 1000
    return RetentionItem(
        prefix=prefix_text(declaration.prefix),
        bytes_max=declaration.bytes_max,
        age_seconds_max=declaration.age_s_max or None,
        size_bytes=table.size_bytes,
        changes=len(table),
        oldest_revision=start.revision,
        oldest_time_ms=start.unix_ms or None,
        start_reason=start.reason.name.lower(),
        is_short=start.reason is StartReason.BUDGET and is_recent,
    )


def prefix_text(prefix: bytes) -> str:
    return prefix.decode("utf-8", "backslashreplace")
