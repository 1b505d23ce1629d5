"""Which folders get one of the limited places for a history, and which give theirs up.

Places are given out once per entry, after all of its revisions have been counted. So the choice
sees every write of that entry, and does not depend on the size of the steps.

From format level 13 on, a new folder that finds no free place takes that of an empty folder: the
one that was written longest ago. The most recently emptied ones keep theirs, because their
deletion may have been an accident.
"""

from collections.abc import Container
from typing import Final

from kvorum.mvcc.history.folder_chunks import Chunk
from kvorum.mvcc.keys.store import Store

WITHOUT_HISTORY: Final = frozenset((b"_elections/", b"_locks/", b"_mirrors/"))
"""Mirrors store copies of other keys, which erasing those keys would miss. Locks need no undo."""


class NewFolders:
    """The first ``count_max`` folders without a history that change after the revision ``after``.

    ``sizes`` has the size of each one's changes, in the order of their first ones, and
    ``revisions`` has its last revision. ``surplus_revision`` is the last one of any further folder.
    """

    __slots__ = ("_after", "_count_max", "revisions", "sizes", "surplus_revision")

    def __init__(self, after: int, count_max: int) -> None:
        self._after = after
        self._count_max = count_max
        self.sizes: dict[bytes, int] = {}
        self.revisions: dict[bytes, int] = {}
        self.surplus_revision = 0

    def add(self, chunk: Chunk, placed: Container[bytes]) -> None:
        """Note the changes of the next chunk, except those of the folders that have a place."""
        sizes = chunk.sizes_after(self._after)
        for folder in self.revisions:
            if folder in sizes:
                self.sizes[folder] += sizes[folder]
                self.revisions[folder] = chunk.last_revision_of(folder)
        for folder, size_bytes in sizes.items():
            if folder in placed or folder in self.sizes or folder in WITHOUT_HISTORY:
                continue
            revision = chunk.last_revision_of(folder)
            if len(self.sizes) < self._count_max:
                self.sizes[folder] = size_bytes
                self.revisions[folder] = revision
                continue
            self.surplus_revision = max(self.surplus_revision, revision)
            if revision == chunk.until:  # A single revision can change a million folders.
                return


def spare_places(last_writes: dict[bytes, int], store: Store) -> list[tuple[int, bytes]]:
    """Return the empty folders that may lose their place, each after its last revision.

    The one to go first is last in the list. ``last_writes`` has the last revision of every empty
    folder with a history. It may have other folders too, which this removes.
    """
    kept = store.thresholds.empty_folders_kept
    if len(last_writes) <= kept:
        return []
    for folder in list(last_writes):
        if store.usage.folders.size_of(folder):
            del last_writes[folder]
    empty = [(revision, folder) for folder, revision in last_writes.items()]
    return sorted(empty, reverse=True)[kept:]
