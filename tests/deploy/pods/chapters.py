"""Life cycle steps for a release. Each chapter performs one operation and checks the result.

Clients write throughout. All pods are ready at the start and at the end of each chapter.
"""

import asyncio
import signal
from collections.abc import Awaitable, Callable

import pytest

from tests.deploy.pods.asking import readers, voters
from tests.deploy.pods.cluster import JobFailed
from tests.deploy.pods.objects import Refused
from tests.deploy.pods.stage import Stage
from tests.faults.chaos.waiting import eventually
from tests.support.tasks import cancel_and_join

Play = Callable[[Stage], Awaitable[None]]


async def selftest(stage: Stage) -> None:
    async with stage.chapter("helm test") as chapter:
        assert "passed" in await stage.release.test()
    assert chapter.elections == 0


async def scale_up(stage: Stage) -> None:
    """Scale to five nodes and check that all become voters and no pod restarts."""
    before = stage.pids()
    async with stage.chapter(f"scale {len(before)} to 5") as chapter:
        await stage.upgrade(replicaCount=5)
    assert stage.pids()[: len(before)] == before, "pods restarted to make room for others"
    assert await stage.nodes.members() == voters(5)
    assert chapter.elections <= 1, "at most the hand-over to pod 0"


async def scale_up_over_old_disks(stage: Stage) -> None:
    """Scale up onto the PVCs of removed members, relying on the hook instead of Helm's wait."""
    before = stage.pids()
    assert {"data-kvorum-3", "data-kvorum-4"} <= stage.cluster.claims.names()
    async with stage.chapter("scale 3 to 5 over old disks") as chapter:
        await stage.upgrade(replicaCount=5, wait=False)
        assert await stage.nodes.members() == voters(5)
        await stage.cluster.settled()
    assert stage.pids()[: len(before)] == before, "pods restarted to make room for others"
    assert chapter.elections <= 1, "at most the hand-over to pod 0"


async def scale_down(stage: Stage) -> None:
    """Scale down, and check that members are removed before their pods and keep their PVCs."""
    before = stage.pids()
    last = stage.cluster.pod(4)
    async with stage.chapter("scale 5 to 3") as chapter:
        await stage.upgrade(replicaCount=3)
    assert stage.pids() == before[:3], "pods restarted because others left"
    assert await stage.nodes.members() == voters(3)
    assert last.exit_codes[-1] == 0, f"a removed pod ended with {last.exit_codes}"
    assert {"data-kvorum-3", "data-kvorum-4"} <= stage.cluster.claims.names()
    assert chapter.elections <= 1, "at most the hand-over to pod 0"
    errors = stage.rows[-1].traffic.errors
    assert not errors, f"clients of removed nodes were refused: {errors}"


async def read_replicas(stage: Stage) -> None:
    """Check that read replicas join automatically as learners and leave before their pods."""
    before = stage.pids()
    for count in (2, 1):
        async with stage.chapter(f"{count} read replicas") as chapter:
            await stage.upgrade(readReplicas=count)
            await stage.nodes.become(voters(len(before)) | readers(count))
        assert chapter.elections <= 1, "at most the hand-over to pod 0"
    assert stage.pids() == before, "pods restarted because read replicas came or went"
    assert stage.cluster.claims.names() >= {"data-kvorum-read-0"}
    assert "data-kvorum-read-1" not in stage.cluster.claims.names()


async def roll(stage: Stage) -> None:
    """Change a setting and check that pods restart in order, from the highest ordinal down."""
    pods = stage.pods()
    count = len(pods)
    stage.cluster.stateful_set.created.clear()
    entries = 100_000 + len(stage.rows)
    async with stage.chapter(f"rolling upgrade of {count}") as chapter:
        await stage.upgrade(config={**_config(stage), "SNAPSHOT_ENTRIES": entries})
    expected = [f"kvorum-{ordinal}" for ordinal in reversed(range(count))]
    assert stage.cluster.stateful_set.created == expected
    assert {pod.exit_codes[-1] for pod in pods} == {0}, "a pod did not end in order"
    assert chapter.elections <= 2, "one hand-over to pod 0, and one from it"
    assert await stage.nodes.members() == voters(count)


def _config(stage: Stage) -> dict[str, int]:
    return dict(stage.values.get("config", {}))


