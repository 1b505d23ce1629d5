"""Opens gRPC watches."""

import asyncio
from typing import Any

import grpc
import pytest
from grpc import aio

from kvorum.transport.pb import kvorum_pb2 as pb
from tests.integration.transport.harness import (
    DEADLINE_S,
)

type Call = Any  # mypy cannot follow the generic call types of gRPC.
Request = pb.WatchRequest


async def read(call: Call) -> pb.WatchResponse:
    async with asyncio.timeout(DEADLINE_S):
        response: pb.WatchResponse = await call.read()
        return response


async def opened(stub: Any, request: Request) -> Call:
    """Start a watch and return the call once the node has confirmed it."""
    call = stub.Watch(request)
    assert (await read(call)).WhichOneof("response") == "opened"
    return call


async def watch_error(stub: Any, request: Request) -> tuple[grpc.StatusCode, str, dict[str, str]]:
    with pytest.raises(aio.AioRpcError) as caught:
        await read(stub.Watch(request))
    metadata = {key: str(value) for key, value in caught.value.trailing_metadata()}
    return caught.value.code(), caught.value.details() or "", metadata
