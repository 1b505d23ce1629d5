"""Directories with ``owner.json`` and ``restored.json`` stay readable, also by release 0.9.0."""

import os
import subprocess
import sys
from contextlib import closing

import pytest

from kvorum.restore.stopped_node import RestoreNotice
from kvorum.storage.fs import OsFileSystem
from kvorum.storage.layout import PARTS, read_identity
from tests.compat.released.answers import all_keys
from tests.compat.released.kept import HERE, V_0_9, unpack
from tests.support.backup.following import offline
from tests.support.processes.nodes import NodeProcess

FS = OsFileSystem()
SERVE_AT_LEVEL_9 = """
import runpy
from kvorum.mvcc import format_level
format_level.NEWEST_LEVEL = 9
runpy.run_module("kvorum.cli.main", run_name="__main__")
"""
"""A single node would raise its format level at once, and could then not be rolled back."""


@pytest.fixture
def recorded(tmp_path):
    """Unpack a directory whose two keys were replaced with a backup of one."""
    return unpack(HERE / "marked-parts/data.tar.xz", tmp_path) / "data"


def test_the_recorded_data_is_read(recorded):
    for path, keys in ((recorded, 1), (recorded / "before-restore-1", 2)):
        assert offline("snapshot", "status", str(path), "-o", "json").json["keys"] == keys
    notice = RestoreNotice(FS, recorded, read_identity(FS, recorded))
    restored_s = (recorded / "restored.json").stat().st_mtime
    assert "Its before-restore-1 has 2 keys" in notice.text(restored_s)
    assert not notice.text(restored_s + 8 * 24 * 3600)


@pytest.mark.parametrize("part", PARTS)
def test_the_recorded_parts_cannot_be_exchanged(recorded, part):
    (recorded / part).rename(recorded / "hidden")
    (recorded / part).symlink_to(f"before-restore-1/{part}")
    assert "does not belong" in offline("snapshot", "status", str(recorded), code=1).err


@pytest.mark.long  # In CI, test_restore_origin.py alternates between two releases.
@pytest.mark.timeout(300)
def test_a_node_is_rolled_back_and_upgraded_again(unpacked, tmp_path):
    released = {"PYTHONPATH": str(unpacked(V_0_9).path)}
    data, written = tmp_path / "data", set()

    def serve(key, **environ):
        node.start(**environ)
        node.put(key, 1).raise_for_status()
        written.add(key)
        assert all_keys(node).keys() == written
        assert node.stop() == 0

    with closing(NodeProcess(tmp_path)) as node:
        node.environ |= {"WAL_SEGMENT_BYTES": "65536", "SNAPSHOT_ENTRIES": "2"}
        node.command = [sys.executable, "-c", SERVE_AT_LEVEL_9, "serve"]
        serve("first")
        serve("rolled-back", **released)
        serve("upgraded")
        # This gives the directory a new UID, and leaves the marks with the old one.
        recover = [sys.executable, "-m", "kvorum.cli.main", "recover", "--yes", "--data-dir", data]
        subprocess.run(recover, env=os.environ | released, check=True)
        assert not read_identity(FS, data).has_marked_parts
        node.command = None
        serve("recovered")
        assert read_identity(FS, data).has_marked_parts
