"""`kvorum snapshot status|restore` with compressed files, etcd's files and etcdctl's files."""

import gzip
import lzma
import tarfile
import zipfile
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvorum.errors import SnapshotDamaged
from kvorum.restore.load import Download, load_backup
from kvorum.storage.fs import OsFileSystem
from tests.support.backup.packings import PACKINGS, zipped
from tests.support.backup.sample_state import a_machine, ignore
from tests.support.backup.stored_files import STORED
from tests.support.cli.snapshot_commands import kvorum, write_backup
from tests.support.etcd.bolt import database, hashed, meta_page, put
from tests.support.etcd.recorded_snapshots import RECORDED
from tests.support.storage.logs import flipped


def as_etcdctl_saves(backup: bytes) -> bytes:
    return hashed(backup + bytes(-len(backup) % 512))


@pytest.fixture(autouse=True)
def small_log(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("WAL_SEGMENT_BYTES", "65536")


@pytest.fixture
def ours(tmp_path: Path) -> bytes:
    return write_backup(tmp_path / "ours", a_machine()).read_bytes()


def rejection(content: bytes, directory: Path) -> str:
    """Check that both commands fail and leave nothing behind, and return the error."""
    (file := directory / "backup").write_bytes(content)
    (data_dir := directory / "data").mkdir(exist_ok=True)
    status = kvorum(f"snapshot status {file}")
    restore = kvorum(f"snapshot restore {file} --data-dir {data_dir}")
    assert (status.code, status.out) == (restore.code, restore.out) == (1, "")
    assert status.err == restore.err
    assert status.err.startswith(f"kvorum: {file}")
    assert not list(data_dir.iterdir())
    return status.err


@pytest.mark.parametrize("pack", PACKINGS)
def test_the_format_is_recognised_by_content(
    ours: bytes, tmp_path: Path, pack: Callable[[bytes], bytes]
) -> None:
    for number, (content, form, keys) in enumerate(
        [(ours, "kvorum", 5), (as_etcdctl_saves(ours), "kvorum", 5), (RECORDED, "etcd", 208)]
    ):
        (file := tmp_path / "backup").write_bytes(pack(content))
        status = kvorum(f"snapshot status {file} -o json").json
        assert (status["format"], status["keys"]) == (form, keys)
        assert status["sizeBytes"] == file.stat().st_size
        restored = kvorum(f"snapshot restore {file} --data-dir {tmp_path}/{number} -o json").json
        assert restored["keys"] == keys
        assert restored["revision"] > restored["formerRevision"] == status["revision"]


@pytest.mark.parametrize("pack", PACKINGS)
def test_a_download_loads_like_a_file_and_reports_progress(
    ours: bytes, pack: Callable[[bytes], bytes]
) -> None:
    reported: list[float] = []
    for content, keys in ((as_etcdctl_saves(ours), 5), (RECORDED, 208)):
        reported.clear()
        packed = pack(content)
        parts = (packed[start : start + 100] for start in range(0, len(packed), 100))
        backup = load_backup(
            Download(parts, len(packed)), Path("x"), lambda done, of: reported.append(done / of)
        )
        assert backup.machine.key_count == keys
        assert reported == sorted(reported)
        assert 0.5 < reported[-1] <= 1


def test_members_may_restore_differently_compressed_copies(tmp_path: Path) -> None:
    clusters, options = set(), ""
    for number, pack in enumerate(PACKINGS):
        (file := tmp_path / "backup").write_bytes(pack(RECORDED))
        line = f"snapshot restore {file} --data-dir {tmp_path}/{number} -o json {options}"
        restored = kvorum(line).json
        clusters.add(restored["clusterId"])
        options = f"--restore-id {restored['restoreId']}"
    assert len(clusters) == 1


def test_the_padding_and_hash_of_etcdctl_are_verified(ours: bytes, tmp_path: Path) -> None:
    saved = as_etcdctl_saves(ours)
    wrong_padding = hashed(flipped(saved[:-32], len(ours)))
    for content in (flipped(saved, -1), wrong_padding, saved[:-1], saved[:-32], saved + b"\0"):
        assert "not the padding and SHA-256" in rejection(content, tmp_path)


def test_a_damaged_etcd_snapshot(tmp_path: Path) -> None:
    assert "its SHA-256 does not match" in rejection(flipped(RECORDED, 20_000), tmp_path)
    assert "truncated to 20000 of" in rejection(RECORDED[:20_000], tmp_path)


def test_a_copied_database_is_restored_with_the_option(tmp_path: Path) -> None:
    copied = RECORDED[:-32] + bytes(1 << 16)
    assert "--skip-hash-check" in rejection(copied, tmp_path)
    node = f"--self-id a --self-address a:1 --other-nodes b:1 --data-dir {tmp_path}/data"
    run = kvorum(f"snapshot restore {tmp_path}/backup --skip-hash-check {node}")
    assert run.code == 0
    assert "--skip-hash-check --restore-id" in run.out, "the other nodes need it too"
    assert kvorum(f"export --from {tmp_path}/backup --skip-hash-check --prefix rewritten").code == 0


def test_damaged_and_unsuitable_archives(ours: bytes, tmp_path: Path) -> None:
    for content in (ours, RECORDED):
        for packed in (gzip.compress(content), zipped(content)):
            assert "cannot be decompressed" in rejection(packed[:-5], tmp_path)
        assert "CRC check failed" in rejection(flipped(gzip.compress(content), -6), tmp_path)
    assert "its directory is damaged" in rejection(flipped(zipped(ours), -4), tmp_path)
    assert "contains 2 files" in rejection(zipped(ours, ours), tmp_path)
    assert "only the deflate" in rejection(zipped(ours, method=zipfile.ZIP_BZIP2), tmp_path)


def test_other_formats_are_named(tmp_path: Path) -> None:
    assert "it is truncated" in rejection(zipped(RECORDED)[:3000], tmp_path)
    assert "decompress it first" in rejection(lzma.compress(RECORDED), tmp_path)
    tar = tarfile.TarInfo("etcd.db").tobuf() + RECORDED
    assert "a tar archive" in rejection(gzip.compress(tar), tmp_path)
    assert "pass its directory" in rejection(STORED, tmp_path)


def test_decompression_bombs(tmp_path: Path) -> None:
    zeros = gzip.compress(bytes(1 << 20)) * 4096
    assert "not a kvorum snapshot" in rejection(zeros, tmp_path)
    for start in (RECORDED, meta_page(3, 1 << 20, 0)):
        assert "decompression bomb" in rejection(gzip.compress(start) + zeros, tmp_path)


def test_a_scratch_directory_that_cannot_be_used_is_named(tmp_path: Path) -> None:
    (file := tmp_path / "backup").write_bytes(gzip.compress(RECORDED))
    with pytest.raises(OSError, match=f"while copying it to {tmp_path}/missing"):
        load_backup(OsFileSystem(), file, ignore, scratch=tmp_path / "missing")


SMALL = hashed(database([put(2, b"a")]))


@given(
    st.sampled_from([gzip.compress(SMALL, mtime=0), zipped(SMALL)]),
    st.lists(st.tuples(st.integers(-120, 60), st.integers(0, 255)), min_size=1, max_size=4),
)
def test_a_fuzzed_archive_is_rejected_or_intact(
    packed: bytes, changes: list[tuple[int, int]]
) -> None:
    content = bytearray(packed)
    for offset, byte in changes:
        content[offset] = byte
    with suppress(SnapshotDamaged):
        backup = load_backup(Download(iter([bytes(content)]), len(content)), Path("x"), ignore)
        assert backup.digest == SMALL[-32:].hex()


def test_disabling_the_authentication_of_etcd_is_reported(tmp_path: Path) -> None:
    (file := tmp_path / "backup").write_bytes(RECORDED)
    run = kvorum(f"snapshot restore {file} --data-dir {tmp_path}/data --without-users")
    assert "the backup has authentication enabled, but --without-users disables it" in run.err


def test_data_beyond_the_limits_of_the_node_is_reported(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("QUOTA_BYTES", str(1 << 20))
    (file := tmp_path / "backup").write_bytes(
        hashed(database([put(2, b"k" * 5000, bytes(3 << 20))]))
    )
    run = kvorum(f"snapshot restore {file} --data-dir {tmp_path}/data")
    assert run.code == 0
    for setting in ("KEY_BYTES_MAX", "VALUE_BYTES_MAX", "QUOTA_BYTES"):
        assert setting in run.err


def test_import_points_to_restore(ours: bytes, tmp_path: Path) -> None:
    for content in (ours, RECORDED):
        (file := tmp_path / "backup").write_bytes(content)
        run = kvorum(f"import {file} --dry-run")
        assert run.code == 1
        assert "is a snapshot; use `kvorum snapshot restore`" in run.err
