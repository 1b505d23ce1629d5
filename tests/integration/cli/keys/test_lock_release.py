"""`kvorum lock` runs a real command, and then fails to release the lock."""

import sys

import httpx
import pytest

from tests.support.cli.command_line import CommandLine
from tests.support.client.fake_cluster import FakeCluster
from tests.support.client.http_node import running_node
from tests.support.client.scripted import problem_response

pytestmark = pytest.mark.system


@pytest.mark.parametrize("response", [(401, "unauthenticated"), (500, "internal-error")])
def test_a_lock_that_cannot_be_released_leaves_the_exit_code_as_it_is(
    caplog: pytest.LogCaptureFixture, response: tuple[int, str]
) -> None:
    class RejectingReleases(FakeCluster):
        def __call__(self, request: httpx.Request) -> httpx.Response:
            if request.method == "DELETE":
                return problem_response(*response, "not now")
            return super().__call__(request)

    with running_node() as node:
        node.cluster = RejectingReleases()
        kvorum = CommandLine(node.url)
        for code in (0, 7):
            program = f"raise SystemExit({code})"
            kvorum("lock", f"l{code}", "--", sys.executable, "-c", program, code=code)
    assert [message.split(",")[0] for message in caplog.messages] == [
        "the lock 'l0' could not be released",
        "the lock 'l7' could not be released",
    ]
