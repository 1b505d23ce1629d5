"""What a writer sends and learns about the check of a write, and how it waits for instances."""

from collections.abc import Callable
from typing import Any

import httpx
import pytest

from kvorum.client import CheckState, InvalidRequest, OutcomeUnknown, SettingsRejected, txn
from kvorum.client.errors import WriteUnconfirmed
from kvorum.client.tool_client import ToolClient, is_unknown_route
from kvorum.client.wire import calls, write_checks
from kvorum.schemas import checks
from tests.support.client.scripted import ENDPOINTS, Log, make_client, ok, problem_response, settled
from tests.unit.client.byte_node import ByteNode

REPORT = {
    "state": "refused",
    "applications": [
        {
            "state": "refused",
            "name": "shop v42",
            "host": "web-7",
            "problems": [{"key": "shop/rate", "text": "rate is not a valid integer"}],
        }
    ],
}
REVERT = {"items": [], "keys": 0, "unchanged": 0, "message": None, "timeMs": None, "author": None}
WRITES: dict[str, Callable[..., Any]] = {
    "put": lambda client, **options: client.put("k", 1, **options),
    "delete": lambda client, **options: client.delete("k", **options),
    "cas": lambda client, **options: client.cas("k", 1, 2, **options),
    "delete_range": lambda client, **options: client.delete_range(prefix="k", **options),
    "txn": lambda client, **options: client.txn(then=txn.put("k", 1), **options),
    "batch": lambda client, **options: client.batch(txn.put("k", 1), **options),
    "increment": lambda client, **options: client.increment("k", **options),
    "update": lambda client, **options: client.update("k", lambda old: old + 1, **options),
    "revert": lambda client, **options: client.revert(7, **options),
}


def stored(state: str = "", followers: str = "") -> httpx.Response:
    """Return a response that suits every write."""
    fields = {"revision": 1, "requestId": "r", "value": 1, "deleted": 1, "changed": 1}
    response = ok(**fields, **REVERT, succeeded=True, results=[], user=None)
    headers = {checks.STATE_HEADER: state, checks.FOLLOWERS_HEADER: followers}
    response.headers.update({name: value for name, value in headers.items() if value})
    return response


def refusal() -> httpx.Response:
    return problem_response(422, "settings-rejected", "shop v42 rejects this", check=REPORT)


def in_turn(*responses: httpx.Response) -> Log:
    remaining = iter(responses)
    return Log(lambda _: next(remaining))


def tool(log: Log, mode: Any) -> ToolClient:
    client = ToolClient(endpoints=ENDPOINTS, transport=httpx.MockTransport(log))
    client.checks.mode = mode
    return client


async def test_a_refusal_names_the_application_and_the_key(kind: str) -> None:
    with pytest.raises(SettingsRejected, match="shop v42 rejects this") as caught:
        await settled(make_client(kind, in_turn(refusal())).put("shop/rate", "5O"))
    (application,) = caught.value.report.applications
    assert (application.name, application.host) == ("shop v42", "web-7")
    assert application.problems[0].key == "shop/rate"


async def test_a_refusal_after_an_unknown_outcome_is_unknown(kind: str) -> None:
    log = in_turn(problem_response(504, "timeout"), refusal())
    with pytest.raises(OutcomeUnknown, match=r"rejects this\. An earlier attempt may") as caught:
        await settled(make_client(kind, log).put("k", 1, request_id="mine"))
    assert caught.value.request_id == "mine"


async def test_a_refusal_after_an_attempt_without_effect_is_certain(kind: str) -> None:
    log = in_turn(problem_response(503, "no-leader"), refusal())
    with pytest.raises(SettingsRejected):
        await settled(make_client(kind, log).put("k", 1))


@pytest.mark.parametrize("name", WRITES)
async def test_every_write_can_skip_the_check(kind: str, name: str) -> None:
    log = Log(lambda _: stored())
    client = make_client(kind, log)
    await settled(WRITES[name](client))
    assert not any(log.header(checks.CHECK_HEADER))
    await settled(WRITES[name](client, skip_check=True))
    assert log.header(checks.CHECK_HEADER)[-1] == "skip"


@pytest.mark.parametrize("name", ["put", "delete", "cas", "delete_range", "txn", "batch"])
async def test_a_result_says_whether_the_write_is_unchecked(kind: str, name: str) -> None:
    client = make_client(kind, in_turn(stored(), stored("accepted"), stored("unchecked")))
    results = [await settled(WRITES[name](client)) for _ in range(3)]
    assert [result.unchecked for result in results] == [False, False, True]


