"""The ``LeaseKeepAlive`` stream.

A client renews all its leases on one stream, and repeats a request until it gets a response. It
treats TTL 0 as expiry, and may stop renewing after an error.

A stream works in *rounds*. A round renews the leases of all requests that arrived during the
previous one, each lease once, and then responds in the order of the requests. A slower disk thus
makes rounds larger, and does not limit how many leases a client can keep. No response comes from a
renewal that was proposed before its request arrived.
"""

import asyncio
from collections.abc import Mapping, Sequence
from typing import Final

from kvorum.errors import KvorumError, PermissionDenied
from kvorum.etcd.api import Callers, Headers, Messages, service, stream
from kvorum.etcd.errors import check
from kvorum.etcd.lease import LeaseIndex
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.requests.results import renewed_ttls_ms
from kvorum.mvcc.types import Status
from kvorum.net.http2.calls import CallFailed, Handlers, StreamCall
from kvorum.node.api import KvService

SLICE: Final = 256
"""The requests to read or respond to per loop iteration. Every stream may hold this many."""
REQUESTS_PER_PENDING_WRITE: Final = 50
"""Beyond that, all streams together hold at most this multiple of PENDING_WRITES_MAX."""
SHARE: Final = 4
"""One stream uses at most a quarter of a limit that it shares with other clients."""

type _Renewed = dict[int, int | Exception]
"""The TTL in seconds or the error, by lease number."""


class _Budget:
    """The number of requests that all streams have read and not responded to."""

    def __init__(self, held_max: int) -> None:
        self.held_max = held_max
        self.held = 0


class _Requests:
    """The lease numbers that one stream has requested. Reading pauses while it holds too many."""

    def __init__(self, budget: _Budget) -> None:
        self._budget = budget
        self._waiting: list[int] = []
        self._held = 0  # includes those of the current round
        self._has_arrived = asyncio.Event()
        self._has_room = asyncio.Event()
        self._has_ended = False
        self._error: Exception | None = None

    async def read(self, messages: Messages[pb.LeaseKeepAliveRequest]) -> None:
        """Collect requests until the client's last one, or until the stream fails."""
        try:
            while (request := await messages.receive()) is not None:
                self._waiting.append(request.ID)
                self._held += 1
                self._budget.held += 1
                self._has_arrived.set()
                if not self._held % SLICE:
                    await asyncio.sleep(0)
                while self._is_full():
                    self._has_room.clear()
                    await self._has_room.wait()
        except Exception as error:  # noqa: BLE001 - raised after the responses to earlier requests
            self._error = error
        self._has_ended = True
        self._has_arrived.set()

    def _is_full(self) -> bool:
        budget = self._budget
        is_spent = budget.held >= budget.held_max or self._held * SHARE >= budget.held_max
        return is_spent and self._held >= SLICE

    async def take(self, count_max: int) -> list[int]:
        """Wait for requests and return the oldest ones, or none once the stream has ended."""
        while not (self._waiting or self._has_ended):
            self._has_arrived.clear()
            await self._has_arrived.wait()
        if not self._waiting and self._error is not None:
            raise self._error
        numbers = self._waiting[:count_max]
        del self._waiting[:count_max]
        return numbers

    def release(self, count: int) -> None:
        """Record that ``count`` requests have their responses."""
        self._held -= count
        self._budget.held -= count
        self._has_room.set()

    def close(self) -> None:
        self.release(self._held)


