"""When and where a call is retried, and which error it raises when it gives up."""

import pytest
from msgspec.structs import replace

from kvorum.client.errors import (
    ClientError,
    Conflict,
    DeadlineExceeded,
    InvalidRequest,
    NotFound,
    OutcomeUnknown,
    Refused,
    ServerFault,
    Unavailable,
    WriteUnconfirmed,
)
from kvorum.client.model import UserChange
from kvorum.client.request import Call, Response
from kvorum.client.wire import calls
from kvorum.client.wire.calls import QueueKind, write_call
from kvorum.client.wire.retry import (
    BACKOFF_S_MAX,
    Cause,
    Pause,
    Reply,
    Router,
    Send,
    attempts,
    causes_of,
    parse_endpoints,
)
from tests.unit.client.course import (
    BROKEN,
    DONE,
    LIMITS,
    NO_LEADER,
    REFUSED,
    SILENT,
    UNKNOWN,
    Course,
    by_endpoint,
    in_turn,
    json_response,
    problem,
)

# --- The retry loop --------------------------------------------------------------------------

FOUND = json_response(
    value=1, revision=3, createRevision=1, modRevision=3, version=2, isLeader=True, leaderId="A"
)


@pytest.fixture
def course() -> Course:
    return Course()


def test_a_leader_name_that_is_not_utf8_is_ignored(course: Course) -> None:
    garbled = Response(200, {}, b'{"value": 1, "leaderId": "\xff"}')
    assert course.run(calls.get("k"), in_turn(garbled)).value == 1


@pytest.mark.parametrize("failure", [REFUSED, BROKEN, SILENT, NO_LEADER, UNKNOWN])
def test_another_endpoint_is_asked_at_once(course: Course, failure: Reply) -> None:
    written = course.run(calls.put("k", 1), by_endpoint(a=failure, b=DONE, c=DONE))
    assert written.revision == 1
    assert (course.asked, course.pauses) == (["a", "b"], [])


@pytest.mark.parametrize(
    ("status", "kind"),
    [(401, "unauthenticated"), (403, "permission-denied"), (413, "too-large")],
)
def test_a_rejection_after_an_unknown_attempt_stays_unknown(status: int, kind: str) -> None:
    """The rejecting node has not looked up the request ID's earlier outcome."""
    call = calls.put("k", 1, request_id="mine")
    with pytest.raises(OutcomeUnknown, match="An earlier attempt may") as caught:
        Course().run(call, in_turn(BROKEN, problem(status, kind)))
    assert (caught.value.request_id, caught.value.status) == ("mine", status)
    for before in (REFUSED, NO_LEADER):
        with pytest.raises(Refused):
            Course().run(call, in_turn(before, problem(status, kind)))
    with pytest.raises(Refused):
        Course().run(calls.get("k"), in_turn(BROKEN, problem(status, kind)))


@pytest.mark.parametrize("failure", [REFUSED, BROKEN, SILENT, NO_LEADER, UNKNOWN])
def test_every_attempt_at_a_write_has_the_same_request_id(course: Course, failure: Reply) -> None:
    course.run(calls.put("k", 1), in_turn(failure, failure, failure, failure, DONE))
    assert len(course.sent) == 5
    ids = {dict(step.call.header_list())["idempotency-key"] for step in course.sent}
    assert len(ids) == 1


@pytest.mark.parametrize("status", [200, 302, 404, 405, 409, 410, 507])
def test_a_proxy_error_page_does_not_resolve_an_unknown_attempt(status: int) -> None:
    page = Response(status, {}, b"<html>maintenance", "http://x")
    with pytest.raises(OutcomeUnknown, match="earlier attempt") as caught:
        Course().run(calls.put("k", 1, request_id="mine"), in_turn(BROKEN, page))
    assert caught.value.request_id == "mine"


