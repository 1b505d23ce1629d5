"""What commands say while a cluster still has nodes of the last release."""

from functools import partial

import httpx
import pytest

from kvorum.cli import session
from kvorum.cli.stdio import Exit
from kvorum.client.tool_client import ToolClient
from tests.support.cli.command_line import CommandLine
from tests.support.client.scripted import problem_response


def older_node(_request: httpx.Request) -> httpx.Response:
    return problem_response(404, "unknown-route", "no route matches this path")


@pytest.fixture
def kvorum(monkeypatch: pytest.MonkeyPatch) -> CommandLine:
    transport = httpx.MockTransport(older_node)
    monkeypatch.setattr(session, "ToolClient", partial(ToolClient, transport=transport))
    return CommandLine("http://a:1")


def test_a_missing_route_is_explained(kvorum: CommandLine) -> None:
    assert "older release" in kvorum("revert", "6", code=Exit.FAILED).err
