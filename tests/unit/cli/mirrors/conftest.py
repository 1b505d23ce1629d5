"""A scripted node, to which the commands of a test connect."""

from functools import partial

import pytest

from kvorum.cli import session
from kvorum.client.tool_client import ToolClient
from tests.unit.cli.mirrors.scripted_node import Node


@pytest.fixture
def node(virtual_clock: None, monkeypatch: pytest.MonkeyPatch) -> Node:
    node = Node()
    monkeypatch.setattr(session, "ToolClient", partial(ToolClient, transport=node.transport))
    return node
