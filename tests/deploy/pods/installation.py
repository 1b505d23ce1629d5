"""The environment for steps: a cluster, an installed release, and continuous writers."""

import time
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager
from typing import Any

from msgspec import Struct

from tests.deploy.pods.asking import REST_PORT, Nodes
from tests.deploy.pods.cluster import FakeKubernetes, KubernetesOptions
from tests.deploy.pods.image import Image
from tests.deploy.pods.pods import Pod
from tests.deploy.pods.releases import Release
from tests.deploy.pods.traffic import Tally, Traffic
from tests.faults.chaos.rest_client import Broken, NotSent, RestClient
from tests.support.wait import eventually_async

type Values = Mapping[str, Any]
SHORT_DELAYS: Values = {
    "minReadySeconds": 0,
    "preStopSeconds": 1,
    # A busy host stalls occasionally, and these tests count unplanned elections.
    "config": {"MIN_ELECTION_TIMEOUT_MS": 1500, "MAX_ELECTION_TIMEOUT_MS": 2500},
    "rollout": {
        "before": {"backoffLimit": 0, "extraArgs": ["--drain", "2s"]},
        "after": {"backoffLimit": 0},
    },
}
"""Chart values with shorter delays for tests."""
_ROLLOUT_S = 300.0
"""Helm's default timeout. With the chart's own delays, five pods take about 100 s."""


class Row(Struct, frozen=True):
    """The result of one step. ``elections`` is the increase of the term."""

    step: str
    seconds: float
    elections: int
    traffic: Tally


class Installation:
    """A release under load. ``rows`` receives the result of each step."""

    def __init__(self, cluster: FakeKubernetes, values: Values, rows: list[Row]) -> None:
        self.cluster = cluster
        self.release = Release(cluster)
        self.nodes = Nodes(cluster)
        self.values: dict[str, Any] = dict(values)
        self.rows = rows
        self._traffic: Traffic | None = None

    @property
    def traffic(self) -> Traffic:
        assert self._traffic is not None, "no client writes yet"
        return self._traffic

    async def install(self) -> None:
        await self.release.install(self.values)

    async def upgrade(self, *, wait: bool = True, **values: object) -> None:
        """Upgrade the release with changed values, and remember them if the upgrade succeeds."""
        wanted = {**self.values, **values}
        await self.release.upgrade(wanted, within_s=_ROLLOUT_S, wait=wait)
        self.values = wanted

    async def roll_back(self) -> None:
        """Roll back to the values of the last completed upgrade."""
        await self.release.upgrade(self.values, within_s=_ROLLOUT_S, event="rollback")

    async def start_writers(self) -> None:
        """Start the writers and wait for their first writes."""
        service = self.cluster.services.address(self.release.name)
        self._traffic = Traffic(service, REST_PORT, access=self.cluster.access)
        self._traffic.start()
        await self.progress(10)

    async def progress(self, writes: int) -> None:
        """Wait until ``writes`` more writes have been acknowledged."""
        wanted = len(self.traffic.acknowledged) + writes

        async def done() -> bool:
            return len(self.traffic.acknowledged) >= wanted

        await eventually_async(f"{writes} writes are acknowledged", done)

    async def writes_again_s(self) -> float:
        """Return the seconds from the last container's start until a new client can write.

        The existing writers are unsuitable, because they may still be waiting for a pod that is
        gone.
        """
        place = {0: (self.cluster.services.address(self.release.name), REST_PORT)}

        async def written() -> bool:
            self.cluster.check()
            with RestClient(place, self.cluster.access) as client:
                try:
                    response = await client.ask(0, "PUT", "/key/again", {"value": 1}, timeout_s=1.0)
                except NotSent, Broken:
                    return False
                return response.status in (200, 201)

        await eventually_async("a new client can write", written)
        return time.monotonic() - max(pod.started_s for pod in self.pods())

    @asynccontextmanager
    async def step(self, name: str) -> AsyncIterator[RunningStep]:
        """Record the block's duration, elections and errors. Writes must succeed after it."""
        await self.progress(20)
        self.traffic.take()
        step = RunningStep(await self.nodes.term())
        start_s = time.monotonic()
        yield step
        seconds = time.monotonic() - start_s
        await self.progress(20)
        step.elections = await self.nodes.term() - step.term
        self.rows.append(Row(name + step.note, seconds, step.elections, self.traffic.take()))

    async def judge(self) -> None:
        """Stop the writers and check that every node has every acknowledged write."""
        await self.traffic.stop()
        problems: list[str] = []
        readers = self.cluster.readers
        for pod in [*self.pods(), *(readers.pods.values() if readers is not None else ())]:
            problems += await self.traffic.verdict(pod.ip, REST_PORT)
        assert not problems, "\n".join(problems[:20])

    # --- what steps compare ---------------------------------------------------------

    def pods(self) -> Sequence[Pod]:
        """Return the existing pods, sorted by ordinal."""
        pods = sorted(self.cluster.stateful_set.pods.items())
        return [pod for _, pod in pods if not pod.is_gone]

    def pids(self) -> list[int]:
        """Return the PID of each pod's container, which changes when it restarts."""
        return [pod.container.pid if pod.container else 0 for pod in self.pods()]

    async def gone(self, pod: Pod) -> None:
        async def gone() -> bool:
            self.cluster.check()
            return pod.is_gone

        await eventually_async(f"{pod.name} is gone", gone)


class RunningStep:
    """A running step. ``elections`` is set at its end, and ``note`` extends its name."""

    def __init__(self, term: int) -> None:
        self.term = term
        self.elections = 0
        self.note = ""


@asynccontextmanager
async def installed(
    image: Image,
    rows: list[Row],
    *,
    values: Values = SHORT_DELAYS,
    options: KubernetesOptions | None = None,
) -> AsyncIterator[Installation]:
    """Install the chart and start the writers. On exit, check that no write was lost."""
    async with FakeKubernetes(image, options) as cluster:
        installation = Installation(cluster, values, rows)
        await installation.install()
        await installation.start_writers()
        try:
            yield installation
        except BaseException:
            await installation.traffic.stop()
            raise
        await installation.judge()


def table(rows: Sequence[Row]) -> str:
    reported = [
        f"{row.step:<49} {row.seconds:7.1f} {row.elections:5}  {row.traffic}" for row in rows
    ]
    return "\n".join([f"{'step':<49} {'seconds':>7} {'terms':>5}  clients", *reported])
