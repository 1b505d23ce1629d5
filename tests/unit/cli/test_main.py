"""Arguments of the `kvorum` command."""

import json
import shlex
import subprocess
import sys
from collections.abc import Callable

import pytest

from kvorum.cli import arguments
from kvorum.cli.main import main
from kvorum.cli.suggestions import _OTHER_NAMES
from tests.support.net.dead_endpoint import dead_endpoint

type Exits = Callable[[str, int], str]


@pytest.fixture
def exits(capsys: pytest.CaptureFixture[str]) -> Exits:
    """Return a function that runs a line, asserts its exit code, and returns what it printed."""

    def run(line: str, code: int) -> str:
        with pytest.raises(SystemExit) as caught:
            main(shlex.split(line))
        assert caught.value.code == code, line
        printed = capsys.readouterr()
        assert not (printed.out if code else printed.err)
        return printed.err if code else printed.out

    return run


@pytest.mark.parametrize(
    ("line", "words"),
    [
        ("--help", "\n  kvorum put greeting hello"),
        ("help", "\n  kvorum put greeting hello"),
        ("help put", "usage: kvorum put "),
        ("help lease grant", "usage: kvorum lease grant "),
        ("serve --help", "kvorum serve --env-file 1.env"),
        ("dev --help", "kvorum dev --env-file 1.env"),
        ("member --help", "examples:\n  kvorum member"),
    ],
)
def test_help_has_usage_and_examples(line: str, words: str, exits: Exits) -> None:
    assert words in exits(line, 0)


@pytest.mark.parametrize(
    ("line", "usage", "words"),
    [
        ("fly", "", "'fly'"),
        ("serve --env", "serve ", "--env"),
        ("put a b --fly", "put ", "--fly"),
        ("put a b c", "put ", ": ***"),
        ("lease grant 5s --fly", "lease grant ", "--fly"),
        ("ls --limit 0 -o json -o table", "ls ", "--limit"),
        ("ls --limit 0 -o", "ls ", "--limit"),
        ("lock --ttl 0 a -- x -o json", "lock ", "--ttl"),
        ("member", "member ", "required: COMMAND"),
        ("member add", "member add ", "required: ADDRESS"),
        ("member list --endpoint ftp://x", "member list ", "'ftp://x' is not a valid endpoint"),
        ("transfer -o xml", "transfer ", "invalid choice: 'xml'"),
    ],
)
def test_wrong_usage_shows_that_of_the_command(
    line: str, usage: str, words: str, exits: Exits
) -> None:
    message = exits(line, 2)
    assert message.startswith(f"usage: kvorum {usage}")
    assert words in message.splitlines()[-1]


def test_without_a_command_all_are_listed(exits: Exits) -> None:
    message = exits("", 2)
    assert message.startswith("usage: kvorum")
    assert "    watch " in message
    assert message.endswith("a COMMAND is required\n")


@pytest.mark.parametrize(
    ("line", "hint"),
    [
        ("gett x", "unknown command 'gett'; did you mean get?"),
        ("lease shw x", "did you mean show?"),
        ("xyzzy", "see `kvorum --help`"),
        ("delete a", "did you mean del?"),
        ("remove a", "did you mean del?"),
        ("set a 1", "did you mean put?"),
        ("keys", "did you mean ls?"),
        ("unset a", "did you mean del?"),
        ("health", "did you mean status?"),
        ("start", "did you mean serve?"),
        ("SET a 1", "did you mean put?"),
        ("leave", "did you mean member remove?"),
        ("lease timetolive 1", "did you mean show?"),
        ("user grant-role a b", "did you mean grant?"),
        ("sattus", "did you mean status?"),
        ("snapsot", "did you mean snapshot?"),
        *(
            (other, "see `kvorum --help`")
            for other in ("stop", "select", "unlock", "hget", "expire", "teleport", "dek", "log")
        ),
        ("recovr", "see `kvorum --help`"),
        ("member remov", "see `kvorum member --help`"),
    ],
)
def test_an_unknown_command(line: str, hint: str, exits: Exits) -> None:
    assert hint in exits(line, 2)


def test_version_by_its_other_name(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["version"]) == main(["--version"]) == 0
    first, second = capsys.readouterr().out.splitlines()
    assert first == second


