"""The parser rejects an option with two values, an empty argument and an empty variable."""

import json
import shlex

import pytest

from kvorum.cli.arguments import parse
from kvorum.cli.main import main
from kvorum.util.addresses import split_address
from tests.support.cli.command_line import CommandLine


def rejection(line: str, capsys: pytest.CaptureFixture[str], **environ: str) -> str:
    with pytest.raises(SystemExit) as exited:
        parse(shlex.split(line), environ)
    assert exited.value.code == 2
    return capsys.readouterr().err


@pytest.mark.parametrize(
    ("line", "name"),
    [
        ("put a --ttl 1s 1 --ttl=2s", "--ttl"),
        ("del --prefix a/ --prefix b/ --prefix a/", "--prefix"),
        ("get a -o raw --output table", "--output"),
        ("--endpoint a:1 --endpoint b:1 get a", "--endpoint"),
        ("--endpoint a:1 member list --endpoint b:1", "--endpoint"),
        ("serve --env-file a --env-file b", "--env-file"),
        ("lock a --ttl 5s --ttl 6s -- true", "--ttl"),
        ("snapshot status a --verify --no-verify", "--verify/--no-verify"),
    ],
)
def test_two_values_are_rejected(line: str, name: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert f"{name} is given more than once" in rejection(line, capsys)


@pytest.mark.parametrize(
    "line",
    [
        "--timeout 60s get a --timeout 1m",
        "rollback a --to '1h ago' --yes --to '1h ago' --yes",
        "snapshot status a --no-verify --no-verify",
        "import a --type a:A --type b:B",
        "lock a --ttl 5s -- sleep --ttl 6s ''",
    ],
)
def test_equal_values_and_repeatable_options_are_accepted(line: str) -> None:
    assert parse(shlex.split(line), {}).run


def test_the_error_shows_no_value_and_can_be_json(capsys: pytest.CaptureFixture[str]) -> None:
    error = rejection("--user ann:secret get a --user bob -o json", capsys)
    assert json.loads(error)["kind"] == "usage"
    assert "secret" not in error


@pytest.mark.parametrize(
    "line",
    [
        "--user '' get a",
        "member --cluster-uid '' list",
        "member list --token-file=",
        "put a 1 --request-id '' --request-id other",
        "del a '' b",
        "del --prefix ''",
        "role grant jobs read --prefix ''",
        "import a.env --prefix ''",
    ],
)
def test_an_empty_argument_is_rejected(line: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert "must not be empty" in rejection(line, capsys)


def test_a_lock_with_an_empty_command_is_rejected(capsys: pytest.CaptureFixture[str]) -> None:
    assert "no COMMAND follows --" in rejection("lock a --", capsys)


@pytest.mark.parametrize("value", ["", " "])
@pytest.mark.parametrize(
    ("variable", "option"),
    [
        ("KVORUM_ENDPOINT", "--endpoint"),
        ("KVORUM_CLUSTER_UID", "--cluster-uid"),
        ("KVORUM_USER", "--user"),
        ("KVORUM_USER", "--token-file"),
        ("KVORUM_TOKEN_FILE", "--token-file"),
        ("KVORUM_CERT", "--cert"),
    ],
)
def test_an_empty_variable_is_rejected_unless_an_option_replaces_it(
    variable: str, option: str, value: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert f"{variable} is empty" in rejection("get a", capsys, **{variable: value})
    assert parse(["get", "a", option, "a:1"], {variable: value}).connection


@pytest.mark.parametrize("password", ["hunter2", "a,hunter2", "hunter2/a", "hunter2@a", "#hunter2"])
def test_a_password_in_a_url_is_masked(password: str, capsys: pytest.CaptureFixture[str]) -> None:
    for url in (f"http://ann:{password}@db:8081", f":{password}@db:8081"):
        for error in (
            rejection(f"ls --endpoint '{url}'", capsys),
            rejection("ls", capsys, KVORUM_ENDPOINT=url),
        ):
            assert "***@db:8081" in error
            assert "KVORUM_PASSWORD_FILE" in error
            assert "hunter2" not in error
        assert "hunter2" not in rejection(f"import --from-etcd '{url}'", capsys)


@pytest.mark.parametrize("line", ["import URL", "put a --file URL -o json", "snapshot status URL"])
def test_a_password_is_masked_in_a_url_that_is_given_as_a_file(
    line: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert main(line.replace("URL", "https://ann:hunter2@db.test/a.json").split()) != 0
    error = capsys.readouterr().err
    assert "***@db.test/a.json" in error
    assert "hunter2" not in error


@pytest.mark.parametrize("command", ["member add", "member promote", "member remove", "transfer"])
def test_an_address_with_a_password_is_not_shown(
    command: str, capsys: pytest.CaptureFixture[str]
) -> None:
    error = rejection(f"{command} ann:hunter2@host:8001", capsys)
    assert "takes no credentials" in error
    assert "hunter2" not in error


@pytest.mark.parametrize("address", ["ann:hunter2@host", "ann:hunter2@host:8001"])
def test_the_error_of_an_address_has_no_password(address: str) -> None:
    with pytest.raises(ValueError, match="takes no credentials") as raised:
        split_address(address)
    assert "hunter2" not in str(raised.value)


@pytest.mark.parametrize("prefix", ["shop/*", "tenants/*/settings/", "*"])
@pytest.mark.parametrize(
    "command",
    [
        *("retention set", "import a.json --only", "import a.json --prefix"),
        *("del --prefix", "rollback --to 1 --prefix"),
    ],
)
def test_a_prefix_is_not_a_pattern(
    command: str, prefix: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert "not a pattern" in rejection(f"{command} {prefix}", capsys)


def test_keys_with_a_star_are_copied_to_etcd_without_replace() -> None:
    words = "export", "--to-etcd", "localhost:1", "--prefix", "acl/*/", "--replace"
    assert "omit --replace" in CommandLine("")(*words, code=2).err


def test_keys_with_a_star_are_selected_as_a_range(capsys: pytest.CaptureFixture[str]) -> None:
    advice = rejection("del --prefix certs/*.example/", capsys).rpartition(" use ")[2]
    arguments = parse(["del", *shlex.split(advice)], {})
    assert (arguments.start, arguments.end) == ("certs/*.example/", "certs/*.example0")


def test_the_variable_as_etcd_spells_it_is_not_ignored(capsys: pytest.CaptureFixture[str]) -> None:
    assert "reads KVORUM_ENDPOINT," in rejection("put a 1", capsys, KVORUM_ENDPOINTS="a:1")
    for words, more in ((["--endpoint", "b:1"], {}), ([], {"KVORUM_ENDPOINT": "b:1"})):
        arguments = parse(["get", "a", *words], {"KVORUM_ENDPOINTS": "a:1", **more})
        assert arguments.connection.endpoints == ("http://b:1",)
