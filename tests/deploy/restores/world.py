"""Three voters and their restore Jobs in virtual time.

The participants, the coordinators and the handling of their options are the real ones. This module
stands in for Raft, the volumes and the kubelet, and knows independently what happens to the data.
"""

from argparse import Namespace
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import cache
from typing import NamedTuple

from kvorum.cli.arguments import parse
from kvorum.cli.restore import restore_options
from kvorum.restore.coordinator import SETTLE_S, Coordinator
from kvorum.restore.job import RestoreOptions
from kvorum.restore.participant import Participant, Unavailable
from kvorum.restore.plan import Survey, staged_directories
from kvorum.restore.request import NodeState, RestoreRequest, first_history
from kvorum.util.reporting import ToolError
from tests.deploy.chart.helm import NAMESPACE
from tests.deploy.restores.renderings import DESIRED, Resource

VOTERS = tuple(
    f"prod-kvorum-{number}.prod-kvorum-headless.{NAMESPACE}.svc.cluster.local:8001"
    for number in range(3)
)
FIRST_ID = "00000000000000aa"
"""The ID of a cluster that forms by itself. It depends only on the pods' names."""
_START_S = 1_800_000_000.0


class Program(NamedTuple):
    """The logic of one release."""

    participant: Callable[..., Participant] = Participant
    coordinator: Callable[..., Coordinator] = Coordinator
    directories: Callable[[Survey, str], dict[str, str]] = staged_directories


@dataclass
class Cluster:
    uid: str
    history: set[str]
    registered: set[str]  # the voters whose loss of a volume it can recognize
    request: str = ""  # the request that created it
    was_committed: bool = False


@dataclass
class Pod:
    """A voter. It is also its participant's volume."""

    cluster_id: str = ""  # "" if it is empty
    saved: frozenset[str] = frozenset()
    staged: str = ""
    is_restarting: bool = False
    participant: Participant | None = None  # None while it is down

    def write_history(self, history: frozenset[str]) -> None:
        self.saved = history

    def staged_cluster(self) -> str:
        return self.staged

    def discard_staged(self) -> None:
        self.staged = ""

    def commit(self, *, is_empty: bool) -> None:
        self.cluster_id, self.staged = "" if is_empty else self.staged, ""
        self.is_restarting = True


@cache
def _parsed(args: tuple[str, ...]) -> Namespace:
    return parse(args, {})


def _arguments(args: tuple[str, ...]) -> Namespace:
    """Parse a command. That is slow, so it is done once for all requests."""
    at = args.index("--request") + 1
    return Namespace(**vars(_parsed((*args[:at], "1", *args[at + 1 :]))) | {"request": args[at]})


@dataclass
class Job:
    """A running restore command. It is also its coordinator's connection to the nodes."""

    world: "World"
    options: RestoreOptions
    number: int
    coordinator: Coordinator = field(init=False)
    loaded: str = ""
    has_switched: bool = False
    saw_unfinished: bool = False  # the restore was not complete when the Job started
    succeeded: bool | None = None

    @property
    def request(self) -> RestoreRequest:
        return self.options.attempt.request

    def _participant(self, node: str) -> Participant:
        participant = self.world.pods[node].participant
        if participant is None:
            raise Unavailable("it is down")
        name, operation = self.options.attempt.name, self.options.operation
        participant.admit(self.request.text, operation, name, self.world.now_s)
        return participant

    def state(self, node: str) -> NodeState:
        return self._participant(node).state()

    def claim(self, node: str) -> None:
        self._participant(node).claim(self.options.attempt.name, self.world.now_s)

    def load(self, survey: Survey) -> str:
        world = self.world
        if not world.is_backup_readable:
            raise ToolError("the backup is unreadable")
        earlier = [one for one in world.clusters.values() if one.request == self.request.text]
        self.loaded = f"{self.request.new_cluster_id()[:10]}{len(earlier):06x}"
        history = first_history(self.request, survey.history)
        registered = set(world.program.directories(survey, self.loaded))
        world.clusters[self.loaded] = Cluster("uid1", history, registered, self.request.text)
        return self.loaded

    def stage(self, node: str) -> None:
        self._participant(node).require_holder(self.options.attempt.name)
        self.world.pods[node].staged = self.loaded

    def switch(self, node: str, cluster_id: str) -> None:
        world = self.world
        commit = Commit(
            self.request.text,
            self.number,
            self.options.attempt.started_s,
            bool(world.serving),
            world.has_data,
        )
        self._participant(node).switch(cluster_id)
        self.has_switched = True
        if cluster_id and not world.clusters[cluster_id].was_committed:
            world.clusters[cluster_id].was_committed = True
            world.commits.append(commit)

    def close(self, node: str, why: str) -> None:
        self._participant(node).close(why)

    def report(self, text: str) -> None:
        self.world.messages.append(text)
        self.world.faults += [f"a false message: {claim}" for claim in self._false_claims(text)]

    def _false_claims(self, text: str) -> Iterator[str]:
        world = self.world
        restored = world.restored_voters(self.request.text)
        is_served = world.serving and world.clusters[world.serving].request == self.request.text
        missing = VOTERS if not is_served else {*VOTERS} - world.clusters[world.serving].registered
        facts = {
            "No data was changed": not restored,
            "this Job changed no data": not self.has_switched,
            "keeps its data": bool(world.serving) and not is_served,
            "The data was replaced, and": restored > 1,
            "is complete": is_served and (self.saw_unfinished or self.has_switched),
            "join it automatically": not missing,
            "was done": world.was_committed(self.request.text),
        }
        return (claim for claim, is_true in facts.items() if claim in text and not is_true)


