"""The ``etcdserverpb.Lease`` service, and the lookup of leases by their etcd numbers."""

import asyncio
from collections.abc import Collection, Iterable, Mapping
from functools import partial
from heapq import merge
from itertools import islice
from typing import Final, TypeVar

from kvorum.errors import LeaseNotFound, PermissionDenied
from kvorum.etcd.api import Callers, Headers, Messages, Reply, async_unary, service, stream, unary
from kvorum.etcd.convert import lease_id, lease_number
from kvorum.etcd.errors import EtcdError, check
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.http2.calls import Handlers, StreamCall, UnaryCall
from kvorum.mvcc.leases import Lease
from kvorum.mvcc.types import Outcome, Status
from kvorum.node.service import KvService
from kvorum.node.types import LeaseView, wait_until_caught_up
from kvorum.node.writes import TTL_MS_MAX

LEASES_PER_SLICE: Final = 1000
CACHE_MAX: Final = 10_000
"""The size of each of the two caches: numbers that were found, and numbers that were not."""

_T = TypeVar("_T")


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
        if (lease := self.get(number)) is not None or number <= 0:
            return lease  # hashed numbers are always positive
        if self._is_known_missing(number):
            return None
        search = self._next
        search.wanted.add(number)
        async with self._scan_lock:
            if not search.is_over:  # also if the lookup that started it was cancelled
                await self._scan(search)
        if number in search.found:
            _cache_put(self._found, number, search.found[number])
        elif search.newest is not None:
            _cache_put(self._missed, number, search.newest)
        return self.get(number)

    async def find_for_write(self, caller: KvService, number: int) -> LeaseView | None:
        """Like :meth:`find`, but trust local state: the write fails if the lease is gone.

        Permission to write depends on the lease's keys, so restricted callers need current state.
        """
        return (None if caller.is_bounded else self.get(number)) or await self.find(number)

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


def _cache_put(memory: dict[int, _T], number: int, what: _T) -> None:
    """Add an entry to a cache, evicting the oldest one if the cache is full."""
    if len(memory) >= CACHE_MAX:
        del memory[next(iter(memory))]
    memory[number] = what


KEEPALIVE_BATCH_MAX: Final = 256
"""The most keepalives of one stream to handle together, which takes a few milliseconds."""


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
                "LeaseLeases": async_unary(pb.EmptyRequest, self._list),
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
        header = self._headers.at(check(outcome).revision)
        return pb.LeaseGrantResponse(header=header, ID=number, TTL=ttl_s).SerializeToString()

    async def _revoke(self, request: pb.LeaseRevokeRequest) -> pb.HeaderResponse:
        lease = await self._leases.find_for_write(self._node, request.ID)
        if lease is None:
            raise EtcdError.LEASE_NOT_FOUND.error()
        outcome = await self._node.revoke_lease(self._node.new_request_id(), lease.id)
        return pb.HeaderResponse(header=self._headers.at(check(outcome).revision))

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

    async def _list(self, _request: pb.EmptyRequest) -> pb.LeaseLeasesResponse:
        """List all leases, those closest to expiry first. As in etcd, this needs no leader."""
        await wait_until_caught_up(self._node)
        response, after = pb.LeaseLeasesResponse(header=self._headers.now()), ""
        pages: list[list[tuple[int, str]]] = []
        while leases := self._node.leases(after, limit=LEASES_PER_SLICE):
            pages.append(sorted((lease.remaining_ms, lease.id) for lease in leases))
            after = leases[-1].id
            await asyncio.sleep(0)  # yield to the event loop
        by_expiry = merge(*pages)
        while page := tuple(islice(by_expiry, LEASES_PER_SLICE)):
            response.leases.extend(pb.LeaseStatus(ID=lease_number(lease)) for _, lease in page)
            await asyncio.sleep(0)
        return response


async def renew_lease(node: KvService, leases: LeaseIndex, number: int) -> int:
    """Renew a lease and return its TTL in seconds, or 0 if it does not exist.

    Raises ``PermissionDenied``.
    """
    lease = await leases.find_for_write(node, number)
    if lease is None:
        return 0
    outcome = await node.keep_alive(node.new_request_id(), lease.id)
    if outcome.status is Status.LEASE_NOT_FOUND:
        return 0
    check(outcome)
    return lease.ttl_ms // 1000


class KeepAlives:
    """The ``LeaseKeepAlive`` stream. Every message is checked against current permissions."""

    def __init__(self, callers: Callers, headers: Headers, leases: LeaseIndex) -> None:
        self._callers = callers
        self._headers = headers
        self._leases = leases

    def handlers(self) -> Handlers:
        handler = stream(pb.LeaseKeepAliveRequest, self._keep_alive)
        return service("etcdserverpb.Lease", stream={"LeaseKeepAlive": handler})

    async def _keep_alive(self, messages: Messages[pb.LeaseKeepAliveRequest]) -> None:
        """Renew the requested leases in batches, and respond in the order of the requests.

        Clients renew all their leases on one stream, and repeat a request until they get a
        response. They treat TTL 0 as expiry, and may stop renewing after an error.
        """
        waiting = asyncio.Queue[int | Exception | None](KEEPALIVE_BATCH_MAX)
        reading = asyncio.ensure_future(_read(messages, waiting))
        is_first = True
        try:
            while True:
                requests = [await waiting.get()]
                while not waiting.empty():
                    requests.append(waiting.get_nowait())
                numbers = [number for number in requests if isinstance(number, int)]
                ttls = await self._renew_all(messages.call, set(numbers))
                for number in numbers:
                    ttl_s = ttls[number]
                    if isinstance(ttl_s, PermissionDenied) and not is_first:
                        ttl_s = 0  # an error would stop the renewal of the other leases too
                    if isinstance(ttl_s, BaseException):
                        raise ttl_s
                    is_first = False
                    now = self._headers.now()
                    await messages.send(pb.LeaseKeepAliveResponse(header=now, ID=number, TTL=ttl_s))
                end = requests[-1]
                if isinstance(end, Exception):
                    raise end
                if end is None:
                    return
        finally:
            reading.cancel()

    async def _renew_all(
        self, call: StreamCall, numbers: Collection[int]
    ) -> Mapping[int, int | BaseException]:
        """Renew leases concurrently, so that they share a log entry. Return each TTL or error."""

        async def renew(number: int) -> int:
            node = await self._callers.service_for(call, may_wait=True)
            return await renew_lease(node, self._leases, number)

        ended = await asyncio.gather(*map(renew, numbers), return_exceptions=True)
        return dict(zip(numbers, ended, strict=True))


async def _read(
    messages: Messages[pb.LeaseKeepAliveRequest], waiting: "asyncio.Queue[int | Exception | None]"
) -> None:
    """Queue the lease ID of each request, and finally None or the stream's error."""
    try:
        while (request := await messages.receive()) is not None:
            await waiting.put(request.ID)
    except Exception as error:  # noqa: BLE001 - raised after the responses to earlier requests
        await waiting.put(error)
    else:
        await waiting.put(None)
