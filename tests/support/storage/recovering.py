"""``kvorum recover`` with fixed IDs."""

from pathlib import Path

from kvorum.restore.load import new_restore_id
from kvorum.restore.stopped_node import Recovery, recover_directory
from kvorum.storage.fs import FileSystem

BUMP = 1000


def force_recovery(fs: FileSystem, path: Path, uid: str = "u2") -> Recovery:
    restore_id = new_restore_id(1_700_000_000_000_000, 0)  # The bump decides the revision.
    return recover_directory(
        fs, path, restore_id, uid=uid, bump_revision=BUMP, segment_bytes=8 << 10
    )
