"""Restoring a backup is atomic, and gives all members of the new cluster the same state."""

import asyncio
import re
from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvorum.errors import DataDirectoryError, SnapshotDamaged
from kvorum.mvcc.cluster.members import CLUSTER
from kvorum.mvcc.commands import Introduce, Mode, Put, encode_batch, encode_command
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.consensus.snapshots import load_state
from kvorum.raft.membership import Membership
from kvorum.raft.types import NodeId
from kvorum.restore.load import (
    REVISION_MAX,
    Restored,
    RestoreId,
    load_backup,
    new_restore_id,
    parse_restore_id,
    restore_backup,
)
from kvorum.storage.datadir import DataDirectory, open_storage
from kvorum.storage.snapshot_file import Head, SnapshotWriter
from tests.simulator.memory_fs import MemoryFileSystem, no_fault
from tests.support.backup.sample_state import STAMP, a_machine, ignore
from tests.support.storage.inline_worker import InlineWorker
from tests.support.storage.logs import PowerCut, cut_after, flipped
from tests.support.storage.snaps import at
from tests.unit.mvcc.users_bench import full_bench

BACKUP = Path("/backup/kvorum.snapshot")
MEMBERS = ("a:1", "b:1", "c:1")
NOW_US = 1_800_000_000_000_000
RESTORE = new_restore_id(NOW_US, 1)
FIRST = 3_277_440_000_000
"""The time since the start of 2026, in tens of microseconds."""


def write_backup(
    fs: MemoryFileSystem, machine: StateMachine, *, index: int | None = None
) -> MemoryFileSystem:
    if not fs.exists(BACKUP.parent):
        fs.make_directory(BACKUP.parent)
    frozen = machine.freeze()
    last = at(machine.applied_index if index is None else index)
    writer = SnapshotWriter(fs, BACKUP, Head("old", last, Membership((NodeId("x:1"),))))
    for block in frozen.blocks():
        writer.write(block)
    writer.finish()
    frozen.close()
    return fs


def restored(
    fs: MemoryFileSystem,
    address: str = "a:1",
    *,
    members: Sequence[str] = MEMBERS,
    bump: int = 1000,
    restore_id: RestoreId = RESTORE,
    with_users: bool = True,
) -> Restored:
    return restore_backup(
        fs,
        load_backup(fs, BACKUP, ignore),
        Path("/") / address[0],
        node_id=f"Node-{address[0]}",
        address=address,
        members=members,
        uid=f"uid-{address}",
        bump_revision=bump,
        restore_id=restore_id,
        with_users=with_users,
        segment_bytes=4096,
    )


def started(fs: MemoryFileSystem, address: str = "a:1") -> tuple[DataDirectory, StateMachine]:
    """Open the data directory and load its state, as a starting node does."""

    async def start() -> tuple[DataDirectory, StateMachine]:
        directory = DataDirectory.open(
            fs,
            Path("/") / address[0],
            node_id=f"Node-{address[0]}",
            address=address,
            cluster_id="new",
            members=MEMBERS,
            uid="other",
            segment_bytes=4096,
        )
        worker = InlineWorker()
        storage = await open_storage(
            fs, directory, load_state, log_worker=worker, snapshot_worker=worker
        )
        await storage.close()
        directory.close()
        assert storage.state is not None
        assert storage.warnings == []
        return directory, storage.state

    return asyncio.run(start())


def test_every_member_starts_from_the_same_state_in_the_same_cluster() -> None:
    fs = write_backup(MemoryFileSystem(), a_machine())
    reported = [restored(fs, address) for address in MEMBERS]
    found = [started(fs, address) for address in MEMBERS]
    assert {directory.identity.cluster_id for directory, _ in found} == {reported[0].cluster_id}
    assert len({machine.state_hash for _, machine in found}) == 1
    assert [directory.identity.member_id for directory, _ in found] == list(MEMBERS)
    assert len({directory.identity.uid for directory, _ in found}) == 3
    assert reported[0].members == MEMBERS


