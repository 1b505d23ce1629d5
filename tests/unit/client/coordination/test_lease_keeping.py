"""Lease timing and the steps of acquiring a lock, without I/O."""

import json
from typing import Any

import pytest

from kvorum.client.coordination.leasing import CallStep, ClaimPlan, Flow, Keeper
from kvorum.client.errors import (
    ClientClosed,
    ClientError,
    Conflict,
    LeaseNotFound,
    NotSignedIn,
    OutcomeUnknown,
    PermissionDenied,
    Taken,
    Unavailable,
    WriteUnconfirmed,
)
from kvorum.client.model import Claim, LeaseInfo
from kvorum.client.request import Call
from kvorum.client.wire.calls import QueueKind
from kvorum.client.wire.retry import Pause
from kvorum.schemas.conventions import lease_id_for


def test_a_keepalive_is_due_after_a_third_of_the_time() -> None:
    keeper = Keeper("l", 9.0, 100.0)
    assert keeper.pause_s(100.0) == pytest.approx(3.0)
    assert keeper.pause_s(102.0) == pytest.approx(1.0)


def test_a_keepalive_that_is_late_is_tried_often_and_never_after_the_end() -> None:
    keeper = Keeper("l", 10.0, 100.0)
    assert keeper.pause_s(105.0) == pytest.approx(0.5)
    assert keeper.pause_s(109.9) == pytest.approx(0.1)
    assert keeper.pause_s(111.0) == 0.0


def test_time_counts_from_when_the_keepalive_was_sent() -> None:
    keeper = Keeper("l", 9.0, 100.0)
    keeper.renewed(103.0, 9.0)  # Regardless of when the response came.
    assert keeper.remaining_s(105.0) == pytest.approx(7.0)
    assert not keeper.has_ended(111.9)
    assert keeper.has_ended(112.0)


def test_a_late_keepalive_response_does_not_shorten_the_lease() -> None:
    keeper = Keeper("l", 9.0, 100.0)
    keeper.renewed(105.0, 9.0)
    keeper.renewed(103.0, 9.0)
    assert keeper.remaining_s(105.0) == pytest.approx(9.0)


class ScriptedCluster:
    """A fake that responds to a plan's calls, and advances virtual time while they wait."""

    def __init__(self, *claims: Claim | Exception) -> None:
        self.now_s = 0.0
        self.asked: list[str] = []
        self.waits: list[float] = []
        self.pauses: list[float] = []
        self.granted: list[str] = []
        self.revoked: list[Call[Any]] = []
        self.ended: set[str] = set()
        self.lost_grants = 0
        """The number of grants that are applied but get no response."""
        self.delays: list[float] = []
        """The delays of the next responses to lock requests, in order."""
        self.may_wait = True
        self._claims = list(claims)

    def clock(self) -> float:
        return self.now_s

    def run(self, plan: ClaimPlan, wait_s: float | None) -> Claim:
        return self.go_on(plan.acquire("me", wait_s))

    def go_on(self, flow: Flow[Claim], result: Any = None) -> Claim:
        try:
            ask = flow.send(result)
            while True:
                try:
                    result = self._answer(ask)
                except ClientError as error:
                    ask = flow.throw(error)
                else:
                    ask = flow.send(result)
        except StopIteration as end:
            result = end.value
            assert isinstance(result, Claim)
            return result

    def _answer(self, ask: CallStep | Pause) -> Any:
        if isinstance(ask, Pause):
            self.pauses.append(ask.seconds)
            self.now_s += ask.seconds
            return None
        assert len(self.asked) < 1000, "it never ends"
        self.asked.append(ask.call.operation)
        if ask.call.operation == "lease_grant":
            return self._grant(json.loads(ask.call.content or b"")["id"])
        if ask.call.operation == "lease_revoke":
            self.revoked.append(ask.call)
        if b"ttlSeconds" in (ask.call.content or b""):
            self._grant(lease_id_for(ask.call.request_id))
        if not ask.call.operation.endswith("acquire"):
            lease = ask.call.path.split("/")[-2] if "keepalive" in ask.call.path else "new"
            if lease in self.ended:
                raise LeaseNotFound("it has ended")
            return LeaseInfo(lease, 9.0, 9.0)
        self.waits.append(ask.call.long_poll_s)
        self.now_s += self.delays.pop(0) if self.delays else 0.0
        claim = self._claims.pop(0) if len(self._claims) > 1 else self._claims[0]
        is_held_up = self.may_wait and isinstance(claim, Claim | Unavailable)
        self.now_s += 0.01 + (ask.call.long_poll_s if is_held_up else 0.0)
        if isinstance(claim, Exception):
            raise claim
        return claim

    def _grant(self, lease: str) -> LeaseInfo:
        if lease in self.granted:
            raise Conflict("this lease id is taken")
        self.granted.append(lease)
        if len(self.granted) <= self.lost_grants:
            raise WriteUnconfirmed("silence")
        return LeaseInfo(lease, 9.0, 9.0)


