"""Fixtures for the configuration of `kvorum dev`."""

from pathlib import Path

import pytest

from tests.support.cli.dev_directory import Directory


@pytest.fixture
def directory(tmp_path: Path) -> Directory:
    return Directory(tmp_path, 3)
