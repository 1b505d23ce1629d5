"""The async client on uvloop, whose transports differ from asyncio's."""

from typing import Any

import pytest
import uvloop

from kvorum.client import AsyncClient
from tests.unit.client.byte_node import WHOLE

pytestmark = pytest.mark.system  # Real sockets and timeouts.


def test_uvloop_runs_it_too(start: Any) -> None:
    node = start((WHOLE,), (WHOLE,))

    async def read() -> None:
        async with AsyncClient(node.url) as client:
            assert [await client.value("k") for _ in range(2)] == ["v"] * 2

    uvloop.run(read())
    assert node.connections == 1
