"""The async client on uvloop, whose transports differ from asyncio's."""

from typing import Any

import uvloop

from kvorum.client import AsyncClient
from tests.unit.client.byte_node import WHOLE

NO_TIMEOUTS: dict[str, Any] = {
    "timeout_s": 3600,
    "attempt_timeout_s": 3600,
    "connect_timeout_s": 3600,
}
"""uvloop cannot run in virtual time. These limits are longer than that of the test."""


def test_uvloop_runs_it_too(start: Any) -> None:
    node = start((WHOLE,), (WHOLE,))

    async def read() -> None:
        async with AsyncClient(node.url, **NO_TIMEOUTS) as client:
            assert [await client.value("k") for _ in range(2)] == ["v"] * 2

    uvloop.run(read())
    assert node.connections == 1