def test_users_are_restored_unless_excluded() -> None:
    machine = full_bench().machine
    fs = write_backup(MemoryFileSystem(), machine)
    closed, opened = restored(fs), restored(fs, "b:1", with_users=False)
    assert (closed.users, opened.users) == (2, 0)
    assert closed.cluster_id != opened.cluster_id
    users = started(fs)[1].users
    assert (users.mode, set(users.tokens.by_id)) == (Mode.ON, {"ci"}), "logins are gone"
    assert started(fs, "b:1")[1].users.is_untouched


def test_keys_are_kept_and_the_revision_is_raised() -> None:
    before = a_machine()
    fs = write_backup(MemoryFileSystem(), before)
    reported = restored(fs)
    assert (reported.former_revision, reported.revision, reported.keys) == (5, FIRST, 5)
    assert reported.former_cluster_id == "old"
    _, machine = started(fs)
    assert machine.revision == machine.compacted_revision == FIRST
    assert machine.get(b"k3") == before.get(b"k3")
    assert machine.lease_count == 1
    assert machine.outcome("r3") is None
    assert dict(machine.members) == {}
    put = Put("new", b"k9", b"1")
    (outcome,) = machine.apply(6, encode_batch([encode_command(put)], STAMP))
    assert outcome.revision == FIRST + 1


def test_the_same_backup_restored_twice_is_two_clusters_without_a_common_revision() -> None:
    """Tokens, ETags and event IDs of the first cluster are not valid in the second."""
    backup = write_backup(MemoryFileSystem(), a_machine()).read(BACKUP)
    lives = []
    for restore_id in (RESTORE, new_restore_id(NOW_US + 1_000_000, 1)):
        fs = write_backup(MemoryFileSystem(), a_machine())
        assert fs.read(BACKUP) == backup
        lives.append(restored(fs, restore_id=restore_id))
    first, second = lives
    assert first.cluster_id != second.cluster_id
    assert second.revision - first.revision == 100_000, "more than it can make in that second"


def test_simultaneous_restores_get_different_cluster_ids() -> None:
    one, two = (
        restored(write_backup(MemoryFileSystem(), a_machine()), restore_id=restore_id)
        for restore_id in (RESTORE, new_restore_id(NOW_US, 2))
    )
    assert one.cluster_id != two.cluster_id


def test_revisions_are_raised_even_if_the_clock_is_behind() -> None:
    fs = write_backup(MemoryFileSystem(), a_machine())
    assert restored(fs, restore_id=new_restore_id(900, 1)).revision == 1005


def test_a_revision_too_large_for_json_is_rejected() -> None:
    fs = write_backup(MemoryFileSystem(), a_machine())
    with pytest.raises(DataDirectoryError, match="backup's revision 5"):
        restored(fs, bump=REVISION_MAX - 4)
    assert not fs.exists(Path("/a"))
    assert restored(fs, bump=REVISION_MAX - 5).revision == REVISION_MAX < 2**53


def test_different_inputs_give_different_cluster_ids() -> None:
    fs = write_backup(MemoryFileSystem(), a_machine())
    usual = restored(fs).cluster_id

    def id_of(machine: StateMachine | None = None, **changes: object) -> str:
        fresh = write_backup(MemoryFileSystem(), machine or a_machine())
        return restored(fresh, **changes).cluster_id  # type: ignore[arg-type]  # as restored takes them

    assert id_of() == usual
    assert id_of(members=("c:1", "b:1", "a:1")) == usual
    others = [
        id_of(members=("a:1", "b:1")),
        id_of(bump=1001),
        id_of(restore_id=new_restore_id(NOW_US, 2)),
        id_of(a_machine(6)),
        "old",
    ]
    assert len({usual, *others}) == 6


@pytest.mark.parametrize("offset", [10, -30, 300])
def test_a_damaged_backup_restores_nothing(offset: int) -> None:
    fs = write_backup(MemoryFileSystem(), a_machine())
    fs.replace(BACKUP, flipped(fs.read(BACKUP), offset))
    with pytest.raises(SnapshotDamaged, match=str(BACKUP)):
        restored(fs)
    assert not fs.exists(Path("/a"))


