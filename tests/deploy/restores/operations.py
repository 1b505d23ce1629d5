"""What Helm and Argo CD do with a rendering, and the rules that every restore must obey.

The order of the steps is that of Helm's ``pkg/action``: hooks, objects, the optional wait, hooks.
A rollback reuses the stored rendering. A hook that fails or times out is kept, and an upgrade
deletes only the objects of the last revision that succeeded.
"""

from collections.abc import Callable
from enum import Enum
from typing import NamedTuple

from kvorum.restore.in_place.request import RestoreRequest
from tests.deploy.restores.renderings import Rendering, Resource, render
from tests.deploy.restores.world import VOTERS, Commit, Program, World

_TIMEOUT_S = 300.0
_ROUNDS = 5
"""More rounds than any operation needs, unless it is blocked."""


class Tool(Enum):
    HELM = "helm"
    HELM_WAIT = "helm --wait"
    ARGO = "Argo CD"


class Manifest(NamedTuple):
    """The output of `kvorum rollout restore-job`, and the data that it says it replaces."""

    job: Resource
    identity: str
    expires_s: float


class _Failed(Exception):
    pass


class Release:
    """One release in a world. ``world.faults`` collects the broken rules."""

    def __init__(self, tool: Tool, program: Program) -> None:
        self.tool, self.world = tool, World(program)
        self.revisions: list[Rendering] = []
        self.deployed: Rendering | None = None
        self.done: set[str] = set()
        self.manifests: dict[str, Manifest] = {}  # of commands, by request
        self.paused = ""  # a command that nothing but an accident or another restore may disturb
        self.troubles = 0

    # --- Operations ----------------------------------------------------------------------------

    def deploy(self, has_bootstrap: bool = False) -> None:
        """Install, upgrade or sync."""
        self._run("upgrade" if self.revisions else "install", render(has_bootstrap))

    def roll_back(self, rendering: Rendering) -> None:
        self._run("rollback", rendering)

    def reinstall(self) -> None:
        """Uninstall, which keeps the volumes and what hooks have left, and install again."""
        last = self.revisions[-1]
        self._delete(last, keep=())
        for voter in VOTERS:
            self.world.stop_pod(voter)
        self.revisions, self.deployed = [], None
        self.deploy(last.has_bootstrap)

    def pass_time(self, seconds: float) -> None:
        """Let the nodes and the remaining Jobs run."""
        self._round(seconds)
        for _ in range(_ROUNDS):
            if all(job.succeeded is not None for job in self.world.jobs.values()):
                break
            self._round()
        self.world.tick(0)
        self.world.tick(0)

    def _run(self, event: str, rendering: Rendering) -> None:
        previous = self.revisions[-1] if self.revisions else None
        if event != "rollback" and self.tool is not Tool.ARGO:
            previous = self.deployed or previous
        self.revisions.append(rendering)
        try:  # The earlier hooks pass, as no pod changes.
            self._apply(rendering, previous)
            self._wait_for_objects(rendering)
            for hook in rendering.hooks(f"post-{event}"):
                self._run_hook_job(hook)
        except _Failed:
            return
        self.deployed = rendering

    def _apply(self, rendering: Rendering, previous: Rendering | None) -> None:
        world = self.world
        if previous is not None:
            self._delete(previous, keep=[each.name for each in rendering.ordinary])
        if len(self.revisions) == 1:
            for voter in VOTERS:
                world.start_pod(voter)
        for resource in sorted(rendering.ordinary):  # ConfigMaps first
            if resource.kind == "ConfigMap":
                world.config_maps[resource.name] = dict(resource.data)
            elif resource.name not in world.jobs:
                world.start_job(resource)
        world.tick()

    def _delete(self, rendering: Rendering, keep: list[str] | tuple[()]) -> None:
        for name in {each.name for each in rendering.ordinary}.difference(keep):
            self.world.jobs.pop(name, None)
            self.world.config_maps.pop(name, None)

    def _wait_for_objects(self, rendering: Rendering) -> None:
        world = self.world
        if self.tool is Tool.ARGO:  # It also waits for Jobs, as Flux does.
            jobs = [world.jobs[each.name] for each in rendering.ordinary if each.kind == "Job"]
            self._wait(lambda: all(job.succeeded is not None for job in jobs))
            if not all(job.succeeded for job in jobs):
                raise _Failed
        if self.tool is not Tool.HELM:
            self._wait(lambda: world.is_ready)

    def _run_hook_job(self, hook: Resource) -> None:
        world = self.world
        if hook.args:
            job = world.start_job(hook)
            self._wait(lambda: job.succeeded is not None)
            if not job.succeeded:
                raise _Failed
        world.jobs.pop(hook.name, None)
        if hook.needs_all_voters:
            self._wait(lambda: world.is_ready)

    def _wait(self, condition: Callable[[], bool]) -> None:
        for _ in range(_ROUNDS):
            if condition():
                return
            self._round()
        self._round(_TIMEOUT_S)
        if not condition():
            raise _Failed

    def _round(self, *seconds: float) -> None:
        world = self.world
        world.tick(*seconds)
        for _ in world.run_jobs():
            self.judge_commits()

    # --- The rules -----------------------------------------------------------------------------

    def judge_commits(self) -> None:
        while self.world.commits:
            commit = self.world.commits.pop()
            self.world.faults += self._broken_rules(commit)
            self.done.add(commit.request)

    def _broken_rules(self, commit: Commit) -> list[str]:
        if RestoreRequest.parse(commit.request).is_bootstrap:
            return ["the bootstrap values replaced data"] if commit.had_data else []
        manifest = self.manifests[commit.request]
        rules = {
            "a manifest replaced other data than it named": manifest.identity in commit.identities,
            "a manifest ran twice": commit.request not in self.done,
            "an expired manifest replaced data": commit.job_started_s <= manifest.expires_s,
            "a Job started to switch after it was deleted or evicted": not commit.was_stopping,
        }
        return [rule for rule, is_kept in rules.items() if not is_kept]