@pytest.mark.parametrize(
    ("line", "error"),
    [
        ("ls --limit 0 -o json", "argument --limit: "),
        ("-o json ls --limit 0", "argument --limit: "),
        ("--output=json lease shw", "unknown command 'shw'"),
        ("put a b c -ojson", "unrecognized arguments: ***"),
        ("import a b -ojson", "unrecognized arguments: ***; this command takes one FILE"),
        ("mirror a b c -ojson", "unrecognized arguments: ***; this command takes one PREFIX and"),
        ("get a --pass=secret --x -ojson", "unrecognized arguments: --pass --x"),
        ("-o json", "a COMMAND is required"),
        ("get a --endpoint -o json", "argument --endpoint: "),
    ],
)
def test_wrong_usage_as_json(line: str, error: str, exits: Exits) -> None:
    result = json.loads(exits(line, 2))
    assert result.pop("error").startswith(error)
    assert result == {"kind": "usage", "exitCode": 2}


@pytest.mark.parametrize(
    ("line", "option"),
    [
        ("del --start a --end", "--end"),  # would delete all keys from a on
        ("del --end m --start", "--start"),
        ("role grant jobs both --start a --end", "--end"),
        ("put a 1 --lease", "--lease"),  # would never end
        ("token create ci --for", "--for"),  # would be the caller's
        ("token list --for", "--for"),
        ("token revoke --for", "--for"),
        ("import --from-etcd a:1 --replace --only", "--only"),  # would delete everything else
    ],
)
def test_an_unset_variable_does_not_leave_out_an_option(
    line: str, option: str, exits: Exits
) -> None:
    message = exits(f"{line} ''", 2)
    assert f"argument {option}: must not be empty" in message


def test_an_unset_variable_does_not_empty_an_etcd(capsys: pytest.CaptureFixture[str]) -> None:
    line = "export --to-etcd localhost:1 --replace --prefix"
    assert main([*line.split(), ""]) == 2
    assert "--prefix is empty" in capsys.readouterr().err


def test_variables_are_listed(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["variables"]) == 0
    assert "OTHER_NODES=" in capsys.readouterr().out


def test_a_node_builds_its_routes_before_it_opens_its_ports() -> None:
    """Otherwise the first requests would wait, for seconds if CPU time is scarce."""
    code = """
import sys
from kvorum.app import process
from kvorum.settings import load_settings
def open_ports(settings, agent):
    built = sys.modules["kvorum.rest.app"].create_api.cache_info().currsize
    print(built, "litestar.plugins.pydantic" in sys.modules)
    return 0
process._run_once = open_ports
process.run(load_settings(None, {"SELF_ID": "Node-1", "OTHER_NODES": ""}))
"""
    done = subprocess.run([sys.executable, "-c", code], check=True, capture_output=True, text=True)
    assert done.stdout == "1 False\n"


def test_ctrl_c_is_expected_while_modules_are_imported() -> None:
    code = """
import os, signal, sys
class Interrupting:
    def find_spec(self, name, path, target=None):
        if name == "kvorum.cli.arguments":
            os.kill(os.getpid(), signal.SIGINT)
sys.meta_path.insert(0, Interrupting())
from kvorum.cli.main import main
sys.exit(main(["--help"]))
"""
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout, done.stderr) == (130, "", "")


@pytest.mark.parametrize("line", ["member list", "transfer"])
def test_an_unreachable_cluster(
    line: str, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    with dead_endpoint() as dead:
        monkeypatch.setenv("KVORUM_ENDPOINT", dead)
        assert main(line.split()) == 5
        assert f"{dead} cannot be reached" in capsys.readouterr().err


def test_every_suggested_command_exists(exits: Exits) -> None:
    for group, commands in _OTHER_NAMES.items():
        for command in ",".join(commands).replace(" or ", ",").split(","):
            words, _, option = command.partition("--")
            assert f"--{option}" in exits(f"{group} {words} --help", 0)


@pytest.mark.parametrize("topic", arguments.TOPICS)
def test_a_topic_names_the_modules_of_its_commands(topic: str) -> None:
    """A command that is not found there still works, but builds the parsers of all commands."""
    declared = {name for each in arguments._declarations([topic]) for name in each.entries}
    assert declared >= set(arguments.TOPICS[topic])
