"""Fixtures for one real node that many tests of commands share. Each test uses its own keys."""

import socket
from collections.abc import Iterator
from uuid import uuid4

import pytest

from tests.support.cli.command_line import CommandLine
from tests.support.processes.nodes import NodeProcess


@pytest.fixture(scope="session")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[NodeProcess]:
    node = NodeProcess(tmp_path_factory.mktemp("cli"))
    try:
        node.start()
        yield node
    finally:
        node.close()


@pytest.fixture
def kvorum(node: NodeProcess) -> CommandLine:
    return CommandLine(f"http://{node.environ['REST_ADDRESS']}")


@pytest.fixture
def own() -> str:
    """Return a key prefix that no other test uses."""
    return f"{uuid4().hex[:8]}/"


@pytest.fixture
def nobody(unused_endpoint: str) -> CommandLine:
    return CommandLine(unused_endpoint)


@pytest.fixture
def unused_endpoint() -> Iterator[str]:
    """Yield the URL of a port that is reserved but not listening, so connections fail."""
    with socket.socket() as bound:
        bound.bind(("127.0.0.1", 0))
        yield f"http://127.0.0.1:{bound.getsockname()[1]}"
