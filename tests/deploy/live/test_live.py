"""Five real nodes under a real Prometheus: every panel has data, and the right alerts fire.

The rules run ``PACE`` times faster than in production. See :mod:`tests.deploy.live.scaled`.
"""

import shutil
from collections.abc import AsyncIterator, Collection, Mapping, Sequence
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path

import pytest
import pytest_asyncio

from tests.deploy.dashboards.panels import Target, annotations, targets
from tests.deploy.dashboards.rare import RARE
from tests.deploy.live.fixed_disk import SERVE_WITH_FIXED_DISK
from tests.deploy.live.load import Load, prepare
from tests.deploy.live.prometheus import Alert, Preferred, Prometheus
from tests.deploy.live.scaled import scaled
from tests.deploy.rules.rule_file import RULES
from tests.faults.chaos.places import NODES, SPARE
from tests.faults.chaos.processes import Processes
from tests.support.wait import eventually_async
from tools.dashboards.annotations import RESOLUTION

VALUES = {"__rate_interval": "10s", "namespace": ".*", "job": "kvorum", "node": ".*"}
SETTINGS = {
    "SNAPSHOT_ENTRIES": "30",  # Every window must have a snapshot, even at a low rate of writes.
    "STATE_CHECK_INTERVAL_S": "2",
    "MIN_ELECTION_TIMEOUT_MS": "1000",  # The host may be busy.
    "MAX_ELECTION_TIMEOUT_MS": "1400",
}
WELL_S = 36
"""Longer than any scaled window or ``for`` of the rules that are measured in minutes."""

pytestmark = [
    pytest.mark.long,  # In CI, promtool tests the rules, and test_tiles.py runs Prometheus.
    pytest.mark.asyncio(loop_scope="module"),
    pytest.mark.timeout(300),  # each wait has a limit of its own, and some are long
]

MEMBER_DOWN = Alert("KvorumMemberDown", "warning")
QUORUM_LOST = Alert("KvorumQuorumLost", "critical")
REQUESTS_FAIL = Alert("KvorumHttpErrors", "critical")


class MonitoredCluster:
    """A cluster under load and the Prometheus that monitors it."""

    def __init__(self, nodes: Processes, watcher: Prometheus) -> None:
        self.nodes = nodes
        self._watcher = watcher
        self._began_s = 0.0

    async def begin(self) -> None:
        """Start a new observation period."""
        self._began_s = await self._watcher.now_s()

    async def fired(self) -> set[Alert]:
        """Return the alerts that have fired since :meth:`begin`."""
        return await self._watcher.alerts("firing", self._began_s, await self._watcher.now_s())

    async def fire(self, expected: Collection[Alert]) -> None:
        """Wait until all ``expected`` alerts have fired, and assert that no other has."""

        async def have_fired() -> bool:
            return set(expected) <= await self.fired()

        await eventually_async(f"{expected} fire", have_fired, within_s=40)
        assert await self.fired() == set(expected)

    async def resolve(self) -> None:
        async def nothing_fires() -> bool:
            return not await self._watcher.query('ALERTS{alertstate="firing"}')

        await eventually_async("everything resolves", nothing_fires, within_s=40)

    async def stay_healthy(self) -> None:
        async def long_enough() -> bool:
            seen = await self._watcher.number(f"min(count_over_time(up[{WELL_S + 30}s]))")
            return seen is not None and seen >= WELL_S

        await eventually_async("Prometheus has seen enough", long_enough, within_s=WELL_S + 30)
        assert await self.fired() == set()

        async def nothing_is_near() -> bool:
            """Check that no alert is pending or firing. A load spike can make one pend briefly."""
            return not await self._watcher.query("ALERTS")

        await eventually_async("no alert is pending", nothing_is_near)
        assert await self.fired() == set()

    async def marked(self, name: str) -> None:
        """Wait until the query of the named dashboard annotation returns data."""
        values = VALUES | {"__interval_ms": "5000", "__interval": "5s"}
        (query,) = {mark.filled(values) for mark in annotations() if mark.panel == name}

        async def is_there() -> bool:
            return bool(await self._watcher.query(query.replace(RESOLUTION, "1s")))

        await eventually_async(f"mark {name}", is_there)

    async def show_everything(self) -> None:
        """Wait until every query has data, except those that are empty on a healthy cluster."""
        empty = {rare.query for rare in RARE}
        for target in targets():
            if target.name not in empty:
                await eventually_async(f"{target.name} has data", partial(self._has_data, target))

    async def _has_data(self, target: Target) -> bool:
        query = target.filled(VALUES)
        if target.is_instant:
            return bool(await self._watcher.query(query))
        now_s = await self._watcher.now_s()
        return bool(await self._watcher.query_range(query, now_s - 15, now_s))


class NodesWithFixedDisks(Processes):
    def _command(self, node: int) -> Sequence[str]:
        return SERVE_WITH_FIXED_DISK


def targets_of(rest: Mapping[int, str]) -> Mapping[str, str]:
    return {f"Node-{node}": address for node, address in rest.items()}


@asynccontextmanager
async def monitored_cluster(directory: Path) -> AsyncIterator[MonitoredCluster]:
    """Start five nodes, their clients and Prometheus."""
    places = Preferred()
    peers, rest = (
        {node: f"{host}:{port}" for node, (host, port) in addresses.items() if node in NODES}
        for addresses in (places.peers, places.clients)
    )
    watcher_port = places.clients[SPARE][1]
    with NodesWithFixedDisks(places, settings=SETTINGS) as nodes:
        nodes.start()
        leader = await nodes.leader()
        rules = scaled(RULES, directory / "rules.yaml")
        async with Prometheus(directory, watcher_port, targets_of(rest), rules) as watcher:
            await prepare(f"http://{rest[leader]}", await watcher.now_s())
            async with Load(rest, peers, pause_s=0.3).running():
                yield MonitoredCluster(nodes, watcher)
        assert nodes.surprises() == []
    shutil.rmtree(nodes.directory)


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def monitored(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[MonitoredCluster]:
    """Provide one cluster for all tests in this module, which run in order."""
    async with monitored_cluster(tmp_path_factory.mktemp("live")) as begun:
        yield begun


async def test_in_health_every_panel_has_data_and_no_alert_fires(
    monitored: MonitoredCluster,
) -> None:
    await monitored.begin()
    await monitored.stay_healthy()
    await monitored.show_everything()


async def test_the_leader_is_killed(monitored: MonitoredCluster) -> None:
    await monitored.begin()
    await monitored.stay_healthy()  # Rules look back in time, even in the first test.
    leader = await monitored.nodes.leader()
    monitored.nodes.kill([leader])
    await monitored.marked("New leader")
    await monitored.fire([MEMBER_DOWN])


async def test_the_majority_is_killed_and_comes_back(monitored: MonitoredCluster) -> None:
    await monitored.begin()
    monitored.nodes.kill(monitored.nodes.running[:2])
    await monitored.fire([MEMBER_DOWN, QUORUM_LOST, REQUESTS_FAIL])
    monitored.nodes.start([node for node in NODES if node not in monitored.nodes.running])
    await monitored.marked("Restart")
    await monitored.resolve()
