"""The output, retries and timeouts of a rollout."""

import io
import json
import re
import socket
from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, datetime
from functools import partial
from unittest.mock import Mock

import httpx
import msgspec
import pytest
from msgspec.structs import replace

from kvorum.cli.cluster import members
from kvorum.cli.rollouts.before_and_after import LeaderView, ProgressLines
from kvorum.cli.stdio import Console
from kvorum.client.model import Members
from kvorum.client.request import Call, Response
from kvorum.client.tool_client import ToolClient
from kvorum.mvcc.format_level import NEWEST_LEVEL
from kvorum.rollout.loop import Limits, Plan, Rollout
from kvorum.rollout.phases import (
    NodeSet,
    Phases,
    Preparation,
    RolloutOptions,
    may_exist,
    preparation_for,
)
from kvorum.rollout.plan import Reported, Step, View, next_after, next_before, next_replica_step
from kvorum.util.reporting import ClusterUnavailable, ToolError, UnknownOutcome
from tests.support.cli.documented_status import documented
from tests.unit.cli.rollouts.clusters import (
    ORDINALS,
    a_learner,
    members_response,
    silent,
    to_come,
    voters,
)

# --- The reconciliation loop -----------------------------------------------------------------

LIMITS = Limits(
    timeout_s=60,
    wait_s=10,
    unreached_s=15,
    steady_s=2,
    drain_s=10,
    way_out="THE WAY OUT.",
    no_cluster="INSTALL IT.",
)
UNREACHED = ClusterUnavailable("http://kv:8081 cannot be reached")

type Look = Members | ToolError


class FakeCluster:
    """A fake cluster that moves to the next of ``states`` on each requested change.

    ``at_first`` has the results of the first polls, and ``refusals`` the errors of the first
    changes. With ``happens``, those changes take effect despite the error.
    """

    def __init__(self, states: Sequence[Members]) -> None:
        self.states = list(states)
        self.at_first: list[Look] = []
        self.asked: list[str] = []
        self.refusals: list[ToolError] = []
        self.happens = False
        self.drained: list[str] = []
        self.undrainable: set[str] = set()
        self.told: Mapping[str, str] = {}
        self.level = NEWEST_LEVEL
        self.too_old: Sequence[str] = ()

    def read_members(self) -> Members:
        look = self.at_first.pop(0) if self.at_first else self.states[0]
        if isinstance(look, ToolError):
            raise look
        return look

    def read_status(self) -> Reported:
        return Reported(self.told, self.level, too_old=self.too_old)

    def drain(self, address: str, member: str, seconds: float) -> None:
        assert address == member, "members of this test have their first ids"
        assert seconds > LIMITS.drain_s, "ready again before it is removed"
        if member in self.undrainable:
            raise ToolError("connection refused")
        self.drained.append(member.partition(".")[0])

    def change[T](self, call: Call[T]) -> T:
        body = json.loads(call.content or "{}")
        subject = next(iter(body.values()), call.path.rpartition("members/")[2])
        self.asked.append(f"{call.method} {subject.partition('.')[0]}")
        rejection = self.refusals.pop(0) if self.refusals else None
        if rejection is None or self.happens:
            del self.states[0]
        if rejection is not None:
            raise rejection
        return call.read(Response(200, {}, msgspec.json.encode(self.states[0])))


class Run:
    """One run of the command, with a clock that advances only when it sleeps."""

    def __init__(self, *states: Members, replicas: int = 3, as_json: bool = False) -> None:
        self.cluster = FakeCluster(states)
        self.clock_s = 100.0
        self.out = io.StringIO()
        console = Console(io.StringIO(), self.out, io.StringIO())
        progress = ProgressLines(
            console,
            as_json=as_json,
            now=lambda: datetime(2026, 1, 2, 3, 4, 5, 678000, tzinfo=UTC),
            clock=self._clock,
        )
        self._progress = progress
        self._replicas = replicas

    def _carry_out(self, plan: Plan, limits: Limits, *, removes: bool) -> Run:
        Rollout(
            self.cluster,
            ORDINALS,
            self._replicas,
            limits=limits,
            progress=self._progress,
            clock=self._clock,
            pause=self._pause,
        ).execute_plan(plan, removes=removes)
        return self

    def _clock(self) -> float:
        return self.clock_s

    def _pause(self, seconds: float) -> None:
        self.clock_s += seconds

    def before(self) -> Run:
        return self._carry_out(_before, LIMITS, removes=True)

    def after(self) -> Run:
        return self._carry_out(next_after, replace(LIMITS, steady_s=0.0), removes=False)

    def fails(self, carry: Callable[[], object]) -> ToolError:
        with pytest.raises(ToolError) as caught:
            carry()
        return caught.value

    @property
    def told(self) -> list[str]:
        return [line.partition("  ")[2] for line in self.out.getvalue().splitlines()]


