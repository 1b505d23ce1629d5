"""The workload of clients of etcd's Lock service, which abandon requests and retry elsewhere.

A lock must be granted only to the oldest key in its queue. That key must then stay until its holder
unlocks or its lease ends, whatever the cleanup after an abandoned request does.
"""

import asyncio
from contextlib import closing, suppress

from msgspec import Struct

from kvorum.etcd.convert import lease_id
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.net.http2.calls import CallFailed
from tests.simulator.history import WrongAnswer
from tests.simulator.oracle import Oracle
from tests.simulator.workloads.base import Workload
from tests.simulator.workloads.etcd_port import EtcdPort

_NAME = b"mutex"
_CLIENTS = 3
_ATTEMPTS = 4


class _Held(Struct, frozen=True):
    """A lock that was granted at ``revision``, and kept at least until ``until_s``."""

    key: bytes
    lease: int
    revision: int
    until_s: float


class EtcdLocks(Workload):
    def start(self) -> None:
        self._port = EtcdPort(self.cluster, self.line, self.random)
        self._held: list[_Held] = []
        for _ in range(_CLIENTS):
            self.add_client(self._hold, pause_s=0.8)

    async def _hold(self) -> None:
        with suppress(CallFailed):
            lease = (await self._port.call("LeaseGrant", pb.LeaseGrantRequest(TTL=3))).ID
            if (granted := await self._lock(lease)) is None:
                return
            await asyncio.sleep(self.random.random() * 0.8)
            self._held.append(_Held(granted.key, lease, granted.header.revision, self.loop.time()))
            self.counts["etcd locks"] += 1
            await self._port.call("Unlock", pb.UnlockRequest(key=granted.key))

    async def _lock(self, lease: int) -> pb.LockResponse | None:
        """Wait for the lock on one node after another, each for a random time."""
        for _ in range(_ATTEMPTS):
            with suppress(CallFailed), closing(self._port.open("Lock")) as call:
                call.send(pb.LockRequest(name=_NAME, lease=lease))
                response: pb.LockResponse = await call.receive(self.random.choice((0.01, 0.3, 1.5)))
                return response
        return None

    def check(self, oracle: Oracle) -> None:
        store = oracle.store
        for held in sorted(self._held, key=lambda each: each.revision):
            keys = store.at(held.revision)
            queue = sorted((keys[k].create_revision, k) for k in keys if k.startswith(_NAME + b"/"))
            if not queue or queue[0][1] != held.key:
                raise WrongAnswer(f"{held} was granted, but the queue was {queue}")
            for revision, made in enumerate(store.events[held.revision :], held.revision + 1):
                if held.key in made and made[held.key] is None:
                    index = oracle.made_by[revision]
                    is_expired = index in store.endings[lease_id(held.lease)]
                    if not is_expired and self.appended_s(index) < held.until_s:
                        raise WrongAnswer(f"{held} was deleted at revision {revision}")
                    break
