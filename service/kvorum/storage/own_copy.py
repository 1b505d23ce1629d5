"""Recognizing a copy of a running node's data directory, when that appears at its path."""

from pathlib import Path

from kvorum.errors import DataDirectoryError, SnapshotDamaged
from kvorum.raft.membership import added_at_index
from kvorum.raft.types import ORIGIN, EntryId, NodeId
from kvorum.storage.fs import FileStatus, FileSystem, file_names
from kvorum.storage.layout import IDENTITY, PARTS, Identity, read_identity
from kvorum.storage.recover_cluster import surviving_data


class OwnCopy:
    """Finds where such a copy ends. It reads the data again only if a file has changed."""

    def __init__(self, fs: FileSystem, path: Path, own: Identity) -> None:
        self._fs = fs
        self._path = path
        self._own = own
        self._files: dict[Path, FileStatus] = {}
        self._end = ORIGIN

    def end(self) -> EntryId | None:
        """Return the last readable entry at the path, or None if the data there is no such copy.

        This blocks. Raises OSError.
        """
        if not self._is_copy():
            return None
        if (files := self._list_files()) != self._files:
            self._end, self._files = self._read_end(), files
        return self._end

    def _is_copy(self) -> bool:
        """Return whether it is this directory, or the one that a repair has since replaced."""
        try:
            other, own = read_identity(self._fs, self._path), self._own
        except DataDirectoryError:  # A restart would report that, and change nothing.
            return False
        if not isinstance(other, Identity):
            return False
        is_same_node = (other.cluster_id, other.node_id) == (own.cluster_id, own.node_id)
        is_earlier = added_at_index(NodeId(other.member_id)) < added_at_index(NodeId(own.member_id))
        return other.uid == own.uid or (is_same_node and is_earlier)

    def _list_files(self) -> dict[Path, FileStatus]:
        parts = filter(self._fs.exists, (self._path / name for name in PARTS))
        files = [part / name for part in parts for name in file_names(self._fs, part)]
        return {file: self._fs.status(file) for file in (self._path / IDENTITY, *files)}

    def _read_end(self) -> EntryId:
        try:
            return surviving_data(self._fs, self._path, is_last_copy=False).last
        except (DataDirectoryError, SnapshotDamaged):  # No node could start from it.
            return ORIGIN
