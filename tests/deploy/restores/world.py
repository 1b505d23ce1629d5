"""Three voters and their restore Jobs in virtual time.

The participants, the coordinators and the handling of their options are the real ones. This module
stands in for Raft, the volumes and the kubelet, and knows independently what happens to the data.
A write is a number. A cluster with a leader acknowledges one whenever its running voters change.
"""

from argparse import Namespace
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import cache, partial
from typing import NamedTuple

from msgspec.structs import replace

from kvorum.cli.arguments import parse
from kvorum.cli.rollouts.restore import restore_options
from kvorum.raft.types import EntryId
from kvorum.restore.in_place.coordinator import SETTLE_S, Coordinator
from kvorum.restore.in_place.job import RestoreOptions
from kvorum.restore.in_place.lineage import Replacement, first_history, parse_history
from kvorum.restore.in_place.node_state import Copy, NodeState, Survey
from kvorum.restore.in_place.participant import Participant, ParticipantUnavailable, unreplicated
from kvorum.restore.in_place.plan import replaced_cluster, staged_directories
from kvorum.restore.in_place.request import RestoreRequest
from kvorum.restore.in_place.undo import copy_to_bring_back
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
    """The logic that a test can replace with a faulty version."""

    copy: Callable[..., tuple[str, Copy]] = copy_to_bring_back


@dataclass
class Cluster:
    uid: str
    history: set[str]
    registered: set[str]  # the voters whose loss of a volume it can recognize
    request: str = ""  # the request that created it
    was_committed: bool = False
    first_writes: frozenset[int] = frozenset()  # those that it was restored with
    writes: set[int] = field(default_factory=set)  # those that it has acknowledged


class Data(NamedTuple):
    """The contents of a data directory."""

    cluster_id: str
    writes: frozenset[int]


@dataclass
class Pod:
    """A voter. It is also its participant's volume."""

    uid: str
    cluster_id: str = ""  # "" if it is empty
    writes: frozenset[int] = frozenset()
    kept: tuple[Data, ...] = ()  # before-restore-1, …
    has_had_leader: bool = False
    saved: frozenset[str] = frozenset()
    staged: str = ""
    staged_writes: frozenset[int] = frozenset()
    is_restarting: bool = False
    participant: Participant | None = None  # None while it is down

    def write_history(self, history: frozenset[str]) -> None:
        self.saved = history

    def staged_cluster(self) -> str:
        return self.staged

    def discard_staged(self) -> None:
        self.staged = ""

    def commit(self, *, is_empty: bool) -> None:
        if self.cluster_id:
            self.kept += (Data(self.cluster_id, self.writes),)
        new = Data("", frozenset()) if is_empty else Data(self.staged, self.staged_writes)
        self.cluster_id, self.writes = new
        self.staged, self.has_had_leader, self.is_restarting = "", False, True

    def has_left(self, cluster_id: str) -> bool:
        return any(data.cluster_id == cluster_id for data in self.kept)

    @property
    def directories(self) -> dict[str, Data]:
        """What `kvorum export --from` can read here, by name. "" is the current data."""
        kept = {f"before-restore-{number}": data for number, data in enumerate(self.kept, 1)}
        return kept | {"": Data(self.cluster_id, self.writes)}


def _date_of_records() -> float:
    """Return a constant, so that equivalent sequences have the same records."""
    return _START_S


@cache
def _parsed(args: tuple[str, ...]) -> Namespace:
    return parse(args, {})


def _arguments(args: tuple[str, ...]) -> Namespace:
    """Parse a command. That is slow, so it is done once for all requests."""
    if "--request" not in args:
        return _parsed(args)
    at = args.index("--request") + 1
    return Namespace(**vars(_parsed((*args[:at], "1", *args[at + 1 :]))) | {"request": args[at]})