@pytest.mark.parametrize("status", [520, 524, 599])
def test_a_write_is_repeated_after_a_status_of_a_proxy_s_own(course: Course, status: int) -> None:
    page = Response(status, {}, b"<html>", "http://x")
    assert course.run(calls.put("k", 1), in_turn(page, DONE)).revision == 1
    with pytest.raises(WriteUnconfirmed):
        course.run(calls.put("k", 1), in_turn(page))


@pytest.mark.parametrize("status", [403, 404, 413, 502, 503])
@pytest.mark.parametrize("start", [b"", b"\xef\xbb\xbf\n<!DOCTYPE html>"])
def test_an_error_shows_only_the_title_of_a_proxy_page(status: int, start: bytes) -> None:
    body = start + b"<html>\r\n<head><TITLE>Maintenance</TITLE></head><body><h1>Sorry</h1>"
    with pytest.raises(ClientError) as caught:
        Course().run(calls.members(), in_turn(Response(status, {}, body, "http://x")))
    assert "a web page, probably from a proxy: Maintenance" in str(caught.value)
    assert "<" not in str(caught.value)


def test_the_cause_of_each_failure_is_kept() -> None:
    refused = replace(REFUSED, cause=Cause.UNREACHABLE)
    with pytest.raises(ClientError) as caught:
        Course().run(calls.get("k"), by_endpoint(a=refused, b=NO_LEADER, c=BROKEN))
    assert causes_of(caught.value) == {"a": Cause.UNREACHABLE, "b": Cause.BUSY, "c": Cause.OTHER}


def test_the_reasons_of_a_timeout_are_a_plain_dictionary() -> None:
    """Programs pass them to `dataclasses.asdict` and `yaml.safe_dump`, which fail on a subclass."""
    with pytest.raises(ClientError) as caught:
        Course().run(calls.get("k"), by_endpoint(a=REFUSED, b=NO_LEADER, c=BROKEN))
    assert type(caught.value.reasons) is dict
    assert caught.value.reasons.keys() == {"a", "b", "c"}


def test_the_endpoint_that_worked_is_kept(course: Course) -> None:
    plain = json_response(value=1, revision=1)
    course.run(calls.get("k"), by_endpoint(a=REFUSED, b=plain, c=plain))
    course.now_s += 100
    course.run(calls.get("k"), by_endpoint(a=plain, b=plain, c=plain))
    assert course.asked == ["a", "b", "b"]


def test_retry_after_is_respected() -> None:
    course = Course("a")
    busy = problem(429, "overloaded", retry_after="3")
    course.run(calls.get("k"), in_turn(busy, FOUND))
    assert course.pauses == [pytest.approx(3.0, abs=0.1)]


def test_a_retry_after_that_is_no_number_is_ignored() -> None:
    for text in ("Wed, 21 Oct 2015 07:28:00 GMT", "nan", "-5", "1e999"):
        course = Course("a")
        course.run(calls.get("k"), in_turn(problem(503, "no-leader", retry_after=text), FOUND))
        assert course.pauses[0] < 1, text


def test_the_first_attempt_ignores_the_backoff() -> None:
    course = Course("a")
    course.router.failed("a", course.now_s, retry_after_s=20)
    course.run(calls.get("k"), in_turn(FOUND), timeout_s=1.0)
    assert course.asked == ["a"]


@pytest.mark.parametrize("long_poll_s", [0.0, 10.0])
@pytest.mark.parametrize(("backoff_s", "pauses"), [(0.75, [0.75]), (1.25, []), (1.999, [])])
def test_the_first_attempt_keeps_half_of_the_timeout(
    long_poll_s: float, backoff_s: float, pauses: list[float]
) -> None:
    course = Course("a")
    course.router.failed("a", course.now_s, retry_after_s=backoff_s)
    call = write_call("poll", "POST", "/locks/x", lambda got: got.status, long_poll_s=long_poll_s)
    course.run(call, in_turn(DONE), timeout_s=2.0)
    assert course.pauses == pauses
    assert course.sent[0].total_s >= long_poll_s + 1.0


