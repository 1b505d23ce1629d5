"""The ``etcdserverpb.Lease`` service, and the lookup of leases by their etcd numbers."""

import asyncio
from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from heapq import merge
from itertools import islice
from typing import Final

from kvorum.errors import LeaseNotFound
from kvorum.etcd.api import Headers, Messages, Reply, async_unary, service, stream, unary
from kvorum.etcd.convert import lease_id, lease_number
from kvorum.etcd.errors import EtcdError, check
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.types import Lease, Outcome
from kvorum.net.http2.calls import Handlers, UnaryCall
from kvorum.node.api import TTL_MS_MAX, KvService, LeaseView

LEASES_PER_SLICE: Final = 1000
CACHE_MAX: Final = 10_000
"""The size of each of the two caches: numbers that were found, and numbers that were not."""
_CACHED_LOOKUPS_MAX: Final = 16
"""Confirming a cached miss can take a millisecond, so more numbers than this share a scan."""


def _drain[T](items: list[T]) -> Iterator[T]:
    """Yield the items and remove them. Freeing a million at once would block the event loop."""
    items.reverse()
    while items:
        yield items.pop()


class _Search:
    """One scan of all leases, shared by the lookups that were waiting when it started."""

    def __init__(self) -> None:
        self.wanted: set[int] = set()
        self.found: dict[int, str] = {}
        self.newest: Lease | None = None  # the newest lease when the scan started
        self.is_over = False


class LeaseIndex:
    """Finds the node's leases by their etcd numbers.

    The number of a lease granted through REST is a hash of its ID, so finding it takes a scan of
    all leases. Both hits and misses are cached.
    """

    def __init__(self, node: KvService) -> None:
        self._node = node
        self._found: dict[int, str] = {}
        self._missed: dict[int, Lease] = {}  # number -> the newest lease that was checked
        self._next = _Search()
        self._scan_lock = asyncio.Lock()

    def id_of(self, number: int) -> str:
        """Convert etcd's numeric lease ID to the store's, or 0 to "". The lease may not exist."""
        return self._found.get(number) or lease_id(number)

    def get(self, number: int) -> LeaseView | None:
        """Look up a lease by etcd's numeric ID in local state, without scanning all leases.

        Return None if it does not exist, or if only :meth:`find` can find it.
        """
        try:
            return self._node.lease(self.id_of(number))
        except LeaseNotFound:
            self._found.pop(number, None)
            return None

    def unknown(self, numbers: Iterable[int]) -> list[int]:
        """Return the nonzero etcd lease IDs that :meth:`get` does not find without a scan."""
        return [number for number in numbers if number and self.get(number) is None]

    async def find(self, number: int) -> LeaseView | None:
        """Look up a lease by etcd's numeric ID, linearizably.

        This scans all leases if necessary. Concurrent lookups share a scan.
        """
        await self._node.catch_up()
        if (lease := self.get(number)) is not None:
            return lease
        await self._search((number,))
        return self.get(number)

    async def find_for_write(self, caller: KvService, number: int) -> LeaseView | None:
        """Like :meth:`find`, but trust local state: the write fails if the lease is gone.

        Permission to write depends on the lease's keys, so restricted callers need current state.
        """
        return (None if caller.is_bounded else self.get(number)) or await self.find(number)

    async def find_all_for_write(self, caller: KvService, numbers: Sequence[int]) -> dict[int, str]:
        """Like :meth:`find_for_write`, but return the IDs of many leases, by number."""
        found: dict[int, str] = {}
        unknown = numbers if caller.is_bounded else await self._get_all(numbers, found)
        if unknown:
            await self._node.catch_up()
            found.update(await self._search(await self._get_all(unknown, found)))
        return found

    async def _get_all(self, numbers: Sequence[int], found: dict[int, str]) -> Sequence[int]:
        """Add the IDs of the leases that :meth:`get` finds to ``found``, and return the others."""
        unknown: list[int] = []
        for count, number in enumerate(numbers, 1):
            if (lease := self.get(number)) is None:
                unknown.append(number)
            else:
                found[number] = lease.id
            if not count % LEASES_PER_SLICE:
                await asyncio.sleep(0)
        return unknown

    async def _search(self, numbers: Sequence[int]) -> dict[int, str]:
        """Scan all leases for those whose IDs hash to these numbers, and return them by number."""
        wanted = [number for number in numbers if number > 0]  # Hashes are always positive.
        if len(wanted) <= _CACHED_LOOKUPS_MAX:
            wanted = [number for number in wanted if not self._is_known_missing(number)]
        if not wanted:
            return {}
        search = self._next
        search.wanted.update(wanted)
        async with self._scan_lock:
            if not search.is_over:  # also if the lookup that started it was cancelled
                await self._scan(search)
        for number in wanted[:LEASES_PER_SLICE]:
            if number in search.found:
                _cache_put(self._found, number, search.found[number])
            elif search.newest is not None:
                _cache_put(self._missed, number, search.newest)
        self._drop_outdated_misses()
        return {number: search.found[number] for number in wanted if number in search.found}

    def _drop_outdated_misses(self) -> None:
        """Drop the oldest misses whose lease is no longer among the newest: they prove nothing."""
        newest, checked = self._node.newest_leases(), None
        while self._missed:
            number, last = next(iter(self._missed.items()))
            if last is not checked and last in newest:
                return
            checked = last
            del self._missed[number]

    def _is_known_missing(self, number: int) -> bool:
        """Return whether an earlier scan still proves that no lease has this numeric ID."""
        last = self._missed.pop(number, None)
        if last is not None:
            newest = self._node.newest_leases()
            for lease in reversed(newest):
                if lease is last:
                    self._missed[number] = newest[-1]
                    return True
                if lease_number(lease.id) == number:
                    break
        return False

    async def _scan(self, search: _Search) -> None:
        if search is self._next:  # later lookups may want a lease that this scan has passed
            self._next = _Search()
        search.newest = next(reversed(self._node.newest_leases()), None)
        after = ""
        while leases := self._node.leases(after, limit=LEASES_PER_SLICE):
            for lease in leases:
                if (number := lease_number(lease.id)) in search.wanted:
                    search.found[number] = lease.id
            after = leases[-1].id
            await asyncio.sleep(0)  # yield to the event loop
        search.is_over = True