HELD = Claim("l", 7, held=True)
WAITS = Claim("l", 7, position=1)


def plan(cluster: ScriptedCluster, lease: str = "", **options: Any) -> ClaimPlan:
    return ClaimPlan(QueueKind.LOCK, "name", ttl_s=9.0, lease=lease, clock=cluster.clock, **options)


def calls_of(flow: Flow[None]) -> list[Call[Any]]:
    return [step.call for step in flow if isinstance(step, CallStep)]


def withdrawn(wanted: ClaimPlan) -> list[str]:
    return [call.operation for call in calls_of(wanted.withdrawal())]


@pytest.mark.parametrize("grants_first", [False, True])
def test_a_free_lock_takes_one_acquire(grants_first: bool) -> None:
    cluster = ScriptedCluster(HELD)
    wanted = plan(cluster, grants_first=grants_first)
    assert cluster.run(wanted, None) == HELD
    assert cluster.asked == ["lease_grant"] * grants_first + ["lock_acquire"]
    assert wanted.keeper is not None
    assert [wanted.keeper.lease] == [wanted.lease] == cluster.granted
    assert wanted.keeper.ends_s == 9.0  # The TTL counts from when the request was sent.
    assert withdrawn(wanted) == ["lease_revoke"]


def test_while_it_waits_its_lease_is_kept_alive_in_time() -> None:
    cluster = ScriptedCluster(WAITS, WAITS, WAITS, WAITS, HELD)
    cluster.run(plan(cluster), None)
    assert len(cluster.granted) == 1
    assert cluster.asked.count("lease_keepalive") >= 3
    assert max(cluster.waits) < 3.01  # a third of the lease's time
    assert cluster.asked[-1] == "lock_acquire"


def test_with_a_lease_of_the_callers_it_only_waits() -> None:
    cluster = ScriptedCluster(WAITS, WAITS, HELD)
    wanted = plan(cluster, "mine")
    cluster.run(wanted, None)
    assert cluster.asked == ["lock_acquire"] * 3
    assert cluster.waits == [10.0] * 3
    assert wanted.keeper is None
    assert withdrawn(wanted) == ["lock_release"]


def test_acquire_gives_up_after_its_wait_time() -> None:
    cluster = ScriptedCluster(WAITS)
    with pytest.raises(Taken, match="position 1"):
        cluster.run(plan(cluster), 10.0)
    assert 10.0 <= cluster.now_s < 11.0
    assert withdrawn(plan(cluster)) == ["lease_revoke"]


def test_without_waiting_it_asks_once_and_stays_in_no_queue() -> None:
    cluster = ScriptedCluster(WAITS)
    wanted = plan(cluster, "mine")
    ask = next(wanted.acquire(None, 0))
    assert isinstance(ask, CallStep)
    assert b'"queue":false' in (ask.call.content or b"")
    assert b"waitSeconds" not in (ask.call.content or b"")


def test_a_lease_that_ended_meanwhile_is_replaced() -> None:
    cluster = ScriptedCluster(WAITS, LeaseNotFound("gone"), HELD)
    wanted = plan(cluster)
    cluster.run(wanted, None)
    first, second = cluster.granted
    assert first != second  # An expired ID may not be reusable yet.
    assert wanted.lease == second


def test_a_lost_grant_response_is_retried_with_a_new_lease() -> None:
    cluster = ScriptedCluster(HELD)
    cluster.lost_grants = 2
    wanted = plan(cluster, grants_first=True)
    assert cluster.run(wanted, None) == HELD
    assert wanted.lease == cluster.granted[-1]


