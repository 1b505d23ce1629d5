"""What a cluster is asked about its members, and who, where a node's socket is the only way in."""

import httpx
import pytest

from kvorum.cli import members
from kvorum.cli.console import Exit
from kvorum.cli.errors import CommandFailed
from kvorum.cli.rollout import LeaderView
from kvorum.cli.session import Access
from kvorum.client import Client
from tests.unit.cli.health.test_cluster_view import documented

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
        told = {"clusterId": "c", "index": 1, "isJoint": False, "members": MEMBERS}
        return httpx.Response(200, json={**told, "isLeader": leads, "leaderId": "m2"})

    def client(endpoints: str, **options: object) -> Client:
        return Client(endpoints, transport=httpx.MockTransport(handler), **options)  # type: ignore[arg-type]

    monkeypatch.setattr(members, "Client", client)
    view = LeaderView(["http://localhost:8081"], 8081, Access(socket_file="kvorum.sock"))
    if leads:
        assert view.read_members().is_leader
    else:
        with pytest.raises(CommandFailed, match=r"^kv-2 is the leader, .*--user") as caught:
            view.read_members()
        assert caught.value.code == Exit.FAILED
        with pytest.raises(CommandFailed, match=r"^kv-2.* must be drained, .*--user"):
            view.drain("kv-2.kv:8001", "m2", 10)
    assert set(asked) == {"localhost"}


@pytest.mark.parametrize("knows_status", [True, False])
def test_members_say_themselves_what_is_wrong(
    monkeypatch: pytest.MonkeyPatch, *, knows_status: bool
) -> None:
    status = documented()
    well, refuses, stalled = status["members"]
    well.update(refusal=None, isDiskStalled=False)
    refuses.update(refusal="its state differs", isDiskStalled=False)
    stalled.update(refusal=None, isDiskStalled=True)

    def handler(request: httpx.Request) -> httpx.Response:
        assert request.url.path == "/cluster/status"
        return httpx.Response(200, json=status) if knows_status else httpx.Response(404)

    def client(endpoints: str, **options: object) -> Client:
        return Client(endpoints, transport=httpx.MockTransport(handler), **options)  # type: ignore[arg-type]

    monkeypatch.setattr(members, "Client", client)
    status["store"]["formatLevel"] = 99
    view = LeaderView(["http://localhost:8081"], 8081, Access())
    assert view.format_level() == (99 if knows_status else 0)
    assert view.problems() == (
        {
            refuses["id"]: "rejects requests: its state differs",
            stalled["id"]: "has a stalled disk",
        }
        if knows_status
        else {}
    )
