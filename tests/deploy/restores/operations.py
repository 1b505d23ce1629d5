"""What Helm and Argo CD do with a rendering, and the rules that every restore must obey.

The order of the steps is that of Helm's ``pkg/action``: hooks, objects, the optional wait, hooks.
A rollback reuses the stored rendering. A hook that fails or times out is deleted only if its policy
says so, and an upgrade deletes only the objects of the last revision that succeeded.
"""

from collections.abc import Callable
from enum import Enum
from pathlib import Path
from typing import NamedTuple

from kvorum.restore.deprecated_values import CLAIM_WITHIN_S
from kvorum.restore.request import RestoreRequest
from kvorum.schemas.replace_token import ReplaceToken
from tests.deploy.restores.renderings import DESIRED, SURVIVOR, Rendering, Resource, Values, render
from tests.deploy.restores.world import FIRST_ID, VOTERS, Commit, Program, World

_TIMEOUT_S = 300.0
_ROUNDS = 5
"""More rounds than any operation needs, unless it is blocked."""
FOREIGN = "staging"


class Tool(Enum):
    HELM = "helm"
    HELM_WAIT = "helm --wait"
    ARGO = "Argo CD"


class Form(Enum):
    """What the operator sets as ``restore.replaces``."""

    TOKEN = "a token"
    CLUSTER_ID = "the cluster ID"
    NOTHING = "nothing"


class Trouble(Enum):
    NONE = "no trouble"
    HOOK_FAILS = "the pre-upgrade hook fails"
    BAD_BACKUP = "the backup is unreadable"
    VOLUME_LOST = "a volume is lost after the first switch"
    TIMEOUT_UNSEEN = "timeout before any node sees the request"
    TIMEOUT_SEEN = "timeout before any Job runs"
    TIMEOUT_STAGED = "timeout after staging"
    TIMEOUT_COMMITTED = "timeout after the first switch"


class Setup(NamedTuple):
    chart: Path
    program: Program
    tool: Tool
    form: Form
    has_commands: bool = False  # restores use commands and the bootstrap values


class Operation(NamedTuple):
    event: str  # install, upgrade or rollback
    is_first: bool  # no earlier operation had this request
    was_seen: bool
    earlier_jobs: int
    has_hooks: bool = True


class Manifest(NamedTuple):
    """The output of `kvorum rollout restore-job`, and the data that it says it replaces."""

    job: Resource
    identity: str
    expires_s: float


class _Broken(NamedTuple):
    rule: str
    is_limit: bool = False  # the manual lists it


class _Failed(Exception):
    pass


