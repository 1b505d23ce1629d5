"""The restore Job's messages name what the author of its request can set."""

from io import StringIO

import pytest

from kvorum.cli.arguments import parse
from kvorum.cli.rollouts import restore
from kvorum.cli.stdio import Console
from kvorum.util.reporting import ToolError


@pytest.mark.parametrize(
    ("option", "terms"),
    [
        ("--bootstrap", ("bootstrap.users=backup", "bootstrap.chain", "bootstrap.untilRevision")),
        ("--request=1/command", ("--users backup", "--chain", "--until-revision")),
    ],
)
def test_warnings_and_errors_name_values_or_the_options_of_the_command(
    monkeypatch: pytest.MonkeyPatch, option: str, terms: tuple[str, ...]
) -> None:
    def load(_arguments: object, console: Console, *_: object, **__: object) -> None:
        console.warn("restore with --backup-users")
        raise ToolError("choose one with --chain", hint="Omit --until-revision.")

    monkeypatch.setattr(restore, "load", load)
    monkeypatch.setattr(restore, "run_job", lambda _options, _settings, load, *_: load())
    words = f"rollout restore --from /backups {option} --replicas 1 --members kv{{}}:8001"
    output = StringIO()

    assert restore.run_restore(parse(words.split(), {}), Console(output, output, output)) == 1
    for value in terms:
        assert value in output.getvalue()