def test_an_entry_whose_response_was_lost_is_removed_before_the_next_one_is_made() -> None:
    cluster = ScriptedCluster(HELD)
    cluster.lost_grants = 1
    wanted = plan(cluster)
    assert cluster.run(wanted, None) == HELD
    assert cluster.asked == ["lock_acquire", "lease_revoke", "lease_revoke", "lock_acquire"]
    lost, held = cluster.granted
    assert wanted.lease == held
    assert {call.path for call in cluster.revoked} == {f"/leases/{lost}"}
    assert [lease_id_for(call.request_id) == lost for call in cluster.revoked] == [True, False]


def test_an_entry_whose_response_was_lost_is_withdrawn_even_if_no_later_call_arrives() -> None:
    wanted, error = plan(ScriptedCluster()), Unavailable("nobody")
    flow = wanted.acquire(None, None)
    next(flow)
    flow.throw(error)
    assert wanted.created_nothing(error)
    next(flow)
    flow.throw(WriteUnconfirmed("silence"))
    assert asked_by(next(flow)).operation == "lease_revoke"
    flow.throw(error)
    assert not wanted.created_nothing(error)
    assert withdrawn(wanted) == ["lease_revoke"] * 2


def test_a_try_lock_whose_lease_expired_before_the_response_is_retried() -> None:
    cluster = ScriptedCluster(Taken("the claim is gone"), HELD)
    cluster.delays = [10.0]
    assert cluster.run(plan(cluster), 0) == HELD


@pytest.mark.parametrize("response", [HELD, Taken("the claim is gone")])
def test_a_response_that_arrives_after_the_lease_expired_is_retried(
    response: Claim | Exception,
) -> None:
    """Another client may hold the lock by then."""
    cluster = ScriptedCluster(response, HELD)
    cluster.delays = [10.0]
    wanted = plan(cluster)
    assert cluster.run(wanted, None) == HELD
    assert cluster.asked.count("lock_acquire") == 2
    assert wanted.lease == cluster.granted[1]


def test_a_waiter_released_by_another_client_is_not_requeued() -> None:
    cluster = ScriptedCluster(WAITS, Taken("the claim is gone"))
    with pytest.raises(Taken, match="gone"):
        cluster.run(plan(cluster), None)


def test_a_waiter_lost_with_its_lease_retries_under_a_new_one() -> None:
    """No local time has passed, because a VM was suspended or the lease was revoked."""
    cluster = ScriptedCluster(Taken("the claim is gone"), HELD)
    wanted = plan(cluster)
    flow = wanted.acquire("me", None)
    next(flow)
    cluster.ended.add(wanted.lease)
    assert cluster.go_on(flow, WAITS) == HELD
    assert cluster.granted == [wanted.lease]
    assert wanted.lease not in cluster.ended


def test_a_lease_of_the_callers_that_ended_is_an_error() -> None:
    cluster = ScriptedCluster(WAITS, LeaseNotFound("gone"), HELD)
    with pytest.raises(LeaseNotFound):
        cluster.run(plan(cluster, "mine"), None)


def test_only_an_unbounded_wait_outlasts_an_outage() -> None:
    cluster = ScriptedCluster(WAITS, Unavailable("nobody"), HELD)
    assert cluster.run(plan(cluster, "mine"), None) == HELD
    cluster = ScriptedCluster(Unavailable("nobody"))
    with pytest.raises(Unavailable):
        cluster.run(plan(cluster, "mine"), 5.0)


@pytest.mark.parametrize("lease", ["", "mine"])
@pytest.mark.parametrize("error", [NotSignedIn("old token"), OutcomeUnknown("a fault")])
def test_a_rejected_token_or_a_fault_costs_no_place_in_the_queue(
    lease: str, error: ClientError
) -> None:
    cluster = ScriptedCluster(WAITS, error, error, HELD)
    assert cluster.run(plan(cluster, lease), None) == HELD
    assert len(cluster.granted) == (not lease)
    assert cluster.pauses == pytest.approx([0.45, 0.45])


@pytest.mark.parametrize("wait_s", [None, 4.0])
@pytest.mark.parametrize("lease", ["", "mine"])
def test_a_token_that_is_not_renewed_ends_the_wait(lease: str, wait_s: float | None) -> None:
    """The wait ends even if the lease can still be renewed."""
    cluster = ScriptedCluster(WAITS, NotSignedIn("old token"))
    cluster.may_wait = False
    with pytest.raises(NotSignedIn):
        cluster.run(plan(cluster, lease), wait_s)
    assert cluster.now_s == pytest.approx(wait_s or 9.0, abs=3.5)


