"""Whether an interrupted import continues at its saved position, or starts over.

Since it stopped, its keys may have been rolled back, or applications may have used them. Starting
over would overwrite what those wrote. So it starts over only if its changes are all gone: none of
the keys before the position exists, or each is as it was before the first run.

That earlier state is unknown if the history has been compacted, or if a release up to 0.13 saved
the position. The changes then count as gone if no key shows a trace of them.
"""

from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field

from kvorum.bulk.batching import OPERATIONS_MAX, Batch, batches
from kvorum.bulk.change_set import is_same
from kvorum.bulk.lookups import stored_keys
from kvorum.bulk.past_states import BeyondHistory, past_keys
from kvorum.bulk.readers import Entry
from kvorum.client.errors import FutureRevision
from kvorum.client.model import KeyValue
from kvorum.client.tool_client import ToolClient
from kvorum.util.reporting import Progress

DIFFERING_MAX = 10_000
"""How many differing keys are remembered by name. Further ones are only counted."""

Written = Callable[[], Iterator[tuple[int, Entry]]]
"""Returns the entries that an import has written, with their positions."""


@dataclass
class Differing:
    """The written keys that are no longer as the file has them."""

    keys: dict[str, bool] = field(default_factory=dict)  # whether the file deletes each
    puts: int = 0
    deletes: int = 0

    def __len__(self) -> int:
        return self.puts + self.deletes

    def add(self, entry: Entry) -> None:
        self.puts += not entry.is_delete
        self.deletes += entry.is_delete
        if len(self.keys) < DIFFERING_MAX:
            self.keys[entry.key] = entry.is_delete

    def discard(self, key: str) -> None:
        """Forget a key, because a later entry of the file decides its value."""
        if key in self.keys:
            is_delete = self.keys.pop(key)
            self.puts -= not is_delete
            self.deletes -= is_delete


def compare_written(
    client: ToolClient, written: Written, start_revision: int | None, on_progress: Progress
) -> Differing | None:
    """Return the keys that others have changed, or None if the import's changes are all gone.

    ``start_revision`` precedes the first run. Raises the client's error for an unreadable key.
    """
    differing = Differing()
    has_any_key = False
    for batch, stored in _with_stored(client, written):
        has_any_key = has_any_key or bool(stored)
        for entry in batch.entries:
            differing.discard(entry.key)
            if not is_as_written(entry, stored.get(entry.key)):
                differing.add(entry)
        on_progress(batch.end)
    if differing and (not has_any_key or _are_changes_gone(client, written, start_revision)):
        return None
    return differing


def is_as_written(entry: Entry, item: KeyValue | None) -> bool:
    """Return whether a key is as the import of an entry leaves it."""
    if item is None:
        return entry.is_delete
    return not (entry.is_delete or item.lease) and is_same(item, entry)


def _are_changes_gone(client: ToolClient, written: Written, start_revision: int | None) -> bool:
    if start_revision is not None:
        with suppress(BeyondHistory, FutureRevision):
            return _is_rolled_back(client, written, start_revision)
    return not any(
        _has_trace(client, batch, stored, start_revision)
        for batch, stored in _with_stored(client, written)
    )


def _has_trace(
    client: ToolClient, batch: Batch, stored: dict[str, KeyValue], start_revision: int | None
) -> bool:
    """Return whether a key may still have the import's change, or was used after the import.

    A key with the file's value is no trace if it is known to have had that value before.
    """
    by_revision: dict[int, list[str]] = {}
    for entry in batch.entries:
        item = stored.get(entry.key)
        if is_as_written(entry, item):
            if item is None:
                return True
            by_revision.setdefault(item.mod_revision, []).append(entry.key)
        elif item is not None and _was_created_and_used(item, start_revision):
            return True
    for revision, keys in by_revision.items():
        try:
            past = past_keys(client, keys, revision - 1)
        except BeyondHistory:
            return True
        if not all(is_same(past.get(key), stored[key]) for key in keys):
            return True
    return False


def _was_created_and_used(item: KeyValue, start_revision: int | None) -> bool:
    """Return whether a key is new, and has changed since. A rollback would have deleted it.

    A key that a rollback has restored has version 1 if it had been deleted. Otherwise it has at
    least three writes: its old value, the import's, and the rollback's.
    """
    is_new = start_revision is not None and item.create_revision > start_revision
    return item.version == 2 or (is_new and item.version > 1)


def _is_rolled_back(client: ToolClient, written: Written, revision: int) -> bool:
    """Return whether each key is as a rollback to ``revision`` leaves it."""
    for batch, stored in _with_stored(client, written):
        past = past_keys(client, batch.keys, revision)
        for key in batch.keys:
            old = past.get(key)
            if not (is_same(old, stored.get(key)) or (old is not None and old.lease)):
                return False
    return True


def _with_stored(
    client: ToolClient, written: Written
) -> Iterator[tuple[Batch, dict[str, KeyValue]]]:
    for batch in batches(written(), OPERATIONS_MAX):
        yield batch, stored_keys(client, [entry.key for entry in batch.entries])
