"""The data directories of real nodes as backups, and the keys that differ from a cluster's."""

import os
import shlex
import shutil
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from itertools import count
from pathlib import Path
from threading import Event

import pytest

from kvorum.bulk.formats.entries import INCOMPLETE
from kvorum.client import Client
from kvorum.errors import DataDirectoryError
from kvorum.node.ports import OutdatedMark
from kvorum.restore.load import survivor_backup
from kvorum.storage import staging
from kvorum.storage.datadir import DataDirectory
from kvorum.storage.fs import OsFileSystem
from kvorum.storage.layout import read_identity
from kvorum.storage.repair import write_outdated
from tests.integration.cli.backups.conftest import PATIENT
from tests.support.backup.directories import data_of, restore, served, write
from tests.support.backup.following import exported, offline
from tests.support.cli.command_line import CommandLine
from tests.support.processes.nodes import NodeProcess
from tests.support.storage.logs import flipped
from tests.support.wait import eventually

FS = OsFileSystem()
SMALL_FILES = {**PATIENT, "WAL_SEGMENT_BYTES": "65536"}
KEYS = {f"k/{number:02}": f"value {number:02}" for number in range(30)}


def files_in(directory: Path) -> dict[Path, tuple[int, bytes]]:
    return {
        path: (path.stat().st_mtime_ns, path.read_bytes() if path.is_file() else b"")
        for path in (directory, *directory.rglob("*"))
    }


def damage(data: Path, text: str) -> None:
    """Flip a bit of the log record that contains ``text``."""
    [segment] = (path for path in (data / "wal").iterdir() if text.encode() in path.read_bytes())
    content = segment.read_bytes()
    segment.write_bytes(flipped(content, content.index(text.encode())))


@pytest.fixture
def node(tmp_path: Path) -> Iterator[NodeProcess]:
    with closing(NodeProcess(tmp_path)) as node:
        node.environ |= SMALL_FILES
        yield node


