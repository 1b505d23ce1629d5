"""Creating a new cluster from one survivor's data directory."""

import errno
from functools import partial
from pathlib import Path

import pytest
from msgspec.structs import replace

from kvorum.errors import DataDirectoryError
from kvorum.raft.types import Index
from kvorum.restore.load import Backup, load_directory
from kvorum.storage import staging
from kvorum.storage.inspection import predict_start
from kvorum.storage.layout import (
    PendingRecovery,
    read_diverged_index,
    read_identity,
    write_diverged_index,
    write_identity,
)
from tests.simulator.memory_fs import MemoryFileSystem, no_fault
from tests.support.backup.sample_state import ignore
from tests.support.storage.logs import flipped, power_cuts
from tests.support.storage.opening import WAL_PATH, directory, opened, segments
from tests.support.storage.recovering import BUMP, force_recovery
from tests.support.storage.snaps import DATA, fails_with
from tests.support.storage.survivors import WRITES, survivor


@pytest.fixture
async def fs() -> MemoryFileSystem:
    return await survivor()


def data_in(fs: MemoryFileSystem, path: Path = DATA) -> Backup:
    return load_directory(fs, path, ignore)


async def test_every_entry_is_kept_and_the_revision_rises(fs: MemoryFileSystem) -> None:
    done = force_recovery(fs, DATA)
    new, old = data_in(fs), data_in(fs, done.kept)
    assert (new.machine.key_count, new.machine.revision) == (WRITES, WRITES + BUMP)
    assert new.machine.compacted_revision == new.machine.revision
    assert new.head.membership.voters == ("localhost:8001",)
    assert (old.head.cluster_id, old.machine.revision) == ("c1", WRITES)
    assert new.head.cluster_id != "c1"
    await (await opened(fs)).close()


async def test_clients_recognize_the_cluster_after_two_recoveries(fs: MemoryFileSystem) -> None:
    first, second = force_recovery(fs, DATA), force_recovery(fs, DATA, "u3")
    assert first.restored.cluster_id != second.restored.cluster_id
    assert read_identity(fs, DATA).inherited_uid == "c1"


async def test_the_state_of_a_survivor_counts_even_if_it_was_wrong(fs: MemoryFileSystem) -> None:
    member = read_identity(fs, DATA).member_id
    write_diverged_index(fs, DATA, member, Index(3))
    force_recovery(fs, DATA)
    assert read_diverged_index(fs, DATA, member) is None


@pytest.mark.parametrize("keep", [True, False])
async def test_a_crash_at_any_step_leaves_the_old_or_the_new_cluster(keep: bool) -> None:
    for fs, finished in power_cuts(await survivor(), partial(force_recovery, path=DATA)):
        after = fs.after_crash(lambda: keep)
        staging.finish_switch(after, DATA)  # as each start of a node does
        found = data_in(after)
        is_new = found.head.cluster_id != "c1"
        assert is_new or not finished
        assert (found.machine.key_count, found.machine.revision) == (WRITES, WRITES + BUMP * is_new)
        assert force_recovery(after, DATA).restored.keys == WRITES


async def test_a_recovery_that_was_interrupted_in_place_is_run_again(fs: MemoryFileSystem) -> None:
    marks = {"rescue": PendingRecovery("c1", 2, WRITES + 1), "has_marked_parts": False}
    identity = replace(read_identity(fs, DATA), cluster_id="c2", uid="u2", **marks)
    identity = replace(identity, member_id="localhost:8001#a")
    write_identity(fs, DATA, identity)
    with pytest.raises(DataDirectoryError, match="Run it again"):
        await opened(fs)
    assert "Run it again" in predict_start(fs, DATA, [], identity).start_error
    assert force_recovery(fs, DATA).restored.keys == WRITES


async def test_a_damaged_log_is_not_touched(fs: MemoryFileSystem) -> None:
    path = WAL_PATH / segments(fs)[1]
    fs.replace(path, flipped(fs.read(path), 1100))
    with pytest.raises(DataDirectoryError, match="Use another node's data"):
        force_recovery(fs, DATA)
    assert read_identity(fs, DATA).cluster_id == "c1"


async def test_a_truncated_log_is_recovered_with_a_warning(fs: MemoryFileSystem) -> None:
    last = WAL_PATH / segments(fs)[-1]
    fs.replace(last, fs.read(last)[:-512])
    assert "truncated" in force_recovery(fs, DATA).source.warnings[0]


async def test_a_running_node_cannot_be_recovered(fs: MemoryFileSystem) -> None:
    data = directory(fs)
    with pytest.raises(DataDirectoryError, match="in use by process"):
        force_recovery(fs, DATA)
    data.close()


async def test_a_full_disk_is_reported_and_recovery_can_be_retried(fs: MemoryFileSystem) -> None:
    fs.fault = fails_with(errno.ENOSPC, "create", ".snap.tmp")
    with pytest.raises(DataDirectoryError, match="ENOSPC"):
        force_recovery(fs, DATA)
    assert read_identity(fs, DATA).cluster_id == "c1"
    fs.fault = no_fault
    assert force_recovery(fs, DATA).restored.keys == WRITES
