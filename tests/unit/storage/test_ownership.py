"""A log and snapshots are used only with the data directory that they belong to."""

import errno
import shlex
from contextlib import closing
from pathlib import Path

import pytest
from msgspec.structs import replace

from kvorum.raft.types import ORIGIN
from kvorum.storage.inspection import predict_start
from kvorum.storage.layout import IDENTITY, PARTS, read_identity, write_identity, write_record
from kvorum.storage.ownership import OWNER, ForeignPart, data_files, mark_parts
from kvorum.storage.recover_cluster import OwnCopy, surviving_data
from kvorum.storage.recovery import MissingLog
from tests.simulator.memory_fs import no_fault
from tests.support.storage.logs import power_cuts
from tests.support.storage.opening import WAL_PATH, directory, opened, with_entries
from tests.support.storage.recovering import force_recovery
from tests.support.storage.snaps import DATA, SNAPSHOTS, fails_with

LAST = 12


@pytest.fixture
async def fs():
    return await with_entries(until=LAST, snapshots=(5,))


def files_of(fs):
    paths = [DATA / part / name for part in PARTS for name in fs.names(DATA / part)]
    return {path: fs.read(path) for path in (DATA / IDENTITY, *paths)}


def change_identity(fs, **changes):
    write_identity(fs, DATA, replace(read_identity(fs, DATA), **changes))


def as_released(fs):
    for part in PARTS:
        fs.remove(DATA / part / OWNER)
        fs.sync_directory(DATA / part)
    change_identity(fs, has_marked_parts=False)


def remove_data(fs, part):
    for name in data_files(fs, part):
        fs.remove(part / name)


async def assert_starts_and_is_marked(fs):
    storage = await opened(fs)
    assert (storage.recovered.entries[-1].index, storage.warnings) == (LAST, [])
    assert read_identity(fs, DATA).has_marked_parts
    assert {fs.read(DATA / part / OWNER) for part in PARTS} == {fs.read(DATA / IDENTITY)}


async def rejection(fs):
    """Check that a node, `recover` and the readers all reject the directory. Return the reason."""
    before = files_of(fs)
    with pytest.raises(ForeignPart) as error:
        await opened(fs)
    with pytest.raises(ForeignPart):
        force_recovery(fs, DATA)
    with pytest.raises(ForeignPart):
        surviving_data(fs, DATA, is_last_copy=True)
    assert predict_start(fs, DATA, [], read_identity(fs, DATA)).start_error == str(error.value)
    assert files_of(fs) == before
    return str(error.value)


@pytest.mark.parametrize("part", PARTS)
@pytest.mark.parametrize("is_marked", [True, False])
@pytest.mark.parametrize("other", [{}, {"node_id": "Node-2"}, {"cluster_id": "c2"}])
async def test_a_part_of_another_directory_is_rejected(fs, part, is_marked, other):
    write_record(fs, DATA / part / OWNER, replace(read_identity(fs, DATA), uid="u2", **other))
    change_identity(fs, has_marked_parts=is_marked)
    assert f"{DATA / part} does not belong to this data directory" in await rejection(fs)


@pytest.mark.parametrize("is_damaged", [True, False])
async def test_a_log_without_a_mark_is_rejected_until_an_operator_vouches_for_it(fs, is_damaged):
    fs.remove(WAL_PATH / OWNER)
    if is_damaged:
        fs.replace(WAL_PATH / OWNER, b"\xff")
    *_, source, target = shlex.split((await rejection(fs)).split("`")[1])
    fs.replace(Path(target), fs.read(Path(source)))
    await assert_starts_and_is_marked(fs)


async def test_snapshots_without_a_mark_are_marked_again(fs):
    fs.remove(SNAPSHOTS / OWNER)
    await assert_starts_and_is_marked(fs)


@pytest.mark.parametrize("keep", [True, False])
async def test_a_released_directory_survives_a_crash_while_it_is_marked(fs, keep):
    as_released(fs)
    identity = read_identity(fs, DATA)
    for crashed, _ in power_cuts(fs, lambda copy: mark_parts(copy, DATA, identity)):
        await assert_starts_and_is_marked(crashed.after_crash(lambda: keep))


async def test_a_released_directory_starts_on_a_full_disk(fs):
    as_released(fs)
    fs.fault = fails_with(errno.ENOSPC, "create", ".json.tmp")
    [warning] = (await opened(fs)).warnings
    assert OWNER in warning
    fs.fault = no_fault
    await assert_starts_and_is_marked(fs)


async def test_a_released_directory_is_not_marked_without_its_log(fs):
    as_released(fs)
    remove_data(fs, WAL_PATH)
    before = files_of(fs)
    with pytest.raises(MissingLog):
        await opened(fs)
    assert files_of(fs) == before


async def test_a_new_directory_takes_over_only_parts_without_data(fs):
    mark_parts(fs, DATA, replace(read_identity(fs, DATA), uid="u2"))
    fs.remove(DATA / IDENTITY)
    remove_data(fs, WAL_PATH)
    with pytest.raises(ForeignPart, match="snapshots does not belong"):
        directory(fs)
    remove_data(fs, SNAPSHOTS)
    assert (await opened(fs)).recovered.entries == []


async def test_an_archive_and_its_successor_do_not_share_a_log(fs):
    with closing(directory(fs)) as data:
        archive = data.reinitialize("localhost:8001#20", "u2", segment_bytes=2048)
    assert surviving_data(fs, archive, is_last_copy=False).last.index == LAST
    fs.replace(WAL_PATH / OWNER, fs.read(archive / "wal" / OWNER))
    assert "the directory u1" in await rejection(fs)


async def test_only_a_copy_of_a_nodes_own_data_is_compared_with_its_memory(fs):
    own = read_identity(fs, DATA)
    repaired = replace(own, uid="u2", member_id="localhost:8001#20")
    assert OwnCopy(fs, DATA, replace(own, uid="u2")).end() is None
    assert OwnCopy(fs, DATA, replace(repaired, cluster_id="c2")).end() is None
    assert OwnCopy(fs, DATA, repaired).end().index == LAST
    copy = OwnCopy(fs, DATA, own)
    assert copy.end().index == LAST
    fs.remove(WAL_PATH / OWNER)
    assert copy.end() == ORIGIN