class KeepAlives:
    """The handler of ``LeaseKeepAlive``. Every round is checked against current permissions."""

    def __init__(
        self, own: KvService, callers: Callers, headers: Headers, leases: LeaseIndex
    ) -> None:
        options = own.options
        self._callers = callers
        self._headers = headers
        self._leases = leases
        self._budget = _Budget(REQUESTS_PER_PENDING_WRITE * options.pending_writes_max)
        self._round_max = max(SLICE, self._budget.held_max)
        self._command_leases_max = max(2, options.batch_weight_max // SHARE)

    def handlers(self) -> Handlers:
        handler = stream(pb.LeaseKeepAliveRequest, self._keep_alive)
        return service("etcdserverpb.Lease", stream={"LeaseKeepAlive": handler})

    async def _keep_alive(self, messages: Messages[pb.LeaseKeepAliveRequest]) -> None:
        requests, is_first = _Requests(self._budget), True
        reading = asyncio.ensure_future(requests.read(messages))
        try:
            while numbers := await requests.take(self._round_max):
                renewed = await self._renew_all(messages.call, list(dict.fromkeys(numbers)))
                first = renewed.get(numbers[0])
                if is_first and isinstance(first, PermissionDenied):
                    raise first
                await self._respond(messages.call, numbers, renewed)
                requests.release(len(numbers))
                is_first = False
        finally:
            reading.cancel()
            requests.close()

    async def _respond(self, call: StreamCall, numbers: Sequence[int], renewed: _Renewed) -> None:
        response = pb.LeaseKeepAliveResponse(header=self._headers.now())
        for count, number in enumerate(numbers, 1):
            ttl_s = renewed.get(number, 0)
            if isinstance(ttl_s, PermissionDenied):
                ttl_s = 0  # An error would stop the renewal of the other leases too.
            if isinstance(ttl_s, Exception):
                raise ttl_s
            response.ID, response.TTL = number, ttl_s
            await call.send(response.SerializeToString())
            if not count % SLICE:
                await asyncio.sleep(0)

    async def _renew_all(self, call: StreamCall, numbers: Sequence[int]) -> _Renewed:
        """Renew leases in concurrent groups. The result omits leases that were not found."""
        node = await self._callers.service_for(call, may_wait=True)
        found = list((await self._leases.find_all_for_write(node, numbers)).items())
        renewed: _Renewed = {}
        size = self._command_leases_max
        if len(found) <= size:
            await _renew(node, dict(found), renewed)
            return renewed
        async with asyncio.TaskGroup() as group:
            for first in range(0, len(found), size):
                group.create_task(_renew(node, dict(found[first : first + size]), renewed))
                await asyncio.sleep(0)
        return renewed


async def _renew(node: KvService, leases: Mapping[int, str], renewed: _Renewed) -> None:
    """Renew leases, given as IDs by number, and add each result to ``renewed``."""
    try:
        ttls_ms = await _renew_together(node, list(leases.values()))
    except (KvorumError, CallFailed) as error:
        renewed.update(dict.fromkeys(leases, error))
        is_denied = isinstance(error, PermissionDenied)
    else:
        is_denied = False
        for number, ttl_ms in zip(leases, ttls_ms, strict=True):
            renewed[number] = ttl_ms // 1000
    if is_denied and len(leases) > 1:
        await _renew_permitted(node, leases, renewed)


async def _renew_permitted(node: KvService, leases: Mapping[int, str], renewed: _Renewed) -> None:
    """Renew those leases of a denied group that the caller may renew."""
    permitted: dict[int, str] = {}
    for number, lease in leases.items():
        try:
            node.check_renewal(lease)
        except KvorumError as error:
            renewed[number] = error
        else:
            permitted[number] = lease
    await _renew(node, permitted, renewed)


async def _renew_together(node: KvService, leases: Sequence[str]) -> Sequence[int]:
    """Renew leases with one command, and return their TTLs in ms, or 0 for those that are gone."""
    if not leases:
        return ()
    if len(leases) > 1:
        return renewed_ttls_ms(
            check(await node.keep_all_alive(node.new_request_id(), leases), node)
        )
    outcome = await node.keep_alive(node.new_request_id(), leases[0])
    return (
        (0,) if outcome.status is Status.LEASE_NOT_FOUND else renewed_ttls_ms(check(outcome, node))
    )