@dataclass
class Job:
    """A running restore command. It is also its coordinator's connection to the nodes."""

    world: World
    options: RestoreOptions
    coordinator: Coordinator = field(init=False)
    loaded: str = ""
    has_switched: bool = False  # in any of its pods
    is_stopping: bool = False  # its pod has received SIGTERM
    is_paused: bool = False  # it is in the middle of a long step
    log: tuple[str, ...] = ()
    undone: Cluster | None = None  # A cluster that forms later may have the same ID.
    saw_unfinished: bool = False  # the restore was not complete when the Job started
    succeeded: bool | None = None

    @property
    def request(self) -> RestoreRequest:
        return self.options.attempt.request

    def _participant(self, node: str) -> Participant:
        participant = self.world.pods[node].participant
        if participant is None:
            raise ParticipantUnavailable("it is down")
        participant.admit(self.request, self.options.attempt.name, self.world.now_s)
        return participant

    def state(self, node: str) -> NodeState:
        return self._participant(node).state(self.request)

    def claim(self, node: str) -> None:
        self._participant(node).claim(self.request, self.options.attempt.name, self.world.now_s)

    def load(self, survey: Survey) -> str:
        world = self.world
        if not world.is_backup_readable:
            raise ToolError("the backup is unreadable")
        earlier = [one for one in world.clusters.values() if one.request == self.request.text]
        self.loaded = f"{self.request.new_cluster_id()[:10]}{len(earlier):06x}"
        replaced, name = replaced_cluster(self.request, survey), self.options.attempt.name
        record = Replacement(self.loaded, replaced, int(_START_S), 0, name, self.options.source)
        history = first_history(self.request, survey.history, record)
        registered = set(staged_directories(survey, self.loaded))
        world.clusters[self.loaded] = Cluster(
            "uid1", set(history.records()), registered, self.request.text, False, self._read(survey)
        )
        return self.loaded

    def _read(self, survey: Survey) -> frozenset[int]:
        """Return the writes in the Job's source. A backup is older than all of them."""
        world, attempt = self.world, self.options.attempt
        if attempt.survivor:
            return world.pods[attempt.survivor].writes
        if not attempt.undoes:
            return frozenset()
        self.undone = world.clusters[attempt.undoes]
        copies = {
            node: [
                Copy(name, EntryId(1, len(data.writes)))
                for name, data in world.pods[node].directories.items()
                if data.cluster_id == attempt.undoes
            ]
            for node in survey.states
        }
        node, copy = world.program.copy(attempt.undoes, copies, VOTERS, self.report)
        return world.pods[node].directories[copy.directory].writes

    def have_users_changed(self, _survey: Survey) -> bool:
        return False

    def stage(self, node: str) -> None:
        self._participant(node).require_holder(self.request, self.options.attempt.name)
        pod = self.world.pods[node]
        pod.staged, pod.staged_writes = self.loaded, self.world.clusters[self.loaded].first_writes

    def switch(self, node: str, cluster_id: str) -> None:
        world = self.world
        commit = Commit(
            self.request.text,
            self.options.attempt.started_s,
            world.has_data,
            frozenset(world.identities),
            self.is_stopping,
        )
        self._participant(node).switch(self.request, cluster_id)
        self.has_switched = True
        world.acknowledge()
        if cluster_id and not world.clusters[cluster_id].was_committed:
            world.clusters[cluster_id].was_committed = True
            world.commits.append(commit)

    def close(self, node: str, why: str) -> None:
        self._participant(node).close(self.request, why)

    def report(self, text: str) -> None:
        self.log += (text,)
        self.world.faults += [f"a false message: {claim}" for claim in self._false_claims(text)]

    def _false_claims(self, text: str) -> Iterator[str]:
        world = self.world
        restored = world.restored_voters(self.request.text)
        is_served = world.serving and world.clusters[world.serving].request == self.request.text
        missing = VOTERS if not is_served else {*VOTERS} - world.clusters[world.serving].registered
        facts = {
            "No data was changed": not restored,
            "a node has data": world.has_data,
            "The data was replaced, and": restored > 1,
            "is complete": is_served and (self.saw_unfinished or self.has_switched),
            "join it automatically": not missing,
            "ran at": world.was_committed(self.request.text) and not self.has_switched,
            "was done": world.was_committed(self.request.text),
        }
        return (claim for claim, is_true in facts.items() if claim in text and not is_true)


class Commit(NamedTuple):
    """The first switch of a restore, and the cluster at that moment."""

    request: str
    job_started_s: float
    had_data: bool
    identities: frozenset[str]
    was_stopping: bool


