"""Switching a data directory to staged data, with a crash at every step."""

import errno
import re
from itertools import count
from pathlib import Path

import pytest

from kvorum.errors import DataDirectoryError
from kvorum.storage import staging
from kvorum.storage.fs import OsFileSystem, Space
from kvorum.storage.layout import FORMAT_VERSION, Identity, write_identity

FS = OsFileSystem()


class Crash(Exception):
    pass


class CrashingFileSystem(OsFileSystem):
    def __init__(self, steps: int) -> None:
        self._steps = steps

    def _step(self) -> None:
        if not self._steps:
            raise Crash
        self._steps -= 1

    def rename(self, old: Path, new: Path) -> None:
        self._step()
        super().rename(old, new)

    def sync_directory(self, path: Path) -> None:
        self._step()


def fill(path: Path, cluster: str) -> None:
    (path / "wal").mkdir(parents=True)
    (path / "wal" / cluster).touch()
    write_identity(FS, path, Identity(FORMAT_VERSION, "a", "a:1", "uid", cluster, ()))


def contents(path: Path) -> tuple[str, list[str]]:
    return staging.cluster_of(FS, path), FS.names(path / "wal")


def switch_to(path: Path, cluster: str) -> None:
    with staging.staging(FS, path) as directory:
        fill(directory, cluster)
    staging.commit_staged(FS, path)


def test_a_switch_survives_a_crash_at_any_step(tmp_path: Path) -> None:
    for steps in count():
        path = tmp_path / str(steps)
        fill(path, "old")
        (path / "lost+found").mkdir()
        switch_to(path, "new")
        try:
            staging.finish_switch(CrashingFileSystem(steps), path)
        except Crash:
            staging.finish_switch(FS, path)
        else:
            break
        assert contents(path) == ("new", ["new"])
        assert contents(path / "before-restore-1") == ("old", ["old"])
        kept = {"LOCK", "identity.json", "wal", "lost+found", "before-restore-1"}
        assert set(FS.names(path)) == kept
    assert steps > 10


def test_each_switch_keeps_the_earlier_data_and_the_history(tmp_path: Path) -> None:
    fill(tmp_path, "first")
    for cluster in ("second", "third"):
        staging.write_history(FS, tmp_path, {*staging.read_history(FS, tmp_path), cluster})
        switch_to(tmp_path, cluster)
        aside = staging.finish_switch(FS, tmp_path)

    assert aside == tmp_path / "before-restore-2"
    assert contents(tmp_path / "before-restore-1") == ("first", ["first"])
    assert staging.read_history(FS, tmp_path) == {"second", "third"}


def test_the_newest_old_data_has_the_highest_number(tmp_path: Path) -> None:
    fill(tmp_path, "old")
    (tmp_path / "before-restore-2").mkdir()
    switch_to(tmp_path, "new")
    assert staging.finish_switch(FS, tmp_path) == tmp_path / "before-restore-3"


def test_a_link_to_the_log_and_other_directories_stay_in_place(tmp_path: Path) -> None:
    fill(tmp_path, "old")
    (tmp_path / "wal").rename(tmp_path / "fast")
    (tmp_path / "wal").symlink_to("fast")
    switch_to(tmp_path, "new")
    aside = staging.finish_switch(FS, tmp_path)

    assert contents(aside) == ("old", ["old"])
    assert not (aside / "wal").is_symlink()
    assert contents(tmp_path) == ("new", ["new"])
    assert FS.names(tmp_path / "fast") == ["new"]


@pytest.mark.parametrize(
    ("fault", "reason"),
    [
        ("unmounted", "wal is a link to a missing directory"),
        ("read-only", "wal is not writable"),
        ("bad sector", "wal/old: Input/output error"),
        ("full", "has 0 B free, but needs 100 B"),
        ("full log disk", "wal has 0 B free, but needs 200 B"),
    ],
)
def test_nothing_is_staged_if_the_log_cannot_be_copied(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, fault: str, reason: str
) -> None:
    def fail(path: Path) -> None:
        raise OSError(errno.EIO, "Input/output error", str(path))

    def stage() -> None:
        with staging.staging(fs, tmp_path) as directory:
            fill(directory, "new")
            (directory / "wal/new").write_bytes(bytes(300))

    fs, wal = OsFileSystem(), tmp_path / "wal"
    fill(tmp_path, "old")
    (wal / "old").write_bytes(bytes(100))
    full = {"full": tmp_path, "full log disk": wal}.get(fault)
    monkeypatch.setattr(fs, "is_same_mount", lambda _first, _second: False)
    monkeypatch.setattr(fs, "is_writable", lambda _path: fault != "read-only")
    monkeypatch.setattr(fs, "space", lambda path: Space(0 if path == full else 1000, 1000))
    if fault == "bad sector":
        monkeypatch.setattr(fs, "open_to_read", fail)
    if fault == "unmounted":
        wal.rename(tmp_path / "away")
        wal.symlink_to("missing")
    before = set(tmp_path.rglob("*"))

    with pytest.raises(DataDirectoryError, match=re.escape(reason)):
        stage()
    assert set(tmp_path.rglob("*")) == before


def test_a_commit_that_fails_does_not_take_effect_later(tmp_path: Path) -> None:
    class FailingSyncs(OsFileSystem):
        def sync_directory(self, path: Path) -> None:
            raise OSError(errno.EIO, "Input/output error", str(path))

    fill(tmp_path, "old")
    with staging.staging(FS, tmp_path) as directory:
        fill(directory, "new")
    with pytest.raises(OSError, match="Input/output"):
        staging.commit_staged(FailingSyncs(), tmp_path)
    assert staging.finish_switch(FS, tmp_path) is None
    assert staging.staged_cluster(FS, tmp_path) == "new"


def test_incomplete_or_uncommitted_data_is_never_used(tmp_path: Path) -> None:
    def stage(*, crashes: bool) -> None:
        with staging.staging(FS, tmp_path) as directory:
            fill(directory, "new")
            if crashes:
                raise Crash

    fill(tmp_path, "old")
    with pytest.raises(Crash):
        stage(crashes=True)
    assert staging.staged_cluster(FS, tmp_path) == ""
    stage(crashes=False)
    assert staging.staged_cluster(FS, tmp_path) == "new"

    assert staging.finish_switch(FS, tmp_path) is None
    staging.discard_staged(FS, tmp_path)
    assert set(FS.names(tmp_path)) == {"identity.json", "wal"}