class Release:
    """One release in a world. ``world.faults`` and ``limits`` collect the broken rules."""

    def __init__(self, setup: Setup) -> None:
        self.setup, self.world = setup, World(setup.program)
        self.revisions: list[Rendering] = []
        self.deployed: Rendering | None = None
        self.values: list[Values] = []  # all that were ever used
        self.current = Values()
        self.done: set[str] = set()
        self.manifests: dict[str, Manifest] = {}  # of commands, by request
        self.paused = ""  # a command that nothing but an accident or another restore may disturb
        self.introductions = 0
        self.troubles = 0
        self.limits: list[str] = []
        """Broken rules that the manual lists as limits."""
        self._operation: Operation | None = None
        self._trouble = Trouble.NONE

    def new_values(self, source: str) -> Values:
        """Return values for a restore, with ``replaces`` from the status of the last voter."""
        world = self.world
        with_data = [pod.cluster_id for pod in world.pods.values() if pod.cluster_id]
        cluster_id = world.serving or (with_data[-1] if with_data else "")
        replaces = self._replaces(world.clusters[cluster_id].uid, cluster_id) if cluster_id else ""
        return Values(source, str(sum(bool(each.source) for each in self.values) + 1), replaces)

    def foreign_values(self) -> Values:
        """Return the values of a release with the same names in another Kubernetes cluster."""
        return Values("backup", FOREIGN, self._replaces("other", FIRST_ID))

    def _replaces(self, uid: str, cluster_id: str) -> str:
        token = ReplaceToken.issue(uid, cluster_id, self.world.now_s // 3600 * 3600)
        return {Form.TOKEN: str(token), Form.CLUSTER_ID: cluster_id}.get(self.setup.form, "")

    # --- Operations ----------------------------------------------------------------------------

    def deploy(
        self, values: Values, trouble: Trouble = Trouble.NONE, cleans_up: bool = False
    ) -> None:
        """Install, upgrade or sync. ``cleans_up`` is ``--cleanup-on-fail``."""
        desired = self.world.config_maps.get(DESIRED, {})
        applied = None if self.setup.tool is Tool.ARGO else desired.get("restore", "")
        rendering = render(self.setup.chart, values, applied, self.introductions)
        self.introductions += rendering.request not in ("", applied)
        self.troubles += trouble is not Trouble.NONE
        is_first = values not in self.values
        self.values += [values] * is_first
        event = "upgrade" if self.revisions else "install"
        was_seen = rendering.request in self.world.seen
        operation = Operation(event, is_first, was_seen, self.world.started_jobs)
        succeeded = self._run(operation, rendering, trouble, cleans_up=cleans_up)
        if succeeded and rendering.request and not self.world.was_committed(rendering.request):
            self.world.faults.append("an upgrade succeeded without its restore")

    def roll_back(self, rendering: Rendering, has_hooks: bool) -> None:
        if not has_hooks:
            rendering = rendering._replace(resources=tuple(rendering.ordinary))
        was_seen = rendering.request in self.world.seen
        operation = Operation("rollback", False, was_seen, self.world.started_jobs, has_hooks)
        self._run(operation, rendering, Trouble.NONE)

    def reinstall(self, values: Values) -> None:
        """Uninstall, which keeps the volumes and what hooks have left, and install again."""
        self._delete(self.revisions[-1], keep=())
        for voter in VOTERS:
            self.world.stop_pod(voter)
        self.revisions, self.deployed = [], None
        self.deploy(values)

    def pass_time(self, seconds: float) -> None:
        """Let the nodes and the remaining Jobs run."""
        self._round(seconds)
        for _ in range(_ROUNDS):
            if all(job.succeeded is not None for job in self.world.jobs.values()):
                break
            self._round()
        self.world.tick(0)
        self.world.tick(0)

    def _run(
        self, operation: Operation, rendering: Rendering, trouble: Trouble, cleans_up: bool = False
    ) -> bool:
        """Carry out an operation, and return whether it has succeeded."""
        world = self.world
        previous = self.revisions[-1] if self.revisions else None
        if operation.event != "rollback" and self.setup.tool is not Tool.ARGO:
            previous = self.deployed or previous
        self.revisions.append(rendering)
        self._operation, self._trouble, self.current = operation, trouble, rendering.values
        world.is_backup_readable = trouble is not Trouble.BAD_BACKUP
        existing = {*world.jobs}
        try:
            self._run_hooks(rendering, f"pre-{operation.event}")
            self._apply(rendering, previous)
            self._wait_for_objects(rendering)
            self._run_hooks(rendering, f"post-{operation.event}")
        except _Failed:
            if cleans_up:
                for name in {each.name for each in rendering.ordinary} - existing:
                    world.jobs.pop(name, None)
            return False
        finally:
            self._operation, self._trouble = None, Trouble.NONE
        self.deployed = rendering
        return True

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
        if self._trouble is not Trouble.TIMEOUT_UNSEEN:
            world.tick()
        if self._trouble in (Trouble.TIMEOUT_UNSEEN, Trouble.TIMEOUT_SEEN):
            raise _Failed

    def _delete(self, rendering: Rendering, keep: list[str] | tuple[()]) -> None:
        for name in {each.name for each in rendering.ordinary}.difference(keep):
            self.world.jobs.pop(name, None)
            self.world.config_maps.pop(name, None)

    def _wait_for_objects(self, rendering: Rendering) -> None:
        world = self.world
        if self.setup.tool is Tool.ARGO:  # It also waits for Jobs, as Flux does.
            jobs = [world.jobs[each.name] for each in rendering.ordinary if each.kind == "Job"]
            self._wait(lambda: all(job.succeeded is not None for job in jobs))
            if not all(job.succeeded for job in jobs):
                raise _Failed
        if self.setup.tool is not Tool.HELM:
            self._wait(lambda: world.is_ready)

    def _run_hooks(self, rendering: Rendering, event: str) -> None:
        for hook in rendering.hooks(event):
            if hook.kind == "ConfigMap":
                self.world.config_maps[hook.name] = dict(hook.data)
            elif event.startswith("post-"):
                self._run_hook_job(hook)
            elif self._trouble is Trouble.HOOK_FAILS:  # It passes otherwise, as no pod changes.
                raise _Failed

    def _run_hook_job(self, hook: Resource) -> None:
        world = self.world
        try:
            if hook.args:
                job = world.start_job(hook)
                self._wait(lambda: job.succeeded is not None)
                if not job.succeeded:
                    raise _Failed
        except _Failed:
            if hook.is_deleted_on_failure:
                del world.jobs[hook.name]
            raise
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
            has_committed = bool(world.commits)
            self.judge_commits()
            if self._trouble is Trouble.VOLUME_LOST and has_committed:
                world.lose_volume(VOTERS[SURVIVOR])
            if self._trouble is Trouble.TIMEOUT_COMMITTED and has_committed:
                raise _Failed
            if self._trouble is Trouble.TIMEOUT_STAGED and world.pods[VOTERS[-1]].staged:
                raise _Failed

    # --- The rules -----------------------------------------------------------------------------

    def judge_commits(self) -> None:
        while self.world.commits:
            commit = self.world.commits.pop()
            is_command = RestoreRequest.parse(commit.request).is_command
            rules = (self._wrong_command,) if is_command else (self._wrong_data, self._wrong_time)
            for broken in (rule(commit) for rule in rules):
                if broken is not None:
                    (self.limits if broken.is_limit else self.world.faults).append(broken.rule)
            self.done.add(commit.request)

    def _wrong_command(self, commit: Commit) -> _Broken | None:
        if RestoreRequest.parse(commit.request).is_bootstrap:
            return _Broken("the bootstrap values replaced data") if commit.had_data else None
        manifest = self.manifests[commit.request]
        rules = {
            "a manifest replaced other data than it named": manifest.identity in commit.identities,
            "a manifest ran twice": commit.request not in self.done,
            "an expired manifest replaced data": commit.job_started_s <= manifest.expires_s,
            "a Job started to switch after it was deleted or evicted": not commit.was_stopping,
        }
        return next((_Broken(rule) for rule, is_kept in rules.items() if not is_kept), None)

    def _wrong_data(self, commit: Commit) -> _Broken | None:
        token = RestoreRequest.parse(commit.request).token
        if not commit.had_data:
            return None
        if commit.request.startswith(FOREIGN):
            return _Broken("another cluster's values replaced data", is_limit=token is None)
        if commit.request in self.dropped_replaces:
            return _Broken("a request ran after its restore.replaces was dropped")
        if commit.request in self.done:
            return _Broken("a request replaced data twice", is_limit=self._is_forgotten(commit))
        if token is not None and token.expires_s < commit.job_started_s:
            return _Broken("an expired request replaced data")
        return None

    @property
    def dropped_replaces(self) -> set[str]:
        """What remains of the requests that the nodes remember, without ``restore.replaces``."""
        known = map(RestoreRequest.parse, self.world.seen.keys() - self.world.forgotten)
        return {
            request.text.replace(f"@{request.replaces}", "")
            for request in known
            if request.replaces
        }

    def _wrong_time(self, commit: Commit) -> _Broken | None:
        operation = self._operation
        if operation is None or commit.job_number <= operation.earlier_jobs:
            if commit.had_leader:
                return _Broken("a restore replaced served data after its operation")
            rule = "a Job that outlived its operation restored a cluster without a leader"
            return _Broken(rule, is_limit=True) if commit.had_data else None
        if operation.event == "rollback":
            if operation.has_hooks or commit.had_leader:
                return _Broken("a rollback started a restore")
            rule = "a rollback without hooks restored a cluster without a leader"
            return _Broken(rule, is_limit=True)
        if operation.is_first or not commit.had_data:
            return None
        return self._repetition(commit, was_seen=operation.was_seen)

    def _repetition(self, commit: Commit, *, was_seen: bool) -> _Broken | None:
        if not was_seen:
            rule = "a later operation ran an unseen request without a token"
            return (
                None if RestoreRequest.parse(commit.request).token else _Broken(rule, is_limit=True)
            )
        age_s = self.world.now_s - self.world.seen[commit.request]
        if self.setup.tool is Tool.ARGO and age_s <= 2 * CLAIM_WITHIN_S:
            rule = "a sync took over the request of one that was terminated just before"
            return _Broken(rule, is_limit=True)
        rule = "a later operation ran a request that nodes had seen"
        return _Broken(rule, is_limit=self._is_forgotten(commit))

    def _is_forgotten(self, commit: Commit) -> bool:
        """Without a token, only the volumes know that a request is old."""
        has_token = RestoreRequest.parse(commit.request).token is not None
        return not has_token and commit.request in self.world.forgotten
