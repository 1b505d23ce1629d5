"""``/cluster/status``: what each member is known to be."""

from litestar.types import ASGIApp

from kvorum.health_issues import HealthIssue, Kind
from tests.unit.rest.asgi import call
from tests.unit.rest.fake_service import FakeService


async def test_a_node_tells_of_itself_and_names_the_others(app: ASGIApp) -> None:
    reply = (await call(app, "GET", b"/cluster/status")).json
    assert (reply["leaderId"], reply["term"], reply["lastContactMs"]) == ("Node-1", 1, 0)
    own, other, _ = reply["members"]
    assert (own["name"], own["state"], own["ageMs"]) == ("Node-1", "leader", 0)
    assert own["recent"] == [
        {"state": "leader", "term": 1, "ageMs": 4000},
        {"state": "follower", "term": 0, "ageMs": 5000},
    ]
    assert (own["release"], own["memoryBytes"], own["syncMs"]) == ("0.3.0", 1 << 20, None)
    assert (other["name"], other["state"], other["answers"]) == ("Node-2", "unknown", True)
    assert (other["term"], other["upMs"], other["recent"]) == (None, None, [])


async def test_findings_name_their_runbooks(app: ASGIApp, service: FakeService) -> None:
    service.told.findings = (HealthIssue(Kind.NO_LEADER, "no leader is known"),)
    found = (await call(app, "GET", b"/cluster/status")).json["findings"]
    assert found == [
        {
            "kind": "no-leader",
            "severity": "critical",
            "text": "no leader is known",
            "runbook": "docs/runbooks/no-leader.md",
        }
    ]


async def test_it_answers_without_a_leader(app: ASGIApp, service: FakeService) -> None:
    service.leads, service.leader_id = False, ""
    reply = await call(app, "GET", b"/cluster/status")
    assert (reply.status, reply.json["leaderId"], reply.json["lastContactMs"]) == (200, "", None)
