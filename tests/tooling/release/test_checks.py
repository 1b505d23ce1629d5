"""A release is neither built nor published from the wrong input."""

from pathlib import Path

import pytest

from tools.release import build
from tools.release.__main__ import main, source_url
from tools.release.build import CHECKSUMS, check_source, checksums, verify
from tools.release.chart import parse_registry
from tools.release.common import ReleaseError
from tools.release.publish import publish, push_images


@pytest.fixture
def dist(tmp_path: Path) -> Path:
    (tmp_path / "kvorum-1.2.0.tgz").write_text("chart")
    (tmp_path / CHECKSUMS).write_text(checksums(tmp_path))
    return tmp_path


@pytest.mark.parametrize(
    ("text", "registry"),
    [
        ("registry.example/Team/Repo", "registry.example/team/repo"),
        ("oci://localhost:5000/", "localhost:5000"),
        ("mirror:5000/a", "mirror:5000/a"),
    ],
)
def test_a_registry_is_normalized(text: str, registry: str) -> None:
    assert parse_registry(text) == registry


@pytest.mark.parametrize("text", ["", "/owner/repo", "team/repo", "https://a.example", "a.b/c:1"])
def test_a_registry_needs_a_host_and_no_scheme_or_tag(text: str) -> None:
    with pytest.raises(ReleaseError, match="must be a host"):
        parse_registry(text)


@pytest.mark.parametrize("ending", ["", "/", ".git", ".git/"])
def test_the_source_may_be_a_clone_url(ending: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SOURCE", f"https://git.example/team/kvorum{ending}")
    assert source_url().startswith("https://git.example/team/kvorum/blob/")


def test_the_command_reports_a_missing_registry_without_a_traceback(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr("sys.argv", ["release", "publish"])
    assert main() == 1
    assert capsys.readouterr().err.startswith('release: REGISTRY="" must be a host')


def test_the_tag_must_match_the_version() -> None:
    with pytest.raises(ReleaseError, match=r"the tag is v1\.2\.0"):
        check_source("1.2.0-dev.g0123abcd", "v1.2.0")


def test_only_a_development_build_may_have_uncommitted_changes(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(build, "git", lambda *_: " M setup.py")
    check_source("1.2.0-dev.g0123abcd", "")
    with pytest.raises(ReleaseError, match="git status"):
        check_source("1.2.0", "v1.2.0")


@pytest.mark.parametrize("name", ["kvorum-1.2.0.tgz", "added.whl"])
def test_a_file_that_changed_after_the_build_is_named(name: str, dist: Path) -> None:
    verify(dist, "1.2.0")
    (dist / name).write_text("changed")
    with pytest.raises(ReleaseError, match=f"does not match {name};"):
        verify(dist, "1.2.0")


def test_the_build_of_another_version_is_rejected(dist: Path) -> None:
    with pytest.raises(ReleaseError, match="no complete build"):
        verify(dist, "1.3.0")


def test_a_chart_is_not_published_without_its_image(dist: Path) -> None:
    with pytest.raises(ReleaseError, match="has no image"):
        publish(dist, "1.2.0", "localhost:1", plain_http=True, sign=False)


def test_a_push_that_exits_with_0_but_reports_no_digest_has_failed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    buildah = tmp_path / "buildah"
    buildah.write_text(
        '#!/bin/sh\nwhile [ $# -gt 1 ]; do [ "$1" != --digestfile ] || : >"$2"; shift; done\n'
    )
    buildah.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(ReleaseError, match="could not push"):
        push_images([tmp_path / "image.tar"], "localhost:1/kvorum:1.2.0", plain_http=False)