def _before(view: View) -> Step:
    return next_before(view, may_move_lead=True, force=False)


THREE = members_response(*voters(0, 1, 2))


def test_each_step_is_logged_with_its_time() -> None:
    run = Run(
        members_response(*voters(0, 1, 2, 3, 4, leader=4)),
        members_response(*voters(0, 1, 2, 3, 4)),
        members_response(*voters(0, 1, 2, 3)),
        THREE,
    ).before()
    assert run.cluster.asked == ["POST kv-0", "DELETE kv-4", "DELETE kv-3"]
    assert run.told == [
        "desired replicas: 3; members: kv-0, kv-1, kv-2, kv-3, kv-4 (leader)",
        "kv-0 is now the leader",
        "draining kv-4, kv-3; waiting 10 s for clients to move away",
        "removed kv-4: 4 voters, of which 1 may fail",
        "removed kv-3: 3 voters, of which 1 may fail",
        "the pods can now be changed: 3 voters, of which 1 may fail",
    ]
    time = run.out.getvalue().partition("  ")[0]
    assert re.fullmatch(r"\d\d:04:05\.678", time), "local time"


def test_a_set_without_nodes_is_not_described() -> None:
    run = Run(members_response(), replicas=0)

    assert run._carry_out(next_replica_step, LIMITS, removes=True).told == ["read replicas: none"]


def test_an_unavailable_cluster_stops_the_upgrade_with_advice() -> None:
    cluster, progress = Mock(**{"read_members.side_effect": UNREACHED}), Mock()
    options = RolloutOptions(voters=NodeSet(ORDINALS, 3), timeout_s=1e-9)
    before = partial(Phases(cluster, options, progress, Mock()).before, force=False, drain_s=0)

    with pytest.raises(ClusterUnavailable, match=r"restore-on-kubernetes"):
        before(may_move_lead=True)


def test_leaving_nodes_are_drained_before_removal() -> None:
    states = [members_response(*voters(*range(count))) for count in (5, 4, 3)]
    run = Run(*states)
    run.cluster.undrainable = {ORDINALS.address(3)}
    run.before()
    assert run.cluster.drained == ["kv-4"]
    assert run.clock_s == pytest.approx(100 + LIMITS.steady_s + LIMITS.drain_s, abs=1)
    assert "kv-3 could not be drained: connection refused" in run.told


def test_unreachable_nodes_and_those_that_cannot_be_drained_are_not_awaited() -> None:
    run = Run(
        members_response(*voters(0, 1, 2, 3), silent(4)),
        members_response(*voters(0, 1, 2, 3)),
        THREE,
    )
    run.cluster.undrainable = {ORDINALS.address(3)}
    run.before()
    assert run.cluster.drained == []
    assert run.clock_s == pytest.approx(100 + LIMITS.steady_s, abs=1)


def test_no_change_is_made_until_all_voters_have_been_healthy_for_a_while() -> None:
    """A leader briefly reports a member that has just died as active."""
    run = Run(members_response(*voters(0, 1), silent(2)), replicas=4)
    run.cluster.at_first = [THREE] * 5
    failed = run.fails(run.before)
    assert run.cluster.asked == []
    assert run.clock_s == pytest.approx(111.5, abs=0.5)
    assert "kv-2 is not responding" in str(failed)
    assert "Nothing was changed." in str(failed)
    assert "kubectl -n db logs kv-2" in str(failed)
    assert "THE WAY OUT." in str(failed)
    assert type(failed) is ToolError


