"""Guarantees about time: leases expire and survive when they should, and requests end.

Faults can delay all of these, so the workloads are not in the catalogue. They run without faults,
under the load or slowness that they create themselves.
"""

import asyncio
from asyncio import Future
from contextlib import closing, suppress
from functools import partial

from msgspec.structs import replace

from kvorum.errors import Conflict, OutcomeUnknown, Rejected
from kvorum.etcd.convert import lease_id
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.commands import Compare, EtcdTxn, Field, PutOp, Relation
from kvorum.mvcc.format_level import ALARMS_LEVEL, NEWEST_LEVEL
from kvorum.mvcc.types import Outcome
from kvorum.node.service import KvService
from tests.simulator.history import WrongAnswer
from tests.simulator.sim_disk import USUAL_SYNC_S
from tests.simulator.sim_node import RunningNode
from tests.simulator.workloads.base import Workload
from tests.simulator.workloads.etcd_port import EtcdPort

_START_S_MAX = 10.0
_SLACK_S = 1.0
_UNCHANGED = Compare(b"items/", Field.VERSION, Relation.GREATER, 0, b"items0")


class _OnUpgradedCluster(Workload):
    async def ready(self) -> RunningNode:
        """Wait until all nodes have the newest format level, and return one of them."""
        cluster = self.cluster

        def is_raised() -> bool:
            return {node.machine.level for node in cluster.running} == {NEWEST_LEVEL}

        await cluster.until(is_raised, _START_S_MAX, "the newest format level")
        return self.random.choice(cluster.running)


class _RangeComparisons(_OnUpgradedCluster):
    """The base of workloads whose transactions are applied in slices."""

    async def fill(self) -> None:
        await self.ready()
        puts = [PutOp(b"items/%d" % number, b"1") for number in range(40)]
        await self.write(lambda service, request_id: service.write(request_id, (), puts))

    async def compare(self, times: int) -> None:
        """Send a transaction that compares all items ``times`` times."""

        def submit(service: KvService) -> Future[Outcome]:
            future: Future[Outcome] = Future()
            service.submit(EtcdTxn(self.new_id(), (_UNCHANGED,) * times, ()), future)
            return future

        await self.ready()
        await self.attempt(submit)


class AbandonedLeases(_RangeComparisons):
    """Leases that are not renewed expire in time while clients keep comparing a range."""

    TTL_S = 1

    def start(self) -> None:
        self.add_client(self._abandon, pause_s=0.1)
        for _ in range(6):
            self.add_client(partial(self.compare, 1), pause_s=0.001)

    async def _abandon(self) -> None:
        await self.fill()
        node, lease = await self.ready(), self.new_id()
        ttl_ms = self.TTL_S * 1000
        await self.write(lambda service, request_id: service.grant_lease(request_id, lease, ttl_ms))
        life_s_max = 2 * self.TTL_S + node.member.options.request_timeout_s + _SLACK_S
        await self.cluster.until(
            lambda: not any(node.machine.lease(lease) for node in self.cluster.running),
            life_s_max,
            "the expiry of an abandoned lease",
        )
        self.counts["abandoned leases"] += 1


class BlockedWrites(_RangeComparisons):
    """A write behind an entry that takes longer than its timeout gets a response in time."""

    def start(self) -> None:
        self.add_client(self._write_behind_long_entry, pause_s=2.0)

    def heal(self) -> None:
        """Let the restarted nodes replay the long entries within the time limit of a recovery."""
        for machine in self.cluster.machines:
            machine.apply_step_s = 0.0

    async def _write_behind_long_entry(self) -> None:
        await self.fill()
        node = await self.ready()
        comparing = asyncio.ensure_future(self.compare(60))
        await self.cluster.until(lambda: node.machine.is_applying, _START_S_MAX, "a long entry")
        response: Future[Outcome] = Future()
        node.gate.call_soon(_put, node.service, self.new_id(), response)
        timeout_s = 2 * node.member.options.request_timeout_s + _SLACK_S
        await self.cluster.until(response.done, timeout_s, "a response to a blocked write")
        with suppress(Rejected, OutcomeUnknown):
            response.result()
        self.counts["blocked writes"] += 1
        await comparing
        await self.cluster.until(
            lambda: not any(node.machine.is_applying for node in self.cluster.running),
            _START_S_MAX,
            "the end of a long entry",
        )


