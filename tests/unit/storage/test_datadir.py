"""The data directory's identity, and its lock against concurrent use."""

import errno
import json
import os
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from kvorum.errors import DataDirectoryError
from kvorum.mvcc.format_level import FIRST_LEVEL, NEWEST_LEVEL
from kvorum.storage.datadir import DataDirectory
from kvorum.storage.fs import FileSystem, OsFileSystem
from kvorum.storage.layout import Identity
from kvorum.storage.recovery import recover
from tests.simulator.memory_fs import MemoryFileSystem
from tests.support.storage.logs import PowerCut, append, batch, cut_after, entry, power_cuts, state
from tests.support.storage.snaps import fails_with

MEMBERS = ("localhost:8001", "localhost:8002")


def opened(
    path: Path,
    *,
    fs: FileSystem | None = None,
    node_id: str = "Node-1",
    address: str = MEMBERS[0],
    cluster_id: str = "c1",
    members: tuple[str, ...] = MEMBERS,
    uid: str = "u1",
) -> DataDirectory:
    return DataDirectory.open(
        fs or OsFileSystem(),
        path,
        node_id=node_id,
        address=address,
        cluster_id=cluster_id,
        members=members,
        uid=uid,
        segment_bytes=4096,
    )


def refused(path: Path, **options: Any) -> str:
    with pytest.raises(DataDirectoryError) as caught:
        opened(path, **options)
    return str(caught.value)


def test_first_start_creates_everything_for_this_user_only(tmp_path: Path) -> None:
    path = tmp_path / "data" / "Node-1"
    opened(path).close()
    assert path.stat().st_mode & 0o777 == 0o700
    assert recover(OsFileSystem(), path / "wal").entries == []
    assert json.loads((path / "identity.json").read_text()) == {
        "format": 2,
        "node_id": "Node-1",
        "member_id": "localhost:8001",
        "uid": "u1",
        "cluster_id": "c1",
        "members": list(MEMBERS),
    }


def test_every_new_directory_is_made_durable_in_its_parent() -> None:
    operations: list[tuple[str, str]] = []
    fs = MemoryFileSystem(lambda operation, path: operations.append((operation, str(path))))
    opened(Path("/data/Node-1"), fs=fs).close()
    made = [i for i, (operation, _) in enumerate(operations) if operation == "mkdir"]
    assert [operations[i : i + 2] for i in made] == [
        [("mkdir", "/data"), ("sync_directory", "/")],
        [("mkdir", "/data/Node-1"), ("sync_directory", "/data")],
        [("mkdir", "/data/Node-1/wal"), ("sync_directory", "/data/Node-1")],
    ]


@pytest.mark.parametrize("made", [1, 2])
def test_directories_of_a_start_that_was_killed_are_made_durable(made: int) -> None:
    """The process died between creating a directory and syncing its parent."""
    path, left = Path("/data/Node-1"), iter(range(made))

    def fault(operation: str, _path: Path) -> None:
        if operation == "sync_directory" and next(left) == made - 1:
            raise PowerCut

    fs = MemoryFileSystem(fault)
    with pytest.raises(PowerCut):
        opened(path, fs=fs)
    fs = fs.after_exit()
    opened(path, fs=fs).close()
    assert fs.after_crash(lambda: False).exists(path / "identity.json")


def test_a_parent_directory_that_cannot_be_synced_is_tolerated() -> None:
    path = Path("/data")

    def fault(operation: str, synced: Path) -> None:
        if operation == "sync_directory" and synced == path.parent:
            raise PermissionError(13, "Permission denied", str(synced))

    fs = MemoryFileSystem()
    fs.make_directory(path)
    fs.fault = fault
    assert opened(path, fs=fs).identity.node_id == "Node-1"


def test_the_stored_identity_overrides_the_arguments(tmp_path: Path) -> None:
    """Membership changes go through the log, so the identity keeps the first start's values."""
    opened(tmp_path).close()
    again = opened(tmp_path, cluster_id="c2", members=("localhost:8001",), uid="u2")
    assert again.identity == Identity(2, "Node-1", "localhost:8001", "u1", "c1", MEMBERS)
    again.close()


