"""Reading the stored keys that a change names, and those that conflict with its own."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress

from kvorum.bulk.formats.entries import Entry
from kvorum.bulk.writing.journal import changing_nothing
from kvorum.client import Client
from kvorum.client.errors import ClientError, InvalidRequest, NotFound, PermissionDenied
from kvorum.client.model import KeyValue
from kvorum.client.txn import get

_READ_AT_ONCE = 16
"""The keys of one request, whose values are in memory together."""


def stored_keys(client: Client, names: Sequence[str]) -> Iterator[KeyValue]:
    """Yield those of the keys that exist. This needs permission for only those keys."""
    for first in range(0, len(names), _READ_AT_ONCE):
        yield from read_keys(client, names[first : first + _READ_AT_ONCE])


def read_keys(
    client: Client, names: Sequence[str], skipped: tuple[type[ClientError], ...] = ()
) -> Iterable[KeyValue]:
    """Read keys in one transaction. If that fails, bisect them.

    A key is left out if it is missing, or if reading it raises one of ``skipped``.
    """
    if len(names) == 1:
        with suppress(NotFound, *skipped):
            return [client.get(names[0])]
        return []
    with suppress(InvalidRequest, PermissionDenied):
        with changing_nothing():
            done = client.txn(then=[get(name) for name in names])
        with suppress(ClientError):  # The values exceed one response.
            return [item for result in done.results for item in result.items]
    middle = len(names) // 2
    halves = names[:middle], names[middle:]
    return (item for half in halves for item in read_keys(client, half, skipped))


def first_overlap(
    client: Client, prefix: str, entries: Mapping[str, Entry]
) -> tuple[str, str] | None:
    """Return a stored key and an imported one whose value it would keep a mirror from showing.

    A key below an imported one overrides its value. A key above one must be an object or null.
    For example, a stored ``app/db/port`` hides the port in an imported object ``app/db``, and a
    stored ``app/db`` with the value 5 cannot contain an imported ``app/db/port``.
    """
    if not entries:
        return None
    children = {parent: key for key in entries for parent in parents(key, prefix)}
    names = [*entries, *children]
    end = max(f"{name}0" for name in names)  # "0" follows "/", so this includes the keys below.
    for item in client.range(start=min(names), end=end, keys_only=True):
        if item.key in entries or item.key.endswith("/"):
            continue
        if parent := next((key for key in parents(item.key, prefix) if key in entries), None):
            return item.key, parent
        if item.key in children and not _is_section(client, item.key):
            return item.key, children[item.key]
    return None


def parents(key: str, prefix: str) -> Iterator[str]:
    """Yield the parents of a key: ``app/a/b`` and ``app/a`` for ``app/a/b/c`` in ``app/``."""
    parent = key.rpartition("/")[0]
    while len(parent) > len(prefix):
        yield parent
        parent = parent.rpartition("/")[0]


def _is_section(client: Client, key: str) -> bool:
    return isinstance(client.value(key, None), dict | None)
