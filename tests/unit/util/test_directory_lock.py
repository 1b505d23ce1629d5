"""The lock that keeps two commands from changing one directory at the same time."""

import fcntl
import os
from pathlib import Path

import pytest

from kvorum.util import directory_lock
from kvorum.util.directory_lock import locked_directory


def is_locked(directory: Path) -> bool:
    descriptor = os.open(directory, os.O_RDONLY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return True
    finally:
        os.close(descriptor)
    return False


def test_the_lock_lasts_for_the_block_and_leaves_no_file(tmp_path: Path) -> None:
    with locked_directory(tmp_path):
        assert is_locked(tmp_path)
    assert not is_locked(tmp_path)
    assert not list(tmp_path.iterdir())


def test_a_holder_that_waits_for_the_block_causes_no_deadlock(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(directory_lock, "WAIT_S_MAX", 0.05)
    with locked_directory(tmp_path):
        with locked_directory(tmp_path):
            pass
        assert is_locked(tmp_path)
