"""`kvorum rollout secrets` creates only what is missing, and says why it could not."""

import json
from base64 import b64decode
from collections.abc import Callable
from pathlib import Path
from typing import Any

import httpx
import pytest

from kvorum.cli.rollouts import credentials
from tests.support.cli.command_line import CommandLine
from tests.support.net.certificates import Authority

COMMAND = ("rollout", "secrets", "--users=kv-users", "--peers=kv-peers")
TLS = ("--tls=kv-tls", "--host=kv.db.svc", "--host=::1")
SECRETS = "https://[fd00::1]:6443/api/v1/namespaces/db/secrets"


class Kubernetes:
    """The Secrets of a namespace. ``failure`` replaces the responses to attempts to create one."""

    def __init__(self) -> None:
        self.secrets: dict[str, Any] = {}
        self.failure: Callable[[], httpx.Response] | None = None

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        assert request.headers["authorization"] == "Bearer a-token"
        if request.method == "GET":
            found = self.secrets.get(str(request.url).removeprefix(f"{SECRETS}/"))
            return httpx.Response(200 if found else 404, json=found)
        assert (request.method, request.url) == ("POST", SECRETS)
        if self.failure is not None:
            return self.failure()
        secret = json.loads(request.content)
        stored = self.secrets.setdefault(secret["metadata"]["name"], secret)
        return httpx.Response(201 if stored is secret else 409, json={})


@pytest.fixture
def kubernetes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Kubernetes:
    Authority(tmp_path)
    (tmp_path / "token").write_text("a-token")
    (tmp_path / "namespace").write_text("db")
    monkeypatch.setattr(credentials, "ACCOUNT", tmp_path)
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "fd00::1")
    monkeypatch.setenv("KUBERNETES_SERVICE_PORT", "6443")
    api = Kubernetes()
    monkeypatch.setattr(httpx.HTTPTransport, "handle_request", api.handle_request)
    return api


def test_only_missing_secrets_are_created_and_none_is_printed(kubernetes: Kubernetes) -> None:
    kubernetes.secrets["kv-users"] = {"data": {"root": "YQ==", "jobs": "Yg=="}}

    ran = CommandLine("")(*COMMAND, "--tls=kv-tls", "--host=kv.db.svc", "--label=team=a")

    assert (ran.out + ran.err).splitlines() == [
        "the Secret kv-users exists, and is unchanged",
        "the Secret kv-peers was created",
        "the Secret kv-tls was created",
    ]
    certificate = kubernetes.secrets["kv-tls"]
    assert certificate["data"].keys() == {"ca.crt", "tls.crt", "tls.key"}
    assert certificate["metadata"]["labels"] == {"team": "a"}
    assert certificate["metadata"]["annotations"] == {"helm.sh/resource-policy": "keep"}


def test_a_quota_does_not_matter_if_all_secrets_exist(kubernetes: Kubernetes) -> None:
    CommandLine("")(*COMMAND, *TLS)
    kubernetes.failure = lambda: httpx.Response(403, json={"message": "exceeded quota"})

    ran = CommandLine("")(*COMMAND, *TLS)

    assert (ran.out + ran.err).count("exists, and is unchanged") == 3


def test_a_secret_that_another_run_has_just_created_is_kept(kubernetes: Kubernetes) -> None:
    def lose_the_race() -> httpx.Response:
        kubernetes.secrets["kv-users"] = {"data": {"root": "YQ==", "jobs": "Yg=="}}
        return httpx.Response(409, json={})

    kubernetes.failure = lose_the_race
    ran = CommandLine("")("rollout", "secrets", "--users=kv-users")

    assert "exists, and is unchanged" in ran.out + ran.err


@pytest.mark.parametrize(
    ("name", "entries", "reason"),
    [
        ("kv-tls", ("tls.crt", "tls.key"), "Secret kv-tls exists, but lacks ca.crt"),
        ("kv-tls", ("tls.crt", "tls.key", "ca.crt"), "Secret kv-tls lacks kv.db.svc"),
        ("kv-users", ("root",), "Secret kv-users exists, but lacks jobs"),
        ("kv-peers", (), "Secret kv-peers exists, but lacks optional, required"),
    ],
)
def test_a_secret_of_something_else_is_not_adopted(
    kubernetes: Kubernetes, name: str, entries: tuple[str, ...], reason: str
) -> None:
    kubernetes.secrets[name] = {"type": "Opaque", "data": dict.fromkeys(entries, "YQ==")}

    error = CommandLine("")(*COMMAND, *TLS, code=1).err
    assert reason in error

    assert f"delete {name}" in error.lower()
    del kubernetes.secrets[name]
    assert f"{name} was created" in CommandLine("")(*COMMAND, *TLS).out


def test_a_certificate_must_have_all_names(kubernetes: Kubernetes) -> None:
    CommandLine("")(*COMMAND, *TLS, "--host=old.example")

    CommandLine("")(*COMMAND, *TLS)
    assert "lacks kv.example" in CommandLine("")(*COMMAND, *TLS, "--host=kv.example", code=1).err

    del kubernetes.secrets["kv-tls"]  # As the error advises.
    assert "kv-tls was created" in CommandLine("")(*COMMAND, *TLS, "--host=kv.example").out


def test_each_release_gets_its_own_credentials(kubernetes: Kubernetes) -> None:
    CommandLine("")(*COMMAND)
    CommandLine("")("rollout", "secrets", "--users=other-users", "--peers=other-peers")

    values = [b64decode(x) for each in kubernetes.secrets.values() for x in each["data"].values()]
    assert len(set(values)) == len(values) == 10
    assert min(map(len, values)) >= 32


def unreachable() -> httpx.Response:
    raise httpx.ConnectTimeout("timed out")


@pytest.mark.parametrize(
    ("failure", "reason"),
    [
        (lambda: httpx.Response(403, json={"message": "exceeded quota"}), "exceeded quota"),
        (lambda: httpx.Response(502, text="<html>"), "502 Bad Gateway"),
        (unreachable, "did not respond, so Secrets may be missing"),
    ],
)
def test_a_failure_is_explained(
    kubernetes: Kubernetes, failure: Callable[[], httpx.Response], reason: str
) -> None:
    kubernetes.failure = failure

    error = " ".join(CommandLine("")(*COMMAND, code=1).err.split())

    assert reason in error
    assert "After a failed install, run `helm uninstall`" in error


def test_the_command_says_where_it_runs(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("KUBERNETES_SERVICE_HOST", raising=False)

    assert "a hook of the Helm chart" in CommandLine("")(*COMMAND, code=1).err


@pytest.mark.parametrize("options", [(), ("--tls=kv-tls",), ("--users=a", "--host=kv")])
def test_incomplete_options_are_rejected(kubernetes: Kubernetes, options: tuple[str, ...]) -> None:
    CommandLine("")("rollout", "secrets", *options, code=2)

    assert not kubernetes.secrets
