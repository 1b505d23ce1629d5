"""The operations whose file accesses fail, and what must hold afterwards."""

import errno
import shutil
from contextlib import closing
from functools import partial
from pathlib import Path

from kvorum.app.repair import apply_assignment
from kvorum.cli.backups.save import save
from kvorum.node.integrity.divergence import Comparison
from kvorum.node.integrity.quarantine import MARK_RETRY_S, Reporter
from kvorum.node.integrity.scrub import HEAL_RETRY_S
from kvorum.node.restrictions import Cause
from kvorum.node.transport_view import Assignment
from kvorum.raft.membership import new_member_id
from kvorum.restore.load import load_backup
from kvorum.storage import staging
from kvorum.storage.datadir import restore_directory
from kvorum.storage.fs import UNREADABLE_SUFFIX
from kvorum.storage.layout import read_identity
from kvorum.storage.ownership import data_files
from kvorum.storage.recovery import mark_install
from kvorum.storage.repair import read_outdated
from kvorum.storage.snapshot_file import SnapshotScan
from kvorum.storage.wal import LogWriteError
from tests.faults.file_errors.node import (
    FS,
    SCRUB_INTERVAL_S,
    SEGMENT_BYTES,
    Node,
    open_directory,
    served_keys,
    started,
)
from tests.faults.file_errors.trial import Case, Trial
from tests.support.node.fakes import OPTIONS, OTHER, SELF
from tests.support.storage.recovering import force_recovery

KEYS = {b"%d" % number for number in range(12)}
RESTORED_KEYS = {b"restored"}
SUCCESSOR = new_member_id(SELF, 99)
OWN_DISKS = ("data/wal", "data/snapshots")

# --- Data directories ---------------------------------------------------------------------


async def write(node: Node, keys: set[bytes]) -> None:
    await node.until_ready()
    for key in sorted(keys):
        await node.member.auth.internal.put(key.decode(), key, b'"%s"' % (b"v" * 400))


async def nothing(_path: Path) -> None:
    """Leave the data directory missing."""


async def filled(path: Path) -> None:
    """Store the keys in two snapshots, and in a log whose first segment is released."""
    keys = sorted(KEYS)
    async with started(path) as node:
        for part in (keys[:6], keys[6:9]):
            await write(node, set(part))
            assert await node.member.driver.taker.take()
        await write(node, set(keys[9:]))
    assert not (path / "wal/0000000000000001.wal").exists()


async def with_snapshot_ahead(path: Path) -> None:
    """Let only the newest snapshot have the keys, as after a crash while one is installed."""
    async with started(path) as node:
        await node.until_ready()
    shutil.copytree(path / "wal", path.parent / "wal")
    async with started(path) as node:
        await write(node, KEYS)
        assert await node.member.driver.taker.take()
        mark_install(FS, path.parent / "wal", node.storage.snapshots.newest.last)
    shutil.rmtree(path / "wal")
    shutil.move(path.parent / "wal", path / "wal")


async def with_damaged_log(path: Path) -> None:
    await filled(path)
    damage(path / "wal")


async def with_restored_data(path: Path) -> None:
    """Fill the directory, and create a second one whose snapshot serves as a backup."""
    await filled(path)
    async with started(path.parent / "source") as node:
        await write(node, RESTORED_KEYS)
        assert await node.member.driver.taker.take()


def damage(directory: Path) -> None:
    """Flip a bit in the header of the newest file."""
    with (directory / data_files(FS, directory)[-1]).open("r+b") as file:
        content = file.read(21)
        file.seek(20)
        file.write(bytes([content[20] ^ 1]))


def contents(directory: Path) -> dict[str, bytes]:
    files = (*directory.glob("wal/*"), *directory.glob("snapshots/*"))
    return {str(file.relative_to(directory)): file.read_bytes() for file in files}


# --- Steps of a stopped node --------------------------------------------------------------


