"""`kvorum lock` at a node that answers as a test says."""

import sys

import httpx
import pytest

from tests.support.command_line import CommandLine
from tests.unit.cli.claims.conftest import Cluster
from tests.unit.client.scripted import refusal


@pytest.mark.parametrize("answer", [(401, "unauthenticated"), (500, "internal-error")])
def test_a_lock_that_cannot_be_released_leaves_the_exit_code_as_it_is(
    kvorum: CommandLine,
    cluster: Cluster,
    caplog: pytest.LogCaptureFixture,
    answer: tuple[int, str],
) -> None:
    def refuse(request: httpx.Request) -> httpx.Response | None:
        return refusal(*answer, "not now") if request.method == "DELETE" else None

    cluster.instead = refuse
    for code in (0, 7):
        program = f"raise SystemExit({code})"
        kvorum("lock", f"l{code}", "--", sys.executable, "-c", program, code=code)
    assert [message.split(",")[0] for message in caplog.messages] == [
        "the lock 'l0' could not be released",
        "the lock 'l7' could not be released",
    ]