class Commit(NamedTuple):
    """The first switch of a restore, and the cluster at that moment."""

    request: str
    job_number: int
    job_started_s: float
    had_leader: bool
    had_data: bool


class World:
    def __init__(self, program: Program) -> None:
        self.program = program
        self.now_s = _START_S
        self.pods = {voter: Pod() for voter in VOTERS}
        self.clusters: dict[str, Cluster] = {}
        self.formed = 0
        self.config_maps: dict[str, dict[str, str]] = {}
        self.jobs: dict[str, Job] = {}
        self.started_jobs = 0
        self.is_backup_readable = True
        self.seen: dict[str, float] = {}  # when a node first read each request
        self.forgotten: set[str] = set()  # those that were seen before all volumes were lost
        self.commits: list[Commit] = []  # since they were last judged
        self.faults: list[str] = []
        self.messages: list[str] = []

    # --- Facts ---------------------------------------------------------------------------------

    @property
    def serving(self) -> str:
        """The ID of the cluster that has a leader, or ""."""
        running = [
            pod.cluster_id
            for pod in self.pods.values()
            if pod.participant and pod.cluster_id and not pod.is_restarting
        ]
        return next((each for each in running if running.count(each) > 1), "")

    @property
    def is_ready(self) -> bool:
        serving = self.serving
        pods = self.pods.values()
        return bool(serving) and all(pod.participant and pod.cluster_id == serving for pod in pods)

    @property
    def has_data(self) -> bool:
        return any(pod.cluster_id for pod in self.pods.values())

    def restored_voters(self, request: str) -> int:
        ids = [pod.cluster_id for pod in self.pods.values() if pod.cluster_id]
        return sum(self.clusters[each].request == request for each in ids)

    def was_committed(self, request: str) -> bool:
        return any(
            each.request == request and each.was_committed for each in self.clusters.values()
        )

    # --- Pods ----------------------------------------------------------------------------------

    def start_pod(self, voter: str) -> None:
        pod = self.pods[voter]
        pod.participant, pod.is_restarting = self.program.participant(pod), True

    def stop_pod(self, voter: str) -> None:
        self.pods[voter].participant = None

    def lose_volume(self, voter: str) -> None:
        was_up = self.pods[voter].participant is not None
        self.pods[voter] = Pod()
        if was_up:
            self.start_pod(voter)
        if not self.has_data:
            self.forgotten.update(self.seen)

    def tick(self, seconds: float = SETTLE_S) -> None:
        """Let time pass. The nodes read their request, restart, and talk to each other."""
        self.now_s += seconds
        desired = self.config_maps[DESIRED]
        request = RestoreRequest(desired["restore"]) if desired["restore"] else None
        running = {name: pod for name, pod in self.pods.items() if pod.participant}
        for pod in running.values():
            for job in self.jobs.values():
                if job.succeeded is None:
                    pod.participant.renew(job.options.attempt.name, self.now_s)
            if pod.is_restarting:
                pod.participant.recover(pod.saved, pod.cluster_id)
                pod.is_restarting = False
            pod.participant.see(request, desired.get("restore-operation", ""), self.now_s)
            self.seen.setdefault(desired["restore"], self.now_s)
        if request is None and len(running) == len(VOTERS) and not self.has_data:
            self._form()
        serving = self.serving
        for name, pod in running.items():
            self._run_node(name, pod, serving)

    def _form(self) -> None:
        self.formed += 1
        self.clusters[FIRST_ID] = Cluster(f"uid{self.formed}", set(), set())
        for pod in self.pods.values():
            pod.cluster_id = FIRST_ID

    def _run_node(self, name: str, pod: Pod, serving: str) -> None:
        if serving and pod.cluster_id in self.clusters[serving].history - {serving}:
            pod.participant.commit(serving)
            return
        if serving and not pod.cluster_id and name in self.clusters[serving].registered:
            pod.cluster_id = serving
        cluster = self.clusters.get(pod.cluster_id)
        state = NodeState(cluster_id=FIRST_ID, is_empty=True)
        if cluster is not None:
            state = NodeState(
                cluster_id=pod.cluster_id,
                cluster_uid=cluster.uid,
                history=frozenset(cluster.history),
                has_leader=pod.cluster_id == serving,
            )
        missing = pod.participant.update(state)
        if state.has_leader:
            cluster.history |= missing
            cluster.registered.add(name)
        pod.participant.save()

    # --- Jobs ----------------------------------------------------------------------------------

    def start_job(self, resource: Resource) -> Job:
        self.started_jobs += 1
        environment = {"KVORUM_RESTORE_JOB": f"job{self.started_jobs}"}
        for variable, name, key in resource.variables:
            if key in self.config_maps.get(name, {}):
                environment[variable] = self.config_maps[name][key]
        options = restore_options(_arguments(resource.args), environment, self.now_s)
        job = self.jobs[resource.name] = Job(self, options, self.started_jobs)
        job.saw_unfinished = self.restored_voters(job.request.text) < len(VOTERS)
        job.coordinator = self.program.coordinator(
            options.attempt,
            job,
            voters=options.voters,
            read_replicas=(),
            deadline_s=self.now_s + options.timeout_s,
            report=job.report,
        )
        return job

    def run_jobs(self) -> Iterator[None]:
        """Run each Job until it waits, newest first. Yield after each step."""
        for job in reversed([*self.jobs.values()]):
            step = ""
            while job.succeeded is None and step != "Wait":
                try:
                    step = type(job.coordinator.advance(self.now_s)).__name__
                except ToolError as error:
                    job.succeeded = False
                    job.report(f"{error}\n{error.hint}")
                if step == "Finished":
                    job.succeeded = True
                if job.succeeded is not None:
                    del job.coordinator
                yield
