"""Life cycle steps for a release. Each step performs one operation and checks the result.

Clients write throughout. All pods are ready at the start and at the end of each step.
"""

import asyncio
import signal
from collections.abc import Awaitable, Callable

import pytest

from tests.deploy.pods.asking import readers, voters
from tests.deploy.pods.cluster import JobFailed
from tests.deploy.pods.installation import Installation
from tests.deploy.pods.objects import Refused
from tests.support.tasks import cancel_and_join
from tests.support.wait import eventually_async

type Step = Callable[[Installation], Awaitable[None]]


async def selftest(installation: Installation) -> None:
    async with installation.step("helm test") as step:
        assert "passed" in await installation.release.test()
    assert step.elections == 0


async def scale_up(installation: Installation) -> None:
    """Scale to five nodes and check that all become voters and no pod restarts."""
    before = installation.pids()
    async with installation.step(f"scale {len(before)} to 5") as step:
        await installation.upgrade(replicaCount=5)
    assert installation.pids()[: len(before)] == before, "pods restarted to make room for others"
    assert await installation.nodes.members() == voters(5)
    assert step.elections <= 1, "at most the hand-over to pod 0"


async def scale_up_over_old_disks(installation: Installation) -> None:
    """Scale up onto the PVCs of removed members, relying on the hook instead of Helm's wait."""
    before = installation.pids()
    assert {"data-kvorum-3", "data-kvorum-4"} <= installation.cluster.claims.names()
    async with installation.step("scale 3 to 5 over old disks") as step:
        await installation.upgrade(replicaCount=5, wait=False)
        assert await installation.nodes.members() == voters(5)
        await installation.cluster.settled()
    assert installation.pids()[: len(before)] == before, "pods restarted to make room for others"
    assert step.elections <= 1, "at most the hand-over to pod 0"


async def scale_down(installation: Installation) -> None:
    """Scale down, and check that members are removed before their pods and keep their PVCs."""
    before = installation.pids()
    last = installation.cluster.pod(4)
    async with installation.step("scale 5 to 3") as step:
        await installation.upgrade(replicaCount=3)
    assert installation.pids() == before[:3], "pods restarted because others left"
    assert await installation.nodes.members() == voters(3)
    assert last.exit_codes[-1] == 0, f"a removed pod ended with {last.exit_codes}"
    assert {"data-kvorum-3", "data-kvorum-4"} <= installation.cluster.claims.names()
    assert step.elections <= 1, "at most the hand-over to pod 0"
    errors = installation.rows[-1].traffic.errors
    assert not errors, f"clients of removed nodes were refused: {errors}"


async def read_replicas(installation: Installation) -> None:
    """Check that read replicas join automatically as learners and leave before their pods."""
    before = installation.pids()
    for count in (2, 1):
        async with installation.step(f"{count} read replicas") as step:
            await installation.upgrade(readReplicas=count)
            await installation.nodes.become(voters(len(before)) | readers(count))
        assert step.elections <= 1, "at most the hand-over to pod 0"
    assert installation.pids() == before, "pods restarted because read replicas came or went"
    assert installation.cluster.claims.names() >= {"data-kvorum-read-0"}
    assert "data-kvorum-read-1" not in installation.cluster.claims.names()


async def roll(installation: Installation) -> None:
    """Change a setting and check that pods restart in order, from the highest ordinal down."""
    pods = installation.pods()
    count = len(pods)
    installation.cluster.stateful_set.created.clear()
    entries = 100_000 + len(installation.rows)
    async with installation.step(f"rolling upgrade of {count}") as step:
        await installation.upgrade(config={**_config(installation), "SNAPSHOT_ENTRIES": entries})
    expected = [f"kvorum-{ordinal}" for ordinal in reversed(range(count))]
    assert installation.cluster.stateful_set.created == expected
    assert {pod.exit_codes[-1] for pod in pods} == {0}, "a pod did not end in order"
    assert step.elections <= 2, "one hand-over to pod 0, and one from it"
    assert await installation.nodes.members() == voters(count)


def _config(installation: Installation) -> dict[str, int]:
    return dict(installation.values.get("config", {}))


async def drain(installation: Installation) -> None:
    """Evict the leader's pod, and check that a second eviction is rejected until it is back."""
    ordinal = await installation.nodes.leader()
    pod = installation.cluster.pod(ordinal)
    async with installation.step("drain of the leader's machine") as step:
        installation.cluster.held.add(ordinal)
        installation.cluster.evict(ordinal)
        for other in installation.cluster.stateful_set.pods.keys() - {ordinal}:
            with pytest.raises(Refused):
                installation.cluster.evict(other)
        await installation.gone(pod)
        await installation.progress(20)
        installation.cluster.held.discard(ordinal)
        await installation.cluster.settled()
    assert installation.cluster.pod(ordinal).ip != pod.ip
    assert pod.exit_codes == [0]
    assert step.elections == 1, "the hand-over"


