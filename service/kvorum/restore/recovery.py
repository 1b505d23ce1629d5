"""Recovery from permanent quorum loss (``kvorum recover``): a new cluster from one survivor.

A recovery is a restore of the survivor's own directory, with that node as the only voter. All its
log entries count, including those not known to be committed. The lost nodes may have handed out
later revisions, so the revision is raised as in any restore, and the history ends.
"""

from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

from msgspec import Struct

from kvorum.errors import DataDirectoryError, SnapshotDamaged
from kvorum.raft.membership import address_of
from kvorum.raft.types import NodeId
from kvorum.restore.load import Backup, Restored, RestoreId, restore_backup, survivor_backup
from kvorum.storage import staging
from kvorum.storage.fs import FileSystem, describe_error
from kvorum.storage.layout import Identity, lock_directory, read_identity
from kvorum.storage.segment import SEGMENT_BYTES
from kvorum.storage.snapshot_file import ForeignFile


class Recovery(Struct, frozen=True):
    """The new cluster, the data that it was made from, and the directory that keeps that data."""

    restored: Restored
    source: Backup
    kept: Path


def recover_directory(
    fs: FileSystem,
    path: Path,
    restore_id: RestoreId,
    *,
    uid: str,
    bump_revision: int,
    segment_bytes: int = SEGMENT_BYTES,
) -> Recovery:
    """Turn the data directory of a stopped node into a new single-member cluster.

    After a crash, the directory has the old cluster or the new one. Raises DataDirectoryError.
    """
    with _explaining_errors(path), closing(lock_directory(fs, path)):
        staging.finish_switch_locked(fs, path)
        identity = read_identity(fs, path)
        if not isinstance(identity, Identity):
            raise DataDirectoryError(
                f"{path} was written by an older release: start its node with this one, stop it "
                "again, and then try again"
            )
        address = address_of(NodeId(identity.member_id))
        source = survivor_backup(fs, path, [address])
        kept = path / staging.next_kept(fs, path)
        with staging.staging(fs, path) as staged:
            restored = restore_backup(
                fs,
                source,
                staged,
                node_id=identity.node_id,
                address=address,
                members=[address],
                uid=uid,
                bump_revision=bump_revision,
                restore_id=restore_id,
                with_users=True,
                segment_bytes=segment_bytes,
            )
        staging.commit_staged(fs, path)
        staging.finish_switch_locked(fs, path)
    return Recovery(restored, source, kept)


@contextmanager
def _explaining_errors(path: Path) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        text = f"{describe_error(error, path)}. Fix the error, then try again."
        raise DataDirectoryError(text) from error
    except ForeignFile as foreign:
        raise DataDirectoryError(f"{foreign}. Move that file away, then try again.") from foreign
    except SnapshotDamaged as damage:
        raise DataDirectoryError(f"{damage}. The file is still there: try again.") from damage
