"""Real nodes whose data directory is deleted or replaced while they run."""

import shutil
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import pytest

from kvorum.restore.load import load_backup
from kvorum.storage.fs import OsFileSystem
from tests.support.processes.nodes import NodeProcess, ProcessCluster
from tests.support.wait import eventually


def replace_with_copy(data: Path) -> None:
    moved = data.rename(data.with_name("moved"))
    shutil.copytree(moved, data, ignore=shutil.ignore_patterns("*.sock"))


def make_unreadable(data: Path) -> None:
    """Make every access fail with an error other than ENOENT, even for root."""
    shutil.rmtree(data)
    data.symlink_to(data.name)


@pytest.mark.parametrize(
    ("lose", "observed"),
    [
        (shutil.rmtree, "deleted, replaced or unmounted"),
        (replace_with_copy, "another data directory is at the path"),
        (make_unreadable, "cannot be read (Too many levels of symbolic links)"),
    ],
)
def test_a_sole_voter_stops_acknowledging_and_still_gives_a_backup(
    tmp_path: Path, lose: Callable[[Path], None], observed: str
) -> None:
    with closing(NodeProcess(tmp_path)) as node:
        node.start()
        assert node.put("kept", 1).status_code == 200
        lose(node.wal.parent.parent)
        eventually("it says why", lambda: observed in node.readiness())
        assert not node.is_ready()
        assert node.put("lost", 1).status_code == 503
        assert node.request("GET", "/livez").status_code == 200
        metrics = node.request("GET", "/metrics").text
        assert 'kvorum_corruptions_total{location="directory"} 1' in metrics
        backup = tmp_path / "backup"
        backup.write_bytes(
            node.request("GET", "/snapshot?consistency=stale").raise_for_status().content
        )
        machine = load_backup(OsFileSystem(), backup, lambda _done, _total: None).machine
        assert [key for key, _ in machine.store] == [b"kept"]


def test_a_member_stays_up_without_its_directory_and_rejoins_after_a_restart(
    tmp_path: Path,
) -> None:
    with ProcessCluster(tmp_path) as cluster:
        cluster.start_all()
        node = cluster.leader()
        assert node.put("kept", 1).status_code == 200
        shutil.rmtree(node.wal.parent.parent)
        eventually("it is not ready", lambda: not node.is_ready())
        assert "deleted, replaced or unmounted" in node.request("GET", "/readyz").text
        node.stop()
        node.start()
        assert node.request("GET", "/key/kept").status_code == 200
