"""Watches and backups on the connections of both clients' pools."""

import asyncio
import gc
import json
from typing import Any

import pytest

from kvorum.client import AsyncClient, Client
from kvorum.client.wire import http
from tests.support.client.scripted import client_of, entered, first_of, settled
from tests.unit.client.byte_node import OPENED, ByteNode

pytestmark = pytest.mark.usefixtures("virtual_clock")


def change(revision: int, key: str = "k") -> bytes:
    data = {"revision": revision, "events": [{"type": "delete", "key": key}]}
    return f"event: change\ndata: {json.dumps(data)}\n\n".encode()


async def test_a_stream_may_be_longer_than_any_other_response(
    kind: str, start: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(http, "RESPONSE_BYTES_MAX", 200)
    node: ByteNode = start((OPENED, change(5, "k" * 300), change(6), b""))
    node.pause_s = 0.1
    async with entered(client_of(kind, node.url)) as client, entered(client.watch("k")) as watch:
        assert [(await first_of(watch)).revision for _ in range(2)] == [5, 6]
    assert node.connections == 1


async def test_an_event_that_is_cut_off_is_read_again(kind: str, start: Any) -> None:
    node: ByteNode = start((OPENED + change(5) + change(6)[:-1], None), (OPENED + change(6), b""))
    async with entered(client_of(kind, node.url)) as client, entered(client.watch("k")) as watch:
        assert [(await first_of(watch)).revision for _ in range(2)] == [5, 6]
    assert b"last-event-id: 5\r\n" in node.requests[1]


async def test_an_abandoned_watch_closes_its_connection(kind: str, start: Any) -> None:
    node: ByteNode = start((OPENED, b""))
    async with entered(client_of(kind, node.url)) as client:
        await settled(client.watch("k").open())
        gc.collect()
        await asyncio.sleep(1)  # Virtual time passes only once the node has reacted.
        assert node.ended.is_set()


async def test_an_async_watch_that_nobody_reads_buffers_little(start: Any) -> None:
    last = 20_000
    node: ByteNode = start((OPENED, *(change(number) for number in range(5, last + 1)), b""))
    async with AsyncClient(node.url) as client, client.watch("k") as watch:
        await asyncio.sleep(1)
        part = await watch._opened.next_part()
        assert len(part) < 600_000
        watch._opened._parser.take(part)
        assert [(await anext(watch)).revision for _ in range(5, last + 1)] == [*range(5, last + 1)]


def test_closing_a_client_frees_the_socket_of_an_idle_watch(start: Any) -> None:
    with Client(start((OPENED, b"")).url) as client:
        watch = client.watch("k").open()
    assert watch._opened._connection.fileno() == -1