async def start(trial: Trial, keys: set[bytes]) -> None:
    """Only an error that a bad sector would cause may be taken for damage."""

    async def step() -> None:
        async with started(trial.data) as node:
            for warning in (*node.storage.warnings, *filter(None, [node.damage])):
                is_unmarked = "may be mistaken for this one's" in str(warning)
                assert is_unmarked or trial.injector.fault.number == errno.EIO, warning
                trial.note_failure(warning)

    await trial.attempt(step)
    assert await served_keys(trial.data) == keys


async def start_with_damaged_log(trial: Trial) -> None:
    before = contents(trial.data)

    async def step() -> None:
        async with started(trial.data) as node:
            assert node.member.restrictions.has(Cause.LOG_DAMAGED)

    await trial.attempt(step)
    assert contents(trial.data) == before


async def repair(trial: Trial) -> None:
    before = contents(trial.data)
    assignment = Assignment(SUCCESSOR, OPTIONS.cluster_id, True, "it runs on an old copy")

    async def step() -> None:
        with open_directory(trial.data) as directory:
            if directory.identity.member_id != SUCCESSOR:
                apply_assignment(directory, assignment, "uid-2", SEGMENT_BYTES, 1e9)

    await trial.attempt(step)
    [archive] = trial.data.glob("damaged-*")
    kept = contents(archive)
    for name, content in contents(trial.data).items():
        if name.endswith(UNREADABLE_SUFFIX):
            assert trial.injector.fault.number == errno.EIO, name
            kept[name.removesuffix(f".1{UNREADABLE_SUFFIX}")] = content
    assert kept == before
    assert read_identity(FS, archive).member_id == SELF
    async with started(trial.data) as node:
        assert (node.member.options.member, node.damage, node.keys()) == (SUCCESSOR, None, set())
        assert node.member.integrity.last_repair().count == 1


async def recover(trial: Trial) -> None:
    async def step() -> None:
        trial.messages += force_recovery(FS, trial.data).source.warnings

    former = staging.cluster_of(FS, trial.data)
    await trial.attempt(step)
    assert staging.cluster_of(FS, trial.data) not in ("", former)
    assert await served_keys(trial.data) == KEYS


def _stage(trial: Trial) -> None:
    source = trial.root / "source"
    identity, backup = read_identity(FS, source), source / "snapshots"
    with (
        closing(SnapshotScan(FS, backup / data_files(FS, backup)[0], None)) as scan,
        staging.staging(FS, trial.data) as staged,
    ):
        blocks = iter(scan.next_block, None)
        restore_directory(FS, staged, identity, scan.head, blocks, segment_bytes=SEGMENT_BYTES)


async def stage(trial: Trial) -> None:
    before = contents(trial.data)

    async def step() -> None:
        _stage(trial)
        assert staging.staged_cluster(FS, trial.data)

    await trial.attempt(step, OSError)
    assert contents(trial.data) == before
    staging.commit_staged(FS, trial.data)
    await _check_switch(trial, before, staging.finish_switch(FS, trial.data))


async def switch(trial: Trial) -> None:
    before, returned = contents(trial.data), []
    _stage(trial)

    async def step() -> None:
        if staging.staged_cluster(FS, trial.data):
            staging.commit_staged(FS, trial.data)
        returned.append(staging.finish_switch(FS, trial.data))

    await trial.attempt(step, OSError)
    await _check_switch(trial, before, returned[-1])


async def _check_switch(trial: Trial, before: dict[str, bytes], returned: Path | None) -> None:
    aside = trial.data / "before-restore-1"
    assert returned == aside or (returned is None and trial.has_failed)
    assert list(trial.data.glob("*restore*")) == [aside]
    assert contents(aside) == before
    assert await served_keys(aside) == KEYS
    assert await served_keys(trial.data) == RESTORED_KEYS


# --- A running node -----------------------------------------------------------------------


def report_lost_writes(node: Node) -> None:
    """Let a peer report, and then confirm, a majority that lacks writes of this node."""
    for number in (1, 2):
        peer = Reporter(
            member=OTHER,
            name="other",
            incarnation=1,
            members=(SELF, OTHER),
            is_dialled=True,
            started_round=number,
            confirmed_round=number,
            has_quorum=True,
        )
        node.member.integrity.quarantine.on_compared(peer, Comparison(is_forked=True))
    assert node.member.restrictions.has(Cause.LOST_WRITES)


