"""The documented recovery from quorum loss, when a read replica has the newest data."""

import copy
from pathlib import Path

import pytest

from tests.chaos.waiting import eventually
from tests.deploy.chart.test_procedures import PAGE, blocks, made
from tests.deploy.pods import closed
from tests.deploy.pods.asking import readers, voters
from tests.deploy.pods.cluster import FakeKubernetes, Habits
from tests.deploy.pods.image import Image
from tests.deploy.pods.pods import Pod
from tests.deploy.pods.stage import Stage
from tests.deploy.pods.stateful_set import StatefulSet

KEEP = {"whenDeleted": "Retain", "whenScaled": "Retain"}
AS_JOBS = ("env", "KVORUM_USER=jobs", "KVORUM_PASSWORD_FILE=/etc/kvorum/users/jobs")
RECOVER = "kvorum, recover, --data-dir, /var/lib/kvorum, --yes"
MEMBERS = "kvorum-{}.kvorum-headless.kvorum.svc.cluster.local:8001"


async def scale(cluster: FakeKubernetes, which: StatefulSet, replicas: int) -> None:
    manifest = copy.deepcopy(which.manifest)
    manifest["spec"] |= {"replicas": replicas, "persistentVolumeClaimRetentionPolicy": KEEP}
    which.apply(manifest)

    async def scaled() -> bool:
        cluster.check()
        return len(which.pods) == replicas

    await eventually(f"{which.name} has {replicas} pods", scaled)


async def execute(pod: Pod, *words: str) -> str:
    assert pod.container is not None
    code, reported = await pod.container.told(words)
    assert code == 0, reported
    return reported


async def serves_owner(pod: Pod) -> bool:
    """Return whether the admin socket works, which happens shortly after the pod is ready."""
    if pod.container is None or not pod.is_ready:
        return False
    return await pod.container.execute(["kvorum", "member", "list"]) == 0


async def rollout(pod: Pod, when: str, replicas: int) -> None:
    reported = ("--replicas", str(replicas), "--members", MEMBERS)
    await execute(pod, *AS_JOBS, "kvorum", "rollout", when, *reported)


def on_volume() -> str:
    """Return the documented `on_volume` shell function, without the call that follows it."""
    (block,) = (block for block in blocks(PAGE) if "on_volume() {" in block)
    return block.partition("\n}\n")[0] + "\n}\n"


@pytest.mark.long
@pytest.mark.timeout(400)
async def test_a_read_replica_can_outlive_all_voters(image: Image, tmp_path: Path) -> None:
    async with FakeKubernetes(image, Habits(namespace="kvorum")) as cluster:
        stage = Stage(cluster, {**closed.VALUES, "readReplicas": 1}, [])
        await stage.install()
        voting, reading = cluster.stateful_set, cluster.readers
        assert reading is not None
        await stage.nodes.become(voters(3) | readers(1))
        replica = reading.pod(0)
        await eventually("it serves its owner", lambda: serves_owner(replica))
        await execute(replica, "kvorum", "put", "colour", "green")  # Waits until applied.
        await scale(cluster, voting, 0)
        await scale(cluster, reading, 0)

        (recover,) = made(tmp_path, on_volume(), f"on_volume read-0 '{RECOVER}'")
        code, reported = await cluster.run_pod(recover)
        assert code == 0, reported

        await scale(cluster, reading, 1)
        survivor = reading.pod(0)
        await eventually("it serves its owner", lambda: serves_owner(survivor))
        for ordinal in range(3):
            cluster.claims.delete(f"data-kvorum-{ordinal}")
        await execute(survivor, "kvorum", "member", "add", MEMBERS.format(0))
        await scale(cluster, voting, 1)
        await rollout(survivor, "after", 1)
        await execute(survivor, "kvorum", "member", "remove", "kvorum-read-0")
        await scale(cluster, reading, 0)
        await rollout(cluster.pod(0), "before", 3)
        await scale(cluster, voting, 3)
        await rollout(cluster.pod(0), "after", 3)
        await scale(cluster, reading, 1)
        await stage.nodes.become(voters(3) | readers(1))
        assert "green" in await execute(cluster.pod(2), "kvorum", "get", "colour")
