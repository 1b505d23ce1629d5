"""What an operator and Kubernetes do with `kvorum rollout restore-job` and its Job."""

import re
from enum import Enum

from msgspec.structs import replace

from kvorum.restore.in_place.advice import Notices
from kvorum.restore.in_place.manifest import Source, build_job, new_request
from kvorum.restore.in_place.node_state import NodeState
from kvorum.restore.in_place.request import INQUIRY, VALID_S
from kvorum.restore.in_place.undo import cluster_to_bring_back
from kvorum.util.addresses import short_name
from kvorum.util.reporting import ToolError
from tests.deploy.restores.operations import Manifest, Release
from tests.deploy.restores.renderings import Resource, job_template
from tests.deploy.restores.world import VOTERS, Job, World

STAGES = range(11)
"""The steps that a Job has taken: three claims, the load, three stagings and three switches."""
BACKUP, UNDO = "--from s3://backups", "--undo-to last"
_GRACE_ROUNDS = 30


class Interruption(Enum):
    NONE = "runs"
    DELETED = "is deleted"
    EVICTED = "has its pod evicted"
    POD_KILLED = "has its pod killed"
    FORCED = "is deleted without a grace period"
    PAUSED = "is busy during the next step"


def own_state(world: World, voter: str) -> NodeState | None:
    participant = world.pods[voter].participant
    return participant.state(INQUIRY) if participant and participant.node else None


def issue(release: Release, voter: str, options: str, *, is_foreign: bool = False) -> str:
    """Run the command in a pod. Return the request of its manifest, or "" if it fails.

    With ``is_foreign``, the pod belongs to a release with the same names on another Kubernetes.
    """
    world = release.world
    pod, node = world.pods[voter], own_state(world, voter)
    if node is None:
        return ""
    option, value = options.split()
    if option == "--undo-to":
        kept = {name: data.cluster_id for name, data in pod.directories.items() if name}
        try:
            value = cluster_to_bring_back(value, node, kept)
        except ToolError as error:
            if not (earlier := re.search(r"use --undo-to (\w+)", error.hint)):
                return ""
            value = earlier[1]  # The operator asks for the earlier restore.
    if is_foreign:
        node = replace(node, cluster_uid="other", directory_uid="other")
    # A time that is rounded down lets sequences end in the same state.
    now_s = world.now_s // 600 * 600
    request = new_request(f"command{len(release.manifests)}", node, now_s)
    job = build_job(job_template(), request, Source(arguments=[option, value]))
    args = tuple(job["spec"]["template"]["spec"]["containers"][0]["args"])
    resource = Resource("Job", job["metadata"]["name"], (), args=args)
    identity = "another cluster" if is_foreign else world.identity(pod)
    release.manifests[request.text] = Manifest(resource, identity, now_s + VALID_S)
    return request.text


def restore(
    release: Release,
    voter: str,
    options: str,
    interruption: Interruption = Interruption.NONE,
    stage: int = 0,
) -> None:
    """Run the whole pipeline."""
    release.troubles += interruption is not Interruption.NONE
    if not (request := issue(release, voter, options)):
        return
    world = release.world
    must_succeed = world.is_ready and not running_jobs(world) and options == BACKUP
    job = create(release, request)
    for _ in range(stage):
        if job.succeeded is None and world.advance(job) == "Wait":
            world.tick()
    release.judge_commits()
    is_stopped = interruption in (Interruption.DELETED, Interruption.EVICTED)
    must_complete = job.has_switched or not is_stopped
    if job.succeeded is None:
        _interrupt(release, job, interruption)
    if must_succeed and interruption is Interruption.PAUSED:
        release.paused = request
    elif must_succeed and interruption is not Interruption.FORCED:
        _finish(release, job)
        if job.succeeded is not must_complete:
            world.faults.append(f"a Job that {interruption.value} ended in the wrong way")


def restore_from_another_cluster(release: Release) -> None:
    if request := issue(release, VOTERS[0], BACKUP, is_foreign=True):
        create(release, request)


def create(release: Release, request: str) -> Job:
    """Create a Job from a manifest, after deleting an earlier one with its name."""
    resource = release.manifests[request].job
    if earlier := release.world.jobs.get(resource.name):
        earlier.is_paused = False
        _interrupt(release, earlier, Interruption.DELETED)
    return release.world.start_job(resource)


def running_jobs(world: World) -> list[Job]:
    return [job for job in world.jobs.values() if job.succeeded is None]


def _interrupt(release: Release, job: Job, interruption: Interruption) -> None:
    world = release.world
    job.is_paused = interruption is Interruption.PAUSED
    if interruption in (Interruption.DELETED, Interruption.EVICTED):
        job.is_stopping = True
        _finish(release, job)
    if interruption in (Interruption.DELETED, Interruption.FORCED):
        world.jobs = {name: other for name, other in world.jobs.items() if other is not job}
    elif interruption in (Interruption.EVICTED, Interruption.POD_KILLED):
        world.tick()
        world.start_job_pod(job)  # Kubernetes may do that even if the last pod has succeeded.


def _finish(release: Release, job: Job) -> None:
    """Run a Job until it ends, for at most its grace period."""
    for _ in range(_GRACE_ROUNDS):
        while job.succeeded is None and release.world.advance(job) != "Wait":
            release.judge_commits()
        if job.succeeded is not None:
            return
        release.world.tick()


def notices(world: World) -> list[str]:
    """Return what `kvorum status` notes about restores, in each running pod."""
    states = {voter: own_state(world, voter) for voter in VOTERS}
    return [
        Notices(voter, VOTERS, "restore-").status(node, (), world.now_s)
        for voter, node in states.items()
        if node is not None
    ]


def follow(release: Release, advice: str) -> None:
    """Run the pipeline that a message gives. An operator fills in a backup where it has none."""
    pod, options = re.search(r"exec (\S+) -- kvorum rollout restore-job (.*?) \|", advice).groups()
    voter = next(voter for voter in VOTERS if short_name(voter) == pod)
    restore(release, voter, BACKUP if options in ("…", "--from BACKUP") else options)


def check_undos(world: World) -> None:
    """Check that a completed undo serves all that the replaced cluster had, or has warned."""
    for job in world.jobs.values():
        if (undone := job.undone) is None or not (job.loaded and job.succeeded):
            continue
        expected = (undone.first_writes | undone.writes) & world.acknowledged
        has_warned = world.lost_volumes and any("may be missing" in line for line in job.log)
        if not (expected <= world.clusters[job.loaded].first_writes or has_warned):
            world.faults.append("an undo did not bring back every write")
