"""How the command line reports the errors of :mod:`kvorum.bulk`, and its released module names."""

from functools import partial
from pathlib import Path

import httpx
import pytest

from kvorum.bulk.writing.batching import OPERATIONS_MAX
from kvorum.cli.changes import importing
from kvorum.cli.stdio import Exit
from kvorum.client.tool_client import ToolClient
from tests.support.cli.command_line import CommandLine
from tests.support.client.scripted import key_page, ok, problem_response


def test_a_replacement_that_fails_midway_reports_what_was_written(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    first = ok(revision=2, changed=OPERATIONS_MAX, requestId="r")
    first.headers["kvorum-changeset"] = "2"
    responses = iter(
        (
            problem_response(404, "key-not-found", "the prefix has no base"),
            key_page([], revision=1),
            ok(problem="", cursor=""),  # There is room for the result.
            *[ok(succeeded=True, results=[], revision=1, requestId="r")] * 2,  # the checks
            ok(rollout="complete", groups=[]),  # No mirror follows the keys.
            ok(problem="", cursor=""),  # The puts can come first.
            first,
            problem_response(507, "full", "the store is full"),
        )
    )

    def node(_request: httpx.Request) -> httpx.Response:
        return next(responses)

    monkeypatch.setattr(
        importing, "ToolClient", partial(ToolClient, transport=httpx.MockTransport(node))
    )
    file = tmp_path / "app.toml"
    file.write_text("".join(f"K{number}=1\n" for number in range(OPERATIONS_MAX + 1)))
    run = CommandLine("http://a:1")
    ran = run("import", str(file), "--prefix", "app/", "--replace", code=Exit.FAILED)
    assert ran.err == (
        "kvorum: this takes several transactions.\n"
        "  To undo it: kvorum revert 2\n"
        "kvorum: changed 512 keys at revision 2, then: the store is full\n"
        f"  To finish it: kvorum import {file} --prefix app/ --replace\n"
    )
