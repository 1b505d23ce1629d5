"""Install, scaling and recovery through `helm template | kubectl apply`, with TLS and users."""

import asyncio
import json

import pytest

from tests.deploy.pods import secured
from tests.deploy.pods.asking import readers, voters
from tests.deploy.pods.cluster import FakeKubernetes
from tests.deploy.pods.image import Image
from tests.deploy.pods.installation import Installation
from tests.deploy.pods.pods import Pod


async def execute(pod: Pod, *words: str) -> str:
    assert pod.container is not None
    code, output = await pod.container.told(words)
    assert code == 0, output
    return output


@pytest.mark.long
@pytest.mark.timeout(900)
async def test_a_read_replica_can_outlive_all_voters(image: Image) -> None:
    async with FakeKubernetes(image) as cluster:
        values = {**secured.VALUES, "replicaCount": 1, "readReplicas": 1}
        installation = Installation(cluster, values, [])
        await installation.release.apply(values)
        values["replicaCount"] = 3
        await installation.release.apply(values)
        await installation.nodes.become(voters(3) | readers(1))
        assert cluster.readers is not None
        await execute(cluster.readers.pod(0), "kvorum", "put", "colour", "green")

        cluster.held |= {0, 1, 2}
        await asyncio.gather(*(pod.kill() for pod in installation.pods()))
        for ordinal in range(3):
            cluster.claims.delete(f"data-kvorum-{ordinal}")
        cluster.held.clear()
        # The empty voters form a new cluster, so one of them must name the data to replace.
        await installation.nodes.become(voters(3))
        command = "kvorum rollout restore-job --from-node kvorum-read-0 2>/dev/null"
        job = await execute(cluster.pod(0), "sh", "-c", command)
        await cluster.run_job(json.loads(job))
        await cluster.settled()

        await installation.nodes.become(voters(3) | readers(1))
        assert "green" in await execute(cluster.pod(2), "kvorum", "get", "colour")