def test_another_node_is_rejected(tmp_path: Path) -> None:
    opened(tmp_path).close()
    message = refused(tmp_path, node_id="Node-2")
    for part in ("'Node-1'", "'Node-2'", "SELF_ID", str(tmp_path)):
        assert part in message


def test_another_address_is_rejected(tmp_path: Path) -> None:
    opened(tmp_path).close()
    message = refused(tmp_path, address="localhost:9001")
    for part in ("at localhost:8001", "localhost:9001", "SELF_ADDRESS", str(tmp_path), "--replace"):
        assert part in message


def test_a_rejected_directory_is_not_left_locked(tmp_path: Path) -> None:
    opened(tmp_path).close()
    refused(tmp_path, node_id="Node-2")
    opened(tmp_path).close()


def test_a_second_process_is_rejected_with_the_pid_of_the_first(tmp_path: Path) -> None:
    directory = opened(tmp_path)
    script = (
        "import sys; from pathlib import Path\n"
        "from kvorum.errors import DataDirectoryError\n"
        "from kvorum.storage.datadir import DataDirectory\n"
        "from kvorum.storage.fs import OsFileSystem\n"
        "try: DataDirectory.open(OsFileSystem(), Path(sys.argv[1]),"
        " node_id='Node-1', address='localhost:8001', cluster_id='c1', members=(), uid='u')\n"
        "except DataDirectoryError as refusal: print(refusal)\n"
    )
    command = [sys.executable, "-c", script, str(tmp_path)]
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)}

    def said() -> str:
        return subprocess.run(
            command, env=environment, capture_output=True, text=True, check=True, timeout=60
        ).stdout

    expected = f"in use by process {os.getpid()}; each node needs its own DATA_DIR"
    assert expected in said()
    directory.close()
    assert said() == ""


def test_a_file_is_no_directory(tmp_path: Path) -> None:
    path = tmp_path / "file"
    path.write_text("")
    assert "is a file" in refused(path)
    assert "is a file" in refused(path / "below")


@pytest.mark.parametrize("operation", ["mkdir", "lock", "create"])
def test_no_permission_is_explained(operation: str) -> None:
    message = refused(
        Path("/data/Node-1"), fs=MemoryFileSystem(fails_with(errno.EACCES, operation))
    )
    assert "EACCES" in message
    assert "write permission" in message


def test_other_errors_of_the_disk_are_explained() -> None:
    assert "EIO" in refused(
        Path("/data"), fs=MemoryFileSystem(fails_with(errno.EIO, "sync_directory"))
    )


@pytest.mark.parametrize(
    ("content", "part"),
    [
        (b'{"format": 99, "new": true}', "has format level 99"),
        (b"", "is damaged"),
        (b'{"format": 1, "node_id": "Node-1"}', "has format level 1,"),
        (b'{"format": 2, "node_id": "Node-1"}', "is damaged"),
        (b"\xff", "is damaged"),
    ],
)
def test_unreadable_identity_is_rejected(tmp_path: Path, content: bytes, part: str) -> None:
    opened(tmp_path).close()
    (tmp_path / "identity.json").write_bytes(content)
    message = refused(tmp_path)
    assert part in message
    assert str(tmp_path / "identity.json") in message


def test_a_log_without_identity_is_rejected(tmp_path: Path) -> None:
    directory = opened(tmp_path)
    append(OsFileSystem(), recover(OsFileSystem(), directory.wal_path), [batch(entry(1))])
    directory.close()
    (tmp_path / "identity.json").unlink()
    assert "identity.json is missing" in refused(tmp_path)


@pytest.mark.parametrize("keep", [True, False])
def test_a_crash_at_any_step_of_the_first_start_is_harmless(keep: bool) -> None:
    path = Path("/data/Node-1")
    for fs, finished in power_cuts(MemoryFileSystem(), lambda fs: opened(path, fs=fs)):
        survivor = fs.after_crash(lambda: keep)
        if finished:
            assert survivor.exists(path / "identity.json"), "durable when open returns"
        opened(path, fs=survivor)
        assert recover(survivor, path / "wal").entries == []


def test_a_node_that_joins_adopts_what_it_is_given(tmp_path: Path) -> None:
    directory = opened(tmp_path)
    directory.adopt("localhost:8001#1f", "c9")
    assert directory.identity == Identity(2, "Node-1", "localhost:8001#1f", "u1", "c9", ())
    directory.close()
    again = opened(tmp_path)
    assert again.identity == directory.identity
    again.close()


