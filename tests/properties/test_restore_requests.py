"""Restore requests in any order, on a model of pods that fail, lose volumes and are scaled.

The decisions and the records are the real ones. The model stands in for the agents, Raft and
Kubernetes, and knows independently which requests are spent.
"""

from dataclasses import dataclass, field
from random import Random

import pytest

from kvorum.restore import plan
from kvorum.restore import request as requests
from kvorum.restore.plan import Abort, Finished, Load, Stage, Survey, Switch, Wait
from kvorum.restore.request import NodeState, RestoreRequest

SEEDS, EVENTS = range(150), 120


@dataclass
class Pod:
    cluster: str = ""  # empty if it has no data
    history: set[str] = field(default_factory=set)
    staged: str = ""
    request: RestoreRequest | None = None
    failure: str = ""
    is_up: bool = True


@dataclass
class Cluster:
    voters: set[str]
    history: set[str]
    request: RestoreRequest | None = None


class World:
    def __init__(self, seed: int) -> None:
        self.random = Random(seed)
        self.voters = ("0", "1", "2")
        self.pods = {name: Pod("first") for name in (*self.voters, "replica")}
        self.pods |= {name: Pod() for name in "34"}
        self.clusters = {"first": Cluster({*self.voters}, set())}
        self.values: RestoreRequest | None = None
        self.revisions: list[RestoreRequest | None] = [None]
        self.backup: set[str] = set()
        self.is_job_running, self.loaded, self.switched = False, "", set[str]()
        self.spent: set[RestoreRequest] = set()

    @property
    def deployed(self) -> dict[str, Pod]:
        return {name: self.pods[name] for name in (*self.voters, "replica")}

    def has_leader(self, cluster: str) -> bool:
        voters = self.clusters[cluster].voters if cluster else set()
        up = {name for name, pod in self.deployed.items() if pod.is_up and pod.cluster == cluster}
        return 2 * len(up & voters) > len(voters)

    @property
    def serving(self) -> str:
        return next(filter(self.has_leader, self.clusters), "")

    # --- The operator ---------------------------------------------------------------------

    def deploy(self, values: RestoreRequest | None) -> None:
        self.values = values
        self.revisions.append(values)
        self.start_job()

    def request(self) -> None:
        replaces = self.random.choice(("", f"@{self.serving}" if self.serving else ""))
        self.deploy(RestoreRequest(f"{len(self.revisions)}{replaces}/a"))

    def change_the_source(self) -> None:
        if self.values:
            self.deploy(RestoreRequest(f"{self.values.id}/{len(self.revisions)}"))

    def roll_back(self) -> None:
        self.deploy(self.random.choice(self.revisions))

    def scale(self) -> None:
        if self.settle():
            cluster = self.clusters[self.serving]
            self.voters = tuple("01234"[: 8 - len(self.voters)])
            cluster.voters, cluster.history = {*self.voters}, set()  # as any membership change
            self.settle()

    # --- Pods -----------------------------------------------------------------------------

    def notice(self, pod: Pod) -> None:
        if pod.request != self.values:
            self.spent |= {pod.request} if pod.request else set()
            pod.request, pod.failure = self.values, ""
        pod.history |= requests.records_on_seeing(pod.request, pod.history)
        if pod.request is None or pod.request.closed in pod.history:
            pod.staged = ""

    def tick(self, pod: Pod | None = None) -> None:
        pod, serving = pod or self.random.choice([*self.deployed.values()]), self.serving
        if not pod.is_up:
            return
        self.notice(pod)
        if pod.cluster:
            pod.history |= {pod.cluster, *self.clusters[pod.cluster].history}
        if pod.cluster == serving != "":
            self.clusters[serving].history |= requests.shared(pod.history) - {serving}
        elif serving and (not pod.cluster or pod.cluster in self.clusters[serving].history):
            pod.cluster, pod.staged = serving, ""
            pod.history.add(serving)

    def tick_all(self) -> None:
        for pod in self.deployed.values():
            self.tick(pod)

    def settle(self) -> bool:
        """Start all pods, and let them talk. Return whether they form one cluster."""
        for pod in self.deployed.values():
            pod.is_up = True
        for _ in range(3):
            self.tick_all()
        return {pod.cluster for pod in self.deployed.values()} == {self.serving} != {""}

    def stop_or_start(self) -> None:
        pod = self.random.choice([*self.deployed.values()])
        pod.is_up, pod.failure = not pod.is_up, ""

    def lose_a_volume(self) -> None:
        if self.settle():
            self.pods[self.random.choice(self.voters)] = Pod()

    def lose_all_volumes(self) -> None:
        if self.settle():
            self.backup = {self.serving, *self.clusters[self.serving].history}
            self.pods = {name: Pod() for name in self.pods}
            self.restore_afresh()

    # --- The Job --------------------------------------------------------------------------

    def start_job(self) -> None:
        self.is_job_running, self.loaded, self.switched = self.values is not None, "", set()

    def survey(self) -> Survey:
        states = {
            name: NodeState(
                cluster_id=pod.cluster or "bootstrap",
                history=frozenset(pod.history | ({pod.cluster} - {""})),
                staged=pod.staged,
                is_empty=not pod.cluster,
                has_leader=self.has_leader(pod.cluster),
                failure=pod.failure,
            )
            for name, pod in self.deployed.items()
            if pod.is_up and pod.request == self.values
        }
        return Survey(
            self.voters, states, {one: "down" for one in self.deployed if one not in states}
        )

    def holders(self, request: RestoreRequest) -> set[str]:
        pods = self.deployed.items()
        return {name for name, pod in pods if request.created(pod.cluster)}

    def fail_job(self, why: str = "a wrong key, or a timeout") -> None:
        if not (self.is_job_running and (request := self.values)):
            return
        self.is_job_running = False
        for name in self.survey().states:
            self.pods[name].history.add(request.closed)
            self.pods[name].failure, self.pods[name].staged = why, ""
            self.spent.add(request)
        text = plan.consequences(request, self.survey(), self.switched)
        if "No data was changed" in text:
            assert not self.holders(request), "a false message"
        if "The data was replaced" in text:
            assert any(one.request == request for one in self.clusters.values()), "a false message"

    def step_job(self) -> None:
        if not (self.is_job_running and (request := self.values)):
            return
        survey = self.survey()
        match plan.next_step(request, survey, loaded=self.loaded, survivor=""):
            case Load():
                self.loaded = request.new_cluster_id()
                history = requests.shared(survey.history | self.backup) - {request.closed}
                self.clusters[self.loaded] = Cluster({*self.voters}, history)
            case Stage(node):
                self.pods[node].staged = self.loaded
            case Switch(node, cluster):
                if cluster and self.clusters[cluster].request is None:
                    self.commit(request, cluster)
                self.pods[node].cluster, self.pods[node].staged = cluster, ""
                self.switched.add(node)
            case Abort(why):
                self.fail_job(why)
            case Finished(message):
                self.is_job_running = False
                assert request in [one.request for one in self.clusters.values()], "a false message"
                assert ("is complete" in message) <= request.created(self.serving), (
                    "a false message"
                )
            case Wait():
                pass

    def commit(self, request: RestoreRequest, cluster: str) -> None:
        assert request not in self.spent, "an old request has replaced data"
        if request.replaces and self.serving:
            assert request.replaces == self.serving, "a request has replaced another cluster"
        self.clusters[cluster].request = request
        self.spent.add(request)

    def run_job(self) -> None:
        for _ in range(self.random.randrange(12)):
            self.step_job()

    def restore_afresh(self) -> None:
        """Check that a deliberate request works, whatever came before it."""
        self.deploy(request := RestoreRequest(f"{len(self.revisions)}/a"))
        self.settle()
        for _ in range(20):
            self.step_job()
        assert self.settle()
        assert request.created(self.serving), "a new request was not carried out"