def test_other_calls_that_keep_failing_do_not_starve_a_keepalive() -> None:
    course = Course("a")
    keep_alive = calls.keep_alive("l")
    steps = attempts(keep_alive, course.router, LIMITS, course.clock, course.clock, timeout_s=3.01)
    course.router.failed("a", course.now_s, retry_after_s=1)
    while isinstance(step := next(steps), Pause):
        course.now_s += step.seconds + 0.004  # Timers fire late.
        course.router.failed("a", course.now_s, retry_after_s=1)
    assert step.total_s > 1.5


def test_a_write_that_no_node_accepted_is_reported_as_not_applied(course: Course) -> None:
    with pytest.raises(Unavailable, match="Nothing was applied") as caught:
        course.run(calls.put("k", 1), by_endpoint(a=REFUSED, b=NO_LEADER, c=NO_LEADER))
    assert not isinstance(caught.value, OutcomeUnknown)
    assert "a: cannot be reached" in str(caught.value)
    assert "b, c: why" in str(caught.value)


def test_an_unknown_outcome_omits_the_nothing_applied_text_of_a_later_attempt() -> None:
    refused = problem(503, "no-leader", detail="nothing was applied", summary="no leader: why")
    with pytest.raises(WriteUnconfirmed) as caught:
        Course("a").run(calls.put("k", 1), in_turn(BROKEN, refused))
    assert "(a: no leader: why). It may or may not be applied" in str(caught.value)


@pytest.mark.parametrize(
    "call",
    [
        calls.acquire(QueueKind.LOCK, "l", "lease", wait_s=0, queue=True),
        calls.release(QueueKind.ELECTION, "e", "lease"),
        calls.keep_alive("lease"),
        calls.grant_lease(10.0, "lease"),  # as for a lock; the other one is that of client.leases
        calls.revoke_lease("lease"),
        calls.auth_write("DELETE", calls.user_path("ann"), UserChange),
    ],
    ids=lambda call: call.operation,
)
def test_no_retry_is_suggested_for_calls_without_a_request_id(call: Call[object]) -> None:
    with pytest.raises(WriteUnconfirmed) as caught:
        Course().run(call, in_turn(BROKEN))
    assert str(caught.value).endswith("It may or may not be applied")
    assert caught.value.request_id == call.request_id


@pytest.mark.parametrize(
    "call",
    [calls.put("k", 1, request_id="mine"), calls.grant_lease(10.0, "lease", request_id="mine")],
    ids=lambda call: call.operation,
)
def test_an_unknown_outcome_suggests_retrying_with_the_request_id(call: Call[object]) -> None:
    with pytest.raises(WriteUnconfirmed, match="repeat it only with request_id='mine'"):
        Course().run(call, in_turn(BROKEN))


PROXY = Response(503, {}, b"upstream connect error or disconnect/reset", "http://x")


@pytest.mark.parametrize(
    "unsure", [BROKEN, UNKNOWN, problem(500, "internal-error"), SILENT, PROXY, json_response(429)]
)
def test_a_write_that_may_have_been_accepted_stays_unknown(course: Course, unsure: Reply) -> None:
    with pytest.raises(WriteUnconfirmed) as caught:
        course.run(calls.put("k", 1, request_id="mine"), in_turn(unsure, NO_LEADER))
    assert caught.value.request_id == "mine"
    assert isinstance(caught.value, DeadlineExceeded)
    assert isinstance(caught.value, OutcomeUnknown)


@pytest.mark.parametrize("before", [0, 12])
def test_a_write_is_repeated_while_the_cluster_recognises_it(before: int) -> None:
    """The window starts at the first attempt that may have been applied, whatever the timeout."""
    course = Course("a")
    replies = in_turn(*[REFUSED] * before, BROKEN)
    with pytest.raises(WriteUnconfirmed, match="repeat it only with request_id='mine'"):
        course.run(calls.put("k", 1, request_id="mine"), replies, timeout_s=600.0)
    taken_s = 1000 + sum(course.pauses[:before]) + before * course.latency_s
    assert taken_s + 12 < course.now_s <= taken_s + 15
    with pytest.raises(DeadlineExceeded):
        course.run(calls.get("k"), in_turn(BROKEN), timeout_s=600.0)
    assert course.now_s > 1500