def test_leadership_is_not_transferred_to_a_node_that_rejects_requests() -> None:
    """The transfer would fail, and each attempt blocks writes."""
    run = Run(members_response(*voters(0, 1, 2, leader=1)))
    run.cluster.told = {ORDINALS.address(0): "rejects requests: its state differs"}
    failed = run.fails(run.before)
    assert run.cluster.asked == []
    assert "a remaining voter is unhealthy: kv-0 rejects requests: its state differs" in str(failed)


def test_only_lasting_waits_are_logged_periodically() -> None:
    run = Run(THREE)
    run.cluster.at_first = [*[UNREACHED] * 2, *[members_response(*voters(0, 1), silent(2))] * 25]
    run.before()
    waits = [line for line in run.told if line.startswith("waiting")]
    assert waits == ["waiting: a remaining voter is unhealthy: kv-2 is not responding"] * 2


def test_each_problem_gets_its_own_timeout() -> None:
    """The leader repeatedly reports a member as unresponsive for a moment."""
    run = Run(THREE)
    a_moment: list[Members | ToolError] = [
        members_response(*voters(0, 1), silent(2)),
        *[THREE] * 30,
    ]
    run.cluster.at_first = a_moment * 4
    run.before()
    assert run.told[-1].startswith("the pods can now be changed")


def test_a_cluster_that_cannot_be_asked_is_given_up() -> None:
    run = Run(THREE)
    run.cluster.at_first = [UNREACHED] * 1000
    failed = run.fails(run.before)
    assert "the release name or namespace is wrong" in str(failed)
    assert str(failed).endswith("THE WAY OUT.\n  INSTALL IT.")
    assert type(failed) is ClusterUnavailable
    assert "restore a majority first" in str(failed)
    assert run.clock_s == pytest.approx(115, abs=0.5)


def test_a_permanent_error_fails_at_once() -> None:
    run = Run(THREE)
    run.cluster.at_first = [ToolError("this is no answer of a kvorum node")]
    assert type(run.fails(run.before)) is ToolError
    assert run.clock_s == 100


GROWN = members_response(*voters(0, 1, 2), to_come(3))


@pytest.mark.parametrize("kind", [ClusterUnavailable, UnknownOutcome, ToolError])
def test_a_failed_change_is_retried_if_it_is_still_due(
    kind: type[ToolError],
) -> None:
    run = Run(THREE, GROWN, replicas=4)
    run.cluster.refusals = [kind("the leader changed")] * 3
    run.before()
    assert run.cluster.asked == ["POST kv-3"] * 4
    assert run.told[-1].startswith("the pods can now be changed")


def test_an_applied_change_with_unknown_outcome_is_not_repeated() -> None:
    run = Run(THREE, GROWN, replicas=4)
    run.cluster.refusals, run.cluster.happens = [UnknownOutcome("who knows")], True
    run.before()
    assert run.cluster.asked == ["POST kv-3"]
    assert run.told[-1].startswith("the pods can now be changed")


def test_a_change_that_is_always_rejected_fails_with_its_reason() -> None:
    run = Run(THREE, GROWN, replicas=4)
    run.cluster.refusals = [ToolError("no majority could decide this now")] * 1000
    failed = run.fails(run.before)
    assert type(failed) is ToolError
    assert run.clock_s == pytest.approx(160, abs=3)
    assert str(failed).startswith("no majority could decide this now")


def test_after_times_out_and_names_the_missing_member() -> None:
    run = Run(members_response(*voters(0, 1, 2), silent(3, "learner")), replicas=4)
    failed = run.fails(run.after)
    assert run.clock_s == pytest.approx(160, abs=1)
    assert str(failed).startswith("not ready in time: kv-3 is not responding")
    assert "kubectl -n db describe pod kv-3" in str(failed)
    assert 10 < len([line for line in run.told if line.startswith("waiting")]) < 14


def test_after_lets_learners_vote_one_by_one() -> None:
    run = Run(
        members_response(*voters(0, 1, 2), a_learner(3), a_learner(4)),
        members_response(*voters(0, 1, 2, 3), a_learner(4)),
        members_response(*voters(0, 1, 2, 3, 4)),
        replicas=5,
    ).after()
    assert run.cluster.asked == ["POST kv-3", "POST kv-4"]
    assert run.told[1:] == [
        "promoted kv-3 to voter: 4 voters, of which 1 may fail",
        "promoted kv-4 to voter: 5 voters, of which 2 may fail",
        "all 5 nodes are voters and have caught up: 5 voters, of which 2 may fail",
    ]


