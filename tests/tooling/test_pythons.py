"""`make test-python3.N` tests a clone with that interpreter. The interpreters here are scripts."""

import shutil
import subprocess
from pathlib import Path

import pytest

from tools import pythons

MAKEFILE = "test:\n\t@touch built; echo $(PYTHON) $$(cat code); exit $$(cat code)\n"


@pytest.fixture
def path(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return the only directory on the PATH. It has neither Python nor micromamba."""
    folder = tmp_path / "bin"
    folder.mkdir()
    for name in ("cat", "git", "make", "touch"):
        (folder / name).symlink_to(shutil.which(name))
    monkeypatch.setenv("PATH", str(folder))
    monkeypatch.delenv("MAKEFLAGS", raising=False)
    monkeypatch.delenv("MAKELEVEL", raising=False)
    return folder


@pytest.fixture
def root(tmp_path: Path) -> Path:
    root = tmp_path / "checkout"
    root.mkdir()
    (root / "Makefile").write_text(MAKEFILE)
    (root / "code").write_text("0")
    git = ["git", "-c", "user.name=a", "-c", "user.email=a@example.com", "-c", "commit.gpgsign=no"]
    for arguments in (["init"], ["add", "--all"], ["commit", "--message", "first"]):
        subprocess.run([*git, *arguments], cwd=root, check=True, capture_output=True)
    return root


def write_script(file: Path, code: str) -> None:
    file.write_text(f"#!/bin/sh\n{code}\n")
    file.chmod(0o755)


def test_the_interpreter_on_the_path_tests_a_clone(root, path, capfd):
    write_script(path / "python3.13", "echo /opt/python3.13")
    assert pythons.missing("3.13") is None
    assert pythons.run_tests(root, "3.13") == 0
    assert capfd.readouterr().out == "/opt/python3.13 0\n"
    assert not (root / "built").exists()


def test_an_uncommitted_change_can_fail_the_run(root, path):
    write_script(path / "python3.13", "echo /opt/python3.13")
    (root / "code").write_text("1")
    assert pythons.run_tests(root, "3.13") != 0


def test_micromamba_installs_a_version_that_does_not_run(root, path, capfd):
    write_script(path / "python3.14", "exit 127")
    assert "needs python3.14 on the PATH, or micromamba" in pythons.missing("3.14")
    write_script(path / "micromamba", 'echo "$@"')
    assert pythons.missing("3.14") is None
    assert pythons.run_tests(root, "3.14") == 0
    installed, tested = capfd.readouterr().out.splitlines()
    assert installed.endswith("--channel conda-forge python=3.14 pip")
    assert tested.endswith("/python/bin/python3.14 0")
