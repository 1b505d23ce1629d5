"""No table keeps the past values of a key that has been erased."""

from collections.abc import Iterator
from itertools import chain
from typing import Any

import pytest
from msgspec import inspect, msgpack

from kvorum.mvcc.catalog import TABLES
from kvorum.mvcc.commands import CompactShared, ForgetKey, PinChangeset, Put, SetRetention
from kvorum.mvcc.format_level import NEWEST_LEVEL
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.table import State, Table
from kvorum.mvcc.types import Record
from tests.support.mvcc.dated_log import DatedLog

KEY, SECRET = b"shop/password", b'"leaked"'


def types_within(found: Any) -> Iterator[type]:
    """Yield the structs that a type from ``msgspec.inspect`` can contain, at any depth."""
    if isinstance(found, inspect.StructType):
        yield found.cls
    if isinstance(found, inspect.Type | inspect.Field):
        found = tuple(getattr(found, name) for name in found.__struct_fields__)
    if isinstance(found, tuple):
        for each in found:
            yield from types_within(each)


WITH_RECORDS = [
    table for table in TABLES if Record in types_within(inspect.multi_type_info(table.blocks))
]


def tables_with_secret(machine: StateMachine) -> list[Table[Any]]:
    contents = {table: machine.table(table) for table in TABLES}
    state = State(contents=contents, level=machine.level, applied_index=0, time_ms=machine.time_ms)
    found = []
    for table in TABLES:
        frozen = table.freeze(state)
        if SECRET in msgpack.encode(list(chain(frozen.current, frozen.past))):
            found.append(table)
        frozen.release()
    return found


@pytest.fixture
def log() -> DatedLog:
    """Return a log that has left a replaced secret in every table that can hold one."""
    log = DatedLog(level=NEWEST_LEVEL)
    log.apply(SetRetention("", b"shop/", 1 << 20))
    for _ in range(2):
        log.apply(CompactShared("", log.machine.revision))
        log.apply(Put("", KEY, SECRET, ttl_ms=60_000), Put("", KEY, b'"new"'))
    log.apply(PinChangeset("", log.machine.revision))
    return log


def test_an_erased_value_leaves_every_table_that_can_store_records(log: DatedLog) -> None:
    assert tables_with_secret(log.machine) == WITH_RECORDS, "put the secret into the new table"
    log.apply(ForgetKey("", KEY))
    assert tables_with_secret(log.machine) == []


@pytest.mark.parametrize("table", WITH_RECORDS, ids=lambda table: type(table).__name__)
def test_a_table_that_does_not_erase_is_detected(
    log: DatedLog, table: Table[Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(type(table), "forget", lambda *_: None)
    log.apply(ForgetKey("", KEY))
    assert table in tables_with_secret(log.machine)
