"""Helm is downloaded once, and missing programs are reported with installation advice."""

import os
import re
import zipfile
from pathlib import Path

import pytest

from tools import ensure_programs as programs
from tools.pinned_programs import HELM, Package, UnavailableError

SHA256 = "0" * 64


@pytest.fixture(autouse=True)
def venv(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Point the tool at an empty virtual environment."""
    (tmp_path / "bin").mkdir()
    monkeypatch.setattr(programs, "VENV", tmp_path)
    return tmp_path


@pytest.fixture
def path(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Set PATH to an empty directory and return it."""
    directory = tmp_path / "path"
    directory.mkdir()
    monkeypatch.setenv("PATH", str(directory))
    monkeypatch.setattr(programs, "SYSTEM_DIRECTORIES", ())
    return directory


def program(path: Path, name: str) -> Path:
    file = path / name
    file.write_text("#!/bin/sh\n")
    file.chmod(0o755)
    return file


def test_helm_is_fetched_once_per_version(venv: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    fetched: list[Package] = []

    def fetch(wanted: Package, directory: Path) -> None:
        fetched.append(wanted)
        program(directory, wanted.name)

    monkeypatch.setattr(programs, "fetch", fetch)
    programs.ensure_helm()
    programs.ensure_helm()
    assert fetched == [HELM]
    (venv / "kvorum-helm.sha256").write_text("another version\n")
    programs.ensure_helm()
    assert len(fetched) == 2


def test_a_wheel_with_another_checksum_is_rejected(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    """The real pip checks the hash, on a wheel built here so that nothing is downloaded."""
    wheel = tmp_path / "toy-1-py3-none-any.whl"
    with zipfile.ZipFile(wheel, "w") as archive:
        archive.writestr(
            "toy-1.dist-info/METADATA", "Metadata-Version: 2.1\nName: toy\nVersion: 1\n"
        )
        archive.writestr("toy-1.dist-info/WHEEL", "Wheel-Version: 1.0\nTag: py3-none-any\n")
        archive.writestr("toy-1.dist-info/RECORD", "")
    monkeypatch.setenv("PIP_NO_INDEX", "1")
    monkeypatch.setenv("PIP_FIND_LINKS", str(tmp_path))
    scratch = tmp_path / "scratch"
    scratch.mkdir()
    with pytest.raises(programs.MissingError, match="toy==1 could not be fetched"):
        programs.downloaded_wheel(scratch, "toy==1", SHA256)
    assert "DO NOT MATCH THE HASHES" in capfd.readouterr().err
    assert not list(scratch.glob("*.whl"))


def test_without_a_package_the_helm_of_the_path_is_taken(
    venv: Path, path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fetch(wanted: Package, directory: Path) -> None:
        raise UnavailableError("no network")

    monkeypatch.setattr(programs, "fetch", fetch)
    with pytest.raises(programs.MissingError, match=r"^no network\. Install helm .* on the PATH"):
        programs.ensure_helm()
    found = program(path, "helm")
    programs.ensure_helm()
    assert (venv / "bin/helm").readlink() == found
    monkeypatch.setenv("PATH", str(venv / "bin"))
    programs.ensure_helm()  # and stays
    assert (venv / "bin/helm").readlink() == found


def test_missing_programs_are_named_with_their_package(
    path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in programs.PROGRAMS.keys() - {"promtool", "shellcheck"}:
        program(path, name)
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    with pytest.raises(programs.MissingError) as caught:
        programs.ensure_packages(programs.PROGRAMS)
    assert str(caught.value) == (
        "not on the PATH: prometheus, promtool, shellcheck. "
        "On Debian or Ubuntu: sudo apt-get install prometheus shellcheck"
    )


def test_root_gets_only_what_is_missing(path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in programs.PROGRAMS.keys() - {"shellcheck", "tini"}:
        program(path, name)
    program(path, "apt-get").write_text(f'#!/bin/sh\necho "$*" >>"{path}/calls"\n')
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    programs.ensure_packages(programs.PROGRAMS)
    update, install = (path / "calls").read_text().splitlines()
    assert update.endswith(" update")
    assert install.endswith(" install -y --no-install-recommends shellcheck tini")


def test_nothing_is_done_where_all_is_there(path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in programs.PROGRAMS:
        program(path, name)
    monkeypatch.setattr(os, "geteuid", lambda: 0)  # apt-get is not even there
    programs.ensure_packages(programs.PROGRAMS)


def test_continuous_integration_installs_the_same_packages() -> None:
    script = (Path(programs.__file__).parents[1] / ".ci" / "run").read_text()
    [listed] = [line for line in script.splitlines() if line.startswith("packages=(")]
    assert set(programs.PROGRAMS.values()) <= set(
        re.findall(r"[a-z0-9-]+", listed.partition("(")[2])
    )
