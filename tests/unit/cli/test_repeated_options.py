"""An option that is given twice keeps its last value, and causes a warning."""

import json
import shlex
from argparse import Namespace

import pytest

from kvorum.cli.arguments import parse
from kvorum.cli.changes import exporting
from kvorum.cli.keys import commands
from kvorum.cli.main import main
from kvorum.cli.parsers.common import overridden_options
from kvorum.cli.stdio import Console


@pytest.mark.parametrize(
    ("line", "names"),
    [
        ("put a --ttl 1s 1 --ttl=2s", ["--ttl"]),
        ("history --prefix a/ --prefix b/ --prefix a/", ["--prefix"]),
        ("get a -o raw --output table --user a --user b", ["--output", "--user"]),
        ("--endpoint a:1 --endpoint b:1 get a", ["--endpoint"]),
        ("--endpoint a:1 member list --endpoint b:1", ["--endpoint"]),
        ("-o table snapshot status a -ojson", ["--output"]),
        ("serve --env-file a --env-file b", ["--env-file"]),
        ("lock a --ttl 5s --ttl 6s -- true", ["--ttl"]),
        ("snapshot status a --verify --no-verify", ["--verify/--no-verify"]),
        ("backup a --no-read-back --read-back", ["--read-back/--no-read-back"]),
        ("--timeout 60s get a --timeout 1m", []),
        ("rollback a --to '1h ago' --yes --to '1h ago' --yes", []),
        ("snapshot status a --no-verify --no-verify", []),
        ("import a --type a:A --type b:B", []),
        ("lock a --ttl 5s -- sleep --ttl 6s", []),
    ],
)
def test_only_overridden_values_count(line: str, names: list[str]) -> None:
    assert overridden_options(parse(shlex.split(line), {}).given_arguments) == names


def test_the_warning_shows_no_value(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(commands, "run_get", lambda arguments, _: print(arguments.as_user) or 0)
    words = ["--user", "ann:secret", "get", "a", "--user", "bob"]
    text = "--user is given more than once with different values; only the last one is used"
    assert main(words) == 0
    assert capsys.readouterr() == ("bob\n", f"warning: {text}\n")
    assert main([*words, "-o", "json"]) == 0
    assert json.loads(capsys.readouterr().err) == {"warning": text}


@pytest.mark.parametrize(
    ("line", "code"), [("get a -o raw -o json", 1), ("export --prefix a/ --prefix b/ -o json", 0)]
)
def test_a_json_error_or_result_stays_alone_on_stderr(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], line: str, code: int
) -> None:
    def run(_arguments: Namespace, console: Console) -> int:
        console.warn(json.dumps({"exitCode": code}))
        return code

    monkeypatch.setattr(commands, "run_get", run)
    monkeypatch.setattr(exporting, "run_export", run)
    assert main(line.split()) == code
    assert json.loads(capsys.readouterr().err) == {"exitCode": code}