def test_the_charts_last_hook_removes_members_whose_pods_are_gone() -> None:
    """With `kubectl apply`, no hook runs before the pods are deleted."""
    run = Run(members_response(*voters(0, 1, 2), silent(3)), THREE)
    run._carry_out(partial(next_after, removes=True), replace(LIMITS, drain_s=0), removes=True)
    assert run.cluster.asked == ["DELETE kv-3"]


@pytest.mark.parametrize(
    ("pods", "is_applied", "expected"),
    [
        ((), False, Preparation.NOTHING),
        ((2,), False, Preparation.EVERYTHING),
        ((0, 1, 2), True, Preparation.MISSING_MEMBERS),
        ((0, 1, 2, 3), True, Preparation.EVERYTHING),
    ],
    ids=["first sync", "upgrade", "kubectl apply", "surplus pod"],
)
def test_the_charts_first_hook_runs_only_if_there_is_something_to_prepare(
    pods: tuple[int, ...], expected: Preparation, *, is_applied: bool
) -> None:
    exists = set(map(ORDINALS.address, pods)).__contains__
    assert preparation_for(NodeSet(ORDINALS, 3), exists, is_applied=is_applied) is expected


def test_an_unchanged_stateful_set_gets_its_missing_members_without_a_health_check() -> None:
    members = (*voters(0, 1), silent(2), to_come(3), to_come(4))
    cluster = FakeCluster([members_response(*members[:count]) for count in (3, 4, 5)])
    cluster.at_first, progress = [UNREACHED], Mock()
    phases = Phases(cluster, RolloutOptions(voters=NodeSet(ORDINALS, 5)), progress, Mock())

    for outcome in ("were not checked", "all 5 nodes are members", "no member is missing"):
        phases.add_missing_members()
        assert outcome in progress.report.call_args.args[1]
    assert cluster.asked == ["POST kv-3", "POST kv-4"]


@pytest.mark.parametrize(("code", "exists"), [(socket.EAI_NONAME, False), (socket.EAI_AGAIN, True)])
def test_a_dns_outage_is_not_mistaken_for_a_first_sync(
    monkeypatch: pytest.MonkeyPatch, code: int, *, exists: bool
) -> None:
    monkeypatch.setattr(socket, "getaddrinfo", Mock(side_effect=socket.gaierror(code, "")))
    assert may_exist(ORDINALS.address(0)) is exists


def test_unchanged_members_are_listed() -> None:
    elsewhere = replace(silent(9), id="vm:8001", address="vm:8001")
    run = Run(members_response(*voters(0, 1, 2, 3), elsewhere)).after()
    assert run.told[1:3] == [
        "vm:8001 does not match the address pattern and is left unchanged",
        ("kv-3 is still a member, beyond 3 replicas; run `kvorum rollout before` to remove it"),
    ]


def test_as_json_each_step_is_an_object() -> None:
    run = Run(members_response(*voters(0, 1), a_learner(2)), THREE, as_json=True).after()
    lines = [json.loads(line) for line in run.out.getvalue().splitlines()]
    assert [line["step"] for line in lines] == ["begin", "promote", "done"]
    assert lines[1] == {
        "time": "2026-01-02T03:04:05.678Z",
        "elapsedSeconds": 0.0,
        "step": "promote",
        "text": "promoted kv-2 to voter: 3 voters, of which 1 may fail",
        "member": ORDINALS.address(2),
    }


@pytest.mark.parametrize("force", [False, True])
def test_a_release_that_cannot_read_the_format_is_rejected(*, force: bool) -> None:
    run = Run(THREE, replicas=5)
    run.cluster.level = NEWEST_LEVEL + 1
    plan = partial(next_before, may_move_lead=True, force=force)
    failure = run.fails(lambda: run._carry_out(plan, LIMITS, removes=True))
    assert type(failure) is ToolError
    assert f"uses format level {NEWEST_LEVEL + 1}" in str(failure)
    assert not run.cluster.asked