def test_a_timed_out_read_is_not_an_unknown_outcome(course: Course) -> None:
    with pytest.raises(DeadlineExceeded) as caught:
        course.run(calls.get("k"), in_turn(SILENT))
    assert not isinstance(caught.value, OutcomeUnknown | Unavailable)


def test_a_read_behind_a_proxy_that_reaches_no_node_is_unavailable() -> None:
    with pytest.raises(Unavailable, match="upstream connect error"):
        Course().run(calls.get("k"), in_turn(PROXY))


def test_the_deadline_holds_whatever_is_tried() -> None:
    for behaviour in (REFUSED, BROKEN, SILENT, NO_LEADER, UNKNOWN):
        course = Course()
        with pytest.raises((DeadlineExceeded, OutcomeUnknown)):
            course.run(calls.put("k", 1), in_turn(behaviour), timeout_s=2.5)
        assert course.now_s - 1000 <= 2.5 + course.latency_s


def test_a_silent_endpoint_gets_a_part_of_the_time_if_there_are_others(course: Course) -> None:
    course.run(calls.get("k"), by_endpoint(a=SILENT, b=FOUND, c=FOUND), timeout_s=2.0)
    assert course.sent[0].read_timeout_s == pytest.approx(1.0)
    assert course.asked == ["a", "b"]


def test_a_silent_keepalive_is_repeated_under_its_id_at_a_single_endpoint() -> None:
    """If the first attempt was only slow, the retry gets its outcome."""
    course = Course("a")
    with pytest.raises(OutcomeUnknown):
        course.run(calls.keep_alive("l"), by_endpoint(a=SILENT), timeout_s=6.0)
    first, second, *_ = course.sent
    assert first.read_timeout_s == pytest.approx(3.0)
    assert second.call.request_id == first.call.request_id != ""


def test_a_single_endpoint_gets_the_whole_timeout() -> None:
    course = Course("a")
    course.run(calls.get("k"), in_turn(FOUND), timeout_s=2.0)
    assert course.sent[0].read_timeout_s == pytest.approx(2.0)


def test_a_started_response_may_use_the_whole_timeout(course: Course) -> None:
    course.run(calls.get("k"), in_turn(FOUND), timeout_s=600.0)
    assert (course.sent[0].read_timeout_s, course.sent[0].total_s) == (LIMITS.attempt_s, 600.0)


def test_a_large_request_has_time_to_arrive(course: Course) -> None:
    large = "x" * 1_000_000  # a minute over a slow link
    course.run(calls.put("k", large), in_turn(DONE), timeout_s=600.0)
    course.run(calls.put("k", large), in_turn(DONE), timeout_s=10.0)
    assert course.sent[0].read_timeout_s > 60.0
    assert course.sent[1].read_timeout_s == pytest.approx(5.0)


def test_the_long_poll_time_is_added_to_the_read_timeout(course: Course) -> None:
    call = write_call("poll", "POST", "/locks/x", lambda got: got.status, long_poll_s=60.0)
    assert course.run(call, in_turn(DONE), timeout_s=2.0) == 200
    assert course.sent[0].read_timeout_s >= 61.0


@pytest.mark.parametrize("endpoints", ["a", "ab"])
def test_long_polls_end_with_the_call_too(endpoints: str) -> None:
    course = Course(*endpoints)
    call = write_call("poll", "POST", "/locks/x", lambda got: got.status, long_poll_s=10.0)
    with pytest.raises(WriteUnconfirmed):
        course.run(call, in_turn(SILENT), timeout_s=4.0)
    assert course.now_s - 1000 <= 14.0


