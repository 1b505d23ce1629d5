"""A fixture with the bytes of a valid backup."""

from pathlib import Path

import pytest

from tests.support.backup.sample_state import a_machine
from tests.support.cli.snapshot_commands import write_backup


@pytest.fixture(scope="session")
def backup(tmp_path_factory: pytest.TempPathFactory) -> bytes:
    """Return a backup with five keys at revision 5."""
    path: Path = tmp_path_factory.mktemp("backup") / "kvorum.snapshot"
    return write_backup(path, a_machine()).read_bytes()
