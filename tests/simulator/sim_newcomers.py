"""Clients that acquire a lock without a lease, so that the node grants one for them.

Some retry under the same request ID at other nodes, and some send only once. A request that was
definitely rejected, or was withdrawn as the Python client does it, must not leave an entry in the
lock's queue.
"""

import asyncio
from asyncio import Future
from collections.abc import Sequence
from contextlib import suppress
from random import Random

from kvorum.errors import KvorumError, OutcomeUnknown, RequestIdReused
from kvorum.node.kv.locks import QueueEntry, enqueue_id_for
from kvorum.node.service import KvService
from kvorum.schemas.conventions import lease_id_for
from tests.simulator.sim_clients import Actor, Line, Machine
from tests.simulator.told import Absent, Claimed, Told

_NAME = "prize"
_STEM = b"_locks/prize/"
_TTL_MS = 1500


class Newcomer(Actor):
    def __init__(
        self, name: str, machines: Sequence[Machine], line: Line, told: Told, random: Random
    ) -> None:
        super().__init__(name, machines, line, random)
        self._responses = told

    async def run(self) -> None:
        """Acquire the lock repeatedly until ``stopping`` is set, then let the leases expire."""
        while not self.stopping:
            await asyncio.sleep(self._random.random() * 2)
            await self._claim()

    async def _claim(self) -> None:
        request_id, is_repeatable = self._new_id(), self._random.random() < 0.5
        wait_s, queue = self._random.random() * 1.5, self._random.random() < 0.7

        def ask(service: KvService) -> Future[QueueEntry]:
            claiming = service.locks.acquire_with_new_lease(
                _NAME,
                _TTL_MS,
                wait_s=wait_s,
                queue=queue,
                request_id=request_id,
                is_repeatable=is_repeatable,
            )
            return asyncio.ensure_future(claiming)

        if is_repeatable and self._random.random() < 0.3:
            await self._overtake_grant(request_id, queue=queue)
        for _ in range(4 if is_repeatable else 1):
            try:
                claim = await self._call(ask)
            except OutcomeUnknown:
                if is_repeatable and self._random.random() < 0.3:
                    await self._withdraw(request_id)
                    return
            except KvorumError:
                if not is_repeatable:
                    await self._look(_STEM + lease_id_for(request_id).encode())
                    return
            else:
                self._responses.claimed.append(
                    Claimed(_STEM, claim.lease, claim.token, claim.position, claim.revision)
                )
                await self._leave(claim)
                return
            await asyncio.sleep(self._random.random() * 0.3)

    async def _overtake_grant(self, request_id: str, *, queue: bool) -> None:
        """Imitate an attempt whose entry reached the log without its grant, which is rare."""
        lease, enqueue_id = lease_id_for(request_id), enqueue_id_for(request_id)
        with suppress(KvorumError):
            await self._call(
                lambda service: asyncio.ensure_future(
                    service.locks.acquire(
                        _NAME, lease, wait_s=0, queue=queue, request_id=enqueue_id
                    )
                )
            )

    async def _withdraw(self, request_id: str) -> None:
        """Use up the ID of a request without a response, and then revoke its lease."""
        lease = lease_id_for(request_id)
        with suppress(KvorumError):
            with suppress(RequestIdReused):
                await self._call(lambda service: service.revoke_lease(request_id, lease))
            await self._call(lambda service: service.revoke_lease(f"{request_id}-end", lease))
            await self._look(_STEM + lease.encode())

    async def _look(self, key: bytes) -> None:
        """Read the current revision, and record that ``key`` must not exist at that revision.

        ``key`` is the lock key of a request that was rejected or withdrawn.
        """
        with suppress(KvorumError):
            read = await self._call(lambda service: service.get("", key))
            self._responses.absent.append(Absent(key, read.revision))

    async def _leave(self, claim: QueueEntry) -> None:
        await asyncio.sleep(self._random.random())
        if self._random.random() < 0.5:
            return  # Imitate a crash.
        request_id = f"{self.name}-{self._count}-end"
        with suppress(KvorumError):
            await self._call(lambda service: service.revoke_lease(request_id, claim.lease))
