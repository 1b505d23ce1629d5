"""`client.cluster.snapshot` streams a backup and verifies it, against scripted endpoints."""

import struct
from typing import Any

import httpx
import pytest

from kvorum.client.errors import DeadlineExceeded, UnexpectedAnswer
from kvorum.raft.types import EntryId
from kvorum.storage.snapshot_file import Head, chained_crc, encode_head, encode_trailer
from tests.support.client.scripted import Pieces, entered, listed, make_client
from tests.support.storage.snaps import MEMBERSHIP

pytestmark = pytest.mark.usefixtures("virtual_clock")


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