@pytest.mark.parametrize(
    ("before", "error"),
    [
        ((), NotSignedIn("wrong from the start")),
        ((WAITS,), PermissionDenied("no")),
        ((WAITS,), ClientClosed("over")),
    ],
)
def test_a_permanent_error_ends_the_wait_at_once(
    before: tuple[Claim, ...], error: ClientError
) -> None:
    cluster = ScriptedCluster(*before, error)
    with pytest.raises(type(error)):
        cluster.run(plan(cluster, "mine"), None)
    assert len(cluster.asked) == len(before) + 1


def test_a_delayed_acquire_is_withdrawn_under_its_own_request_id() -> None:
    """The node then treats the late request as a retry and acquires nothing."""
    wanted = plan(ScriptedCluster(), "mine")
    flow = wanted.acquire(None, None)
    asked = [asked_by(next(flow))]
    assert isinstance(flow.throw(WriteUnconfirmed("silence")), Pause)
    asked.append(asked_by(next(flow)))
    first, second, last = calls_of(wanted.withdrawal())
    assert {call.operation for call in (first, second, last)} == {"lock_release"}
    assert [first.request_id, second.request_id] == [call.request_id for call in asked]
    assert last.request_id not in (first.request_id, second.request_id)


@pytest.mark.parametrize("outcome", [WAITS, Taken("by another"), Unavailable("nobody")])
def test_a_failed_acquire_is_withdrawn_once(outcome: Claim | Exception) -> None:
    cluster = ScriptedCluster(outcome)
    wanted = plan(cluster, "mine")
    with pytest.raises((Taken, Unavailable)):
        cluster.run(wanted, 0)
    assert withdrawn(wanted) == ["lock_release"]


def asked_by(step: CallStep | Pause) -> Call[Any]:
    assert isinstance(step, CallStep)
    return step.call


@pytest.mark.parametrize("wait_s", [0.0, 1.0, 20.0])
@pytest.mark.parametrize("responses", [0, 1])
@pytest.mark.parametrize("lease", ["", "mine"])
def test_an_outage_extends_the_wait_by_less_than_a_second(
    wait_s: float, responses: int, lease: str
) -> None:
    """After ``responses`` responses, the nodes hang for the whole timeout of each call."""
    cluster = ScriptedCluster(WAITS)
    wanted = ClaimPlan(
        QueueKind.LOCK,
        "name",
        ttl_s=60.0,
        lease=lease,
        clock=cluster.clock,
        grants_first=responses > 0,
    )
    flow = wanted.acquire(None, wait_s)
    step = next(flow)
    if responses and not lease:
        step = flow.send(LeaseInfo("new", 60.0, 60.0))
    with pytest.raises(Unavailable):
        hang(cluster, flow, step)
    cluster.now_s += time_of(next(wanted.withdrawal(is_brief=True)))
    assert wait_s <= cluster.now_s <= (wait_s or 3.0) + 0.61


def hang(cluster: ScriptedCluster, flow: Flow[Claim], step: CallStep | Pause) -> None:
    while True:
        cluster.now_s += time_of(step)
        step = flow.throw(Unavailable("nobody"))


def time_of(step: CallStep | Pause) -> float:
    """Return the longest time that the client allows for the step."""
    assert isinstance(step, CallStep)
    return min(15.0, step.timeout_s) + step.call.long_poll_s


def test_calls_that_fail_at_once_are_retried_with_pauses() -> None:
    cluster = ScriptedCluster(Unavailable("nobody"))
    cluster.may_wait = False
    with pytest.raises(Unavailable):
        cluster.run(plan(cluster, "mine"), 5.0)
    assert len(cluster.asked) < 15
    assert cluster.now_s == pytest.approx(5.0, abs=0.1)


def test_a_node_that_does_not_long_poll_is_polled_with_pauses() -> None:
    cluster = ScriptedCluster(WAITS)
    cluster.may_wait = False
    with pytest.raises(Taken):
        cluster.run(plan(cluster, "mine"), 10.0)
    assert len(cluster.asked) < 60
    cluster = ScriptedCluster(WAITS, HELD)
    cluster.run(plan(cluster, "mine"), None)
    assert cluster.pauses == []
