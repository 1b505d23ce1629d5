"""The manual, both packages and the set-up agree on the supported versions of Python."""

import re
import tomllib
from pathlib import Path
from typing import Any

import pytest

from tools import bootstrap, lock
from tools.gate.steps import STEPS

ROOT = Path(__file__).resolve().parents[2]


def project(file: str) -> dict[str, Any]:
    found: dict[str, Any] = tomllib.loads((ROOT / file).read_text())["project"]
    return found


def classified(file: str) -> list[str]:
    return re.findall(r"Python :: (3\.\d+)", " ".join(project(file)["classifiers"]))


SUPPORTED = classified("pyproject.toml")
OLDEST, NEWEST = SUPPORTED[0], SUPPORTED[-1]


@pytest.mark.parametrize("file", ["pyproject.toml", "client/pyproject.toml"])
def test_a_package_names_every_version_from_the_oldest_to_the_newest(file: str) -> None:
    first, last = (int(version.partition(".")[2]) for version in (OLDEST, NEWEST))
    assert classified(file) == [f"3.{minor}" for minor in range(first, last + 1)]
    assert project(file)["requires-python"] == f">={OLDEST}"


@pytest.mark.parametrize(
    "page",
    [
        "README.md",
        "CONTRIBUTING.md",
        "docs/getting-started/install.md",
        "docs/reference/compatibility.md",
    ],
)
def test_the_manual_names_the_same_range(page: str) -> None:
    text = " ".join((ROOT / page).read_text().split())
    ranges = re.findall(r"Python (3\.\d+) (?:to|or) (3\.\d+|newer|later)", text)
    assert set(ranges) == {(OLDEST, NEWEST)}


def test_the_setup_and_the_locks_start_at_the_oldest() -> None:
    assert "{}.{}".format(*bootstrap.PYTHON_MIN) == OLDEST
    assert lock.COMMON_OPTIONS[lock.COMMON_OPTIONS.index("--python-version") + 1] == OLDEST


def test_ci_runs_the_unit_tests_on_the_oldest_and_the_newest() -> None:
    assert f"\nnewest={NEWEST}\n" in (ROOT / ".ci/run").read_text()
    assert f"image: python:{OLDEST}-" in (ROOT / ".github/workflows/ci.yml").read_text()


def test_the_gate_runs_the_unit_tests_on_every_version() -> None:
    """The step `ci` covers the newest."""
    others = {f"test-python{version}" for version in SUPPORTED if version != NEWEST}
    assert {"ci", *others} <= {step.name for step in STEPS}
