"""A node's bounded tables, which would look like leaks until they are full.

How soon they fill depends on the request rate, and takes hours for some. A census therefore empties
the caches. Replicated tables cannot be emptied on one node, so it leaves their contents out.
"""

from collections.abc import Iterable, Iterator
from functools import cache
from typing import Any

from msgspec import Struct
from msgspec.structs import astuple

from kvorum.etcd.concurrency import Candidates
from kvorum.etcd.lease import LeaseIndex
from kvorum.etcd.ranges import CountCache
from kvorum.mvcc.history.ended_leases import EndedLeases
from kvorum.mvcc.leases.live_leases import Leases
from kvorum.mvcc.requests.outcomes import Outcomes
from kvorum.node.auth.expiry import ExpiryMonitor
from kvorum.node.auth.login import CredentialVerifier
from kvorum.node.auth.login_limits import LoginThrottle
from kvorum.node.consensus.proposals import PendingWrites
from kvorum.node.consensus.timeline import Timeline
from kvorum.node.kv.reads import RecentReads
from kvorum.node.kv.watches.feed import FrameCache
from kvorum.node.mirrors.directory import Directory
from kvorum.node.status.load.accounts import SOURCES_MAX, TopK
from kvorum.node.status.load.exchange import LoadExchange
from kvorum.rest.fastpath import RequestParser

CACHES = frozendict(
    {
        Candidates: ("_held",),
        CountCache: ("_counts",),
        CredentialVerifier: ("_valid", "_invalid"),
        Directory: ("_lost_s",),
        ExpiryMonitor: ("_used_ms",),
        FrameCache: ("_cache", "_bytes"),
        LeaseIndex: ("_found", "_missed"),
        Leases: ("_ended", "_ended_before"),
        LoginThrottle: ("_failures",),
        PendingWrites: ("_in_doubt",),
        RecentReads: ("_results", "_order", "_bytes"),
        RequestParser: ("_heads", "_write_heads"),
        Timeline: ("_writes", "_reads"),
    }
)
"""The attributes that hold each class's cache, and those that count its size."""
_LRU_CACHE = type(cache(int))
_TYPES = frozenset((*CACHES, _LRU_CACHE, LoadExchange, Outcomes, EndedLeases))


def find_tables(objects: Iterable[object]) -> list[Any]:
    return [each for each in objects if type(each) in _TYPES]


def empty_caches(tables: Iterable[Any]) -> None:
    for table in tables:
        if type(table) is _LRU_CACHE and table.cache_info().maxsize:
            table.cache_clear()
        elif type(table) is LoadExchange:
            accounts = table.accounts
            accounts._previous, accounts._current = TopK(SOURCES_MAX), TopK(SOURCES_MAX)
            table._own, table._received = None, {}
        for name in CACHES.get(type(table), ()):
            if isinstance(getattr(table, name), int):
                setattr(table, name, 0)
            else:
                getattr(table, name).clear()


def replicated_objects(tables: Iterable[Any]) -> set[int]:
    """Return the ids of the objects that the outcomes and the ended leases consist of."""
    found = set()
    for table in tables:
        if type(table) is Outcomes:
            for segment in table._segments:
                found.update(map(id, (segment, segment.indexes, segment.digests)))
                found.update(map(id, _parts(segment.outcomes)))
        elif type(table) is EndedLeases:
            for row in (*table._ttls._order, *table._expired._order):
                found.update(map(id, _parts(row)))
    return found


def count_outcomes(tables: Iterable[Any]) -> int:
    """Count the outcomes in memory, including the evicted ones that share a segment with others."""
    segments = (each for table in tables if type(table) is Outcomes for each in table._segments)
    return sum(len(segment.outcomes) for segment in segments)


def _parts(value: object) -> Iterator[object]:
    yield value
    if isinstance(value, Struct | list | tuple):
        for part in astuple(value) if isinstance(value, Struct) else value:
            yield from _parts(part)
