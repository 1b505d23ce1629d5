"""Describes REST requests for load accounting (:mod:`kvorum.node.status.load`)."""

from contextlib import suppress
from typing import Final
from urllib.parse import unquote_to_bytes

from kvorum.errors import InvalidRequest
from kvorum.mvcc.commands import DeleteOp
from kvorum.mvcc.types import KeyRange, prefix_range, single_key
from kvorum.node.api import Get, Operation, Path
from kvorum.rest.types import TxnRequest
from kvorum.rest.urls import Query, select
from kvorum.schemas.lock_keys import QueueName

STREAMS: Final = frozenset(
    {"/watch", "/elections/{name}/observe", "/snapshot", "/changes", "/mirrors/stream"}
)
"""The routes that are accounted chunk by chunk."""
SITE_FILES: Final = ("/console", "/swagger")
"""The routes of kvorum's own pages. Their size and duration are not up to the client."""
WAITING: Final = ("/locks/", "/elections/", "/cluster/", "/mirrors", "/checks")
"""The routes whose duration is not server time, because they wait for others, as for a lock."""
_RESULTS: Final = frozenset({404, 409, 412})
"""The statuses of missing keys and failed conditions, which are not errors."""
_SELECTORS: Final = ("key", "prefix", "start", "end")
_DATA_ROUTES: Final = (
    "/key",
    "/increment/",
    "/history",
    "/txn",
    "/batch",
    "/leases",
    "/holders",
    "/compact",
    "/quotas",
    "/retention",
    "/verdicts",
)


def error_of(status: int) -> str:
    return str(status) if status >= 400 and status not in _RESULTS else ""


def path_of(method: str, route: str, query: bytes) -> Path:
    if not route.startswith(_DATA_ROUTES):
        return Path.LOCAL
    if method not in ("GET", "HEAD"):
        return Path.WRITE
    return Path.LOCAL if b"consistency=stale" in query else Path.READ


def keys_in_url(route: str, raw_path: bytes, query: bytes) -> KeyRange | None:
    """Return the keys that a URL names, or None if it names none or is invalid."""
    resource, _, name = raw_path[1:].partition(b"/")
    if route.endswith("/{key}"):
        return single_key(unquote_to_bytes(name))
    if "/{name}" in route and resource in (b"locks", b"elections"):
        text = unquote_to_bytes(name.partition(b"/")[0]).decode(errors="replace")
        queue = QueueName("lock" if resource == b"locks" else "election", text)
        return prefix_range(queue.prefix.encode())
    if route in ("/keys", "/watch") or route.startswith("/history"):
        with suppress(InvalidRequest):
            key, prefix, start, end = map(Query(query).take, _SELECTORS)
            selection = select(key, prefix, start, end, len(query))
            return None if selection is None else selection.range
    return None


def txn_operation(route: str, txn: TxnRequest) -> Operation:
    """Describe a transaction by its first write, or else by its first read or comparison."""
    ops = (*txn.then, *txn.orelse)
    writes = [op for op in ops if not isinstance(op, Get)]
    first = next(iter(writes or ops or txn.compares), None)
    if isinstance(first, Get):
        keys: KeyRange | None = first.range
    elif isinstance(first, DeleteOp) and first.end is not None:
        keys = KeyRange(first.key, first.end or None)
    else:
        keys = None if first is None else single_key(first.key)
    return Operation(f"POST {route}", Path.WRITE if writes else Path.READ, keys, len(ops))
