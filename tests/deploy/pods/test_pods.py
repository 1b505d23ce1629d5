"""Run the chart's pods as processes in special cases. `make pods` runs a release's life cycle."""

from pathlib import Path

import pytest

from tests.deploy.pods import secured, steps
from tests.deploy.pods.asking import Nodes, readers, voters
from tests.deploy.pods.cluster import FakeKubernetes
from tests.deploy.pods.image import Image
from tests.deploy.pods.installation import SHORT_DELAYS, Installation, Row, installed
from tests.deploy.pods.probes import http_status
from tests.deploy.pods.releases import Release
from tests.support.wait import eventually_async

pytestmark = pytest.mark.timeout(600)  # Each wait has a limit of its own.


@pytest.mark.long
async def test_no_acknowledged_write_is_lost_beside_read_replicas(
    image: Image, rows: list[Row]
) -> None:
    async with installed(image, rows) as installation:
        await steps.read_replicas(installation)


@pytest.mark.long  # In CI, test_secured.py and test_rollout_process.py cover its parts.
async def test_a_secured_release_is_upgraded_under_load(image: Image, rows: list[Row]) -> None:
    """Hooks, probes and clients use TLS, and the certificate and passwords are unchanged."""
    async with installed(image, rows, values=secured.VALUES) as installation:
        before = [installation.cluster.content("Secret", name) for name in secured.SECRETS]
        await steps.roll(installation)
        assert [installation.cluster.content("Secret", name) for name in secured.SECRETS] == before


@pytest.mark.long
async def test_the_service_can_have_another_port_and_its_own_again(image: Image) -> None:
    """Hooks run while the Service has the port that it is about to lose."""
    async with FakeKubernetes(image) as cluster:
        release, values = Release(cluster), {**SHORT_DELAYS, "replicaCount": 1}
        await release.install(values)
        await release.upgrade({**values, "service": {"port": 80}})
        assert "passed" in await release.test()
        await release.upgrade(values, event="rollback")
        assert "passed" in await release.test()


@pytest.mark.long
async def test_an_upgrade_may_stop_at_a_partition(image: Image, rows: list[Row]) -> None:
    async with installed(image, rows) as installation:
        before = installation.pids()
        strategy = {"rollingUpdate": {"partition": 2}}
        await installation.upgrade(podAnnotations={"changed": "yes"}, updateStrategy=strategy)
        assert [pid in before for pid in installation.pids()] == [True, True, False]


async def test_read_replicas_may_be_there_from_the_beginning(image: Image) -> None:
    """They start while the cluster is bootstrapping, and must not become initial members."""
    async with FakeKubernetes(image) as cluster:
        await Release(cluster).install({**SHORT_DELAYS, "readReplicas": 1})
        await Nodes(cluster).become(voters(3) | readers(1))


@pytest.mark.long
async def test_a_lone_founder_that_lost_its_disk_waits_for_the_others(image: Image) -> None:
    """The cluster has grown since, so the pod must not bootstrap a new one on its empty volume."""
    async with installed(image, [], values={**SHORT_DELAYS, "replicaCount": 1}) as installation:
        cluster, before = installation.cluster, installation.pids()
        await installation.upgrade(replicaCount=3)
        assert installation.pids()[:1] == before, "it restarted to make room for others"
        cluster.held |= {1, 2}
        for pod in installation.pods()[1:]:
            await pod.kill()
        cluster.names.asked.clear()
        await cluster.lose_claim(0)
        other = "kvorum-1.kvorum-headless.shop.svc.cluster.local"

        async def asked_in_vain() -> bool:
            cluster.check()
            return cluster.names.asked[other, -1] > 1

        await eventually_async("the empty pod looks for another member", asked_in_vain)
        assert await http_status(cluster.pod(0).ip, 8081, "/readyz") == 503
        cluster.held.clear()
        await cluster.settled()
        await installation.nodes.become(voters(3))


async def test_pods_wait_for_names_that_do_not_resolve_yet(image: Image) -> None:
    async with FakeKubernetes(image) as cluster:
        cluster.held |= {1, 2}
        release = Release(cluster)
        cluster.apply(await release.manifests(SHORT_DELAYS))
        first = "kvorum-1.kvorum-headless.shop.svc.cluster.local"

        async def asked_in_vain() -> bool:
            cluster.check()
            return cluster.names.asked[first, -1] > 1

        await eventually_async("pod 0 asks for names that do not exist", asked_in_vain)
        alone = cluster.pod(0)
        assert await http_status(alone.ip, 8081, "/livez") == 200
        assert await http_status(alone.ip, 8081, "/readyz") == 503
        cluster.held.clear()
        await cluster.settled()
        assert alone.restarts == 0
        assert await Nodes(cluster).members() == voters(3)


async def test_a_node_runs_without_privileges(image: Image) -> None:
    async with FakeKubernetes(image) as cluster:
        await Release(cluster).install({**SHORT_DELAYS, "replicaCount": 1})
        container = cluster.pod(0).container
        assert container is not None
        status = _status(container.pid)
        assert status["Name"] == "tini"
        assert status["Uid"].split() == status["Gid"].split() == ["10001"] * 4
        assert {int(status[name], 16) for name in ("CapEff", "CapPrm", "CapBnd")} == {0}
        assert status["NoNewPrivs"] == "1"
        assert await container.execute(["touch", "/anywhere"]) != 0
        assert await container.execute(["touch", "/tmp/here", "/var/lib/kvorum/there"]) == 0


async def test_a_lost_acknowledged_write_is_detected(image: Image) -> None:
    async with FakeKubernetes(image) as cluster:
        installation = Installation(cluster, {**SHORT_DELAYS, "replicaCount": 1}, [])
        await installation.install()
        await installation.start_writers()
        await installation.traffic.stop()
        installation.traffic.acknowledged["traffic/w0/lost"] = 1, 1
        with pytest.raises(AssertionError, match="traffic/w0/lost was acknowledged"):
            await installation.judge()


def _status(pid: int) -> dict[str, str]:
    lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    return {name: value.strip() for name, _, value in (line.partition(":") for line in lines)}
