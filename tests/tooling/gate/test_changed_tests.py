"""The gate runs the long tests of the files that changed since a release, apart from moves."""

import os
import subprocess
from pathlib import Path

import pytest

from tools.gate.changed_tests import changed_files, run_changed_tests

RELEASE = "v1"
OLD_PATH, NEW_PATH = "tests/test_old.py", "tests/folder/test_new.py"
RELEASED = """\
import pytest

import kvorum.cli.status as status
from kvorum.client import claims, sharing
from tests.support.nodes import start


@pytest.mark.long
def test_it():
    from tests.support.wait import until

    assert until(start, claims, sharing, status) == 1
"""
# The imports have new paths, so they are also split, sorted and wrapped differently.
WITH_NEW_IMPORT_PATHS = """\
import pytest

import kvorum.cli.cluster.status as status
from kvorum.client.locks import sharing
from tests.processes.nodes import (
    start,
)
from tests.support import claims


@pytest.mark.long
def test_it():
    from tests.support.time.wait import until

    assert until(start, claims, sharing, status) == 1
"""
CONFTEST = """\
def pytest_addoption(parser):
    parser.addoption("--tier")

def pytest_collection_modifyitems(config, items):
    items[:] = [item for item in items if item.get_closest_marker(config.getoption("tier"))]
"""


def git(root: Path, *arguments: str) -> None:
    identity = ["-c", "user.name=test", "-c", "user.email=test@localhost"]
    subprocess.run(["git", *identity, *arguments], cwd=root, check=True, capture_output=True)


def commit(root: Path, files: dict[str, str | None]) -> None:
    """Commit these files. None deletes one."""
    for name, text in files.items():
        file = root / name
        if text is None:
            file.unlink()
        else:
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(text)
    git(root, "add", "--all")
    git(root, "commit", "--message", "change")


@pytest.fixture
def root(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return a repository whose release has one long test, which fails if it is run."""
    monkeypatch.setenv("GIT_CONFIG_GLOBAL", os.devnull)
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    git(tmp_path, "init")
    commit(tmp_path, {OLD_PATH: RELEASED, "conftest.py": CONFTEST})
    git(tmp_path, "tag", RELEASE)
    return tmp_path


@pytest.mark.parametrize(
    "files",
    [
        pytest.param({OLD_PATH: None}, id="deleted"),
        pytest.param({OLD_PATH: None, NEW_PATH: RELEASED}, id="moved"),
        pytest.param({OLD_PATH: WITH_NEW_IMPORT_PATHS}, id="modules moved"),
        pytest.param({OLD_PATH: None, NEW_PATH: WITH_NEW_IMPORT_PATHS}, id="both moved"),
        pytest.param({NEW_PATH: "def test_it(): pass\n"}, id="no long test"),
        pytest.param({"tests/helper.py": RELEASED}, id="no test file"),
    ],
)
def test_a_move_or_another_kind_of_file_is_not_selected(root, files):
    commit(root, files)
    assert changed_files(root, RELEASE) == []


@pytest.mark.parametrize("path", [OLD_PATH, NEW_PATH], ids=["in place", "moved"])
@pytest.mark.parametrize(
    ("old", "new"),
    [("== 1", "== 2"), ("import until", "import never as until"), ("    start,", "    stop,")],
    ids=["assertion", "alias", "imported name"],
)
def test_a_changed_file_is_selected(root, path, old, new):
    commit(root, {OLD_PATH: None})
    commit(root, {path: WITH_NEW_IMPORT_PATHS.replace(old, new)})
    assert changed_files(root, RELEASE) == [path]


def test_a_copy_is_an_added_file(root):
    commit(root, {NEW_PATH: RELEASED})
    assert changed_files(root, RELEASE) == [NEW_PATH]


def test_no_test_runs_if_no_file_has_changed(root):
    assert run_changed_tests(root, RELEASE) == 0


@pytest.mark.system
@pytest.mark.parametrize(
    ("long_test", "code"),
    [
        ("@pytest.mark.long\ndef test_long(): pass", 0),
        ("@pytest.mark.long\ndef test_long(): assert False", 1),
        ("UNUSED = pytest.mark.long", 0),
    ],
    ids=["passes", "fails", "absent"],
)
def test_only_the_long_tests_of_the_changed_files_decide_the_exit_code(root, long_test, code):
    commit(root, {NEW_PATH: f"import pytest\ndef test_short(): assert False\n{long_test}\n"})
    assert run_changed_tests(root, RELEASE) == code


def test_a_release_that_is_not_in_the_history_fails_the_step(root, capsys):
    assert run_changed_tests(root, "0123abcd") == 1
    assert "git fetch --unshallow" in capsys.readouterr().err
