"""The time and the author of each revision in the history (format level 10).

The leader stamps each batch with its Unix time, and a command's request ID names its author. Every
node therefore records the same values. They are only shown: no outcome and no expiry depends on
them, and a wrong time is never corrected.

Consecutive revisions with the same time and author form a *run*, so a batch of one user's writes
costs one run. As in :mod:`kvorum.mvcc.history`, each run has the running total of the digests
before it, which makes compaction cheap however much it discards.
"""

from array import array
from bisect import bisect_right
from collections.abc import Iterator, Sequence
from typing import Final

from kvorum.mvcc.auth import UsersTable
from kvorum.mvcc.commands import Command
from kvorum.mvcc.hashing import PRIME, attribution_digest
from kvorum.mvcc.types import ADMIN, ANONYMOUS, EXPIRY, Attribution, Author, AuthorKind, Outcome

Run = tuple[int, int, Author]
"""A run's first revision, its Unix time in milliseconds (0 if unstamped) and its author."""

_USER_MARK: Final = "@"


def prefix_of(user: int) -> str:
    """Return the prefix that keeps a user's request IDs distinct from those of other users.

    ``user`` is the user's number, or 0 for the admin socket. The prefix contains a space, which a
    client's request ID cannot. Replicas derive authors from it, so it must never change.
    """
    return f"{_USER_MARK}{user} "


def authors_of(commands: Sequence[Command], users: UsersTable) -> list[Author]:
    """Return the author of each command, with the names that ``users`` has now."""
    known: dict[str, Author] = {}
    authors = []
    for command in commands:
        head, space, _ = command.request_id.partition(" ")
        author = known.get(head) if space else ANONYMOUS
        if author is None:
            author = known[head] = _author_of(head.removeprefix(_USER_MARK), users)
        authors.append(author)
    return authors


def _author_of(number: str, users: UsersTable) -> Author:
    if number == "0":
        return ADMIN
    user = users.user_of(int(number)) if number.isascii() and number.isdigit() else None
    return ANONYMOUS if user is None else Author(AuthorKind.USER, user.name)


class Attributions:
    """The runs that cover the history, including its compacted revision.

    That revision's time says how far back the history reaches. Revisions from before format level
    10 precede the first run.
    """

    __slots__ = ("_authors", "_digest", "_digests", "_first", "_revisions", "_times_ms")

    def __init__(self) -> None:
        self._revisions = array("Q")
        self._times_ms = array("Q")
        self._authors: list[Author] = []
        self._digests = array("Q")  # the total of all earlier runs
        self._digest = 0
        self._first = 0  # Earlier runs are compacted.

    @property
    def digest(self) -> int:
        """The hash of the runs, which is part of the state hash."""
        return (self._digest - self._digests[self._first]) % PRIME if self._authors else 0

    def find(self, revision: int) -> Attribution | None:
        """Return the time and author of a revision, or None if they are not known."""
        number = bisect_right(self._revisions, revision, self._first) - 1
        if number < self._first or not self._times_ms[number]:
            return None
        return Attribution(self._times_ms[number], self._authors[number])

    def add(self, first_revision: int, unix_ms: int, author: Author) -> None:
        """Attribute the revisions from ``first_revision`` on, which follow all earlier ones."""
        authors = self._authors
        if not unix_ms:
            author = ANONYMOUS
        if authors and unix_ms == self._times_ms[-1] and author == authors[-1]:
            return
        self._revisions.append(first_revision)
        self._times_ms.append(unix_ms)
        authors.append(author)
        self._digests.append(self._digest)
        self._digest = (self._digest + attribution_digest(first_revision, unix_ms, author)) % PRIME

    def add_entry(
        self,
        after: int,
        until: int,
        unix_ms: int,
        authors: list[Author],
        outcomes: Sequence[Outcome],
    ) -> None:
        """Attribute the revisions in (``after``, ``until``], which one log entry has created.

        ``authors`` has the author of each outcome, or is empty if all are anonymous. The revisions
        that no command has created are those of expired leases.
        """
        for author, outcome in zip(authors or [ANONYMOUS] * len(outcomes), outcomes, strict=True):
            if outcome.revision > after:
                self.add(after + 1, unix_ms, author)
                after = outcome.revision
        if until > after:
            self.add(after + 1, unix_ms, EXPIRY)

    def compact(self, revision: int) -> None:
        """Drop the runs that end before ``revision``."""
        revisions, first = self._revisions, self._first
        if first + 1 >= len(revisions) or revisions[first + 1] > revision:
            return
        first = bisect_right(revisions, revision, first) - 1
        if 2 * first >= len(revisions):
            del revisions[:first]
            del self._times_ms[:first]
            del self._authors[:first]
            del self._digests[:first]
            first = 0
        self._first = first

    def view(self) -> Iterator[Run]:
        """Iterate over the present runs. Later changes do not affect the iterator."""
        first = self._first
        return zip(
            self._revisions[first:], self._times_ms[first:], self._authors[first:], strict=True
        )
