"""Switching a data directory to staged data, with a crash at every step."""

from itertools import count
from pathlib import Path

import pytest

from kvorum.storage import staging
from kvorum.storage.fs import OsFileSystem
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