class World:
    def __init__(self, program: Program) -> None:
        self.program = program
        self.now_s = _START_S
        self.pods = {voter: Pod(f"volume{number}") for number, voter in enumerate(VOTERS)}
        self.lost_volumes = 0
        self.acknowledged: set[int] = set()  # except those whose last copy an accident destroyed
        self._last_write: tuple[int, object] = (0, None)  # its number, and who stored it
        self.clusters: dict[str, Cluster] = {}
        self.formed = 0
        self.config_maps: dict[str, dict[str, str]] = {}
        self.jobs: dict[str, Job] = {}
        self.started_jobs = 0
        self.is_backup_readable = True
        self.commits: list[Commit] = []  # since they were last judged
        self.faults: list[str] = []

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

    def identity(self, pod: Pod) -> str:
        """Name a pod's data, or its volume if that is empty."""
        return (
            f"{self.clusters[pod.cluster_id].uid} {pod.cluster_id}" if pod.cluster_id else pod.uid
        )

    @property
    def identities(self) -> set[str]:
        """The data that is served, with what unfinished restores have switched from it.

        Without a leader, this is all data that exists, or else the empty volumes.
        """
        pods = [pod for pod in self.pods.values() if pod.cluster_id] or self.pods.values()
        current = [pod for pod in pods if self.serving in ("", pod.cluster_id)]
        unfinished = [pod for pod in pods if not pod.has_had_leader]
        switched = [pod for pod in unfinished if pod.has_left(self.serving)]
        return {self.identity(pod) for pod in (*current, *switched)}

    @property
    def readable(self) -> set[int]:
        """The writes that are served, or that `kvorum export --from` finds in some pod."""
        found = (data for pod in self.pods.values() for data in pod.directories.values())
        return {write for data in found for write in data.writes}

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
        pod.participant, pod.is_restarting = Participant(pod, _date_of_records), True

    def stop_pod(self, voter: str) -> None:
        self.pods[voter].participant = None

    def lose_volume(self, voter: str, *, is_advised: bool = False) -> None:
        was_up = self.pods[voter].participant is not None
        self.lost_volumes += 1
        self.pods[voter] = Pod(f"new-volume{self.lost_volumes}")
        if not is_advised:
            self.acknowledged &= self.readable
        if was_up:
            self.start_pod(voter)

    def tick(self, seconds: float = SETTLE_S) -> None:
        """Let time pass. The nodes restart, and talk to each other."""
        self.now_s += seconds
        running = {name: pod for name, pod in self.pods.items() if pod.participant}
        for pod in running.values():
            for job in self.jobs.values():
                if job.succeeded is None:
                    pod.participant.renew(job.request, job.options.attempt.name, self.now_s)
            if pod.is_restarting:
                pod.participant.recover(pod.saved, pod.cluster_id)
                pod.is_restarting = False
            pod.participant.expire(self.now_s)
        may_form = "restore-bootstrap" not in self.config_maps[DESIRED]
        if may_form and len(running) == len(VOTERS) and not self.has_data:
            self._form()
        serving = self.serving
        for name, pod in running.items():
            self._run_node(name, pod, serving)
        self.acknowledge()

    def acknowledge(self) -> None:
        """Let the running voters of the serving cluster catch up, and store a new write."""
        if not (serving := self.serving):
            return
        pods = [pod for pod in self.pods.values() if pod.participant and pod.cluster_id == serving]
        pods = [pod for pod in pods if not pod.is_restarting]
        number, holders = self._last_write[0] + 1, (serving, *(pod.uid for pod in pods))
        if holders == self._last_write[1]:
            return
        self._last_write = number, holders
        writes = frozenset({number}).union(*(pod.writes for pod in pods))
        for pod in pods:
            pod.writes = writes
        self.acknowledged.add(number)
        self.clusters[serving].writes.add(number)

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
        state = NodeState(cluster_id=FIRST_ID, directory_uid=pod.uid, is_empty=True)
        if cluster is not None:
            pod.has_had_leader |= pod.cluster_id == serving
            state = NodeState(
                cluster_id=pod.cluster_id,
                cluster_uid=cluster.uid,
                directory_uid=pod.uid,
                history=parse_history(frozenset(cluster.history)),
                keys=len(pod.writes),
                last_index=int(pod.has_had_leader),
                has_leader=pod.cluster_id == serving,
            )
        pod.participant.update(state)
        if state.has_leader:
            cluster.history |= unreplicated(pod.participant.history, state)
            cluster.registered.add(name)
        pod.participant.save()

    # --- Jobs ----------------------------------------------------------------------------------

    def start_job(self, resource: Resource) -> Job:
        self.started_jobs += 1
        environment = {"KVORUM_RESTORE_JOB": f"job{self.started_jobs}"}
        options = restore_options(_arguments(resource.args), environment, self.now_s)
        job = self.jobs[resource.name] = Job(self, options)
        job.saw_unfinished = self.restored_voters(job.request.text) < len(VOTERS)
        self.start_job_pod(job)
        return job

    def start_job_pod(self, job: Job) -> None:
        """Start the first pod of a Job, or the next one, which knows nothing of the last."""
        attempt = replace(job.options.attempt, started_s=self.now_s)
        job.options = replace(job.options, attempt=attempt)
        job.loaded, job.is_stopping, job.succeeded = "", False, None
        job.coordinator = Coordinator(
            attempt,
            job,
            voters=job.options.voters,
            read_replicas=(),
            deadline_s=self.now_s + job.options.timeout_s,
            report=job.report,
            is_stopping=partial(getattr, job, "is_stopping"),
        )

    def run_jobs(self) -> Iterator[None]:
        """Run each Job until it waits, newest first. Yield after each step."""
        for job in reversed([*self.jobs.values()]):
            has_waited = False
            while job.succeeded is None and not (has_waited or job.is_paused):
                has_waited = self.advance(job) == "Wait"
                yield

    def advance(self, job: Job) -> str:
        """Let a Job take one step, and return its kind."""
        step = ""
        try:
            step = type(job.coordinator.advance(self.now_s)).__name__
        except ToolError as error:
            job.succeeded = False
            job.report(f"{error}\n{error.hint}")
        if step == "Finished":
            job.succeeded = True
        if job.succeeded is not None:
            del job.coordinator
        return step
