"""What commands say while a cluster still has nodes of the last release."""

from functools import partial

import httpx
import pytest

from kvorum.cli import session
from kvorum.cli.stdio import Exit
from kvorum.client.tool_client import ToolClient
from tests.support.cli.command_line import CommandLine
from tests.support.client.scripted import ok, problem_response


def older_node(request: httpx.Request) -> httpx.Response:
    """Name no changeset in a write's response, and lack the route of a revert."""
    if request.url.path.startswith("/changesets/"):
        return problem_response(404, "unknown-route", "no route matches this path")
    if request.method == "GET":
        return ok(items=[], more=False, count=2, revision=5)
    return ok(revision=6, deleted=2, more=False, requestId="r", success=True, message="success")


@pytest.fixture
def kvorum(monkeypatch: pytest.MonkeyPatch) -> CommandLine:
    transport = httpx.MockTransport(older_node)
    monkeypatch.setattr(session, "ToolClient", partial(ToolClient, transport=transport))
    return CommandLine("http://a:1")


@pytest.mark.parametrize("command", ["put a 1", "cas a 1 2", "del a", "del --prefix a/"])
def test_a_lost_message_is_reported(kvorum: CommandLine, command: str) -> None:
    assert "message was not stored" in kvorum(*command.split(), "-m", "deploy").err
    assert "message" not in kvorum(*command.split()).err


def test_a_missing_route_is_explained(kvorum: CommandLine) -> None:
    assert "older release" in kvorum("revert", "6", code=Exit.FAILED).err
