"""One version number reaches the packages and the changelog, with the commit in development."""

import re
import runpy
import subprocess
from datetime import date
from pathlib import Path
from typing import Any

import pytest

import kvorum.version
from tools.generate_version import changelog_of

COMMIT = "0123abcd" * 5


def load(directory: Path, version: str) -> dict[str, Any]:
    """Run a copy of kvorum/version.py below ``directory``, with another version number."""
    file = directory / "kvorum/version.py"
    file.parent.mkdir(parents=True)
    text = Path(kvorum.version.__file__).read_text()
    file.write_text(re.sub(r"(?m)^VERSION: .*$", f"VERSION = {version!r}", text))
    return runpy.run_path(str(file))


@pytest.mark.deploy
def test_a_development_checkout_reports_its_commit(tmp_path: Path) -> None:
    git = ("git", "-C", tmp_path, "-c", "user.name=a", "-c", "user.email=a@localhost")
    subprocess.run([*git, "init", "--quiet"], check=True)
    subprocess.run([*git, "commit", "-qm", "a", "--allow-empty", "--no-gpg-sign"], check=True)
    commit = subprocess.check_output([*git, "rev-parse", "HEAD"], text=True)
    assert load(tmp_path / "service", "1.2.0-dev")["full_version"]() == f"1.2.0-dev+g{commit[:8]}"


def test_a_checkout_without_git_reports_no_commit(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / ".git").mkdir()
    monkeypatch.setenv("PATH", str(tmp_path))
    assert load(tmp_path / "service", "1.2.0-dev")["full_version"]() == "1.2.0-dev"


def test_a_package_inside_another_repository_reports_the_commit_of_its_build(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / ".git").mkdir()
    info = tmp_path / "vendor/kvorum-1.2.0.dev0+g0123abcd.dist-info"
    info.mkdir(parents=True)
    (info / "METADATA").write_text("Name: kvorum\nVersion: 1.2.0.dev0+g0123abcd\n")
    monkeypatch.syspath_prepend(info.parent)
    assert load(info.parent, "1.2.0-dev")["full_version"]() == "1.2.0-dev+g0123abcd"


def test_a_release_has_no_commit(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KVORUM_COMMIT", COMMIT)
    module = load(tmp_path, "1.2.0")
    assert (module["full_version"](), module["build_options"]()) == ("1.2.0", {})


def test_a_release_dates_the_unreleased_section_and_development_opens_another() -> None:
    released = changelog_of("# Log\n\n## [Unreleased]\n\n- a\n", "1.2.0", date(2026, 1, 2))
    assert released == "# Log\n\n## [1.2.0] - 2026-01-02\n\n- a\n"
    assert changelog_of(released, "1.2.0", date(2026, 1, 3)) == released
    opened = changelog_of(released, "1.3.0-dev", date(2026, 1, 3))
    assert opened == "# Log\n\n## [Unreleased]\n\n## [1.2.0] - 2026-01-02\n\n- a\n"
    assert changelog_of(opened, "1.3.0-dev", date(2026, 1, 3)) == opened
