"""A fake node whose responses a test can override, and a command line connected to it."""

from collections.abc import Callable, Iterator

import httpx
import pytest

from tests.support.cli.command_line import CommandLine
from tests.support.client.fake_cluster import FakeCluster
from tests.support.client.http_node import EchoServer, running_node


class InterceptedCluster(FakeCluster):
    """A fake cluster that tries ``instead`` first, and falls through if it returns None."""

    instead: Callable[[httpx.Request], httpx.Response | None] = staticmethod(lambda _: None)

    def __call__(self, request: httpx.Request) -> httpx.Response:
        return self.instead(request) or super().__call__(request)


@pytest.fixture
def cluster() -> InterceptedCluster:
    return InterceptedCluster()


@pytest.fixture
def node(cluster: InterceptedCluster) -> Iterator[EchoServer]:
    with running_node() as server:
        server.cluster = cluster
        yield server


@pytest.fixture
def kvorum(node: EchoServer) -> CommandLine:
    return CommandLine(node.url)