def test_a_rejection_is_not_retried(course: Course) -> None:
    with pytest.raises(NotFound):
        course.run(calls.get("k"), in_turn(problem(404, "key-not-found")))
    assert course.asked == ["a"]


def test_a_read_is_retried_a_limited_number_of_times_after_a_server_fault(course: Course) -> None:
    fault = problem(500, "internal-error")
    with pytest.raises(ServerFault):
        course.run(calls.get("k"), in_turn(fault))
    assert len(course.sent) == 3
    assert course.run(calls.get("k"), in_turn(fault, fault, FOUND)).value == 1


def test_a_write_after_faults_is_unknown() -> None:
    with pytest.raises(OutcomeUnknown) as caught:
        Course().run(calls.put("k", 1, request_id="mine"), in_turn(problem(500, "internal-error")))
    assert caught.value.request_id == "mine"


def test_conflicts_are_not_retried() -> None:
    with pytest.raises(Conflict):
        Course().run(calls.put("k", 1), in_turn(problem(409, "conflict")))


def test_without_a_request_id_a_broken_change_is_not_sent_twice() -> None:
    call = replace(calls.put("k", 1), request_id="")
    for unsure in (BROKEN, UNKNOWN):
        course = Course()
        with pytest.raises(OutcomeUnknown):
            course.run(call, in_turn(unsure))
        assert len(course.sent) == 1
    course = Course()
    course.run(call, in_turn(REFUSED, NO_LEADER, DONE))
    assert len(course.sent) == 3


def test_calls_go_to_the_leader_once_it_has_shown_itself(course: Course) -> None:

    def follower_or_leader(step: Send) -> Reply:
        return json_response(isLeader=step.endpoint == "b", leaderId="B", revision=1, requestId="r")

    for _ in range(4):
        course.run(calls.put("k", 1), follower_or_leader)
    assert course.asked == ["a", "b", "b", "b"]
    course.run(
        calls.node_status(), lambda _step: json_response(isLeader=True, leaderId="B", info={})
    )
    assert course.asked[-1] == "b"


def test_an_endless_timeout_is_allowed() -> None:
    course = Course("a")
    failures = [REFUSED] * 50
    course.run(calls.get("k"), in_turn(*failures, FOUND), timeout_s=float("inf"))
    assert len(course.sent) == 51


NOBODY = replace(REFUSED, no_server=True)


@pytest.mark.parametrize("silent", [1, 2, 3, 4])
def test_machines_that_are_switched_off_do_not_hide_the_others(silent: int) -> None:
    """Each costs a connect timeout, which is longer than the first back-off."""
    course = Course("a", "b", "c", "d", "e")
    course.latency_s = LIMITS.connect_s

    def reply(step: Send) -> Reply:
        return REFUSED if step.endpoint in "abcd"[:silent] else FOUND

    course.run(calls.get("k"), reply)
    assert course.asked == list("abcde"[: silent + 1])


class TestUnreachableEndpoints:
    LIMITS = replace(LIMITS, unreached_s=3.0)

    def test_unreachable_endpoints_fail_early(self) -> None:
        course = Course(limits=self.LIMITS)
        with pytest.raises(Unavailable, match=r"gave up after 3[\d.]* s \(a, b, c: cannot be"):
            course.run(calls.put("k", 1), in_turn(NOBODY))
        assert 3.0 <= course.now_s - 1000 <= 5.0

    @pytest.mark.parametrize("sign_of_life", [NO_LEADER, BROKEN, REFUSED])
    def test_the_full_timeout_applies_once_a_node_was_reached(self, sign_of_life: Reply) -> None:
        course = Course(limits=self.LIMITS)
        with pytest.raises(DeadlineExceeded) as caught:
            course.run(calls.get("k"), in_turn(sign_of_life, NOBODY))
        assert course.now_s - 1000 > 6.0
        assert caught.value.reasons["b"] == "cannot be reached: refused"


