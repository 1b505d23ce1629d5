"""Splitting changes into batches that each fit in one request, and checking that they are valid."""

from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from typing import NamedTuple

from kvorum.bulk.formats.entries import Entry
from kvorum.bulk.key_changes import KeyChange, Value
from kvorum.bulk.writing.journal import StepRejected, changing_nothing
from kvorum.client.errors import Full, InvalidRequest, PermissionDenied, Refused, TooLarge
from kvorum.client.model import JSON_TYPE
from kvorum.client.tool_client import ToolClient
from kvorum.util.text import printable, shortened

OPERATIONS_MAX = 512
"""The most operations and comparisons in a transaction."""
BATCH_BYTES_MAX = 512 << 10
"""The size limit of a batch of several entries: a third of a node's default request limit."""


class Batch(NamedTuple):
    """Entries with distinct keys, from the zero-based position ``first`` up to before ``end``.

    The file may have invalid or skipped entries between them.
    """

    first: int
    end: int
    entries: tuple[Entry, ...]
    keys: frozenset[str]
    is_last: bool = False


def encoded_bytes(entry: Entry) -> int:
    """Return an upper bound on the size of an entry in a request. Base64 adds a third."""
    return len(entry.key) * 4 + len(entry.raw) * 4 // 3 + 100


def batches(entries: Iterable[tuple[int, Entry]], count_max: int) -> Iterator[Batch]:
    """Group entries into batches. A repeated key starts a new batch, so its last value wins."""
    waiting: list[Entry] = []
    keys: set[str] = set()
    first = 0
    end = 0
    size_bytes = 0
    for number, entry in entries:
        entry_bytes = encoded_bytes(entry)
        is_full = len(waiting) == count_max or size_bytes + entry_bytes > BATCH_BYTES_MAX
        if waiting and (is_full or entry.key in keys):
            yield Batch(first, end, tuple(waiting), frozenset(keys))
            waiting = []
            keys = set()
            size_bytes = 0
        if not waiting:
            first = number
        end = number + 1
        waiting.append(entry)
        keys.add(entry.key)
        size_bytes += entry_bytes
    if waiting:
        yield Batch(first, end, tuple(waiting), frozenset(keys), is_last=True)


def entry_of(change: KeyChange) -> Entry:
    """Return an entry that has the size of a change in a request."""
    return Entry(0, change.key, b"" if change.new is None else change.new.raw)


def change_of(entry: Entry) -> KeyChange:
    """Return the change that an entry makes, without the key's stored value."""
    return KeyChange(entry.key, None, None if entry.is_delete else entry)


def change_batches(
    changes: list[KeyChange], count_max: int = OPERATIONS_MAX
) -> Iterator[list[KeyChange]]:
    """Split changes, in their order, into lists that each fit in one request."""
    for batch in batches(enumerate(map(entry_of, changes)), count_max):
        yield changes[batch.first : batch.end]


_NESTING_MAX = 100
"""No value with fewer brackets is too deep for a node."""
_SMALL_BYTES = 1024
"""A dry run assumes that a node accepts values of this size."""


class _Null(NamedTuple):
    raw: bytes = b"null"
    content_type: str = JSON_TYPE


def check_accepted(client: ToolClient, changes: Sequence[KeyChange]) -> None:
    """Raise ``StepRejected`` or ``PermissionDenied`` if the node would reject a change.

    A node checks the limits and permissions of both branches of a transaction. So the changes go
    into a branch that never runs. Most values are left out, because the node would find no fault in
    them.
    """
    largest = max(changes, key=_size_bytes, default=None)
    probes = [
        change
        if change is largest or change.new is None or _may_be_deep(change.new)
        else change._replace(new=_Null())
        for change in changes
    ]
    originals = {change.key: change for change in changes}
    for batch in change_batches(probes):
        if _rejection(client, batch) is None:
            continue
        for probe in batch:
            if error := _rejection(client, [probe]):
                raise StepRejected(_described(originals[probe.key], error)) from error


class ValueLimits:
    """Finds the values of a dry run that are too large or too deep for the node.

    It asks only about values that may be, and ignores other errors: a dry run needs no permission
    to write, and works while the store is full.
    """

    def __init__(self, client: ToolClient) -> None:
        self._client = client
        self._accepted_bytes = _SMALL_BYTES

    def check(self, changes: Iterable[KeyChange]) -> None:
        """Raise ``StepRejected`` for the first value that the node would reject."""
        for change, error in self.rejections(changes):
            raise StepRejected(_described(change, error)) from error

    def rejections(self, changes: Iterable[KeyChange]) -> Iterator[tuple[KeyChange, Refused]]:
        for batch in change_batches(list(filter(self._is_suspect, changes))):
            if self._rejection(batch):
                yield from ((one, error) for one in batch if (error := self._rejection([one])))

    def _is_suspect(self, change: KeyChange) -> bool:
        new = change.new
        return new is not None and (len(new.raw) > self._accepted_bytes or _may_be_deep(new))

    def _rejection(self, changes: list[KeyChange]) -> Refused | None:
        with suppress(PermissionDenied, Full):
            if error := _rejection(self._client, changes):
                return error
        self._accepted_bytes = max(self._accepted_bytes, *map(_size_bytes, changes))
        return None


def _size_bytes(change: KeyChange) -> int:
    return 0 if change.new is None else len(change.new.raw)


def _may_be_deep(value: Value) -> bool:
    raw = value.raw
    return value.content_type == JSON_TYPE and raw.count(b"[") + raw.count(b"{") > _NESTING_MAX


def _rejection(client: ToolClient, changes: list[KeyChange]) -> InvalidRequest | TooLarge | None:
    try:
        with changing_nothing():
            client.txn(otherwise=[change.operation for change in changes], skip_check=True)
    except (InvalidRequest, TooLarge) as error:
        return error
    return None


def _described(change: KeyChange, error: Exception) -> str:
    line = getattr(change.new, "line", 0)
    name = shortened(printable(change.key), 80)
    reason = str(error)
    if isinstance(error, TooLarge):  # The error may be about the size of the request.
        sizes = f"the key has {len(change.key.encode())} bytes and the value {_size_bytes(change)}"
        reason = f"{sizes}, which is rejected ({error})"
    return f"line {line}: {name}: {reason}" if line else f"{name}: {reason}"
