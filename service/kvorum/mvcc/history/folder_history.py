"""The history of one folder, as far as the shared history no longer has it (format level 12).

It is a retained table (:mod:`kvorum.mvcc.history.prefix_history`) that ends where the shared
history starts. :mod:`kvorum.mvcc.history.folder_histories` fills it, and sets its limits.

A changeset's *home* is the table with its first change. Its *parts* are the pairs of one of its
revisions and a folder that this revision changed. The home counts the parts of other folders as
they leave the shared history, whether or not their folders keep them. So a changeset is complete
if its home has its start, and the other tables together still have that many of its parts.
"""

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Sequence

from msgspec import Struct

from kvorum.mvcc.hashing import PRIME
from kvorum.mvcc.history.prefix_history import RetentionTable
from kvorum.mvcc.types import Declaration, Start


def home_digest(changeset: int, parts: int) -> int:
    """Return the contribution of a changeset and its parts elsewhere to the hash of its home."""
    return changeset * (parts + 1)


class HomesView(Struct, frozen=True):
    """A copy of :class:`Homes`, with their hash."""

    changesets: Sequence[int]
    parts: Sequence[int]
    digest: int


class Homes:
    """The changesets that start in one table, each with the number of its parts elsewhere."""

    __slots__ = ("_changesets", "_parts", "_total")

    def __init__(self) -> None:
        self._changesets = array("Q")  # sorted
        self._parts = array("Q")
        self._total = 0

    @property
    def digest(self) -> int:
        return self._total % PRIME

    @property
    def newest(self) -> int:
        return self._changesets[-1] if self._changesets else 0

    def parts_elsewhere(self, changeset: int) -> int | None:
        """Return the number of a changeset's parts in other folders, or None if it is not here."""
        position = bisect_left(self._changesets, changeset)
        is_found = position < len(self._changesets) and self._changesets[position] == changeset
        return self._parts[position] if is_found else None

    def add(self, changeset: int, parts: int = 0) -> None:
        """Add a changeset that is newer than all others."""
        self._changesets.append(changeset)
        self._parts.append(parts)
        self._total += home_digest(changeset, parts)

    def add_part(self, changeset: int) -> None:
        """Count a further part of a changeset that starts here."""
        self._parts[bisect_left(self._changesets, changeset)] += 1
        self._total += changeset

    def drop(self, oldest: int) -> None:
        """Discard the changesets up to ``oldest``, whose start has left the table."""
        if count := bisect_right(self._changesets, oldest):
            self._total -= homes_total(self._changesets[:count], self._parts[:count])
            del self._changesets[:count]
            del self._parts[:count]

    def view(self) -> HomesView:
        return HomesView(self._changesets[:], self._parts[:], self.digest)


def homes_total(changesets: Iterable[int], parts: Iterable[int]) -> int:
    return sum(map(home_digest, changesets, parts, strict=True))


class FolderTable(RetentionTable):
    """The changes of ``folder`` after ``start`` that have left the shared history.

    ``shared_bytes`` is the size of its later changes, which are still there. It follows from the
    shared history, so it is neither hashed nor stored.
    """

    __slots__ = ("folder", "homes", "shared_bytes")

    def __init__(self, folder: bytes, start: Start) -> None:
        self.folder = folder
        self.homes = Homes()
        self.shared_bytes = 0
        super().__init__(Declaration(folder, 0, 0), start)

    @property
    def digest(self) -> int:
        return super().digest ^ self.homes.digest

    def parts_of(self, changeset: int, newest: int) -> int:
        """Count the revisions of a changeset, up to ``newest``, of which this table has rows."""
        revisions = self.labels.revisions_of(changeset, self.start.revision, newest)
        # Only its first revision needs no label, and so may be yielded without having rows here.
        return sum(r != changeset or self.first_of(r) is not None for r in revisions)

    def move_start(self, start: Start) -> int:
        if not self.size_bytes:  # A busy folder gets here with every entry.
            self._set_head(self.declaration, start)
            return 0
        return super().move_start(start)

    def _cut(self, count: int, start: Start) -> None:
        self.homes.drop(start.revision)
        super()._cut(count, start)
