"""The cluster's DNS server, queried over UDP and TCP."""

import asyncio
import struct
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from tests.deploy.pods.names import AAAA, NXDOMAIN, A, Names

HOST = "127.0.0.1"


class World:
    """The existing DNS records and a client for the server."""

    def __init__(self, port: int) -> None:
        self.known: dict[str, list[str]] = {}
        self.port = port

    async def ask(self, name: str, kind: int = A) -> tuple[int, list[str]]:
        """Query over TCP and return the response code and the addresses."""
        reader, writer = await asyncio.open_connection(HOST, self.port)
        query = question(name, kind)
        writer.write(struct.pack("!H", len(query)) + query)
        (length,) = struct.unpack("!H", await reader.readexactly(2))
        response = await reader.readexactly(length)
        writer.close()
        return understood(response)


def question(name: str, kind: int) -> bytes:
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    return struct.pack("!6H", 7, 0x0100, 1, 0, 0, 0) + labels + b"\0" + struct.pack("!2H", kind, 1)


def understood(answer: bytes) -> tuple[int, list[str]]:
    number, flags, _, records, authority, _ = struct.unpack_from("!6H", answer)
    assert number == 7
    assert flags & 0x8000, "the response flag is set"
    assert bool(records) != bool(authority), "an empty response has a negative TTL"
    ends = [len(answer) - 16 * left for left in reversed(range(records))]
    return flags & 15, [".".join(map(str, answer[end - 4 : end])) for end in ends]


@pytest.fixture
async def world(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[World]:
    ttl_s = getattr(request, "param", 0.0)
    found = World(0)
    server = Names(found.known.get, ttl_s=ttl_s)
    streams = await asyncio.start_server(server._stream, HOST, 0)
    found.port = streams.sockets[0].getsockname()[1]
    yield found
    streams.close()


async def test_a_name_has_its_addresses_in_any_case(world: World) -> None:
    world.known["kv.db.svc"] = ["198.19.0.1", "198.19.0.2"]
    assert await world.ask("KV.db.Svc") == (0, ["198.19.0.1", "198.19.0.2"])


async def test_an_unknown_name_does_not_exist(world: World) -> None:
    assert await world.ask("kv-1.db.svc") == (NXDOMAIN, [])


async def test_a_missing_record_type_gives_an_empty_response(world: World) -> None:
    world.known["kv.db.svc"] = ["198.19.0.1"]
    assert await world.ask("kv.db.svc", AAAA) == (0, [])


@pytest.mark.parametrize("world", [60.0], indirect=True)
async def test_negative_dns_responses_are_cached(world: World) -> None:
    assert await world.ask("kv-0.db.svc") == (NXDOMAIN, [])
    world.known["kv-0.db.svc"] = ["198.19.0.1"]
    assert await world.ask("kv-0.db.svc") == (NXDOMAIN, [])


async def test_dns_queries_over_udp_are_resolved() -> None:
    server = Names(lambda name: ["198.19.0.9"], ttl_s=1.0)
    assert understood(server.answer(question("any.name", A))) == (0, ["198.19.0.9"])
