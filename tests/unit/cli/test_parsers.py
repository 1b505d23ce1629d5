"""Loading of commands, their help and shared options, and shell completion."""

import subprocess
from argparse import SUPPRESS
from pathlib import Path

import pytest

from kvorum.cli.arguments import NEEDS_SERVER_PACKAGE, make_parser, parse
from kvorum.cli.declarations import duration_s
from kvorum.cli.main import main
from kvorum.cli.parsers.common import load
from kvorum.cli.parsers.retention import age_s
from kvorum.cli.parsers.times import time_ms
from kvorum.cli.stdio import EXIT_CODES, Exit
from tests.support.cli.parsers import COMMANDS

# --- Commands and options --------------------------------------------------------------------


@pytest.mark.parametrize("name", COMMANDS)
def test_the_code_of_a_command_exists(name: str) -> None:
    assert callable(load(COMMANDS[name].get_default("run")))


@pytest.mark.parametrize("name", COMMANDS)
def test_help_has_examples_of_the_command(name: str) -> None:
    assert f"\n  {name}" in COMMANDS[name].format_help().partition("examples:")[2]


CONNECTION_OPTIONS = [
    action.option_strings[0]
    for group in make_parser()._action_groups
    if group.title == "connection options"
    for action in group._group_actions
]


@pytest.mark.parametrize(
    "name", [name for name, parser in COMMANDS.items() if parser.get_default("needs_cluster")]
)
def test_help_gives_own_options_and_then_the_connection_options_in_two_lines(name: str) -> None:
    parser = COMMANDS[name]
    before, after = parser.format_help().split("\nconnection options (`kvorum help`")
    summary = after.split("\n\n")[0].splitlines()[1:]
    assert len(summary) == 2
    listed = [word for line in summary for word in line.split() if word.startswith("--")]
    assert sorted(listed) == sorted(CONNECTION_OPTIONS)
    described = {line.split()[0].rstrip(",") for line in before.splitlines() if line[:3] == "  -"}
    shown = [action for action in parser._get_optional_actions() if action.help != SUPPRESS]
    assert described == {action.option_strings[0] for action in shown} - set(listed)
    assert "--cluster-uid" not in parser.format_usage()


def test_help_has_the_default_timeout_of_its_command() -> None:
    assert "--timeout TIME (default: 10s)" in COMMANDS["kvorum get"].format_help()
    assert "--timeout TIME (default: 10m)" in COMMANDS["kvorum backup"].format_help()


def test_the_main_help_describes_the_connection_options() -> None:
    section = make_parser().format_help().partition("\nconnection options:")[2]
    assert len(CONNECTION_OPTIONS) == 8
    assert all(f"\n  {option} " in section for option in CONNECTION_OPTIONS)
    assert "KVORUM_TOKEN_FILE" in section


def test_help_lists_every_command_once_under_a_topic() -> None:
    listing = make_parser().format_help().partition("commands:")[2].partition("options:")[0]
    rows = [line.split() for line in listing.splitlines() if line.startswith("    ")]
    assert sorted(row[0] for row in rows) == sorted({name.split()[1] for name in COMMANDS})
    assert {row[0] for row in rows if row[1] == "*"} == NEEDS_SERVER_PACKAGE
    assert [row[0] for row in rows[-2:]] == ["rollout", "wal-dump"]


def test_all_exit_codes_are_listed() -> None:
    listed = {int(word) for word in EXIT_CODES.split() if word.isdecimal()}
    assert listed == set(Exit) == {0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 130}


ONE_OF_EACH_GROUP = (
    "auth status",
    "lease list",
    "locks list",
    "member list",
    "retention list",
    "quota list",
    "role list",
    "rollout after --replicas 3 --members kv-{}:1",
    "snapshot save file",
    "token list",
    "user list",
)


def test_each_group_has_an_example() -> None:
    groups = {name.split()[1] for name in COMMANDS if len(name.split()) > 2}
    assert groups == {line.split()[0] for line in ONE_OF_EACH_GROUP}


@pytest.mark.parametrize("line", ONE_OF_EACH_GROUP)
@pytest.mark.parametrize("position", range(3))
@pytest.mark.parametrize("omitted", ["--user", "--token-file"])  # They exclude each other.
def test_shared_options_are_accepted_at_every_position(
    line: str, position: int, omitted: str
) -> None:
    names = [name for name in CONNECTION_OPTIONS if name != omitted]
    options = ["-o", "json", *(word for name in names for word in (name, "1"))]
    options[options.index("--endpoint") + 1] = "a:1"
    words = line.split()
    arguments = parse([*words[:position], *options, *words[position:]], {})
    assert (arguments.output, arguments.connection.endpoints) == ("json", ("http://a:1",))
    assert arguments.connection == parse([*words, *options], {}).connection


def test_the_endpoint_comes_from_the_environment_else_from_the_default() -> None:
    assert parse(["transfer"], {"KVORUM_ENDPOINT": "a:1"}).connection.endpoints == ("http://a:1",)
    assert parse(["transfer"], {}).connection.endpoints == ("http://localhost:8081",)


def test_a_wrong_environment_is_named(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit) as caught:
        parse(["transfer"], {"KVORUM_ENDPOINT": "nowhere"})
    assert caught.value.code == 2
    assert "KVORUM_ENDPOINT: 'nowhere' has no port; expected a URL" in capsys.readouterr().err


def test_an_invalid_endpoint_variable_does_not_affect_local_commands() -> None:
    assert parse(["variables"], {"KVORUM_ENDPOINT": "nowhere"}).command == "variables"


