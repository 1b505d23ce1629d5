"""Asking a node whether the quotas have room for a change, before its first write.

A node rejects a transaction that would exceed a quota. A change must therefore fit after each of
its transactions, and not only at its end. Only the nodes know all quotas and shares of the reserve,
so they decide; this module sends them the keys and the sizes of the values.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import batched

from kvorum.bulk.formats.entries import Entry
from kvorum.bulk.formats.spool import Spooled
from kvorum.bulk.key_changes import KeyChange, Value
from kvorum.bulk.writing.batching import change_of
from kvorum.client.errors import Full, Refused, UnexpectedAnswer
from kvorum.client.model import JSON_TYPE, KeyValue
from kvorum.client.tool_client import ToolClient
from kvorum.client.wire import quota_calls
from kvorum.schemas.quotas import CHECKED_WRITES_MAX, PlannedWrite
from kvorum.schemas.space import charge
lazy from kvorum.bulk.planning.preview import Preview

_PAGE_CHARACTERS = 256 << 10
"""A request ends after this much text of keys, which keeps it below the usual limit of a proxy."""
_WRITE_CHARACTERS = 32
_CANNOT_CHECK = (Refused, UnexpectedAnswer)
"""A proxy may pass only the routes for keys, and a user may write keys that it cannot read."""


def shortage(client: ToolClient, transactions: Iterable[Sequence[KeyChange]]) -> str:
    """Describe the limit that would reject one of these transactions, or return "" for none.

    They must not rely on the reserve of a store that is not full yet, because that would stop its
    largest folder until a tenth of the quota is free.
    """
    return _ask_node(client, transactions, may_fill=False)


def _ask_node(
    client: ToolClient, transactions: Iterable[Sequence[KeyChange]], *, may_fill: bool
) -> str:
    """Return the limit that the node reports.

    The result is "" if there is room, or if the check is rejected. The node then still enforces the
    quotas on each write.
    """
    cursor = ""
    for page in _pages(transactions):
        try:
            checked = client.executor.run(quota_calls.check_room(page, cursor, may_fill=may_fill))
        except _CANNOT_CHECK:
            return ""
        if checked.problem:
            return checked.problem
        cursor = checked.cursor
    return ""


def _pages(transactions: Iterable[Sequence[KeyChange]]) -> Iterator[list[list[PlannedWrite]]]:
    page: list[list[PlannedWrite]] = []
    writes = characters = 0
    for changes in transactions:
        if characters > _PAGE_CHARACTERS or writes + len(changes) > CHECKED_WRITES_MAX:
            yield page
            page, writes, characters = [], 0, 0
        page.append([_planned(change) for change in changes])
        writes += len(changes)
        characters += sum(_WRITE_CHARACTERS + len(change.key) for change in changes)
    if writes:
        yield page


def _planned(change: KeyChange) -> PlannedWrite:
    if change.new is None:
        return PlannedWrite(change.key, None)
    return PlannedWrite(change.key, _value_bytes(change.new), _content_type(change.new))


def import_shortage(client: ToolClient, changes: Iterable[KeyChange], batch: int) -> str:
    """Ask about a plain import, which writes ``batch`` keys at a time and may use the reserve.

    Return the limit that would reject it, or "" for none.
    """
    return _ask_node(client, batched(changes, batch, strict=False), may_fill=True)


def check_quotas(client: ToolClient, entries: Callable[[], Iterable[Entry]], batch: int) -> None:
    """Raise ``Full`` if there is no room for those entries of a plain import that have a quota."""
    try:
        quotas = client.quotas.list()
    except _CANNOT_CHECK:
        return
    prefixes = tuple(quota.prefix for quota in quotas)

    def limited() -> Iterator[Entry]:
        return (entry for entry in entries() if entry.is_delete or entry.key.startswith(prefixes))

    if not prefixes or not import_shortage(client, map(change_of, limited()), batch):
        return
    preview = Preview()  # A key that is repeated in another request has counted twice.
    for entry in limited():
        preview.add(entry)
    preview.compare(client, lambda _done: None, lambda changes: changes)
    if problem := import_shortage(client, preview.in_file_order(), batch):
        raise Full(f"{problem}. Nothing was changed")


def growth_bytes(change: KeyChange) -> int:
    """Estimate how much more of the quota the store uses after a change, to order changes by it."""
    has_lease = isinstance(change.old, KeyValue | Spooled) and bool(change.old.lease)
    freed_bytes = _charge(change.key, change.old, has_ttl=has_lease)
    return _charge(change.key, change.new, has_ttl=False) - freed_bytes


def _charge(key: str, value: Value | None, *, has_ttl: bool) -> int:
    if value is None:
        return 0
    return charge(key.encode(), _value_bytes(value), _content_type(value), has_ttl=has_ttl)


def _value_bytes(value: Value) -> int:
    return value.size_bytes if isinstance(value, Spooled) else len(value.raw)


def _content_type(value: Value) -> str:
    return "" if value.content_type == JSON_TYPE else value.content_type
