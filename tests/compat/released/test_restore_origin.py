"""The record of a restore's origin stays readable, and the last release restores alike."""

import os
import re
import subprocess
import sys

import pytest

from kvorum.restore.load import load_backup, load_directory
from kvorum.schemas.restore_origin import RestoreOrigin, find_origin
from kvorum.storage.fs import OsFileSystem
from kvorum.storage.layout import read_identity
from tests.compat.released.kept import HERE, unpack
from tests.support.backup.directories import data_of, served
from tests.support.cli.command_line import CommandLine
from tests.support.processes.nodes import ProcessCluster
from tests.support.wait import eventually

FS = OsFileSystem()


@pytest.fixture
def recorded(tmp_path):
    """Unpack a directory that was restored from revision 2, and a backup of it."""
    return unpack(HERE / "restore-origin/data.tar.xz", tmp_path / "recorded")


def test_the_recorded_origin_is_read(recorded):
    origin = RestoreOrigin.parse(read_identity(FS, recorded / "data").restore_origin)
    assert origin.backup_revision == 2
    for load, name in ((load_directory, "data"), (load_backup, "backup")):
        backup = load(FS, recorded / name, lambda *_: None)
        assert find_origin(backup.machine.restore_history, backup.head.cluster_id) == origin


@pytest.mark.timeout(300)
def test_each_release_runs_on_the_directory_that_the_other_has_restored(
    recorded, latest_release, tmp_path
):
    released = {"PYTHONPATH": str(latest_release.path)}

    def restore(environ, *options):
        command = [sys.executable, "-m", "kvorum.cli.main", "snapshot", "restore"]
        command += [recorded / "backup", *options]
        return subprocess.check_output(command, env=os.environ | environ, text=True)

    with ProcessCluster(tmp_path, WAL_SEGMENT_BYTES="65536") as cluster:
        new, rolled_back, upgraded = cluster.nodes
        restore_id = re.search(r"--restore-id (\S+)", restore(upgraded.environ | released))[1]
        restore(rolled_back.environ, "--restore-id", restore_id)
        restore(new.environ, "--restore-id", restore_id)
        rolled_back.environ |= released
        cluster.start_all()
        record = read_identity(FS, data_of(new)).restore_origin

        def is_replicated():
            copies = (load_directory(FS, data_of(node), lambda *_: None) for node in cluster.nodes)
            return all(record in copy.machine.restore_history for copy in copies)

        eventually("every node has the record", is_replicated)
        for node in cluster.nodes:
            assert served(node) == {"a": 1, "b": 2}
        export = "export", "--from", str(recorded / "backup"), "--changes"
        assert CommandLine(rolled_back.url)(*export).out == ""
