"""Fixtures for pod tests, which need root and network namespaces, and the final report."""

import os
import tempfile
from pathlib import Path

import pytest

from tests.deploy.pods.image import Image, compile_package, read_image
from tests.deploy.pods.installation import Row, table
from tests.deploy.pods.network import remove_leftovers
from tests.deploy.pods.sandbox import missing_programs
from tests.faults.chaos.places import why_no_namespaces

ROWS = pytest.StashKey[list[Row]]()
MISSED = pytest.StashKey[list[str]]()


def why_no_pods() -> str:
    """Return why pods cannot be started on this host, or "" if they can."""
    if os.geteuid() != 0:
        return "not root"
    absent = missing_programs()
    return f"not installed: {', '.join(absent)}" if absent else why_no_namespaces()


@pytest.fixture(scope="session")
def image(pytestconfig: pytest.Config) -> Image:
    """Read the image's settings from the Dockerfile, or skip if this host cannot run pods."""
    if reason := why_no_pods():
        pytestconfig.stash.setdefault(MISSED, []).append(reason)
        pytest.skip(reason)  # The summary lists the skip.
    remove_leftovers(Path(tempfile.gettempdir()))
    compile_package()
    return read_image()


@pytest.fixture(scope="session")
def rows(pytestconfig: pytest.Config) -> list[Row]:
    """Return the list of step results that the terminal summary shows."""
    return pytestconfig.stash.setdefault(ROWS, [])


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    stash = terminalreporter.config.stash
    if results := stash.get(ROWS, []):
        terminalreporter.section("pods as processes")
        terminalreporter.write_line(table(results))
    for reason in stash.get(MISSED, []):
        message = f"NOT DONE: pods as processes ({reason})"
        terminalreporter.write_line(message, red=True, bold=True)
