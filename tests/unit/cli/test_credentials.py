"""Precedence among the sources of credentials and certificates."""

import subprocess
import sys
from functools import partial
from pathlib import Path

import httpx
import pytest

from kvorum.cli import credentials
from kvorum.cli.arguments import parse
from kvorum.cli.auth import commands, passwords
from kvorum.cli.credentials import Connection, Logins, credentials_of
from kvorum.cli.session import connection_of
from kvorum.client import Client, ClientOptions
from kvorum.util.addresses import ADMIN_SOCKET
from tests.support.cli.command_line import CommandLine
from tests.support.overlap import overlapping

# --- Users and tokens ------------------------------------------------------------------------

ENDPOINT = "https://localhost:8081"


@pytest.fixture
def environ(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> dict[str, str]:
    """Return the environment of a host that runs a node and has its admin socket."""
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    (tmp_path / ADMIN_SOCKET).touch()
    return {"DATA_DIR": str(tmp_path), "TLS_CERT_FILE": "tls.crt"}


def resolved(words: list[str], environ: dict[str, str]) -> Connection:
    return parse(words, environ).connection


def test_a_stopped_node_is_not_replaced_by_the_one_on_the_usual_port(tmp_path: Path) -> None:
    environ = {"DATA_DIR": str(tmp_path), "REST_ADDRESS": "0.0.0.0:8082"}
    assert list(resolved(["get", "a"], environ).endpoints) == ["http://localhost:8082"]


def test_a_saved_login_takes_precedence_over_the_admin_socket(environ: dict[str, str]) -> None:
    socket = ClientOptions(socket_file=str(Path(environ["DATA_DIR"]) / ADMIN_SOCKET))
    assert credentials_of(resolved(["user", "list"], environ)) == socket
    Logins().keep([ENDPOINT], "kvt_1")
    connection = resolved(["user", "list"], environ)
    assert connection.endpoints == (ENDPOINT,)
    assert credentials_of(connection) == ClientOptions(token="kvt_1")
    Logins().keep([ENDPOINT], "")
    assert credentials_of(resolved(["user", "list"], environ)) == socket


@pytest.mark.parametrize("endpoint", ["http://localhost:18081", "https://localhost", ENDPOINT])
@pytest.mark.parametrize("settings", [{}, {"REST_ADDRESS": "0.0.0.0:8081"}])
def test_a_named_endpoint_wins_over_the_admin_socket(
    environ: dict[str, str], endpoint: str, settings: dict[str, str]
) -> None:
    """Any local port can be a tunnel to another cluster."""
    connection = resolved(["del", "--all"], environ | settings | {"KVORUM_ENDPOINT": endpoint})
    assert connection.endpoints == (endpoint,)
    assert credentials_of(connection) == ClientOptions()
    assert connection.through_admin_socket() is connection


def test_the_default_endpoint_has_tls_only_beside_a_node_with_tls(environ: dict[str, str]) -> None:
    words = ["status", "--user", "ann"]
    assert resolved(words, environ).endpoints == (ENDPOINT,)
    for name, value in environ.items():
        assert resolved(words, {name: value}).endpoints == ("http://localhost:8081",)


def test_the_file_of_a_user_is_not_sent_for_another_one(
    environ: dict[str, str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """`kvorum dev --users` suggests such variables."""
    for module in (credentials, passwords):
        monkeypatch.setattr(module, "prompt_password", lambda question: f"typed: {question}")
    sent: list[bytes] = []

    def handler(request: httpx.Request) -> httpx.Response:
        sent.append(request.content)
        return httpx.Response(200, json={"id": "t", "user": "ann", "token": "kvt_1"})

    monkeypatch.setattr(commands, "Client", partial(Client, transport=httpx.MockTransport(handler)))
    file = tmp_path / "root"
    file.write_text("roots")
    run = CommandLine(ENDPOINT)
    run.environ |= {"KVORUM_USER": "root", "KVORUM_PASSWORD_FILE": str(file)}
    assert credentials_of(resolved(["get", "a"], run.environ)) == {
        "user": "root",
        "password": "roots",
    }
    by_option = credentials_of(resolved(["--user", "ann", "get", "a"], run.environ))
    assert by_option["password"] == "typed: Password for ann: "
    assert "commands will run as root until" in run("login", "ann", typed="").err
    assert "typed: " in sent[-1].decode()
    assert run("login").err == ""
    assert "roots" in sent[-1].decode()
    as_bob = run("--user", "bob", "login", "ann", typed="")
    assert "commands will run as root until" in as_bob.err
    del run.environ["KVORUM_USER"]
    assert run("login", "ann").err == ""
    assert run("--user", "bob", "login", "ann").err == ""


def test_a_password_is_prompted_for_once_and_stays_out_of_the_arguments(
    environ: dict[str, str], monkeypatch: pytest.MonkeyPatch
) -> None:
    typed = ["secret"]
    monkeypatch.setattr(credentials, "prompt_password", lambda _question: typed.pop())
    arguments = parse(["--user", "ann", "get", "a"], environ)
    for _ in range(2):
        assert credentials_of(arguments.connection) == {"user": "ann", "password": "secret"}
    assert "secret" not in repr(arguments)


@pytest.mark.parametrize("command", ["login", "logout"])
def test_login_commands_do_not_use_the_admin_socket(environ: dict[str, str], command: str) -> None:
    assert resolved([command], environ).endpoints == (ENDPOINT,)


def test_a_certificate_option_takes_precedence_over_a_saved_login(environ: dict[str, str]) -> None:
    by_option = ["--cert", "a.crt", "user", "list"]
    assert credentials_of(resolved(by_option, environ)) == ClientOptions()
    Logins().keep([ENDPOINT], "kvt_1")
    assert credentials_of(resolved(by_option, environ)) == ClientOptions()
    by_variable = environ | {"KVORUM_CERT": "a.crt"}
    assert credentials_of(resolved(["user", "list"], by_variable)) == ClientOptions(token="kvt_1")
    assert "token" in credentials_of(resolved(["--token-file", __file__, *by_option], environ))


def test_a_login_counts_beside_the_certificate_that_it_was_made_with(
    environ: dict[str, str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A proxy requires this certificate, but it identifies no user on the nodes."""
    monkeypatch.chdir(tmp_path)
    for name in ("proxy.crt", "ann.crt"):
        Path(name).touch()

    def by(cert_file: str) -> ClientOptions:
        return credentials_of(resolved(["--cert", cert_file, "get", "a"], environ))

    Logins().keep([ENDPOINT], "kvt_1", "proxy.crt")
    assert by("proxy.crt") == by(str(tmp_path / "proxy.crt")) == ClientOptions(token="kvt_1")
    assert by("ann.crt") == ClientOptions()
    assert credentials_of(resolved(["get", "a"], environ)) == ClientOptions(token="kvt_1")
    Logins().keep([ENDPOINT], "kvt_2")
    assert by("proxy.crt") == ClientOptions()


def test_a_token_file_truncated_by_a_redirection_is_reported(tmp_path: Path) -> None:
    """This happens with `kvorum token rotate ID > token`."""
    file = tmp_path / "token"
    words = [sys.executable, "-m", "kvorum.cli.main", "token", "list", "--token-file", str(file)]
    for output, is_reported in ((file, True), (tmp_path / "other", False)):
        file.touch()
        with output.open("wb") as stdout:
            ran = subprocess.run(words, stdout=stdout, stderr=subprocess.PIPE, check=False)
        assert b"token is empty" in ran.stderr
        assert (b"the shell truncated it" in ran.stderr) is is_reported


# --- Certificate files -----------------------------------------------------------------------


def test_a_key_of_the_store_is_no_file(tmp_path: Path) -> None:
    authority = tmp_path / "ca.crt"
    authority.touch()
    environ = {"KVORUM_CACERT": str(authority), "KVORUM_CERT": "a.crt", "KVORUM_KEY": "a.key"}
    assert parse(["put", "colour", "green"], environ).key == "colour"
    connection = resolved(["put", "colour", "green"], environ)
    files = {"ca_file": str(authority), "cert_file": "a.crt", "key_file": "a.key"}
    assert connection_of(connection).items() >= files.items()
    given = resolved(["--cert", "b.crt", "put", "colour", "green", "--key", "b.key"], environ)
    assert (
        connection_of(given).items()
        >= (files | {"cert_file": "b.crt", "key_file": "b.key"}).items()
    )


def test_a_missing_ca_file_from_the_environment_is_ignored(tmp_path: Path) -> None:
    """A chart hook can run before the first certificate is issued."""
    connection = resolved(["get", "colour"], {"KVORUM_CACERT": str(tmp_path / "missing")})
    assert connection_of(connection)["ca_file"] is None


@pytest.mark.usefixtures("environ")
def test_logins_that_overlap_are_both_kept() -> None:
    overlapping(
        lambda: Logins().keep(["http://a:1"], "kvt_a"),
        lambda: Logins().keep(["http://b:1"], "kvt_b"),
        at=(Path, "touch"),
    )
    assert [Logins().token([f"http://{host}:1"]) for host in "ab"] == ["kvt_a", "kvt_b"]
