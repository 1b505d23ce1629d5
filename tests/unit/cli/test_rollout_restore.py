"""The restore Job's messages are for a reader who can only set the chart's values."""

from io import StringIO

import pytest

from kvorum.cli import restore
from kvorum.cli.arguments import parse
from kvorum.cli.console import Console
from kvorum.util.reporting import ToolError


def test_warnings_and_errors_name_values_instead_of_options(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def load(_arguments: object, console: Console, *_: object, **__: object) -> None:
        console.warn("restore with --latest-users")
        raise ToolError("choose one with --chain", hint="Omit --until-revision.")

    monkeypatch.setattr(restore, "load", load)
    monkeypatch.setattr(restore, "run_job", lambda _options, _settings, load, _report: load())
    words = "rollout restore --from /backups --request 1 --replicas 1 --members kv{}:8001"
    output = StringIO()

    assert restore.run_restore(parse(words.split(), {}), Console(output, output, output)) == 1
    for value in ("restore.users=latest", "restore.chain", "restore.untilRevision"):
        assert value in output.getvalue()
