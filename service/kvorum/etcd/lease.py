"""``etcdserverpb.Lease``: keys that go when their client does."""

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
from kvorum.node.types import LeaseView
from kvorum.node.writes import TTL_MS_MAX

# --- known_leases:
# Leases by the numbers that clients know, whichever front end granted them.

LEASES_PER_SLICE: Final = 1000
CACHE_MAX: Final = 10_000
"""And so many that are not there."""

_T = TypeVar("_T")


class _Search:
    """One look at all leases, for all who wanted some when it began."""

    __slots__ = ("found", "is_over", "newest", "wanted")

    def __init__(self) -> None:
        self.wanted: set[int] = set()
        self.found: dict[int, str] = {}
        self.newest: Lease | None = None  # when it began
        self.is_over = False


class LeaseIndex:
    """Of one node. Only a look at all leases finds one of another front end; its id is kept."""

    def __init__(self, node: KvService) -> None:
        self._node = node
        self._found: dict[int, str] = {}
        self._missed: dict[int, Lease] = {}  # with the newest one of those that were looked at
        self._next = _Search()
        self._scan_lock = asyncio.Lock()

    def id_of(self, number: int) -> str:
        """Empty for 0, which is no lease; there need not be one with the id."""
        return self._found.get(number) or lease_id(number)

    def get(self, number: int) -> LeaseView | None:
        """As this node has it; None also for one that has to be searched for."""
        try:
            return self._node.lease(self.id_of(number))
        except LeaseNotFound:
            self._found.pop(number, None)
            return None

    def unknown(self, numbers: Iterable[int]) -> list[int]:
        """Those that have to be searched for."""
        return [number for number in numbers if number and self.get(number) is None]

    async def find(self, number: int) -> LeaseView | None:
        """Among all that were granted so far. Those who ask at once share one look."""
        await self._node.catch_up()
        if (lease := self.get(number)) is not None or number <= 0:
            return lease  # numbers of others are positive
        if self._is_missed(number):
            return None
        search = self._next
        search.wanted.add(number)
        async with self._scan_lock:
            if not search.is_over:  # also if whoever looked before has given up
                await self._scan(search)
        if number in search.found:
            _cache_put(self._found, number, search.found[number])
        elif search.newest is not None:
            _cache_put(self._missed, number, search.newest)
        return self.get(number)

    def _is_missed(self, number: int) -> bool:
        """A look did not find it, and it has not come since."""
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
        if search is self._next:  # whoever comes from now on may want one that was passed
            self._next = _Search()
        search.newest = next(reversed(self._node.newest_leases()), None)
        after = ""
        while leases := self._node.leases(after, limit=LEASES_PER_SLICE):
            for lease in leases:
                if (number := lease_number(lease.id)) in search.wanted:
                    search.found[number] = lease.id
            after = leases[-1].id
            await asyncio.sleep(0)  # a turn for others
        search.is_over = True


def _cache_put(memory: dict[int, _T], number: int, what: _T) -> None:
    """The oldest one makes room."""
    if len(memory) >= CACHE_MAX:
        del memory[next(iter(memory))]
    memory[number] = what


# --- lease

KEEPALIVE_BATCH_MAX: Final = 256
"""Requests of one stream that are answered together: others have a turn after some milliseconds."""


class Leases:
    """Leases of other front ends can be renewed and revoked, too, under derived numbers."""

    def __init__(
        self, node: KvService, headers: Headers, leases: LeaseIndex, *, ttl_s_min: int
    ) -> None:
        """``ttl_s_min``: shorter ones are granted for so long, and their clients are told."""
        self._node = node
        self._leases = leases
        self._headers = headers
        self._ttl_s_min = ttl_s_min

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
        number = request.ID or lease_number(request_id)  # positive, and nobody else's
        reply = Reply(call, partial(self._granted, number, ttl_s))
        reply.wait_for(self._node.grant_lease(request_id, lease_id(number), ttl_s * 1000))

    def _granted(self, number: int, ttl_s: int, outcome: Outcome) -> bytes:
        header = self._headers.at(check(outcome).revision)
        return pb.LeaseGrantResponse(header=header, ID=number, TTL=ttl_s).SerializeToString()

    async def _revoke(self, request: pb.LeaseRevokeRequest) -> pb.HeaderResponse:
        lease = await self._leases.find(request.ID)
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
        """Those that end first come first."""
        await self._node.catch_up()
        response, after = pb.LeaseLeasesResponse(header=self._headers.now()), ""
        pages: list[list[tuple[int, str]]] = []
        while leases := self._node.leases(after, limit=LEASES_PER_SLICE):
            pages.append(sorted((lease.remaining_ms, lease.id) for lease in leases))
            after = leases[-1].id
            await asyncio.sleep(0)  # a turn for others
        by_expiry = merge(*pages)
        while page := tuple(islice(by_expiry, LEASES_PER_SLICE)):
            response.leases.extend(pb.LeaseStatus(ID=lease_number(lease)) for _, lease in page)
            await asyncio.sleep(0)
        return response


async def renew_lease(node: KvService, leases: LeaseIndex, number: int) -> int:
    """Seconds that the lease has again; 0 if there is none. Raises ``PermissionDenied``."""
    # Its keys decide who may renew it, and a node that lags does not know all of them.
    lease = None if node.is_bounded else leases.get(number)
    lease = lease or await leases.find(number)
    if lease is None:
        return 0
    outcome = await node.keep_alive(node.new_request_id(), lease.id)
    if outcome.status is Status.LEASE_NOT_FOUND:
        return 0
    check(outcome)
    return lease.ttl_ms // 1000


class KeepAlives:
    """The one stream of leases: each of its messages counts by what the caller may do by then."""

    def __init__(self, callers: Callers, headers: Headers, leases: LeaseIndex) -> None:
        self._callers = callers
        self._headers = headers
        self._leases = leases

    def handlers(self) -> Handlers:
        return service(
            "etcdserverpb.Lease",
            stream={"LeaseKeepAlive": stream(pb.LeaseKeepAliveRequest, self._keep_alive)},
        )

    async def _keep_alive(self, messages: Messages[pb.LeaseKeepAliveRequest]) -> None:
        """Clients take a time of 0 for the end of a lease, and may give up after an error.

        They ask for all their leases on one stream, and again until they are answered.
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
                        ttl_s = 0  # an error would end the stream, which renews others, too
                    if isinstance(ttl_s, BaseException):
                        raise ttl_s
                    is_first = False
                    header = self._headers.now()
                    await messages.send(
                        pb.LeaseKeepAliveResponse(header=header, ID=number, TTL=ttl_s)
                    )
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
        """All at once, so that they make one entry of the log: seconds, or why it failed."""

        async def renew(number: int) -> int:
            node = await self._callers.service_for(call, is_patient=True)
            return await renew_lease(node, self._leases, number)

        ended = await asyncio.gather(*map(renew, numbers), return_exceptions=True)
        return dict(zip(numbers, ended, strict=True))


async def _read(
    messages: Messages[pb.LeaseKeepAliveRequest],
    waiting: "asyncio.Queue[int | Exception | None]",
) -> None:
    """All leases that the client names, in one turn if they are there; None or an error is last."""
    try:
        while (request := await messages.receive()) is not None:
            await waiting.put(request.ID)
    except Exception as error:  # noqa: BLE001 - it is raised behind the answers to what came before
        await waiting.put(error)
    else:
        await waiting.put(None)