def run(seed: int) -> None:
    world = World(seed)
    rare = (world.change_the_source, world.scale, world.lose_a_volume, world.lose_all_volumes)
    some = (world.request, world.fail_job, world.start_job, world.stop_or_start, world.settle)
    common = (world.roll_back, world.tick, world.tick_all, world.run_job, world.run_job)
    for event in world.random.choices((*rare, *some * 2, *common * 4), k=EVENTS):
        event()
    world.restore_afresh()


def test_only_a_deliberate_request_replaces_data_and_all_messages_are_true() -> None:
    for seed in SEEDS:
        run(seed)


def _unchanged(request: RestoreRequest, survey: Survey, _switched: object) -> str:
    return "" if any(map(request.created, survey.history)) else "No data was changed"


@pytest.mark.parametrize(
    ("owner", "name", "bug", "finding"),
    [
        (requests, "records_on_seeing", lambda *_: set(), "an old request"),
        (
            requests,
            "shared",
            lambda all_: {one for one in all_ if "-" not in one},
            "an old request",
        ),
        (Survey, "clusters", set(), "another cluster"),
        (plan, "consequences", _unchanged, "a false message"),
    ],
    ids=["cancelling is forgotten", "closed is local", "any cluster", "absent nodes are unchanged"],
)
def test_planted_bugs_are_found(
    monkeypatch: pytest.MonkeyPatch, owner: object, name: str, bug: object, finding: str
) -> None:
    monkeypatch.setattr(owner, name, bug)

    with pytest.raises(AssertionError, match=finding):
        test_only_a_deliberate_request_replaces_data_and_all_messages_are_true()