@pytest.mark.parametrize(
    ("text", "seconds"),
    [("500ms", 0.5), ("30s", 30.0), ("5m", 300.0), ("2h", 7200.0), ("1d", 86400.0), ("1.5", 1.5)],
)
def test_times(text: str, seconds: float) -> None:
    assert duration_s(text) == seconds


@pytest.mark.parametrize(("text", "days"), [("2w", 14), ("1y", 365), ("1y1w1d", 373)])
def test_weeks_and_years(text: str, days: int) -> None:
    assert duration_s(text) == age_s(text) == days * 86_400


@pytest.mark.parametrize(("text", "days"), [("2w ago", 14), ("1 week ago", 7), ("1year ago", 365)])
def test_weeks_and_years_ago(text: str, days: int) -> None:
    earliest_ms = time_ms(f"{days}d ago")
    assert earliest_ms <= time_ms(text) <= time_ms(f"{days}d ago")


@pytest.mark.parametrize("text", ["", "s", "0", "-1s", "5 weeks", "1e400", "nan", "inf", "5sm"])
def test_wrong_times(text: str) -> None:
    with pytest.raises(Exception, match="is not a positive duration, such as 500ms"):
        duration_s(text)


@pytest.mark.parametrize(
    "words",
    [
        ["import", ""],
        ["export", ""],
        ["txn", ""],
        ["put", "a", "--file", ""],
        ["snapshot", "save", ""],
        ["snapshot", "restore", "a", "--data-dir", ""],
    ],
)
def test_an_empty_name_is_not_this_directory(
    words: list[str], capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(SystemExit):
        parse(words, {})
    assert "must not be empty" in capsys.readouterr().err


def test_a_prefix_is_no_file_to_write(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit):
        parse(["export", "config/"], {})
    message = capsys.readouterr().err
    assert "expected a file, not a directory; to select keys, use --prefix config/" in message


class TestOptionsAnywhere:
    @pytest.mark.parametrize(
        "line",
        [
            "put a b --ttl 30s -o json",
            "put a --ttl 30s b -o json",
            "put --ttl=30s a -o json b",
            "-o json put --ttl 30s a b",
            "put a --ttl 30s -ojson -- b",
            "put -o json a --ttl=30s -- b",
        ],
    )
    def test_between_words(self, line: str) -> None:
        found = parse(line.split(), {})
        assert (found.key, found.value, found.ttl, found.output) == ("a", "b", 30.0, "json")

    @pytest.mark.parametrize("value", ["-1", "-1.5", "-"])
    def test_a_value_may_be_a_negative_number(self, value: str) -> None:
        assert parse(["put", "a", value], {}).value == value

    def test_a_value_like_an_option_stands_after_dashes(self) -> None:
        found = parse(["put", "--string", "a", "--", "--ttl"], {})
        assert (found.value, found.ttl) == ("--ttl", None)

    @pytest.mark.parametrize("line", ["put a b --ttl", "put a b --tt 5s", "put a b c", "put"])
    def test_invalid_arguments_are_still_rejected(self, line: str) -> None:
        with pytest.raises(SystemExit) as caught:
            parse(line.split(), {})
        assert caught.value.code == 2


class TestCommandLineOfALock:
    @pytest.mark.parametrize(
        "line", ["lock a --ttl 5s -- cmd --ttl 9s -- x", "lock --ttl 5s a -- cmd --ttl 9s -- x"]
    )
    def test_is_passed_on_unparsed(self, line: str) -> None:
        found = parse(line.split(), {})
        assert (found.name, found.ttl) == ("a", 5.0)
        assert found.command_line == ["cmd", "--ttl", "9s", "--", "x"]

    def test_may_be_left_out(self) -> None:
        assert parse(["lock", "a"], {}).command_line == []

    def test_stands_after_dashes(self, capsys: pytest.CaptureFixture[str]) -> None:
        with pytest.raises(SystemExit):
            parse(["lock", "a", "cmd"], {})
        assert "***; put the COMMAND after --" in capsys.readouterr().err


# --- Shell completion ------------------------------------------------------------------------

ASK = """
source "$1"
COMP_WORDS=(kvorum "${@:2}")
COMP_CWORD=$(( $# - 1 ))
_shtab_kvorum
printf '%s\\n' "${COMPREPLY[@]}"
"""


@pytest.fixture(scope="module")
def script(tmp_path_factory: pytest.TempPathFactory) -> Path:
    path = tmp_path_factory.mktemp("completion") / "kvorum.bash"
    with pytest.MonkeyPatch.context() as patch, path.open("w") as out:
        patch.setattr("sys.stdout", out)
        assert main(["completion", "bash"]) == 0
    return path


def completed(script: Path, *words: str, cwd: Path | None = None) -> set[str]:
    done = subprocess.run(
        ["bash", "-c", ASK, "bash", str(script), *words],
        check=True,
        capture_output=True,
        text=True,
        cwd=cwd,
    )
    return {word.strip() for word in done.stdout.split()}


def test_commands(script: Path) -> None:
    assert {"lease", "lock", "ls"} <= completed(script, "l") | completed(script, "")
    assert completed(script, "lease", "") >= {"grant", "keepalive", "revoke", "list", "show"}


def test_options_and_their_choices(script: Path) -> None:
    assert {"--ttl", "--file", "--endpoint"} <= completed(script, "put", "--")
    assert completed(script, "get", "-o", "") >= {"json", "table", "raw"}


def test_files(script: Path, tmp_path: Path) -> None:
    (tmp_path / "settings.env").touch()
    assert "settings.env" in completed(script, "import", "sett", cwd=tmp_path)


@pytest.mark.parametrize("shell", ["zsh", "tcsh"])
def test_other_shells(shell: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["completion", shell]) == 0
    out = capsys.readouterr().out
    assert all(command in out for command in ("keepalive", "lock", "import"))