def _cache_put[T](memory: dict[int, T], number: int, what: T) -> None:
    """Add an entry to a cache, evicting the oldest one if the cache is full."""
    if len(memory) >= CACHE_MAX:
        del memory[next(iter(memory))]
    memory[number] = what


class Leases:
    """The unary lease methods for one caller. They also work on leases granted through REST."""

    def __init__(
        self, node: KvService, headers: Headers, leases: LeaseIndex, *, ttl_s_min: int
    ) -> None:
        self._node = node
        self._leases = leases
        self._headers = headers
        self._ttl_s_min = ttl_s_min  # Shorter TTLs are raised to it, and reported as such.

    def handlers(self) -> Handlers:
        return service(
            "etcdserverpb.Lease",
            unary={"LeaseGrant": unary(pb.LeaseGrantRequest, self._grant)},
            stream={
                "LeaseRevoke": async_unary(pb.LeaseRevokeRequest, self._revoke),
                "LeaseTimeToLive": async_unary(pb.LeaseTimeToLiveRequest, self._time_to_live),
                "LeaseLeases": stream(pb.EmptyRequest, self._list),
            },
        )

    def _grant(self, call: UnaryCall, request: pb.LeaseGrantRequest) -> None:
        if request.TTL > TTL_MS_MAX // 1000:
            raise EtcdError.TTL_TOO_LARGE.error()
        ttl_s = max(request.TTL, self._ttl_s_min)
        request_id = self._node.new_request_id()
        number = request.ID or lease_number(request_id)  # positive and unique
        reply = Reply(call, partial(self._granted, number, ttl_s))
        reply.wait_for(self._node.grant_lease(request_id, lease_id(number), ttl_s * 1000))

    def _granted(self, number: int, ttl_s: int, outcome: Outcome) -> bytes:
        header = self._headers.at(check(outcome, self._node).revision)
        return pb.LeaseGrantResponse(header=header, ID=number, TTL=ttl_s).SerializeToString()

    async def _revoke(self, request: pb.LeaseRevokeRequest) -> pb.HeaderResponse:
        lease = await self._leases.find_for_write(self._node, request.ID)
        if lease is None:
            raise EtcdError.LEASE_NOT_FOUND.error()
        outcome = await self._node.revoke_lease(self._node.new_request_id(), lease.id)
        return pb.HeaderResponse(header=self._headers.at(check(outcome, self._node).revision))

    async def _time_to_live(self, request: pb.LeaseTimeToLiveRequest) -> pb.LeaseTimeToLiveResponse:
        lease = await self._leases.find(request.ID)
        header = self._headers.now()
        if lease is None:
            return pb.LeaseTimeToLiveResponse(header=header, ID=request.ID, TTL=-1)
        if request.keys and lease.key_count:
            lease = self._node.lease(lease.id, keys_max=lease.key_count)
        return pb.LeaseTimeToLiveResponse(
            header=header,
            ID=request.ID,
            TTL=lease.remaining_ms // 1000,
            grantedTTL=lease.ttl_ms // 1000,
            keys=lease.keys,
        )

    async def _list(self, messages: Messages[pb.EmptyRequest]) -> None:
        """List all leases, those closest to expiry first. As in etcd, this needs no leader.

        The response is encoded in parts, which protobuf merges if they are concatenated.
        """
        await messages.receive_only()
        await self._node.try_catch_up()
        parts, after = [pb.LeaseLeasesResponse(header=self._headers.now()).SerializeToString()], ""
        pages: list[list[tuple[int, str]]] = []
        while leases := self._node.leases(after, limit=LEASES_PER_SLICE):
            pages.append(sorted((lease.remaining_ms, lease.id) for lease in leases))
            after = leases[-1].id
            await asyncio.sleep(0)  # yield to the event loop
        by_expiry = merge(*map(_drain, pages))
        while page := tuple(islice(by_expiry, LEASES_PER_SLICE)):
            found = (pb.LeaseStatus(ID=lease_number(lease)) for _, lease in page)
            parts.append(pb.LeaseLeasesResponse(leases=found).SerializeToString())
            await asyncio.sleep(0)
        await messages.call.send(b"".join(parts))
