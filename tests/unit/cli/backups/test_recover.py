"""The warnings, confirmation and exit codes of `kvorum recover`."""

import asyncio
import errno
import io
import os
from pathlib import Path

import pytest

from kvorum.cli.backups.restore_and_recover import recover
from kvorum.cli.stdio import Console
from kvorum.storage.fs import write_file
from kvorum.storage.layout import Identity, read_identity
from tests.simulator.memory_fs import MemoryFileSystem
from tests.support.cli.command_line import Terminal
from tests.support.storage.opening import directory
from tests.support.storage.snaps import DATA
from tests.support.storage.survivors import survivor


class Recovery:
    """One run of the command."""

    def __init__(
        self, fs: MemoryFileSystem, *, stdin: io.StringIO | None = None, confirmed: bool = False
    ) -> None:
        out, err = io.StringIO(), io.StringIO()
        console = Console(stdin or io.StringIO(), out, err)
        self.code = recover(fs, DATA, confirmed=confirmed, console=console)
        self.out, self.err = out.getvalue(), err.getvalue()


@pytest.fixture
def fs() -> MemoryFileSystem:
    """Return a file system with the data directory of a stopped node."""
    return asyncio.run(survivor())


def identity(fs: MemoryFileSystem) -> Identity:
    return read_identity(fs, DATA)


@pytest.mark.parametrize(
    ("stdin", "confirmed"), [(Terminal("Node-1\n"), False), (io.StringIO(), True)]
)
def test_recover_creates_a_new_cluster_and_prints_the_next_steps(
    fs: MemoryFileSystem, stdin: io.StringIO, confirmed: bool
) -> None:
    run = Recovery(fs, stdin=stdin, confirmed=confirmed)
    assert run.code == 0, run.err
    assert identity(fs).cluster_id != "c1"
    assert identity(fs).uid != "u1"
    new_id = identity(fs).cluster_id
    assert f"Node-1 is the only voter of the new cluster {new_id}" in run.out
    assert "kvorum member add HOST:PORT" in run.out


def test_recover_warns_of_data_loss(fs: MemoryFileSystem) -> None:
    run = Recovery(fs, confirmed=True)
    assert run.err.startswith("kvorum: UNSAFE. This creates a new single-node cluster")
    assert "cluster c1 is permanently lost" in run.err
    assert "acknowledged writes that Node-1 had not received" in run.err
    assert "the history of keys" in run.err
    assert "entries 8 to 9 were included, although not known to be committed" in run.err


@pytest.mark.parametrize(
    ("stdin", "words"),
    [
        (io.StringIO("Node-1\n"), "without a terminal, confirm with --yes"),
        (Terminal("Node-2\n"), "that is not the name of the node"),
        (Terminal("\n"), "that is not the name of the node"),
        (Terminal(""), "that is not the name of the node"),
    ],
)
def test_without_the_nodes_name_nothing_happens(
    fs: MemoryFileSystem, stdin: io.StringIO, words: str
) -> None:
    before = identity(fs)
    run = Recovery(fs, stdin=stdin)
    assert (run.code, run.out) == (2, "")
    assert words in run.err
    assert identity(fs) == before


def test_a_state_mismatch_is_shown_before_the_confirmation_prompt(fs: MemoryFileSystem) -> None:
    mark = b'{"member_id": "localhost:8001", "index": 30}'
    write_file(fs, DATA / "mismatch.json", mark)
    before = identity(fs)
    run = Recovery(fs, stdin=Terminal("\n"))
    warning = "the state of Node-1 differed from the majority's at entry 30"
    assert 0 < run.err.find(warning) < run.err.find("Type the node's name")
    assert identity(fs) == before
    assert warning in Recovery(fs, confirmed=True).err


def test_the_directory_of_a_running_node_is_rejected(fs: MemoryFileSystem) -> None:
    with_node = directory(fs)
    run = Recovery(fs, confirmed=True)
    with_node.close()
    assert (run.code, run.out) == (1, "")
    assert "is in use by process" in run.err
    assert "UNSAFE" not in run.err, "there is no prompt"
    assert identity(fs).uid == "u1"


def test_a_foreign_directory_is_rejected() -> None:
    run = Recovery(MemoryFileSystem(), confirmed=True)
    assert run.code == 1
    assert f"kvorum: {DATA} is not a kvorum data directory: identity.json: " in run.err


def test_a_disk_that_takes_no_writes_is_named(
    fs: MemoryFileSystem, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(path: Path) -> None:
        raise OSError(errno.EROFS, os.strerror(errno.EROFS), str(path))

    monkeypatch.setattr(fs, "lock", refuse)
    run = Recovery(fs, confirmed=True)
    assert (run.code, run.out) == (1, "")
    assert run.err.startswith(f"kvorum: {DATA}/LOCK cannot be used: Read-only file system")
