"""Reading the current state of many named keys, with permission for only those keys."""

from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress

from kvorum.bulk.formats.spool import Spooled
from kvorum.bulk.writing.journal import changing_nothing
from kvorum.client import Client
from kvorum.client.errors import ClientError, InvalidRequest, NotFound, PermissionDenied
from kvorum.client.model import KeyValue
from kvorum.client.txn import get

_READ_AT_ONCE = 16
"""The keys of one request, whose values are in memory together."""


def stored_keys(client: Client, names: Sequence[str]) -> Iterator[KeyValue]:
    """Yield those of the keys that exist."""
    for first in range(0, len(names), _READ_AT_ONCE):
        yield from _read(client, names[first : first + _READ_AT_ONCE])


def _read(client: Client, names: Sequence[str]) -> Iterable[KeyValue]:
    """Read keys in one transaction. If that fails, bisect them."""
    if len(names) == 1:
        try:
            return [client.get(names[0])]
        except NotFound:
            return []
    with suppress(InvalidRequest, PermissionDenied):
        with changing_nothing():
            done = client.txn(then=[get(name) for name in names])
        with suppress(ClientError):  # The values exceed one response.
            return [item for result in done.results for item in result.items]
    middle = len(names) // 2
    return (item for half in (names[:middle], names[middle:]) for item in _read(client, half))


def leased_count(items: Iterable[object]) -> int:
    """Count the stored keys among ``items`` that have a lease."""
    return sum(isinstance(item, KeyValue | Spooled) and bool(item.lease) for item in items)
