"""Directories with ``owner.json`` and ``restored.json`` stay readable."""

import pytest

from kvorum.restore.stopped_node import RestoreNotice
from kvorum.storage.fs import OsFileSystem
from kvorum.storage.layout import PARTS, read_identity
from tests.compat.released.kept import HERE, unpack
from tests.support.backup.following import offline

FS = OsFileSystem()


@pytest.fixture
def recorded(tmp_path):
    """Unpack a directory whose two keys were replaced with a backup of one."""
    return unpack(HERE / "marked-parts/data.tar.xz", tmp_path) / "data"


def test_the_recorded_data_is_read(recorded):
    for path, keys in ((recorded, 1), (recorded / "before-restore-1", 2)):
        assert offline("snapshot", "status", str(path), "-o", "json").json["keys"] == keys
    notice = RestoreNotice(FS, recorded, read_identity(FS, recorded))
    restored_s = (recorded / "restored.json").stat().st_mtime
    assert "Its before-restore-1 has 2 keys" in notice.text(restored_s)
    assert not notice.text(restored_s + 8 * 24 * 3600)


@pytest.mark.parametrize("part", PARTS)
def test_the_recorded_parts_cannot_be_exchanged(recorded, part):
    (recorded / part).rename(recorded / "hidden")
    (recorded / part).symlink_to(f"before-restore-1/{part}")
    assert "does not belong" in offline("snapshot", "status", str(recorded), code=1).err
