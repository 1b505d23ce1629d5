"""A version is published only if neither GitHub nor PyPI has it, and both have said so."""

import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest

from tools.release import existing
from tools.release.common import ReleaseError
from tools.release.existing import check_unpublished

NO_RELEASE = "echo release not found >&2; exit 1"
CLIENT = "/pypi/kvorum-client/1.2.0/json"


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

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        monkeypatch.setattr(existing, "PYPI_URL", f"http://127.0.0.1:{server.server_port}")
        monkeypatch.setenv("no_proxy", "127.0.0.1")
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        yield statuses
        server.shutdown()
        thread.join()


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
