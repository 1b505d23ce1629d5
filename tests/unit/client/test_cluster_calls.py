"""The requests, changes and downloads of `client.cluster`, against scripted endpoints."""

import struct
from typing import Any

import httpx
import pytest

from kvorum.client.errors import (
    DeadlineExceeded,
    OutcomeUnknown,
    UnexpectedAnswer,
)
from kvorum.raft.types import EntryId
from kvorum.storage.snapshot_file import Head, chained_crc, encode_head, encode_trailer
from tests.support.client.scripted import (
    Log,
    Pieces,
    entered,
    listed,
    make_client,
    ok,
    problem_response,
    settled,
)
from tests.support.storage.snaps import MEMBERSHIP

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


def backup_file() -> bytes:
    content = encode_head(Head("c", EntryId(1, 7), MEMBERSHIP))
    chain = int.from_bytes(content[-4:], "little")
    for block in (b"first", b"second"):
        chain = chained_crc(chain, len(block), block)
        content += struct.pack("<II", len(block), chain) + block
    return content + encode_trailer(chain, 2, 11)


async def test_every_damage_to_a_backup_is_an_error(kind: str) -> None:
    """The response has no length, as behind a proxy, so only the file shows where it ends."""
    intact = backup_file()
    files = [intact + b"x"]
    for at, byte in enumerate(intact):
        files += [intact[:at], intact[:at] + bytes([byte ^ 1]) + intact[at + 1 :]]

    def node(_: httpx.Request) -> httpx.Response:
        return httpx.Response(200, stream=Pieces([files.pop()]))

    async with entered(make_client(kind, node)) as client:
        while files:
            async with entered(client.cluster.snapshot()) as backup:
                with pytest.raises(UnexpectedAnswer, match="is damaged"):
                    await listed(backup)


@pytest.mark.parametrize("size", [1, 7, 1000])
async def test_a_backup_is_a_stream_of_bytes(kind: str, size: int) -> None:
    content = backup_file()
    parts = [content[at : at + size] for at in range(0, len(content), size)]
    headers = {
        "content-length": str(len(content)),
        "kvorum-revision": "12",
        "content-disposition": 'attachment; filename="x.snap"',
    }

    def node(_: httpx.Request) -> httpx.Response:
        return httpx.Response(200, headers=headers, stream=Pieces(parts))

    async with (
        entered(make_client(kind, node)) as client,
        entered(client.cluster.snapshot()) as backup,
    ):
        head = backup.head
        assert (head.revision, head.name, head.size_bytes) == (12, "x.snap", len(content))
        assert b"".join(await listed(backup)) == content


@pytest.mark.parametrize("status", [204, 308])
async def test_a_redirect_is_no_backup(kind: str, status: int) -> None:
    async with entered(make_client(kind, lambda _: httpx.Response(status))) as client:
        with pytest.raises(UnexpectedAnswer, match=f"HTTP {status}"):
            async with entered(client.cluster.snapshot()):
                pass


@pytest.mark.parametrize("end", [[b"abc"], [b"abc", httpx.ReadError("cut")]])
async def test_a_backup_that_breaks_off_is_an_error(kind: str, end: list[Any]) -> None:
    def node(_: httpx.Request) -> httpx.Response:
        return httpx.Response(200, headers={"content-length": "6"}, stream=Pieces(end))

    async with (
        entered(make_client(kind, node)) as client,
        entered(client.cluster.snapshot()) as backup,
    ):
        with pytest.raises(DeadlineExceeded, match="after 3 bytes"):
            await listed(backup)
