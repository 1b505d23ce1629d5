"""Clients that repeatedly compete for one lock or election while renewing a lease.

They release the lock, revoke the lease, or stop renewing it to imitate a crash. A holder writes to
a protected key in transactions that require its lock key to still exist.
"""

import asyncio
from asyncio import Future
from collections.abc import Awaitable, Callable, Sequence
from random import Random
from typing import Final

from kvorum.mvcc.commands import Compare, Field, PutOp, Relation
from kvorum.mvcc.types import Status
from kvorum.node.kv.locks import LockService, QueueEntry
from kvorum.node.service import KvService
from tests.simulator.linearizability import Answer, Kind, Operation
from tests.simulator.sim_clients import Actor, Line, Machine
from tests.simulator.told import Claimed, Guarded, Told, Write
from tests.simulator.trace import Trace

TTLS_MS: Final = (1000, 2000)
_ROUNDS_MAX: Final = 5
_ATTEMPTS: Final = 6


class Contender(Actor):
    """A client that competes for the lock ``wants``, and renews its lease in the background.

    If ``leads`` is set, it campaigns in the election of that name instead.
    """

    def __init__(
        self,
        name: str,
        machines: Sequence[Machine],
        line: Line,
        told: Told,
        *,
        wants: str,
        leads: bool,
        random: Random,
        trace: Trace,
    ) -> None:
        super().__init__(name, machines, line, random)
        self.operations: list[Operation] = []
        """Used only to check the real-time order of revisions."""
        self._responses = told
        self._wants = wants
        self._leads = leads
        self._stem = stem_of(wants, leads=leads)
        self._trace = trace

    async def run(self) -> None:
        """Compete until ``stopping`` is set, then let the lease expire."""
        while not self.stopping:
            await asyncio.sleep(self._random.random() * 0.5)
            request_id, ttl_ms = self._new_id(), self._random.choice(TTLS_MS)
            granted = await self._try(
                lambda service: service.grant_lease(request_id, request_id, ttl_ms)  # noqa: B023
            )
            if granted is None or granted.status is not Status.SUCCESS:
                continue
            renewing = asyncio.ensure_future(self._renew(request_id, ttl_ms / 3000))
            try:
                await self._live(request_id)
            finally:
                renewing.cancel()
                await asyncio.wait([renewing])
            if not renewing.cancelled():
                renewing.result()

    async def _live(self, lease: str) -> None:
        """Acquire and release the lock a few times with one lease, then revoke or abandon it."""
        for _ in range(self._random.randint(1, _ROUNDS_MAX)):
            if self.stopping or not await self._round(lease):
                return
        if self._random.random() < 0.5:
            request_id = self._new_id()
            await self._try(lambda service: service.revoke_lease(request_id, lease))

    async def _renew(self, lease: str, every_s: float) -> None:
        while True:
            await asyncio.sleep(every_s)
            request_id = self._new_id()
            await self._try(lambda service: service.keep_alive(request_id, lease))  # noqa: B023

    # --- One round ---

    async def _round(self, lease: str) -> bool:
        """Acquire, hold and release the lock. Return False if the lease is to be abandoned."""
        claim = await self._acquired(lease)
        if claim is None:
            return False
        for _ in range(self._random.randrange(3)):
            await asyncio.sleep(self._random.random() * 0.4)
            if claim.is_held:
                await self._write_guarded(claim)
            elif self._leads:
                await self._proclaim(claim)
        if self._random.random() < 0.2:
            return False  # Imitate a crash.
        for _ in range(_ATTEMPTS):
            if await self._ask(lambda claims: claims.release(self._wants, lease)) is not None:
                break
        return True

    async def _acquired(self, lease: str) -> QueueEntry | None:
        """Try to acquire the lock. Return the queue entry of the last attempt, held or not."""
        claim: QueueEntry | None = None
        for _ in range(_ATTEMPTS):
            wait_s, queue = self._random.random() * 1.4, self._random.random() < 0.9
            claim = await self._record(
                lambda claims: claims.acquire(
                    self._wants,
                    lease,
                    wait_s=wait_s,  # noqa: B023 - called within this iteration
                    queue=queue,  # noqa: B023
                )
            )
            if claim is not None and claim.is_held:
                break
            await asyncio.sleep(self._random.random() * 0.1)
        return claim

    async def _write_guarded(self, claim: QueueEntry) -> None:
        request_id, stem = self._new_id(), self._stem
        own, token = stem + claim.lease.encode(), claim.token
        stands = Compare(own, Field.CREATE_REVISION, Relation.EQUAL, token)
        if self._leads and self._random.random() < 0.5:
            await self._proclaim(claim)
            return
        put = PutOp(b"guarded/" + stem, b"%d" % token)
        outcome = await self._try(lambda service: service.write(request_id, (stands,), (put,)))
        if outcome is not None:
            self._responses.writes.append(Write(request_id, outcome.status, outcome.revision))
            if outcome.status is Status.SUCCESS:
                self._responses.guarded.append(Guarded(stem, claim.lease, token, outcome.revision))

    async def _proclaim(self, claim: QueueEntry) -> None:
        """Publish a value as the leader. This must fail for a candidate that is still waiting."""
        value = b'"%d"' % self._count
        await self._record(lambda claims: claims.proclaim(self._wants, claim.lease, value))

    async def _record(
        self, ask: Callable[[LockService], Awaitable[QueueEntry]]
    ) -> QueueEntry | None:
        """Make a lock request, and record and return its queue entry. Return None on failure."""
        start = self._loop.time()
        claim = await self._ask(ask)
        if claim is None:
            return None
        self._responses.claimed.append(
            Claimed(self._stem, claim.lease, claim.token, claim.position, claim.revision)
        )
        end, revision = self._loop.time(), claim.revision
        operation = Operation(self.name, "", Kind.GET, (), Answer.MISSING, start, end, revision)
        self.operations.append(operation)
        if self._trace.is_on:
            self._trace.tell(self.name, self._wants, "position", claim.position, claim.token)
        return claim

    # --- Helpers ---

    async def _ask[T](self, ask: Callable[[LockService], Awaitable[T]]) -> T | None:
        def begin(service: KvService) -> Future[T]:
            return asyncio.ensure_future(ask(service.elections if self._leads else service.locks))

        return await self._try(begin)


def stem_of(wants: str, *, leads: bool) -> bytes:
    """Return the key prefix of a lock or election. The name must not need escaping."""
    return (b"_elections/" if leads else b"_locks/") + wants.encode() + b"/"
