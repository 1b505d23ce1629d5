"""Fixtures with real directories and threads for the storage tests."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from kvorum.storage.fs import OsFileSystem
from kvorum.storage.wal import create_log
from kvorum.storage.worker import ThreadWorker, Worker


@pytest.fixture
def wal_path(tmp_path: Path) -> Path:
    """Create a real directory with an empty log that uses small segments."""
    path = tmp_path / "wal"
    path.mkdir()
    create_log(OsFileSystem(), path, segment_bytes=4096)
    return path


@pytest.fixture
async def worker() -> AsyncIterator[Worker]:
    """Provide a worker thread and close it after the test."""
    thread = ThreadWorker("kvorum-test")
    yield thread
    await thread.close()
