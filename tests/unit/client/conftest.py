"""Every test that takes ``kind`` runs for both clients."""

from collections.abc import Callable, Iterator

import pytest

from tests.support.client.http_node import EchoServer, running_node
from tests.support.client.scripted import KINDS
from tests.unit.client.byte_node import ByteNode


@pytest.fixture(params=KINDS)
def kind(request: pytest.FixtureRequest) -> str:
    value: str = request.param
    return value


@pytest.fixture
def start() -> Iterator[Callable[..., ByteNode]]:
    nodes: list[ByteNode] = []

    def begin(*answers: tuple[bytes | None, ...]) -> ByteNode:
        nodes.append(ByteNode(*answers))
        return nodes[-1]

    yield begin
    for node in nodes:
        node.close()


@pytest.fixture
def node() -> Iterator[EchoServer]:
    with running_node() as server:
        yield server
