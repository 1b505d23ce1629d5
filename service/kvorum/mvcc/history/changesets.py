"""Changesets: which revisions one client command has created, and why (format level 11).

A changeset is numbered by its first revision. Every revision is a changeset of its own unless it
has a :class:`Label`, so a plain write stores nothing here. A revision has a label only if it
continues an earlier changeset or has a message. Each label repeats the message, which therefore
outlives the changeset's start.

The store's history has one :class:`Labels`, and so has each retained history. The store's history
has all of a changeset if it has its start. A retained history does not see the writes outside of
its prefix, so it also records which of its changesets have any: :class:`PartialChangesets`.
"""

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Iterator
from typing import Final
from zlib import crc32

from kvorum.mvcc.hashing import PRIME, REVISION_FACTOR, combine
from kvorum.mvcc.history.structs import LabelsView, PartialView
from kvorum.mvcc.ordered import OrderedKeys
from kvorum.mvcc.types import Label

TRIMMED_MAX: Final = 1024
"""The labels that one call of :meth:`Labels.trim` frees, besides as many as were added since."""


UNLABELLED: Final = Label()


def label_digest(revision: int, label: Label) -> int:
    """Return the contribution of a revision's label to the state hash."""
    return (crc32(label.message.encode()) + 1) * (revision * REVISION_FACTOR + label.changeset)


class Labels:
    """The labels of one history, with an index by changeset.

    Only the labels after the history's ``oldest`` revision are replicated state. The others stay
    until :meth:`trim` frees them.
    """

    __slots__ = (
        "_added",
        "_continuations",
        "_digest",
        "_digests",
        "_freed",
        "_labels",
        "_revisions",
    )

    def __init__(self) -> None:
        self._revisions = array("Q")
        self._labels: list[Label] = []
        self._digests = array("Q")  # the total of all earlier labels
        self._digest = 0
        self._continuations: OrderedKeys[tuple[int, int]] = OrderedKeys()  # changeset, revision
        self._added = 0  # since the last trim
        self._freed = 0  # the leading labels that are blank, until they are the majority

    def digest(self, oldest: int) -> int:
        """Return the hash of the labels, which is 0 if there are none."""
        first = bisect_right(self._revisions, oldest)
        return (self._digest - self._digests[first]) % PRIME if first < len(self._labels) else 0

    def find(self, revision: int) -> Label:
        """Return the label of a revision that is in the history."""
        if not self._labels:
            return UNLABELLED
        number = bisect_left(self._revisions, revision)
        is_found = number < len(self._labels) and self._revisions[number] == revision
        return self._labels[number] if is_found else UNLABELLED

    def has_any(self, oldest: int, newest: int) -> bool:
        """Return whether a revision in (``oldest``, ``newest``] of the history has a label."""
        if not self._labels:
            return False
        return bisect_right(self._revisions, oldest) < bisect_right(self._revisions, newest)

    def revisions_of(self, changeset: int, oldest: int, newest: int) -> Iterator[int]:
        """Yield the revisions of a changeset in (``oldest``, ``newest``], newest first."""
        start, end = (changeset, oldest + 1), (changeset, max(oldest, newest) + 1)
        for _, revision in self._continuations.between(start, end, reverse=True):
            yield revision
        if oldest < changeset <= newest:
            yield changeset

    def add(self, revision: int, label: Label) -> None:
        """Label a revision that follows all labelled ones. Repeating the last call does nothing."""
        if label == UNLABELLED or (self._labels and self._revisions[-1] == revision):
            return
        if self._labels and label == self._labels[-1]:
            label = self._labels[-1]  # Equal ones are shared.
        self._revisions.append(revision)
        self._labels.append(label)
        self._digests.append(self._digest)
        self._digest = (self._digest + label_digest(revision, label)) % PRIME
        self._added += 1
        if label.changeset:
            self._continuations.add((label.changeset, revision))

    def trim(self, oldest: int) -> None:
        """Free some labels up to ``oldest``, faster than new ones come. This changes no result."""
        if not self._labels:
            return
        end = min(bisect_right(self._revisions, oldest), self._freed + TRIMMED_MAX + self._added)
        self._added = 0
        for number in range(self._freed, end):
            changeset = self._labels[number].changeset
            if changeset:
                self._continuations.remove((changeset, self._revisions[number]))
            self._labels[number] = UNLABELLED
        self._freed = max(self._freed, end)
        if 2 * self._freed > len(self._labels):  # This moves the rest, so it must be rare.
            del self._revisions[: self._freed]
            del self._labels[: self._freed]
            del self._digests[: self._freed]
            self._freed = 0

    def view(self, oldest: int) -> LabelsView:
        first = bisect_right(self._revisions, oldest)
        rows = zip(self._revisions[first:], self._labels[first:], strict=True)
        return LabelsView(rows, self.digest(oldest))


def partial_digest(until: int, total: int) -> int:
    """Return the hash of partial changesets whose numbers add up to ``total``, or 0 for none."""
    return combine(until, total % PRIME)


class PartialChangesets:
    """The changesets of a retained history that have also written outside of its prefix.

    That was not recorded below format level 11, so all changesets up to ``until`` count as partial.
    """

    __slots__ = ("_numbers", "_total", "until")

    def __init__(self) -> None:
        self.until = 0
        self._numbers = array("Q")  # sorted
        self._total = 0

    def __contains__(self, changeset: int) -> bool:
        position = bisect_left(self._numbers, changeset)
        is_listed = position < len(self._numbers) and self._numbers[position] == changeset
        return is_listed or changeset <= self.until

    @property
    def digest(self) -> int:
        return partial_digest(self.until, self._total)

    def add(self, changeset: int) -> None:
        if changeset not in self:
            self._numbers.insert(bisect_left(self._numbers, changeset), changeset)
            self._total += changeset

    def drop(self, oldest: int) -> None:
        """Discard the changesets up to ``oldest``, whose start has left the history."""
        if self._numbers and (count := bisect_right(self._numbers, oldest)):
            self._total -= sum(self._numbers[:count])
            del self._numbers[:count]

    def view(self) -> PartialView:
        return PartialView(self.until, self._numbers[:], self.digest)