async def observe(node: Node, seconds: float) -> None:
    await node.run_for(seconds)
    node.report()


async def backup_keys(node: Node, file: Path) -> set[bytes]:
    """Do what `kvorum snapshot save` does, and return the keys in the file."""
    with closing(await node.member.auth.internal.open_backup(stale=True)) as backup:
        content = await backup.read(0, backup.size_bytes)
    save(FS, file, [content], lambda _done: None)
    machine = load_backup(FS, file, lambda _done, _total: None).machine
    return {key for key, _ in machine.store}


async def quarantine(trial: Trial) -> None:
    """Check that the node keeps running, and stores its mark once it can."""
    async with started(trial.data) as node:
        await node.until_ready()
        with trial.failing():
            report_lost_writes(node)
            await observe(node, SCRUB_INTERVAL_S + 1)
        await observe(node, MARK_RETRY_S + 2)
        assert node.member.restrictions.causes == (Cause.LOST_WRITES,)
        assert node.keys() == KEYS
    assert read_outdated(FS, trial.data, SELF).has_lost_writes
    (trial.data / "outdated.json").unlink()
    assert await served_keys(trial.data) == KEYS


async def scrub(trial: Trial) -> None:
    """Have a serving node replace a snapshot. Only a failed change of its log may end it."""
    async with started(trial.data) as node:
        await node.until_ready()
        damage(trial.data / "snapshots")
        try:
            with trial.failing():
                await observe(node, SCRUB_INTERVAL_S + 1)
            await observe(node, 2 * HEAL_RETRY_S)
            await node.until_ready()
        except* LogWriteError as failures:
            trial.note_failure(repr(failures))
            assert any("/wal" in path for _, path in trial.injector.failed)
    assert await served_keys(trial.data) == KEYS


async def scrub_in_quarantine(trial: Trial) -> None:
    """Have the node replace a segment. If its log has failed, it must give a backup instead."""
    async with started(trial.data) as node:
        await node.until_ready()
        report_lost_writes(node)
        damage(trial.data / "wal")
        with trial.failing():
            await observe(node, SCRUB_INTERVAL_S + 2)
        await observe(node, 2 * HEAL_RETRY_S)
        if node.member.restrictions.has(Cause.FILE_DAMAGED):
            assert any("/wal" in path for _, path in trial.injector.failed)
            assert await backup_keys(node, trial.root / "backup") == KEYS
            return
    (trial.data / "outdated.json").unlink()
    assert await served_keys(trial.data) == KEYS


async def rescue(trial: Trial) -> None:
    """Put other data in the place of the node's directory, and save the node's memory."""
    async with started(trial.data) as node:
        await write(node, {b"only in memory"})
        shutil.rmtree(trial.data)
        await observe(node, 1.5)
        shutil.copytree(trial.root / "source", trial.data)
        before = contents(trial.data)

        async def step() -> None:
            await observe(node, 1)
            assert await backup_keys(node, trial.root / "backup") == {*KEYS, b"only in memory"}

        await trial.attempt(step, OSError)
        await observe(node, 1)
    assert before.items() <= contents(trial.data).items()


CASES = (
    Case("first start", nothing, partial(start, keys=set())),
    Case("start", filled, partial(start, keys=KEYS)),
    Case("start with a snapshot ahead", with_snapshot_ahead, partial(start, keys=KEYS)),
    Case("start with a damaged log", with_damaged_log, start_with_damaged_log),
    Case("quarantine", filled, quarantine),
    Case("repair", filled, repair),
    Case("repair on several disks", filled, repair, OWN_DISKS),
    Case("scrub", filled, scrub),
    Case("scrub in quarantine", filled, scrub_in_quarantine),
    Case("recover", filled, recover),
    Case("recover with a snapshot ahead", with_snapshot_ahead, recover),
    Case("stage on several disks", with_restored_data, stage, OWN_DISKS),
    Case("switch", with_restored_data, switch),
    Case("switch on several disks", with_restored_data, switch, OWN_DISKS),
    Case("rescue backup", with_restored_data, rescue),
)
