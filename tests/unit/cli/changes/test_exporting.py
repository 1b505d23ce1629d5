"""`kvorum export` while no node responds."""

import time

import httpx
import pytest

from kvorum.cli import session
from kvorum.cli.stdio import Exit
from kvorum.client.tool_client import ToolClient
from tests.support.cli.command_line import CommandLine, Ran
from tests.support.client.scripted import key_page, ok, problem_response

ATTEMPT_S = 10.0


def exported(monkeypatch: pytest.MonkeyPatch, outage_s: float, *options: str, code: int) -> Ran:
    """Run an export in which the cluster has no leader for ``outage_s`` after the first page."""
    skipped_s, back_s = 0.0, 0.0

    def clock() -> float:
        return time.monotonic() + skipped_s

    def respond(request: httpx.Request) -> httpx.Response:
        nonlocal skipped_s, back_s
        asked = request.url.params
        if asked.get("countOnly"):
            return ok(count=2, revision=7, items=[])
        if not asked.get("cursor"):
            back_s = clock() + outage_s
            return key_page([{"key": "a", "value": 1}], revision=7, cursor="next")
        if clock() < back_s:
            skipped_s += ATTEMPT_S
            return problem_response(503, "unavailable", "there is no leader")
        return key_page([{"key": "b", "value": 2}], revision=7)

    def client(endpoints: str, **given: object) -> ToolClient:
        made = ToolClient(endpoints=endpoints, transport=httpx.MockTransport(respond), **given)  # type: ignore[arg-type]
        made.executor.clock = clock
        return made

    monkeypatch.setattr(session, "ToolClient", client)
    return CommandLine("http://a:1")("export", *options, code=code)


def test_an_export_outlasts_a_node_restart(monkeypatch: pytest.MonkeyPatch) -> None:
    ran = exported(monkeypatch, 40, code=Exit.DONE)
    assert [item["key"] for item in ran.json_lines] == ["a", "b"]


def test_the_timeout_option_limits_the_wait(monkeypatch: pytest.MonkeyPatch) -> None:
    exported(monkeypatch, 40, "--timeout", "20s", code=Exit.UNAVAILABLE)
