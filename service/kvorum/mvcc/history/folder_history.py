"""The history of one folder, as far as the shared history no longer has it (format level 12).

It is a :class:`~.prefix_history.PrefixHistory` that ends where the shared history starts.
:mod:`.folder_histories` fills it, and sets its limits.

A changeset can span folders, whose histories lose its rows at different times. So the history with
its first change also counts its *outside writes*: one for each of its revisions and each other
folder that this revision changed. They are counted as they leave the shared history, whether or not
their folders keep them. A changeset is complete if one history has its start, and the others
together still have that many of its writes.
"""

from array import array
from bisect import bisect_left
from collections.abc import Iterable

from kvorum.mvcc.hashing import PRIME
from kvorum.mvcc.history.prefix_history import PrefixHistory
from kvorum.mvcc.history.structs import StartedView
from kvorum.mvcc.types import RetentionDeclaration, Start


def _started_digest(changeset: int, writes: int) -> int:
    """Return the contribution of a changeset and its outside writes to its history's hash."""
    return changeset * (writes + 1)


class StartedChangesets:
    """The changesets that start in one history, each with the number of its outside writes."""

    __slots__ = ("_changesets", "_first", "_total", "_writes")

    def __init__(self) -> None:
        self._changesets = array("Q")  # sorted
        self._writes = array("Q")
        self._first = 0  # The earlier items are dropped.
        self._total = 0

    @property
    def digest(self) -> int:
        return self._total % PRIME

    @property
    def newest(self) -> int:
        return self._changesets[-1] if self._first < len(self._changesets) else 0

    def outside_writes_of(self, changeset: int) -> int | None:
        """Return the number of a changeset's writes in other folders, or None if it is not here."""
        position = bisect_left(self._changesets, changeset, self._first)
        is_found = position < len(self._changesets) and self._changesets[position] == changeset
        return self._writes[position] if is_found else None

    def add(self, changeset: int, writes: int = 0) -> None:
        """Add a changeset that is newer than all others."""
        self._changesets.append(changeset)
        self._writes.append(writes)
        self._total += _started_digest(changeset, writes)

    def add_outside_write(self, changeset: int) -> None:
        """Count a further outside write of a changeset that starts here."""
        self._writes[bisect_left(self._changesets, changeset)] += 1
        self._total += changeset

    def drop(self, oldest: int) -> None:
        """Discard the changesets up to ``oldest``, whose start has left the history."""
        first, count = self._first, len(self._changesets)
        while first < count and (changeset := self._changesets[first]) <= oldest:
            self._total -= _started_digest(changeset, self._writes[first])
            first += 1
        if 8 * first > count:  # This moves the rest, so it must be rare.
            del self._changesets[:first]
            del self._writes[:first]
            first = 0
        self._first = first

    def view(self) -> StartedView:
        first = self._first
        return StartedView(self._changesets[first:], self._writes[first:], self.digest)


def started_total(changesets: Iterable[int], writes: Iterable[int]) -> int:
    return sum(map(_started_digest, changesets, writes, strict=True))


class FolderHistory(PrefixHistory):
    """The changes of ``folder`` after ``start`` that have left the shared history.

    ``shared_bytes`` is the size of its later changes, which are still there. It follows from the
    shared history, so it is neither hashed nor stored.
    """

    __slots__ = ("folder", "shared_bytes", "started")

    def __init__(self, folder: bytes, start: Start) -> None:
        self.folder = folder
        self.started = StartedChangesets()
        self.shared_bytes = 0
        super().__init__(RetentionDeclaration(folder, 0, 0), start)

    @property
    def digest(self) -> int:
        return super().digest ^ self.started.digest

    def writes_of(self, changeset: int, newest: int) -> int:
        """Count the revisions of a changeset, up to ``newest``, of which this history has rows."""
        revisions = self.labels.revisions_of(changeset, self.start.revision, newest)
        # Only its first revision needs no label, and so may be yielded without having rows here.
        return sum(r != changeset or self.first_of(r) is not None for r in revisions)

    def move_start(self, start: Start) -> None:
        if self.size_bytes:
            super().move_start(start)
        else:  # A busy folder gets here with every entry.
            self._set_start(start)

    def _cut(self, count: int, start: Start) -> None:
        self.started.drop(start.revision)
        super()._cut(count, start)
