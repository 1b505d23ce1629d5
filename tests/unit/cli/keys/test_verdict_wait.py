"""How long a command waits for verdicts, and what it says. The node is scripted."""

import time
from collections.abc import Callable
from functools import partial

import httpx
import msgspec
import pytest
from msgspec.structs import replace

from kvorum.cli import session
from kvorum.cli.cluster.verdict_notes import standing_rejections
from kvorum.cli.shell_commands import Invocation
from kvorum.client.tool_client import ToolClient
from kvorum.schemas.verdicts import Remark, Verdict
from tests.support.cli.command_line import CommandLine
from tests.support.client.scripted import ok, problem_response, written

pytestmark = pytest.mark.usefixtures("virtual_clock")

EARLIER = Verdict("web/", "web", "mirror", 7, 7, True, False, [], [])
CONNECTED = replace(EARLIER, is_connected=True)
UNKNOWN = replace(EARLIER, is_connected=None)
UNCHECKED = replace(EARLIER, cannot_check=True, unchecked_revision=8)
ACCEPTED = replace(EARLIER, revision=8, is_current=True)
REJECTED = replace(ACCEPTED, is_accepted=False, problems=[Remark("web/on", "on is invalid")])


class Node:
    """Acknowledges a put at revision 8. ``verdict_at`` maps the time to a verdict, or a failure."""

    def __init__(self) -> None:
        self.verdict_at: Callable[[float], Verdict | None] = lambda _: ACCEPTED
        self.proxy_status_at: Callable[[float], int] = lambda _: 0  # of a blocked /verdicts
        self.transport = httpx.MockTransport(self._respond)
        self._started_s = time.monotonic()

    @property
    def elapsed_s(self) -> float:
        return time.monotonic() - self._started_s

    def put(self, *options: str, code: int = 0) -> str:
        return CommandLine("http://a:1")("put", "web/on", "1", *options, code=code).err

    def _respond(self, request: httpx.Request) -> httpx.Response:
        if request.url.path.startswith("/key"):
            return written(8)
        if request.url.path != "/verdicts":  # like a node of the last release
            return problem_response(404, "unknown-route", "no route matches this path")
        if status := self.proxy_status_at(self.elapsed_s):
            return httpx.Response(status, text="<html>")
        verdict = self.verdict_at(self.elapsed_s)
        if verdict is None:
            return httpx.Response(200, text="<html>")
        if "x-kvorum-connections" not in request.headers:
            verdict = replace(verdict, is_connected=False)
        return ok(verdicts=[msgspec.to_builtins(verdict)])


@pytest.fixture
def node(virtual_clock: None, monkeypatch: pytest.MonkeyPatch) -> Node:
    node = Node()
    monkeypatch.setattr(session, "ToolClient", partial(ToolClient, transport=node.transport))
    return node


def test_a_connected_mirror_is_awaited_with_progress(node: Node) -> None:
    node.verdict_at = lambda now_s: EARLIER if now_s < 1 else CONNECTED if now_s < 15 else ACCEPTED
    assert node.put().splitlines() == [
        "waiting for web mirror to validate the settings (2 of 90 s)",
        "waiting for web mirror to validate the settings (12 of 90 s)",
        "web mirror accepts this change",
    ]


def test_json_output_has_no_progress(node: Node) -> None:
    node.verdict_at = lambda now_s: CONNECTED if now_s < 5 else ACCEPTED
    assert "waiting" not in node.put("-o", "json")


@pytest.mark.parametrize(
    ("verdict", "limit_s", "code", "said"),
    [
        (EARLIER, 2, 0, "It may have stopped"),
        (UNCHECKED, 2, 0, "web mirror cannot check this change"),
        (replace(UNCHECKED, is_connected=True), 2, 9, "web mirror cannot check this change"),
        (CONNECTED, 90, 9, "within 90 s, although it is connected"),
        (UNKNOWN, 90, 9, "no verdict from web mirror. A member is not responding"),
        (None, 10, 9, "verdicts cannot be read"),
    ],
)
@pytest.mark.parametrize("options", [(), ("--keep-rejected",)])
def test_the_wait_is_limited(
    node: Node, *, verdict: Verdict | None, limit_s: int, code: int, said: str, options: tuple[str]
) -> None:
    node.verdict_at = lambda _: verdict
    assert said in node.put(*options, code=0 if options else code)
    assert limit_s <= node.elapsed_s < limit_s + 1


@pytest.mark.parametrize(
    ("first", "then", "code"),
    [(CONNECTED, UNCHECKED, 9), (CONNECTED, EARLIER, 9), (UNKNOWN, EARLIER, 0)],
)
def test_the_wait_ends_when_no_verdict_can_come(
    node: Node, first: Verdict, then: Verdict, code: int
) -> None:
    node.verdict_at = lambda now_s: first if now_s < 5 else then
    node.put(code=code)
    assert node.elapsed_s < 8


@pytest.mark.parametrize("status", [403, 404])
def test_a_proxy_that_blocks_the_verdicts_fails_no_write(node: Node, status: int) -> None:
    node.proxy_status_at = lambda _: status
    assert "cannot read the applications' verdicts" in node.put()
    assert node.elapsed_s < 1


def test_a_proxy_does_not_excuse_a_mirror_that_is_known_to_run(node: Node) -> None:
    node.verdict_at = lambda _: CONNECTED
    node.proxy_status_at = lambda now_s: 0 if now_s < 5 else 403
    node.put(code=9)


def test_a_mirror_that_could_not_check_earlier_settings_is_awaited(node: Node) -> None:
    earlier = replace(CONNECTED, revision=6, cannot_check=True, unchecked_revision=7)
    node.verdict_at = lambda now_s: earlier if now_s < 5 else ACCEPTED
    assert "accepts" in node.put()


def test_a_mirror_may_reconnect(node: Node) -> None:
    node.verdict_at = lambda now_s: CONNECTED if now_s < 5 else EARLIER if now_s < 6 else ACCEPTED
    assert "accepts" in node.put()


@pytest.mark.parametrize(("failing_from_s", "until_s"), [(0, 8), (1.5, 30)])
def test_failed_reads_are_retried(node: Node, failing_from_s: float, until_s: int) -> None:
    node.verdict_at = lambda now_s: (
        CONNECTED if now_s < failing_from_s else None if now_s < until_s else REJECTED
    )
    said = node.put(code=7)
    assert ("on is invalid" in said, "cannot read" in said) == (True, False)


@pytest.mark.parametrize(
    ("user", "name"), [("web", "web mirror"), ("w@x", "web mirror (user w@x)")]
)
def test_a_rejection_names_the_mirrors_user(node: Node, user: str, name: str) -> None:
    node.verdict_at = lambda _: replace(REJECTED, user=user)
    assert f"{name} rejects" in node.put(code=7)


def test_status_names_a_mirror_that_cannot_check(node: Node) -> None:
    node.verdict_at = lambda _: UNCHECKED
    with ToolClient(endpoints="http://a:1", transport=node.transport) as client:
        [note] = standing_rejections(client, Invocation([], []))
    assert note.startswith("web mirror cannot check the settings below web/")
