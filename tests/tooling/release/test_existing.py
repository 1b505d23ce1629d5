"""A version is published only if GitHub, PyPI and the registry have all said that they lack it."""

import json
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest

from tools.release import __main__ as command
from tools.release import existing
from tools.release.common import ReleaseError
from tools.release.existing import check_unpublished

NO_RELEASE = "echo release not found >&2; exit 1"
CLIENT = "/pypi/kvorum-client/1.2.0/json"
IMAGE = "/v2/team/kvorum/manifests/1.2.0"
LOGIN = "YW5uOnNlY3JldA=="


@pytest.fixture
def gh(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("PATH", str(tmp_path))
    return tmp_path / "gh"


@pytest.fixture
def pypi(monkeypatch: pytest.MonkeyPatch) -> Iterator[dict[str, int]]:
    """Start a local index, and yield its status for each path. The default is 404."""
    statuses: dict[str, int] = {}

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response(statuses.get(self.path, 404))
            self.end_headers()

    with serving(Handler, monkeypatch) as address:
        monkeypatch.setattr(existing, "PYPI_URL", f"http://{address}")
        yield statuses


@contextmanager
def serving(
    handler: type[BaseHTTPRequestHandler], monkeypatch: pytest.MonkeyPatch
) -> Iterator[str]:
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    with HTTPServer(("127.0.0.1", 0), handler) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        yield f"127.0.0.1:{server.server_port}"
        server.shutdown()
        thread.join()


@dataclass
class Registry:
    address: str = ""
    challenge: str = "Bearer"
    statuses: dict[str, int] = field(default_factory=dict)
    """The status of each path for an authorized client. The default is 404."""

    def respond(self, path: str, authorization: str, accept: str) -> tuple[int, str]:
        if path.startswith("/token?service=mock&scope=repository%3Ateam%2F"):
            return (200, '{"token": "granted"}') if authorization == f"Basic {LOGIN}" else (403, "")
        accepted = {"Bearer": "Bearer granted", "Basic": f"Basic {LOGIN}", "": ""}
        if authorization != accepted[self.challenge]:
            return 401, ""
        return self.statuses.get(path, 404) if "oci.image.index" in accept else 404, ""

    def check(self) -> None:
        registry = f"{self.address}/team"
        check_unpublished("1.2.0", uses_pypi=False, registry=registry, plain_http=True)


@pytest.fixture
def registry(gh: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Registry]:
    """Start a local registry, and save a login for it."""
    mock = Registry()

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            authorization = self.headers.get("Authorization", "")
            status, body = mock.respond(self.path, authorization, self.headers["Accept"])
            self.send_response(status)
            realm = f'realm="http://{mock.address}/token",service="mock"'
            self.send_header("WWW-Authenticate", f"{mock.challenge} {realm}")
            self.end_headers()
            self.wfile.write(body.encode())

    install(gh, NO_RELEASE)
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    with serving(Handler, monkeypatch) as mock.address:
        logins = {"auths": {mock.address: {"auth": LOGIN}}}
        (tmp_path / "config.json").write_text(json.dumps(logins))
        yield mock


def install(program: Path, script: str) -> None:
    program.write_text(f"#!/bin/sh\n{script}\n")
    program.chmod(0o755)


@pytest.mark.parametrize(
    ("script", "problem"),
    [
        ('[ "$1 $2 $3" = "release view v1.2.0" ]', "v1.2.0 already exists"),
        ("echo HTTP 502 >&2; exit 1", "cannot check .* HTTP 502"),
        (None, "cannot check .* gh is not installed"),
    ],
)
def test_a_release_on_github_or_an_error_stops_the_workflow(
    script: str | None, problem: str, gh: Path
) -> None:
    if script:
        install(gh, script)
    with pytest.raises(ReleaseError, match=problem):
        check_unpublished("1.2.0", uses_pypi=False)


@pytest.mark.parametrize(
    ("status", "problem"),
    [(200, "kvorum-client 1.2.0 is already on PyPI"), (503, "cannot check .* 503")],
)
def test_one_package_on_pypi_or_an_error_stops_a_workflow_that_would_upload(
    status: int, problem: str, gh: Path, pypi: dict[str, int]
) -> None:
    install(gh, NO_RELEASE)
    check_unpublished("1.2.0", uses_pypi=True)
    pypi[CLIENT] = status
    check_unpublished("1.2.0", uses_pypi=False)
    with pytest.raises(ReleaseError, match=problem):
        check_unpublished("1.2.0", uses_pypi=True)


@pytest.mark.parametrize("challenge", ["Bearer", "Basic", ""])
@pytest.mark.parametrize("repository", ["team/kvorum", "team/charts/kvorum"])
def test_the_image_or_the_chart_in_the_registry_stops_the_workflow(
    repository: str, challenge: str, registry: Registry
) -> None:
    registry.challenge = challenge
    registry.statuses[f"/v2/{repository}/manifests/1.1.0"] = 200
    registry.check()
    registry.statuses[f"/v2/{repository}/manifests/1.2.0"] = 200
    with pytest.raises(ReleaseError, match=f"/{repository}:1.2.0 already exists"):
        registry.check()


def test_a_failing_registry_stops_the_workflow(registry: Registry) -> None:
    registry.statuses[IMAGE] = 503
    with pytest.raises(ReleaseError, match=r"cannot check .* 503"):
        registry.check()


@pytest.mark.parametrize("challenge", ["Bearer", "Basic"])
def test_a_missing_login_stops_the_workflow(
    challenge: str, registry: Registry, tmp_path: Path
) -> None:
    registry.challenge = challenge
    (tmp_path / "config.json").unlink()
    with pytest.raises(ReleaseError, match=rf"cannot check .* 40[13].*login {registry.address}"):
        registry.check()


def test_the_command_checks_the_registry_that_it_is_given(
    registry: Registry, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    options = [f"--registry={registry.address}/Team", "--plain-http"]
    monkeypatch.setattr(sys, "argv", ["release", "unpublished", *options])
    monkeypatch.setattr(command, "build_version", lambda: "1.2.0")
    assert command.main() == 0
    registry.statuses[IMAGE] = 200
    assert command.main() == 1
    assert "team/kvorum:1.2.0 already exists" in capsys.readouterr().err
