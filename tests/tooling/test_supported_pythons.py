"""The manual, both packages, the set-up, the image and the workflows need the same Python."""

import re
import tomllib
from pathlib import Path

import pytest

from tools import bootstrap, lock

ROOT = Path(__file__).resolve().parents[2]
VERSION = "{}.{}".format(*bootstrap.PYTHON_MIN)


@pytest.mark.parametrize("file", ["pyproject.toml", "client/pyproject.toml"])
def test_a_package_requires_it(file):
    project = tomllib.loads((ROOT / file).read_text())["project"]
    assert project["requires-python"] == f">={VERSION}"
    assert re.findall(r"Python :: (3\.\d+)", " ".join(project["classifiers"]))[0] == VERSION


@pytest.mark.parametrize(
    "file",
    [
        "README.md",
        "CONTRIBUTING.md",
        "docs/getting-started/install.md",
        "docs/reference/compatibility.md",
        "Dockerfile",
        ".github/workflows/ci.yml",
        ".github/workflows/nightly.yml",
        ".github/workflows/release.yml",
    ],
)
def test_a_file_names_no_other_version(file):
    named = re.findall(r'(?i)python(?:-version: "|[ :]?)(3\.\d+)', (ROOT / file).read_text())
    assert set(named) == {VERSION}


def test_version_managers_select_it():
    assert (ROOT / ".python-version").read_text() == f"{VERSION}\n"


def test_the_locks_are_resolved_for_it():
    assert lock.COMMON_OPTIONS[lock.COMMON_OPTIONS.index("--python-version") + 1] == VERSION