async def kill_leader(installation: Installation) -> None:
    """Kill the leader's process, and check that its container restarts in the same pod."""
    pod = installation.cluster.pod(await installation.nodes.leader())
    assert pod.container is not None
    async with installation.step("kill -9 of the leader"):
        pod.container.send_to_program(signal.SIGKILL)
        await _ended(installation, pod.exit_codes, 1)
        await installation.cluster.settled()
    assert pod.exit_codes == [137]
    assert pod.restarts == 1


async def kill_all(installation: Installation) -> None:
    """Kill all pods at once, as in a power cut. Acknowledged writes must survive.

    The report shows how soon after the restart clients can write. Startup probes must wait for the
    nodes without causing warnings.
    """
    async with installation.step("kill of all pods at once") as step:
        pods = installation.pods()
        await asyncio.gather(*(pod.kill() for pod in pods))
        step.note = f", writes after {await installation.writes_again_s():.1f} s"
        await installation.cluster.settled()
    assert not set(pods) & set(installation.pods())
    assert not [pod.name for pod in installation.pods() if pod.failed_starts]


async def _ended(installation: Installation, exit_codes: list[int], count: int) -> None:
    async def ended() -> bool:
        installation.cluster.check()
        return len(exit_codes) >= count

    await eventually_async("the container has ended", ended)


async def lose_disk(installation: Installation) -> None:
    """Lose a pod and its disk. The pod must come back empty and become a voter automatically."""
    ordinal = (await installation.nodes.leader() + 1) % len(installation.pods())
    async with installation.step("loss of a pod and its disk"):
        await installation.cluster.lose_claim(ordinal)
        await installation.cluster.settled()
        await installation.nodes.become(voters(len(installation.pods())))


async def refused_upgrade(installation: Installation) -> None:
    """Check that the hook rejects an upgrade while a member is down, which would lose quorum."""
    ordinal = len(installation.pods()) - 1
    pod = installation.cluster.pod(ordinal)
    async with installation.step("upgrade while a member is down"):
        installation.cluster.held.add(ordinal)
        installation.cluster.evict(ordinal)
        await installation.gone(pod)
        before = installation.pids()
        with pytest.raises(JobFailed, match=pod.name):
            await installation.upgrade(config={**_config(installation), "SNAPSHOT_ENTRIES": 90_000})
        assert installation.pids() == before, "the upgrade continued after its rejection"
        installation.cluster.held.discard(ordinal)
        await installation.cluster.settled()


async def bad_upgrade(installation: Installation) -> None:
    """Check that a crashing pod halts an upgrade, and that a rollback recovers from it."""
    last = len(installation.pods()) - 1
    old, before = installation.cluster.pod(last), installation.pids()
    async with installation.step("bad upgrade, rolled back") as step:
        # The chart rejects an invalid literal, but it cannot check a reference.
        pod_name = {"fieldRef": {"fieldPath": "metadata.name"}}
        wrong = [{"name": "QUOTA_BYTES", "valueFrom": pod_name}]
        upgrade = asyncio.create_task(installation.upgrade(extraEnv=wrong))

        async def crashed() -> bool:
            pod = installation.cluster.stateful_set.pods.get(last, old)
            return pod is not old and bool(pod.exit_codes)

        await eventually_async("the new pod has crashed", crashed)
        assert installation.pids()[:last] == before[:last], "an upgrade continued past a broken pod"
        await cancel_and_join(upgrade)
        await installation.roll_back()
    assert installation.pids()[:last] == before[:last]
    assert step.elections <= 1, "at most the hand-over to pod 0"


async def reinstall(installation: Installation) -> None:
    """Check that `helm uninstall` keeps the PVCs and that a new install resumes from them."""
    await installation.traffic.stop()
    count = len(installation.pods())
    revision = max([await installation.nodes.revision(ordinal) for ordinal in range(count)])
    pods = installation.pods()
    await installation.release.uninstall()
    assert {pod.exit_codes[-1] for pod in pods} == {0}, "a pod did not end in order"
    assert {
        f"data-kvorum-{ordinal}" for ordinal in range(count)
    } <= installation.cluster.claims.names()
    await installation.install()
    assert await installation.nodes.members() == voters(count)
    assert min([await installation.nodes.revision(ordinal) for ordinal in range(count)]) >= revision