def test_only_an_empty_log_is_adopted(tmp_path: Path) -> None:
    directory = opened(tmp_path)
    append(OsFileSystem(), recover(OsFileSystem(), directory.wal_path), [batch(entry(1))])
    with pytest.raises(DataDirectoryError, match="already has a log"):
        directory.adopt("localhost:8001#1f", "c9")
    assert directory.identity.member_id == "localhost:8001"
    directory.close()


def test_a_log_of_votes_alone_is_adopted_and_kept(tmp_path: Path) -> None:
    """The node voted in elections but never received an entry."""
    directory, voted = opened(tmp_path), state(7, "localhost:8002")
    append(OsFileSystem(), recover(OsFileSystem(), directory.wal_path), [batch(state=voted)])
    directory.adopt("localhost:8001#1f", "c9")
    assert directory.identity.member_id == "localhost:8001#1f"
    assert recover(OsFileSystem(), directory.wal_path).hard_state == voted
    directory.close()


def test_an_id_at_another_address_is_not_adopted(tmp_path: Path) -> None:
    directory = opened(tmp_path)
    with pytest.raises(DataDirectoryError, match="cannot become localhost:9#1"):
        directory.adopt("localhost:9#1", "c9")
    directory.close()


@pytest.mark.parametrize("keep", [True, False])
def test_a_crash_while_adopting_leaves_the_old_or_the_new(keep: bool) -> None:
    path = Path("/data")
    for step in range(100):
        fs = MemoryFileSystem()
        directory = opened(path, fs=fs)
        old = directory.identity
        fs.fault = cut_after(step)
        finished = True
        try:
            directory.adopt("localhost:8001#1f", "c9")
        except PowerCut:
            finished = False
        survivor = opened(path, fs=fs.after_crash(lambda: keep))
        new = replace(old, member_id="localhost:8001#1f", cluster_id="c9", members=())
        assert survivor.identity == new or (not finished and survivor.identity == old)
        if finished:
            return
    raise AssertionError("adopting has fewer steps")


def test_a_directory_of_a_higher_level_is_rejected_by_older_releases(tmp_path: Path) -> None:
    """Older releases accept only formats up to 2."""
    directory = opened(tmp_path)
    for level, recorded in (
        (FIRST_LEVEL, 2),
        (NEWEST_LEVEL, NEWEST_LEVEL),
        (FIRST_LEVEL, NEWEST_LEVEL),
    ):
        directory.use_level(level)
        assert json.loads((tmp_path / "identity.json").read_text())["format"] == recorded
    directory.close()
    again = opened(tmp_path)
    assert again.identity.format_version == NEWEST_LEVEL
    again.close()


def test_an_identity_that_is_used_is_durable() -> None:
    """A process may die between renaming the file and syncing its directory."""
    fs, path = MemoryFileSystem(), Path("/data")
    directory = opened(path, fs=fs)
    fs.fault = fails_with(errno.EIO, "sync_directory")
    with pytest.raises(OSError, match="EIO"):
        directory.use_level(NEWEST_LEVEL)
    fs = fs.after_exit()
    found = opened(path, fs=fs).identity
    assert found.format_version == NEWEST_LEVEL
    assert opened(path, fs=fs.after_crash(lambda: False)).identity == found


def test_directories_that_another_node_creates_at_the_same_moment_are_used(tmp_path: Path) -> None:
    class Overtaken(OsFileSystem):
        def make_directory(self, path: Path) -> None:
            path.mkdir()
            super().make_directory(path)

    opened(tmp_path / "clone" / "data" / "Node-1", fs=Overtaken()).close()
    assert (tmp_path / "clone" / "data" / "Node-1" / "identity.json").is_file()


def test_a_link_to_a_missing_disk_is_not_taken_for_a_directory(tmp_path: Path) -> None:
    (tmp_path / "data").symlink_to(tmp_path / "disk")
    assert f"{tmp_path / 'data'}: File exists" in refused(tmp_path / "data" / "Node-1")
    assert not (tmp_path / "disk").exists()