def test_a_truncated_backup_restores_nothing() -> None:
    whole = write_backup(MemoryFileSystem(), a_machine()).read(BACKUP)
    for size in range(0, len(whole), 7):
        fs = write_backup(MemoryFileSystem(), a_machine())
        fs.replace(BACKUP, whole[:size])
        with pytest.raises(SnapshotDamaged):
            load_backup(fs, BACKUP, ignore)


def test_no_byte_of_a_backup_can_change_unnoticed() -> None:
    fs = write_backup(MemoryFileSystem(), a_machine())
    whole = fs.read(BACKUP)
    for offset in range(len(whole)):
        fs.replace(BACKUP, flipped(whole, offset, bit=offset % 8))
        with pytest.raises(SnapshotDamaged):
            load_backup(fs, BACKUP, ignore)
    for more in (b"\0", b"more"):
        fs.replace(BACKUP, whole + more)
        with pytest.raises(SnapshotDamaged, match="follow its trailer"):
            load_backup(fs, BACKUP, ignore)


def test_a_head_that_belongs_to_another_state_is_detected() -> None:
    fs = write_backup(MemoryFileSystem(), a_machine(), index=4)
    with pytest.raises(SnapshotDamaged, match="ends with entry 4, but holds the state of entry 5"):
        restored(fs)


def test_an_occupied_directory_is_rejected() -> None:
    fs = write_backup(MemoryFileSystem(), a_machine())
    restored(fs)
    with pytest.raises(DataDirectoryError, match="is not empty"):
        restored(fs)


def test_a_backup_of_what_was_restored_can_be_restored() -> None:
    fs = write_backup(MemoryFileSystem(), a_machine())
    restored(fs)
    _, machine = started(fs)
    again = write_backup(MemoryFileSystem(), machine)
    assert restored(again).revision == FIRST + 1000, "at least the bump"


def test_clients_in_lua_can_name_every_revision() -> None:
    """Lua's JSON libraries keep only 14 digits."""
    last_us = 2_767_225_600_000_000 - 1  # of 2057
    fs = write_backup(MemoryFileSystem(), a_machine())
    revision = restored(fs, restore_id=new_restore_id(last_us, 1)).revision
    assert revision == int(f"{revision:.14g}") == 10**14 - 1


def test_longer_revisions_continue_in_microseconds() -> None:
    """Such revisions come from a cluster that an earlier release restored."""
    fs = write_backup(MemoryFileSystem(), a_machine())
    assert restored(fs, bump=10**14).revision == NOW_US
    _, machine = started(fs)
    later = new_restore_id(NOW_US + 1_000_000, 1)
    again = write_backup(MemoryFileSystem(), machine)
    assert restored(again, restore_id=later).revision == NOW_US + 1_000_000


@pytest.mark.parametrize("step", range(0, 60, 3))
def test_a_restore_repeated_after_a_crash_gives_the_same_result(step: int) -> None:
    usual = restored(write_backup(MemoryFileSystem(), a_machine()))
    fs = write_backup(MemoryFileSystem(), a_machine())
    fs.sync_directory(BACKUP.parent)
    fs.fault = cut_after(step)
    try:
        restored(fs)
    except PowerCut:
        after = fs.after_crash(lambda: True)
        identity = Path("/a/identity.json")
        if not after.exists(identity) or b"restoring" in after.read(identity):
            assert restored(after) == usual
        started(after)
    else:
        fs.fault = no_fault
        started(fs)


def test_progress_is_reported() -> None:
    fs = write_backup(MemoryFileSystem(), a_machine())
    reported: list[tuple[int, int]] = []
    load_backup(fs, BACKUP, lambda done, total: reported.append((done, total)))
    size = len(fs.read(BACKUP))
    assert reported[-1] == (size, size)
    assert reported == sorted(reported)


# --- Restore ids ----------------------------------------------------------------------------------

_MADE = datetime(2026, 1, 31, 23, 59, 59, 123456, UTC)
_TEXT = "20260131T235959.123456-000000ff-9a8b7c6d"


