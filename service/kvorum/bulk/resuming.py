"""Whether an interrupted import may continue at its saved position.

Since it stopped, its keys may have been rolled back, deleted or rewritten. The entries before the
position are skipped only if the cluster still has exactly their values. A user who may not read
them can only rely on the saved revision: if the store is still there, nothing has changed.
"""

from collections.abc import Iterable

from kvorum.bulk.batching import OPERATIONS_MAX, Batch, batches
from kvorum.bulk.change_set import is_same
from kvorum.bulk.import_batches import ImportState
from kvorum.bulk.journal import changing_nothing, current_revision
from kvorum.bulk.readers import Entry
from kvorum.client.errors import ClientError, InvalidRequest, PermissionDenied
from kvorum.client.model import KeyValue
from kvorum.client.tool_client import ToolClient
from kvorum.client.txn import get
from kvorum.util.reporting import Progress
from kvorum.util.text import printable, shortened

DIFFERING_MAX = 10_000
"""How many differing keys are remembered, in case later entries of the file explain them."""


def why_not_resumable(
    client: ToolClient,
    state: ImportState,
    skipped: Iterable[tuple[int, Entry]],
    on_progress: Progress,
) -> str:
    """Return why an import must start over, or "". ``skipped`` are the entries that it wrote."""
    entries = f"the first {state.done} entries"
    try:
        key = _first_differing(client, skipped, state.revision, on_progress)
    except (InvalidRequest, PermissionDenied) as error:
        return f"the keys of {entries} may have changed, and cannot be read ({error})"
    if key is None:
        return ""
    since = f"revision {state.revision}" if state.revision else "they were imported"
    return f"keys of {entries}, such as {shortened(printable(key), 80)}, have changed since {since}"


def _first_differing(
    client: ToolClient, skipped: Iterable[tuple[int, Entry]], revision: int, on_progress: Progress
) -> str | None:
    """Return a key that is not as its last entry says."""
    differing: dict[str, None] = {}
    for batch in batches(skipped, OPERATIONS_MAX):
        for key in batch.keys:
            differing.pop(key, None)
        try:
            differing |= dict.fromkeys(_differing(client, batch))
        except PermissionDenied:
            if revision == current_revision(client, batch.entries[0].key):
                return None
            raise
        if len(differing) > DIFFERING_MAX:
            break
        on_progress(batch.end)
    return next(iter(differing), None)


def _differing(client: ToolClient, batch: Batch) -> list[str]:
    with changing_nothing():
        done = client.txn(then=[get(entry.key) for entry in batch.entries])
    try:
        stored = {item.key: item for result in done.results for item in result.items}
    except ClientError:  # The stored values exceed a response, so they are not the batch's.
        return [entry.key for entry in batch.entries]
    return [
        entry.key for entry in batch.entries if not _is_as_written(entry, stored.get(entry.key))
    ]


def _is_as_written(entry: Entry, item: KeyValue | None) -> bool:
    if item is None:
        return entry.is_delete
    return not (entry.is_delete or item.lease) and is_same(item, entry)
