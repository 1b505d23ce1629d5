"""Reading the quotas that a change must fit, as far as the caller can see them."""

from collections.abc import Callable, Iterable, Sequence

from kvorum.bulk.formats.entries import Entry
from kvorum.bulk.key_changes import KeyChange
from kvorum.bulk.planning.space import Space
from kvorum.client.errors import ClientError, Full
from kvorum.client.model import PrefixQuota
from kvorum.client.tool_client import ToolClient
from kvorum.client.wire import calls
lazy from kvorum.bulk.planning.preview import Preview


def read_space(client: ToolClient) -> Space:
    """Return the use of the store's quota, and of the quotas of prefixes."""
    quotas = _read_quotas(client)
    try:
        store = client.executor.run(calls.node_status()).store
    except ClientError:  # The quota is unknown. A proxy may pass only the routes for keys.
        return Space(quotas=quotas)
    return Space(
        used_bytes=store["sizeBytes"],
        quota_bytes=store["quotaBytes"],
        is_full=store["isFull"],
        has_reserve=store.get("hasReserve", False),
        largest_folder=store.get("largestFolder"),
        quotas=quotas,
    )


def _read_quotas(client: ToolClient) -> Sequence[PrefixQuota]:
    """Return the quotas of prefixes, or none if they are unknown. The nodes enforce them anyway."""
    try:
        return client.quotas.list()
    except ClientError:  # A proxy may not pass this route, and the last release has none.
        return ()


def check_quotas(client: ToolClient, entries: Callable[[], Iterable[Entry]]) -> None:
    """Raise ``Full`` if the result of writing some entries would exceed the quota of a prefix.

    The stored keys are read only if the entries would not fit as new keys.
    """
    space = Space(quotas=_read_quotas(client))
    if not space.quotas:
        return
    puts = (KeyChange(entry.key, None, entry) for entry in entries() if not entry.is_delete)
    if not space.prefix_shortage(puts):
        return
    preview, prefixes = Preview(), tuple(quota.prefix for quota in space.quotas)
    for entry in entries():
        if entry.key.startswith(prefixes):
            preview.add(entry)
    preview.compare(client, lambda _done: None, lambda changes: changes)
    if shortage := space.prefix_shortage(preview):
        raise Full(f"{shortage}. Nothing was changed")
