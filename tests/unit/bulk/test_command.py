"""How the command line reports the errors of :mod:`kvorum.bulk`, and its released module names."""

from pathlib import Path

import httpx
import pytest

from kvorum.bulk.batching import OPERATIONS_MAX
from kvorum.cli.changes import importing
from kvorum.cli.stdio import Exit
from tests.support.cli.command_line import CommandLine
from tests.support.client.scripted import make_client, ok, problem_response


def test_a_replacement_that_fails_midway_reports_what_was_written(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    responses = iter(
        (
            ok(items=[], more=False, revision=1),
            ok(revision=2, changed=OPERATIONS_MAX, requestId="r"),
            problem_response(507, "full", "the store is full"),
        )
    )

    def node(_request: httpx.Request) -> httpx.Response:
        return next(responses)

    monkeypatch.setattr(importing, "ToolClient", lambda *_, **__: make_client("sync", node))
    file = tmp_path / "app.env"
    file.write_text("".join(f"K{number}=1\n" for number in range(OPERATIONS_MAX + 1)))
    run = CommandLine("http://a:1")
    ran = run("import", str(file), "--prefix", "app/", "--replace", code=Exit.FAILED)
    assert ran.err == (
        "kvorum: app/ was partly replaced, in 1 write, then: the store is full\n"
        "  Run the same command again to finish.\n"
    )