def test_a_restore_id_is_the_time_and_random_bits() -> None:
    made = new_restore_id(int(_MADE.timestamp()) * 1_000_000 + 123456, 255)
    made = made.pinned("9a8b7c6d", None)
    assert re.sub(r"-s\w{8}", "", made.text) == _TEXT
    assert parse_restore_id(made.text) == made


@pytest.mark.parametrize("point", [None, (120, 345)])
@pytest.mark.parametrize("users_ms", [None, 6789])
def test_a_restore_id_that_lacks_any_part_is_rejected(
    point: tuple[int, int] | None, users_ms: int | None
) -> None:
    text = new_restore_id(10**15, 255).pinned("9a8b7c6d", point, 345, users_ms).text
    for place in range(len(text)):
        for cut in (text[:place], text[place + 1 :], text[:place] + text[place + 1 :]):
            with pytest.raises(ValueError, match="not a restore id"):
                parse_restore_id(cut)


def test_a_restore_id_without_a_checksum_is_read() -> None:
    found = parse_restore_id(f"{_TEXT}-r12-h34-u56")
    assert (found.fingerprint, found.revision, found.highest_revision) == ("9a8b7c6d", 12, 34)
    assert (found.text, found.users_ms) == (f"{_TEXT}-r12-h34-u56", 56)


@given(st.integers(0, 7 * 10**15), st.integers(0, 2**32 - 1))
def test_a_restore_id_round_trips_through_its_text(time_us: int, random_bits: int) -> None:
    made = new_restore_id(time_us, random_bits)
    assert made.time_us == time_us < 2**53
    assert parse_restore_id(f"{made.text}-9a8b7c6d").time_us == time_us


@pytest.mark.parametrize(
    "text",
    [
        "",
        "00f6d36cc4e07076",
        _TEXT.rpartition("-")[0],
        _TEXT + "0",
        _TEXT + "\n",
        _TEXT.upper().replace("FF", "FG"),
        _TEXT.replace("T", " "),
        _TEXT.replace("0131", "0231"),
        _TEXT.replace("2026", "२०२६"),
    ],
)
def test_an_invalid_restore_id_is_rejected(text: str) -> None:
    no_day = r"day is out of range|day 31 must be in range"  # depends on the release of Python
    with pytest.raises(ValueError, match=rf"not a restore id|{no_day}"):
        parse_restore_id(text)


@pytest.mark.parametrize("year", ["0001", "1969", "2200", "9999"])
def test_an_implausible_year_blames_the_clock(year: str) -> None:
    with pytest.raises(ValueError, match=f"dated {int(year)};"):
        parse_restore_id(_TEXT.replace("2026", year))


def test_an_implausible_clock_is_rejected() -> None:
    with pytest.raises(ValueError, match="dated 2286"):
        new_restore_id(10**16, 0)


@pytest.mark.parametrize(
    ("uid", "members", "inherited"),
    [
        ("u", ("x:1", "a:1"), "u"),
        ("u", MEMBERS, r"u\.[0-9a-f]{8}"),
        ("u.12345678", MEMBERS, r"u\.(?!12345678)[0-9a-f]{8}"),
        ("", ("x:1", "a:1"), "old"),
    ],
)
def test_the_cluster_uid_is_inherited_with_a_suffix_at_other_addresses(
    uid: str, members: Sequence[str], inherited: str
) -> None:
    machine = a_machine()
    if uid:
        machine.apply(6, encode_batch([encode_command(Introduce("i", CLUSTER, uid, ""))], STAMP))
    fs = write_backup(MemoryFileSystem(), machine)
    restored(fs, members=members)
    assert re.fullmatch(inherited, started(fs)[0].identity.inherited_uid)


def test_the_first_revision_is_above_all_in_a_continuous_backups_target() -> None:
    highest = 10**13 * 9
    restore_id = RESTORE.pinned("0" * 8, (1, highest))

    assert (
        restored(write_backup(MemoryFileSystem(), a_machine()), restore_id=restore_id).revision
        == highest + 1000
    )