@pytest.fixture(scope="module")
def original(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return a stopped node's directory. It has a snapshot, and the last ten keys after it."""
    with closing(NodeProcess(tmp_path_factory.mktemp("original"))) as node:
        items = list(KEYS.items())
        node.start(**SMALL_FILES, SNAPSHOT_ENTRIES="10")
        write(node, **dict(items[:20]))
        eventually("there is a snapshot", lambda: list(data_of(node).glob("snapshots/*.snap")))
        node.stop()
        node.start(**SMALL_FILES)
        write(node, **dict(items[20:]))
        node.stop()
        return data_of(node)


@pytest.fixture
def data(original: Path, tmp_path: Path) -> Path:
    return shutil.copytree(original, tmp_path / "old data")


# --- Reading ---------------------------------------------------------------------------------


def test_a_directory_is_verified_exported_and_restored_unchanged(
    data: Path, node: NodeProcess
) -> None:
    (data / "LOCK").unlink()
    (data / "wal" / "leftover.tmp").touch()
    before = files_in(data)
    status = offline("snapshot", "status", str(data), "-o", "json").json
    assert (status["format"], status["keys"], status["damage"]) == ("data directory", 30, None)
    assert offline("snapshot", "status", str(data)).lines[-1].startswith("verified")
    assert exported(data) == KEYS
    restore(data, node)
    assert files_in(data) == before
    node.start()
    assert served(node) == KEYS
    assert node.put("new", 1).json()["revision"] > status["revision"] + 10**9


def test_an_export_needs_no_credentials(data: Path) -> None:
    kvorum = CommandLine("https://localhost:1")
    kvorum.environ |= {"KVORUM_TOKEN_FILE": "/missing", "KVORUM_CACERT": "/missing"}
    assert len(kvorum("export", "--from", str(data)).lines) == len(KEYS)


def test_entries_that_are_not_known_to_be_committed_are_named(data: Path) -> None:
    """A node stores its commit index only with the next entries."""
    ran = offline("snapshot", "status", str(data), "-o", "json")
    last = ran.json["index"]
    assert ran.json["committedIndex"] == last - 1
    assert f"entry {last} was included, although not known to be committed" in ran.err
    assert "k/29" in offline(*shlex.split(ran.err.split("`")[1])[1:]).out


def test_the_log_may_be_on_another_disk(data: Path, tmp_path: Path) -> None:
    disk = (data / "wal").rename(tmp_path / "disk")
    (disk / "lost+found").mkdir()
    (data / "wal").symlink_to(disk)
    assert exported(data) == KEYS
    disk.rename(tmp_path / "unmounted")
    ran = offline("export", "--from", str(data), code=1)
    assert "the log is missing. If it is on another disk, mount that disk" in ran.err
    assert 0 < len(ran.lines) <= 20, "the snapshot's keys"


def test_the_data_that_a_repair_has_set_aside_is_read(data: Path) -> None:
    identity = read_identity(FS, data)
    own = {"node_id": identity.node_id, "address": identity.member_id}
    with closing(DataDirectory.open(FS, data, **own, cluster_id="", members=(), uid="")) as opened:
        archive = opened.reinitialize(
            f"{identity.member_id}#9", "u", segment_bytes=65536, is_repair=True
        )
    assert exported(archive) == KEYS
    assert "has no readable data" in offline("export", "--from", str(data), code=1).err


def test_the_data_that_a_restore_has_set_aside_is_read(data: Path) -> None:
    with staging.staging(FS, data):
        pass
    staging.commit_staged(FS, data)
    staging.finish_switch(FS, data)
    aside = data / "before-restore-1"
    assert exported(aside) == KEYS
    backup = survivor_backup(FS, aside, ["b:1", "a:1"])
    head, machine, warnings = backup.head, backup.machine, backup.warnings
    assert (head.membership.voters, head.last.index) == (("a:1", "b:1"), machine.applied_index)
    assert (machine.key_count, list(warnings)) == (len(KEYS), [])


def test_a_running_node_is_read_while_it_replaces_its_files(node: NodeProcess) -> None:
    node.start(SNAPSHOT_ENTRIES="20", SNAPSHOT_KEEP_ENTRIES="0")
    stop, acknowledged = Event(), []

    def keep_writing() -> None:
        with Client(node.url) as client:
            for number in count():
                client.put("k", [number, "x" * 4000])
                acknowledged.append(number)
                if stop.is_set():
                    return

    with ThreadPoolExecutor(1) as pool:
        writer = pool.submit(keep_writing)
        try:
            eventually("a write is acknowledged", lambda: acknowledged)
            while (newest := acknowledged[-1]) < 300 and not writer.done():
                assert exported(data_of(node))["k"][0] >= newest
        finally:
            stop.set()
        writer.result()


# --- Damage ----------------------------------------------------------------------------------


def test_an_export_of_damaged_data_to_a_pipe_is_marked(data: Path, tmp_path: Path) -> None:
    damage(data, "value 25")
    pipe = tmp_path / "pipe"
    os.mkfifo(pipe)
    with ThreadPoolExecutor() as pool:
        read = pool.submit(pipe.read_text)
        offline("export", str(pipe), "--from", str(data), code=1)
    assert read.result().splitlines()[25:] == ["", INCOMPLETE]


def test_damage_is_reported_and_the_keys_before_it_are_read(data: Path, node: NodeProcess) -> None:
    damage(data, "value 25")
    readable = dict(list(KEYS.items())[:25])
    status = offline("snapshot", "status", str(data), code=1)
    assert status.lines[-1].startswith("incomplete")
    export = offline("export", "--from", str(data), code=1)
    assert {line["key"]: line["value"] for line in export.json_lines} == readable
    for said in (status.err, export.err, restore(data, node, code=1)):
        assert "at revision 25, so later writes may be missing" in said
        assert ".wal: damaged at byte" in said
    assert not data_of(node).exists()
    with pytest.raises(DataDirectoryError, match="damaged at byte"):
        survivor_backup(FS, data, ["a:1"])
    assert "INCOMPLETE" in restore(data, node, "--allow-incomplete")
    node.start()
    assert served(node) == readable


def test_the_printed_command_restores_the_same_cluster_from_a_copy(
    data: Path, tmp_path: Path
) -> None:
    def member(own: int) -> tuple[str, ...]:
        addresses = f"--self-address=localhost:{own}", f"--other-nodes=localhost:{3 - own}"
        return f"--self-id=n{own}", f"--data-dir={tmp_path}/{own}", *addresses

    damage(data, "value 25")
    first = offline("snapshot", "restore", str(data), "--allow-incomplete", *member(1))
    [line] = (line for line in first.lines if "--restore-id" in line)
    command = shlex.split(line)[1:-2]
    second = offline(*command, *member(2))
    assert first.lines[0].split()[-1] == second.lines[0].split()[-1], "the cluster ID"
    shutil.rmtree(tmp_path / "2")
    damage(data, "value 22")
    assert "is for another backup" in offline(*command, *member(2), code=1).err


def test_a_directory_without_an_identity_is_rejected(data: Path) -> None:
    (data / "identity.json").unlink()
    assert "has no identity.json" in offline("snapshot", "status", str(data), code=1).err


def test_a_directory_has_no_point_in_time(data: Path) -> None:
    ran = offline("export", "--from", str(data), "--until-revision", "5", code=2)
    assert "is not a continuous backup" in ran.err


# --- Lost writes -----------------------------------------------------------------------------


def test_a_secured_cluster_is_compared_only_with_permission_to_read(
    node: NodeProcess, tmp_path: Path
) -> None:
    users, lost, file = tmp_path / "users", tmp_path / "lost", tmp_path / "lost.jsonl"
    users.mkdir()
    (users / "root").write_text("the password of root")
    node.environ["AUTH_SETUP_DIR"] = str(users)
    anonymous, admin = CommandLine(node.url), CommandLine("")
    admin.environ["DATA_DIR"] = str(data_of(node))
    node.start()
    admin("put", "secret", "1")
    node.stop()
    data_of(node).rename(lost)
    restore(lost, node)
    node.start()
    command = "export", str(file), "--from", str(lost), "--changes"
    assert "authentication is required" in anonymous(*command, code=1).err
    assert not file.exists()
    assert "exported 0 changes" in admin(*command).out


def test_recover_does_not_advise_replacing_the_nodes_that_serve(data: Path) -> None:
    member = read_identity(FS, data).member_id
    write_outdated(FS, data, OutdatedMark(member, "it holds lost writes", has_lost_writes=True))
    assert "LOST WRITES" in offline("snapshot", "status", str(data)).err
    advice = CommandLine("").shown("recover", "--data-dir", str(data), "--yes")[0]
    assert "member add" not in advice
    kept = data / "before-restore-1"
    assert f"\n  kvorum export lost.jsonl --from '{kept}' --changes --endpoint URL\n" in advice
    assert exported(kept) == KEYS