async def drain(stage: Stage) -> None:
    """Evict the leader's pod, and check that a second eviction is rejected until it is back."""
    ordinal = await stage.nodes.leader()
    pod = stage.cluster.pod(ordinal)
    async with stage.chapter("drain of the leader's machine") as chapter:
        stage.cluster.held.add(ordinal)
        stage.cluster.evict(ordinal)
        for other in stage.cluster.stateful_set.pods.keys() - {ordinal}:
            with pytest.raises(Refused):
                stage.cluster.evict(other)
        await stage.gone(pod)
        await stage.progress(20)
        stage.cluster.held.discard(ordinal)
        await stage.cluster.settled()
    assert stage.cluster.pod(ordinal).ip != pod.ip
    assert pod.exit_codes == [0]
    assert chapter.elections == 1, "the hand-over"


async def kill_leader(stage: Stage) -> None:
    """Kill the leader's process, and check that its container restarts in the same pod."""
    pod = stage.cluster.pod(await stage.nodes.leader())
    assert pod.container is not None
    async with stage.chapter("kill -9 of the leader"):
        pod.container.send_to_program(signal.SIGKILL)
        await _ended(stage, pod.exit_codes, 1)
        await stage.cluster.settled()
    assert pod.exit_codes == [137]
    assert pod.restarts == 1


async def kill_all(stage: Stage) -> None:
    """Kill all pods at once, as in a power cut. Acknowledged writes must survive.

    The report shows how soon after the restart clients can write. Startup probes must wait for the
    nodes without causing warnings.
    """
    async with stage.chapter("kill of all pods at once") as chapter:
        pods = stage.pods()
        await asyncio.gather(*(pod.kill() for pod in pods))
        chapter.note = f", writes after {await stage.writes_again_s():.1f} s"
        await stage.cluster.settled()
    assert not set(pods) & set(stage.pods())
    assert not [pod.name for pod in stage.pods() if pod.failed_starts]


async def _ended(stage: Stage, exit_codes: list[int], count: int) -> None:
    async def ended() -> bool:
        stage.cluster.check()
        return len(exit_codes) >= count

    await eventually("the container has ended", ended)


async def lose_disk(stage: Stage) -> None:
    """Lose a pod and its disk. The pod must come back empty and become a voter automatically."""
    ordinal = (await stage.nodes.leader() + 1) % len(stage.pods())
    async with stage.chapter("loss of a pod and its disk"):
        await stage.cluster.lose_claim(ordinal)
        await stage.cluster.settled()
        await stage.nodes.become(voters(len(stage.pods())))


async def refused_upgrade(stage: Stage) -> None:
    """Check that the hook rejects an upgrade while a member is down, which would lose quorum."""
    ordinal = len(stage.pods()) - 1
    pod = stage.cluster.pod(ordinal)
    async with stage.chapter("upgrade while a member is down"):
        stage.cluster.held.add(ordinal)
        stage.cluster.evict(ordinal)
        await stage.gone(pod)
        before = stage.pids()
        with pytest.raises(JobFailed, match=pod.name):
            await stage.upgrade(config={**_config(stage), "SNAPSHOT_ENTRIES": 90_000})
        assert stage.pids() == before, "the upgrade continued after its rejection"
        stage.cluster.held.discard(ordinal)
        await stage.cluster.settled()


async def bad_upgrade(stage: Stage) -> None:
    """Check that a crashing pod halts an upgrade, and that a rollback recovers from it."""
    last = len(stage.pods()) - 1
    old, before = stage.cluster.pod(last), stage.pids()
    async with stage.chapter("bad upgrade, rolled back") as chapter:
        wrong = [{"name": "QUOTA_BYTES", "value": "much"}]
        upgrade = asyncio.create_task(stage.upgrade(extraEnv=wrong))

        async def crashed() -> bool:
            pod = stage.cluster.stateful_set.pods.get(last, old)
            return pod is not old and bool(pod.exit_codes)

        await eventually("the new pod has crashed", crashed)
        assert stage.pids()[:last] == before[:last], "an upgrade continued past a broken pod"
        await cancel_and_join(upgrade)
        await stage.roll_back()
    assert stage.pids()[:last] == before[:last]
    assert chapter.elections <= 1, "at most the hand-over to pod 0"


async def reinstall(stage: Stage) -> None:
    """Check that `helm uninstall` keeps the PVCs and that a new install resumes from them."""
    await stage.traffic.stop()
    count = len(stage.pods())
    revision = max([await stage.nodes.revision(ordinal) for ordinal in range(count)])
    pods = stage.pods()
    await stage.release.uninstall()
    assert {pod.exit_codes[-1] for pod in pods} == {0}, "a pod did not end in order"
    assert {f"data-kvorum-{ordinal}" for ordinal in range(count)} <= stage.cluster.claims.names()
    await stage.install()
    assert await stage.nodes.members() == voters(count)
    assert min([await stage.nodes.revision(ordinal) for ordinal in range(count)]) >= revision