class TestRefusedCertificates:
    REFUSED = replace(NOBODY, is_permanent=True)

    def test_no_endpoint_is_asked_again(self, course: Course) -> None:
        with pytest.raises(Unavailable):
            course.run(calls.put("k", 1), in_turn(self.REFUSED))
        assert course.asked == ["a", "b", "c"]

    def test_a_rejected_certificate_is_retried_after_an_earlier_success(
        self, course: Course
    ) -> None:
        """Nodes reload their certificate files while they run."""
        course.run(calls.get("k"), in_turn(FOUND))
        rejections = [self.REFUSED] * 5
        assert course.run(calls.get("k"), in_turn(*rejections, FOUND)).value == 1

    def test_unreachable_endpoints_are_still_retried(self, course: Course) -> None:
        replies: list[Reply] = [self.REFUSED, NOBODY, self.REFUSED, NOBODY, FOUND]
        assert course.run(calls.get("k"), in_turn(*replies)).value == 1


class TestOneRound:
    """The single-round mode, in which the CLI reports an error instead of waiting it out."""

    @pytest.mark.parametrize("failure", [REFUSED, NO_LEADER, BROKEN])
    def test_each_endpoint_is_asked_once(self, failure: Reply) -> None:
        course = Course(limits=replace(LIMITS, one_round=True))
        course.latency_s = 3.0
        with pytest.raises(DeadlineExceeded) as caught:
            course.run(calls.get("k"), in_turn(failure))
        assert course.asked == list(caught.value.reasons) == ["a", "b", "c"]

    def test_the_last_one_may_serve(self) -> None:
        course = Course(limits=replace(LIMITS, one_round=True))
        assert course.run(calls.get("k"), in_turn(REFUSED, NO_LEADER, FOUND)).value == 1


class TestBackup:
    """A node may take minutes to send the first byte of a backup."""

    def test_the_snapshot_request_gets_its_whole_timeout(self, course: Course) -> None:
        head = json_response()
        course.latency_s = 500.0
        assert course.run(calls.snapshot(600.0), in_turn(head)) is head
        assert [step.read_timeout_s for step in course.sent] == [600.0]

    def test_nodes_are_looked_for_no_longer_than_for_other_calls(self, course: Course) -> None:
        with pytest.raises(DeadlineExceeded):
            course.run(calls.snapshot(600.0), in_turn(REFUSED))
        assert course.now_s - 1000.0 <= LIMITS.timeout_s + 1


# --- Endpoint selection ----------------------------------------------------------------------


def router(*endpoints: str) -> Router:
    return Router(endpoints or ("a", "b", "c"), jitter=lambda: 0.5)


def where(chosen: Router, now_s: float = 0.0, *, prefers_leader: bool = True) -> str:
    choice = chosen.choose(now_s, prefers_leader=prefers_leader)
    assert choice.wait_s == 0
    return choice.endpoint


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        ("a:1", ("http://a:1",)),
        ("http://a:1, https://b:2/ ,", ("http://a:1", "https://b:2")),
        (["a:1", "a:1", "b:2"], ("http://a:1", "http://b:2")),
        ("http://[::1]:8081", ("http://[::1]:8081",)),
    ],
)
def test_endpoints(given: str | list[str], expected: tuple[str, ...]) -> None:
    assert parse_endpoints(given) == expected


@pytest.mark.parametrize(
    "given",
    [
        "",
        ",",
        [],
        "ftp://a:1",
        "http://",
        "a:b",
        "http://a/x",
        "a:1?x",
        "[::1",
        "a..b:1",
        f"{'a' * 64}:1",
        "ä..b",
    ],
)
def test_an_invalid_endpoint_is_rejected(given: str | list[str]) -> None:
    with pytest.raises(InvalidRequest, match="http://localhost:8081"):
        parse_endpoints(given)