# --- Tools -----------------------------------------------------------------------------------


@pytest.mark.parametrize("name", WRITES)
def test_a_tool_sends_every_write_in_its_mode_and_records_it(name: str) -> None:
    log = Log(lambda _: stored("accepted", "a"))
    with tool(log, "wait") as client:
        WRITES[name](client)
    assert log.header(checks.CHECK_HEADER)[-1] == "wait"
    assert (client.checks.states, client.checks.followers) == ({CheckState.ACCEPTED}, "a")


def test_a_tool_collects_the_results_of_its_writes() -> None:
    log = in_turn(stored("accepted", "b,a"), stored("skipped", "c, a"), stored())
    with tool(log, "wait") as client:
        client.put("k", 1)
        client.put("k", 2, skip_check=True)
        assert not client.checks.has_old_node
        client.put("k", 3)
    assert log.header(checks.CHECK_HEADER) == ["wait", "skip", "wait"]
    assert client.checks.states == {"accepted", "skipped"}
    assert client.checks.followers == "a,b,c"
    assert client.checks.has_old_node


def test_a_question_is_retried_like_a_read() -> None:
    accepted = httpx.Response(200, json={"state": "accepted", "followers": "a"})
    lost = problem_response(504, "timeout")
    log = in_turn(lost, accepted, lost, refusal(), problem_response(404, "unknown-route"))
    with tool(log, "wait") as client:
        assert client.check(txn.put("k", 1)).state is CheckState.ACCEPTED
        assert client.checks.followers == "a"
        with pytest.raises(SettingsRejected):
            client.check(txn.put("k", 1))
        with pytest.raises(InvalidRequest, check=is_unknown_route):
            client.check(txn.put("k", 1))


def test_a_tool_waits_as_long_as_the_node_does() -> None:
    assert write_checks.STARTED_CHECK_S == checks.STARTED_CHECK_S


@pytest.mark.parametrize(("status", "is_ready"), [(200, True), (404, True), (503, False)])
def test_a_slow_write_asks_its_own_node_whether_it_is_ready(status: int, is_ready: bool) -> None:
    log, waits_s = in_turn(httpx.Response(status)), []
    with tool(log, "wait") as client:
        client.checks.on_wait = waits_s.append
        write = client.executor.in_check_mode(calls.put("k", 1))
        assert write.is_worth_waiting("http://b:2") == bool(waits_s) == is_ready
    assert [str(request.url) for request in log.requests] == ["http://b:2/readyz"]


BODY = b'{"revision":3,"requestId":"r"}'
WRITTEN = b"HTTP/1.1 200 OK\r\ncontent-length: %d\r\n\r\n%b" % (len(BODY), BODY)


@pytest.mark.usefixtures("virtual_clock")
@pytest.mark.parametrize(("is_ready", "limit_s"), [(True, None), (True, 100), (False, 20)])
def test_only_a_ready_node_gets_the_time_for_a_slow_check(
    start: Callable[..., ByteNode], is_ready: bool, limit_s: float | None
) -> None:
    node = start((WRITTEN,) if limit_s is None else (b"",), *[(b"",)] * 3)
    node.pause_s = 80
    with ToolClient(endpoints=node.url) as client:
        client.checks.mode = "wait"
        client.executor._is_ready = lambda _endpoint: is_ready
        started_s = client.executor.clock()
        if limit_s is None:
            assert client.put("k", 1).revision == 3
        else:
            with pytest.raises(WriteUnconfirmed):
                client.put("k", 1)
            assert client.executor.clock() - started_s < limit_s


# --- Instances -------------------------------------------------------------------------------


def listing(*, is_waiting: bool) -> httpx.Response:
    rollout = "incomplete" if is_waiting else "complete"
    return httpx.Response(200, json={"rollout": rollout, "groups": [], "isWaiting": is_waiting})


async def test_a_wait_for_instances_repeats_the_long_poll(kind: str) -> None:
    log = in_turn(listing(is_waiting=True), listing(is_waiting=True), listing(is_waiting=False))
    mirrors = await settled(make_client(kind, log).mirrors("shop/", revision=9, wait_s=None))
    assert mirrors.rollout == "complete"
    expected = {"prefix": "shop/", "revision": "9", "wait": "5.0"}
    assert [dict(request.url.params) for request in log.requests] == [expected] * 3


async def test_a_listing_does_not_wait_by_default(kind: str) -> None:
    log = in_turn(listing(is_waiting=True))
    assert (await settled(make_client(kind, log).mirrors())).is_waiting
    assert dict(log.requests[0].url.params) == {"prefix": ""}
