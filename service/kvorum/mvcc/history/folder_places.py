"""Which folders get one of the limited places for a history, and which give theirs up.

Places are given out once per entry, after all of its revisions have been counted. So the choice
sees every write of that entry, and does not depend on the size of the steps.

From format level 13 on, a new folder that finds no free place takes that of an empty folder: the
one that was written longest ago. The most recently emptied ones keep theirs, because their
deletion may have been an accident.
"""

from collections.abc import Container
from itertools import filterfalse
from typing import Final

from kvorum.mvcc.history.folder_chunks import Chunk
from kvorum.mvcc.keys.store import Store

WITHOUT_HISTORY: Final = frozenset((b"_elections/", b"_locks/", b"_mirrors/"))
"""Mirrors store copies of other keys, which erasing those keys would miss. Locks need no undo."""


class NewFolders:
    """The first few folders without a history that change after the revision ``after``.

    ``sizes`` maps each folder to the size of its changes, in the order in which the folders are
    first changed. ``revisions`` maps it to the revision of its last change. ``surplus_revision`` is
    the last revision that changes a folder beyond these few.
    """

    __slots__ = ("_after", "revisions", "sizes", "surplus_revision")

    def __init__(self, after: int) -> None:
        self._after = after
        self.sizes: dict[bytes, int] = {}
        self.revisions: dict[bytes, int] = {}
        self.surplus_revision = 0

    def add(self, chunk: Chunk, placed: Container[bytes], count_max: int) -> None:
        """Note the changes of the next chunk, except those of the folders that have a place.

        At most ``count_max`` folders can get one, so any further ones are surplus.
        """
        sizes = chunk.sizes_after(self._after)
        others = set(filterfalse(placed.__contains__, sizes)) - WITHOUT_HISTORY
        for folder in self.revisions:
            if folder in others:
                others.remove(folder)
                self.sizes[folder] += sizes[folder]
                self.revisions[folder] = chunk.last_revision_of(folder)
        for folder in sizes:
            if not others or len(self.sizes) >= count_max:
                break
            if folder in others:
                others.remove(folder)
                self.sizes[folder] = sizes[folder]
                self.revisions[folder] = chunk.last_revision_of(folder)
        if others:
            self.surplus_revision = chunk.last_revision_in(others)


def spare_places(last_writes: dict[bytes, int], store: Store) -> list[tuple[int, bytes]]:
    """Return (last revision, folder) for each empty folder that may lose its place.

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
