"""A client of etcd's Lease service, and the check of its renewals.

It grants the same few IDs again and again with different TTLs, and renews them all on one stream.
"""

import asyncio
from collections.abc import Callable, Iterable
from contextlib import closing, suppress

from msgspec import Struct

from kvorum.etcd.convert import lease_id
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.net.http2.calls import CallFailed
from tests.simulator.history import WrongAnswer
from tests.simulator.plain_store import PlainStore
from tests.simulator.workloads.base import Workload
from tests.simulator.workloads.etcd_port import EtcdPort
from tests.simulator.workloads.etcd_requests import Requests

_NUMBERS = (0xE1, 0xE2, 0xE3)


class Renewal(Struct, frozen=True):
    """The response to a keep-alive. A TTL of 0 means that the lease does not exist."""

    lease: int
    ttl_s: int
    granted_s: float  # When the last acknowledged grant was sent.
    sent_s: float
    received_s: float


class LeaseClient:
    def __init__(self, workload: Workload, port: EtcdPort, requests: Requests) -> None:
        self.renewals: list[Renewal] = []
        self._workload = workload
        self._port = port
        self._requests = requests
        self._granted_s: dict[int, float] = {}

    async def grant(self) -> None:
        """Grant a lease, usually after revoking the one that has its ID."""
        random = self._workload.random
        number = random.choice(_NUMBERS)
        if number in self._granted_s and random.random() < 0.7:
            with suppress(CallFailed):
                await self._port.call("LeaseRevoke", pb.LeaseRevokeRequest(ID=number))
        start_s = self._workload.loop.time()
        with suppress(CallFailed):
            request = pb.LeaseGrantRequest(ID=number, TTL=random.randint(1, 3))
            response = await self._port.call("LeaseGrant", request)
            self._workload.saw(response.header.revision, start_s)
            self._granted_s[number] = start_s
            self._requests.leases = list(self._granted_s)

    async def keep_alive(self) -> None:
        """Renew all leases a few times on one stream."""
        workload = self._workload
        with suppress(CallFailed), closing(self._port.open("LeaseKeepAlive")) as stream:
            for _ in range(workload.random.randint(1, 4)):
                sent_s, granted = workload.loop.time(), dict(self._granted_s)
                for number in granted:
                    stream.send(pb.LeaseKeepAliveRequest(ID=number))
                for number, granted_s in granted.items():
                    response, now_s = await stream.receive(), workload.loop.time()
                    if number != response.ID:
                        raise WrongAnswer(f"the renewal of lease {number} returned {response}")
                    self.renewals.append(Renewal(number, response.TTL, granted_s, sent_s, now_s))
                    workload.counts["etcd renewals"] += 1
                await asyncio.sleep(workload.random.random() * 0.6)


def check_renewals(
    store: PlainStore, renewals: Iterable[Renewal], appended_s: Callable[[int], float]
) -> None:
    """Raise :class:`WrongAnswer` unless the log explains every response to a keep-alive.

    ``appended_s`` returns when the entry with an index was appended.
    """
    for renewal in renewals:
        lease, received_s = lease_id(renewal.lease), renewal.received_s
        if renewal.ttl_s:
            ttls_ms = [
                ttl_ms
                for index, ttl_ms in store.renewals[lease]
                if renewal.sent_s <= appended_s(index) <= received_s
            ]
            if renewal.ttl_s * 1000 not in ttls_ms:
                raise WrongAnswer(f"{renewal}, but the log renewed it for {ttls_ms} ms then")
        elif not any(
            renewal.granted_s <= appended_s(at) <= received_s for at in store.endings[lease]
        ):
            raise WrongAnswer(f"{renewal}, but the lease was alive")
