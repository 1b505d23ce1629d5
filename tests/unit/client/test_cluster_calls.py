"""The requests and changes of `client.cluster`, against scripted endpoints."""

import httpx
import pytest

from kvorum.client.errors import OutcomeUnknown
from tests.support.client.scripted import Log, entered, make_client, ok, problem_response, settled

pytestmark = pytest.mark.usefixtures("virtual_clock")


async def test_status_queries_each_endpoint_and_marks_unreachable_ones(kind: str) -> None:
    def node(request: httpx.Request) -> httpx.Response:
        if request.url.host == "b":
            raise httpx.ConnectError("refused", request=request)
        return ok(isLeader=request.url.host == "c", info={"nodeId": request.url.host, "store": {}})

    async with entered(make_client(kind, node)) as client:
        first, second, third = await settled(client.cluster.status(timeout_s=0.2))
    assert (first.endpoint, first.info["nodeId"], first.is_leader) == ("http://a:1", "a", False)
    assert not second.is_reachable
    assert "refused" in second.error
    assert third.is_leader


MEMBER = {"id": "n4:1#2", "name": "", "address": "n4:1", "role": "learner", "isLeader": False}


async def test_members_and_leadership_change(kind: str) -> None:
    log = Log(lambda _: ok(clusterId="c", index=9, isJoint=False, members=[], member=MEMBER))
    async with entered(make_client(kind, log, "http://a:1")) as client:
        added = await settled(client.cluster.add("n4:1"))
        assert (added.member.id, added.member.role) == ("n4:1#2", "learner")
        await settled(client.cluster.promote("n4:1#2"))
        await settled(client.cluster.drain("n4:1#2", 30))
        await settled(client.cluster.remove("n4:1#2"))
        assert await settled(client.cluster.transfer()) == ""
        await settled(client.cluster.transfer("n2"))
    members = "/cluster/members"
    assert [(r.method, r.url.raw_path.decode(), r.content.decode()) for r in log.requests] == [
        ("POST", members, '{"address":"n4:1"}'),
        ("POST", f"{members}/n4%3A1%232/promote", ""),
        ("POST", f"{members}/n4%3A1%232/drain", '{"seconds":30}'),
        ("DELETE", f"{members}/n4%3A1%232", ""),
        ("POST", "/cluster/transfer", '{"target":null}'),
        ("POST", "/cluster/transfer", '{"target":"n2"}'),
    ]


@pytest.mark.parametrize("status", [None, 500, 502, 503, 504, 520, 599])
async def test_a_change_of_members_with_unknown_outcome_is_not_sent_again(
    kind: str, status: int | None
) -> None:
    """A 503 without a kvorum problem body comes from a proxy."""

    def handler(_request: httpx.Request) -> httpx.Response:
        if status is None:
            raise httpx.ReadError("broken")
        return httpx.Response(status)

    log = Log(handler)
    async with entered(make_client(kind, log)) as client:
        with pytest.raises(OutcomeUnknown, match="may or may not have been made") as caught:
            await settled(client.cluster.remove("n3"))
    assert (len(log.requests), caught.value.request_id) == (1, "")
    assert log.header("idempotency-key") == [""]


async def test_a_membership_call_fails_over_to_a_node_that_can_serve_it(kind: str) -> None:
    def handler(request: httpx.Request) -> httpx.Response:
        if request.url.host == "a":
            raise httpx.ConnectError("refused")
        return problem_response(503, "no-leader") if request.url.host == "b" else ok(leaderId="n2")

    log = Log(handler)
    async with entered(make_client(kind, log)) as client:
        assert await settled(client.cluster.transfer()) == "n2"
    assert log.hosts == ["a", "b", "c"]
