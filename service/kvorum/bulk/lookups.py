"""Reading the current state of many named keys, with permission for only those keys."""

from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress

from kvorum.bulk.batching import OPERATIONS_MAX
from kvorum.bulk.journal import changing_nothing
from kvorum.client import Client
from kvorum.client.errors import (
    ClientError,
    InvalidRequest,
    NotFound,
    PermissionDenied,
    Refused,
)
from kvorum.client.model import KeyValue
from kvorum.client.txn import get

OnRejected = Callable[[str, Refused], None]


def stored_keys(
    client: Client, names: Sequence[str], on_rejected: OnRejected | None = None
) -> dict[str, KeyValue]:
    """Return those of the keys that exist.

    A key that is invalid or not permitted is passed to ``on_rejected``, or else raises its error.
    """
    found: dict[str, KeyValue] = {}
    for first in range(0, len(names), OPERATIONS_MAX):
        items = _read(client, names[first : first + OPERATIONS_MAX], on_rejected)
        found.update((item.key, item) for item in items)
    return found


def _read(client: Client, names: Sequence[str], on_rejected: OnRejected | None) -> list[KeyValue]:
    """Read keys in one transaction. If that fails, bisect them."""
    if len(names) == 1:
        try:
            return [client.get(names[0])]
        except (InvalidRequest, PermissionDenied) as error:
            if on_rejected is None:
                raise
            on_rejected(names[0], error)
            return []
        except NotFound:
            return []
    with suppress(InvalidRequest, PermissionDenied):
        with changing_nothing():
            done = client.txn(then=[get(name) for name in names])
        with suppress(ClientError):  # The values exceed one response.
            return [item for result in done.results for item in result.items]
    middle = len(names) // 2
    return _read(client, names[:middle], on_rejected) + _read(client, names[middle:], on_rejected)


def leased_count(items: Iterable[object]) -> int:
    """Count the stored keys among ``items`` that have a lease."""
    return sum(isinstance(item, KeyValue) and bool(item.lease) for item in items)