def test_an_endpoint_with_credentials_is_rejected_without_showing_them() -> None:
    with pytest.raises(InvalidRequest, match=r"^\*\*\*@a:1 .* KVORUM_USER"):
        parse_endpoints("u:p@a:1")


def test_backoff_grows_with_each_failure() -> None:
    chosen = router("a")
    now_s, rests = 0.0, []
    for _ in range(10):
        chosen.failed("a", now_s)
        rests.append(chosen.choose(now_s, prefers_leader=True).wait_s)
        now_s += rests[-1]
    assert rests[:3] == [pytest.approx(0.0375), pytest.approx(0.075), pytest.approx(0.15)]
    assert max(rests) <= BACKOFF_S_MAX
    chosen.served("a")
    assert where(chosen) == "a"


def test_simultaneous_failures_count_as_one() -> None:
    """This happens behind a load balancer when one of its nodes stops."""
    chosen = router("a")
    for _ in range(20):
        chosen.failed("a", 0.0)
    assert chosen.choose(0.0, prefers_leader=True).wait_s == pytest.approx(0.0375)


def test_the_longest_retry_after_wins() -> None:
    chosen = router("a")
    for asked_s in (0.0, 5.0, 0.0):
        chosen.failed("a", 0.0, retry_after_s=asked_s)
    assert chosen.choose(0.0, prefers_leader=True).wait_s == 5


def test_the_endpoint_whose_backoff_ends_first_is_chosen() -> None:
    chosen = router("a", "b")
    chosen.failed("a", 0.0, retry_after_s=5)
    chosen.failed("b", 0.0, retry_after_s=2)
    choice = chosen.choose(0.5, prefers_leader=False)
    assert choice.endpoint == "b"
    assert choice.wait_s == pytest.approx(1.5)


def test_the_leader_is_searched_among_untried_endpoints() -> None:
    chosen = router()
    chosen.served("a")
    chosen.observe_leader("a", is_leader=False, leader_id="C")
    assert where(chosen) == "b"
    chosen.observe_leader("b", is_leader=False, leader_id="C")
    assert where(chosen) == "c"
    chosen.observe_leader("c", is_leader=True, leader_id="C")
    assert [where(chosen), chosen.leader] == ["c", "c"]


def test_stale_reads_do_not_search_for_the_leader() -> None:
    chosen = router()
    chosen.observe_leader("a", is_leader=False, leader_id="C")
    assert where(chosen, prefers_leader=False) == "a"


def test_a_leader_outside_the_endpoints_is_searched_only_once() -> None:
    chosen = router()
    for endpoint in ("a", "b", "c"):
        chosen.observe_leader(endpoint, is_leader=False, leader_id="Z")
    chosen.served("b")
    assert where(chosen) == "b"


def test_a_failed_endpoint_is_skipped_when_looking_for_the_leader() -> None:
    chosen = router()
    chosen.observe_leader("a", is_leader=False, leader_id="C")
    chosen.failed("b", 0.0)
    assert where(chosen, 100.0) == "c"


def test_a_former_leader_is_found_again_by_its_id() -> None:
    chosen = router()
    chosen.observe_leader("a", is_leader=True, leader_id="A")
    chosen.observe_leader("b", is_leader=True, leader_id="B")
    chosen.observe_leader("b", is_leader=False, leader_id="A")
    assert where(chosen) == "a"


def test_an_endpoint_that_reports_not_leading_is_cleared() -> None:
    chosen = router("a", "b")
    chosen.observe_leader("a", is_leader=True, leader_id="A")
    chosen.observe_leader("a", is_leader=False, leader_id="A")  # A moved to another address
    assert chosen.leader == ""
    assert where(chosen) == "b"


def test_a_failed_leader_is_skipped_during_its_backoff() -> None:
    chosen = router()
    chosen.observe_leader("c", is_leader=True, leader_id="C")
    chosen.failed("c", 0.0)
    assert where(chosen, 0.001) == "a"
    assert where(chosen, 10.0) == "c"