@pytest.mark.parametrize("force", [False, True])
def test_the_hook_rejects_an_upgrade_that_skips_a_release(*, force: bool) -> None:
    run = Run(THREE, replicas=5)
    run.cluster.too_old = ["kv-1"]
    plan = partial(next_before, may_move_lead=True, force=force, is_hook=True)
    failure = run.fails(lambda: run._carry_out(plan, LIMITS, removes=True))
    assert "kv-1 must run release 0.17.0 or later" in str(failure)
    assert not run.cluster.asked


@pytest.mark.parametrize("force", [False, True])
def test_the_hook_rejects_a_cluster_below_the_level_that_it_writes(*, force: bool) -> None:
    run = Run(THREE, replicas=5)
    run.cluster.level = 9
    plan = partial(next_before, may_move_lead=True, force=force, is_hook=True)
    failure = run.fails(lambda: run._carry_out(plan, LIMITS, removes=True))
    assert "uses format level 9, but this release writes only level 13" in str(failure)
    assert not run.cluster.asked


@pytest.mark.parametrize(("replicas", "is_hook"), [(1, True), (3, False)])
def test_old_members_block_neither_a_single_pod_nor_an_operator(
    replicas: int, *, is_hook: bool
) -> None:
    view = View(ORDINALS, replicas, THREE, format_level=NEWEST_LEVEL)
    plan = partial(next_before, may_move_lead=True, force=False, is_hook=is_hook)
    assert plan(replace(view, too_old=["kv-1"], format_level=9)) == plan(view)


# --- Finding the leader ----------------------------------------------------------------------

MEMBERS = [
    {
        "id": f"m{number}",
        "name": f"Node-{number}",
        "address": f"kv-{number}.kv-headless.db.svc.cluster.local:8001",
        "role": "voter",
        "isLeader": number == 2,
    }
    for number in range(3)
]


@pytest.mark.parametrize("leads", [True, False])
def test_by_the_socket_only_the_leader_can_be_asked(
    monkeypatch: pytest.MonkeyPatch, *, leads: bool
) -> None:
    asked: list[str] = []

    def handler(request: httpx.Request) -> httpx.Response:
        asked.append(request.url.host)
        values = {"clusterId": "c", "index": 1, "isJoint": False, "members": MEMBERS}
        return httpx.Response(200, json={**values, "isLeader": leads, "leaderId": "m2"})

    def client(endpoints: str, **options: object) -> ToolClient:
        return ToolClient(endpoints=endpoints, transport=httpx.MockTransport(handler), **options)  # type: ignore[arg-type]

    monkeypatch.setattr(members, "ToolClient", client)
    view = LeaderView({"endpoints": ["http://localhost:8081"], "socket_file": "kvorum.sock"}, 8081)
    if leads:
        assert view.read_members().is_leader
    else:
        with pytest.raises(ToolError, match=r"^kv-2 is the leader, .*--user") as caught:
            view.read_members()
        assert type(caught.value) is ToolError
        with pytest.raises(ToolError, match=r"^kv-2.* must be drained, .*--user"):
            view.drain("kv-2.kv:8001", "m2", 10)
    assert set(asked) == {"localhost"}


def test_problems_come_from_the_status_of_each_member(monkeypatch: pytest.MonkeyPatch) -> None:
    status = documented()
    well, refuses, stalled = status["members"]
    well.update(refusal=None, isDiskStalled=False, unreachable=[stalled["id"]])
    refuses.update(refusal="its state differs", isDiskStalled=False)
    stalled.update(refusal=None, isDiskStalled=True)
    well["release"], refuses["release"], stalled["release"] = "0.16.0", "0.17.0", "0.18.0"

    def handler(request: httpx.Request) -> httpx.Response:
        assert request.url.path == "/cluster/status"
        return httpx.Response(200, json=status)

    def client(endpoints: str, **options: object) -> ToolClient:
        return ToolClient(endpoints=endpoints, transport=httpx.MockTransport(handler), **options)  # type: ignore[arg-type]

    monkeypatch.setattr(members, "ToolClient", client)
    status["store"]["formatLevel"] = 99
    problems, level, links, too_old = LeaderView(
        {"endpoints": ["http://localhost:8081"]}, 8081
    ).read_status()
    assert list(links) == [(well["id"], stalled["id"])]
    assert list(too_old) == [well["name"]]
    assert level == 99
    assert problems == (
        {
            refuses["id"]: "rejects requests: its state differs",
            stalled["id"]: "has a stalled disk",
        }
    )