def _put(service: KvService, request_id: str, response: Future[Outcome]) -> None:
    service.submit(EtcdTxn(request_id, (), (PutOp(b"blocked", b"1"),)), response)


class ManyRenewals(_OnUpgradedCluster):
    """Many leases that are renewed on one stream survive slow disks."""

    LEASES = 1800
    TTL_S = 3
    SYNC_S = 0.6

    def start(self) -> None:
        self._port = EtcdPort(self.cluster, self.line, self.random)
        self._is_done = False
        self.add_client(self._keep_leases, pause_s=1.0)

    async def _keep_leases(self) -> None:
        if self._is_done:
            return
        self._is_done = True
        node, numbers = await self.ready(), range(1, self.LEASES + 1)
        for first in range(0, self.LEASES, 600):
            await asyncio.gather(*map(self._grant, numbers[first : first + 600]))
        for machine in self.cluster.machines:
            machine.disk.sync_s = (self.SYNC_S, self.SYNC_S)
        with closing(self._port.open("LeaseKeepAlive", node)) as stream:
            for _ in range(3):
                for number in numbers:
                    stream.send(pb.LeaseKeepAliveRequest(ID=number))
                for number in numbers:
                    if not (await stream.receive(_START_S_MAX)).TTL:
                        raise WrongAnswer(f"lease {number} expired although it was being renewed")
                    self.counts["renewals on a slow disk"] += 1
        for machine in self.cluster.machines:
            machine.disk.sync_s = USUAL_SYNC_S

    async def _grant(self, number: int) -> None:
        lease, ttl_ms = lease_id(number), self.TTL_S * 1000
        await self.write(lambda service, request_id: service.grant_lease(request_id, lease, ttl_ms))


class EarlyRequests(Workload):
    """A request that needs a format level succeeds while the last member is still starting.

    A new cluster does not wait for that member. An upgrade beyond ``level_min`` does, and so must
    the request.
    """

    def start(self) -> None:
        self._is_done = False
        for machine in self.cluster.machines:
            machine.options = replace(machine.options, level_min=ALARMS_LEVEL)
        self._install_release(ALARMS_LEVEL)
        self.add_client(self._request_early, pause_s=0.01)

    def _install_release(self, level_max: int) -> None:
        """Set the newest format level that the nodes support from their next start on."""
        for machine in self.cluster.machines:
            machine.options = replace(machine.options, level_max=level_max)

    async def _request_early(self) -> None:
        if self._is_done:
            await asyncio.sleep(1)
            return
        self._is_done = True
        await self._request_without_last_member("a new cluster", ALARMS_LEVEL)
        self._install_release(NEWEST_LEVEL)
        for machine in self.cluster.machines:
            machine.crash(power=False)
            self.cluster.start(machine)
        await self._request_without_last_member("an upgraded cluster", NEWEST_LEVEL)

    async def _request_without_last_member(self, what: str, level: int) -> None:
        cluster, late = self.cluster, self.cluster.machines[0]
        late.crash(power=False)
        await cluster.until(lambda: cluster.leader, _START_S_MAX, "a leader")
        self.loop.call_later(self.random.uniform(0, 0.5), cluster.start, late)
        try:
            await self.call(
                lambda service: service.formats.require(level, "a feature"),
                cluster.leader,
            )
        except (Conflict, Rejected) as error:
            raise WrongAnswer(f"{what} rejected its first request: {error}") from error
        self.counts["early requests"] += 1
        await cluster.until(lambda: late.node, _START_S_MAX, "the start of the last member")
