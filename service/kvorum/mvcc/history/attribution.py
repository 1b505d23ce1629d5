"""The time and the author of each revision in the history (format level 10).

The leader stamps each batch with its Unix time, and a command's request ID names its author. Every
node therefore records the same values. They are only shown: no outcome and no expiry depends on
them, and a wrong time is never corrected.

Consecutive revisions with the same time and author form a *run*, so a batch of one user's writes
costs one run. As in :mod:`kvorum.mvcc.history.event_history`, each run has the running total of the
digests before it, which makes compaction cheap however much it discards.

A run has the user's name as it was when the entry started. Runs are hashed, and are in snapshots.
"""

from array import array
from bisect import bisect_right
from collections.abc import Iterator, Sequence
from typing import Final

from kvorum.mvcc.commands import Command, Mode
from kvorum.mvcc.hashing import PRIME, REVISION_FACTOR, author_factor
from kvorum.mvcc.history.changesets import Labels
from kvorum.mvcc.types import ADMIN, ANONYMOUS, EXPIRY, Attribution, Author, AuthorKind, Outcome
from kvorum.mvcc.users.auth import ROOT, AuthState

type Run = tuple[int, int, Author]
"""A run's first revision, its Unix time in milliseconds (0 if unstamped) and its author."""

_USER_MARK: Final = "@"
MESSAGE_BYTES: Final = 128
"""The approximate memory of a revision's label, excluding the text of its message."""
NO_REVISION: Final = 1 << 62


def prefix_of(user: int) -> str:
    """Return the prefix that keeps a user's request IDs distinct from those of other users.

    ``user`` is the user's number, or 0 for the admin socket. The prefix contains a space, which a
    client's request ID cannot. Replicas derive authors from it, so it must never change.
    """
    return f"{_USER_MARK}{user} "


def authors_of(commands: Sequence[Command], users: AuthState) -> list[Author]:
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


def user_name_of(request_id: str, users: AuthState) -> str:
    """Return the user that sent a command: root for the admin socket, and "" if it is anonymous."""
    head, space, _ = request_id.partition(" ")
    if not space or users.mode is Mode.OFF:
        return ""
    author = _author_of(head.removeprefix(_USER_MARK), users)
    return ROOT if author == ADMIN else author.name


def _author_of(number: str, users: AuthState) -> Author:
    if number == "0":
        return ADMIN
    user = users.user_of(int(number)) if number.isascii() and number.isdigit() else None
    return ANONYMOUS if user is None else Author(AuthorKind.USER, user.name)


class Attributions:
    """The runs that cover the history, and older ones until :meth:`trim` frees them.

    Only the runs from the one with the compacted revision on are replicated state. That revision's
    time says how far back the history reaches. Revisions from before format level 10 precede the
    first run. ``labels`` has the changesets of the same history. Their messages count toward the
    size of a history after the revision ``charged_after``, at which format level 12 began.
    """

    __slots__ = (
        "_author",
        "_authors",
        "_digest",
        "_digests",
        "_factor",
        "_found",
        "_found_end",
        "_found_first",
        "_found_number",
        "_revisions",
        "_times_ms",
        "_unix_ms",
        "charged_after",
        "labels",
    )

    def __init__(self) -> None:
        self._revisions = array("Q")
        self._times_ms = array("Q")
        self._authors: list[Author] = []
        self._digests = array("Q")  # the total of all earlier runs
        self._digest = 0
        self.labels = Labels()
        self.charged_after = NO_REVISION
        # These describe the last run.
        self._unix_ms = -1
        self._author = ANONYMOUS
        self._factor = author_factor(ANONYMOUS)
        # Folders look up one revision after another, so the run that was found last is cached.
        self._found: Attribution | None = None
        self._found_number = self._found_first = 0
        self._found_end = -1  # the first revision of the next run, or -1 if nothing is cached

    def digest(self, compacted_revision: int) -> int:
        """Return the hash of the runs, which is part of the state hash."""
        if not self._authors:
            return 0
        return (self._digest - self._digests[self._first(compacted_revision)]) % PRIME

    def find(self, revision: int) -> Attribution | None:
        """Return the time and author of a readable revision, or None if they are not known."""
        if self._found_first <= revision < self._found_end:
            return self._found
        number, count = self._found_number + 1, len(self._authors)
        if revision != self._found_end:
            number = bisect_right(self._revisions, revision) - 1
        if number < 0:
            return None
        unix_ms = self._times_ms[number]
        self._found = Attribution(unix_ms, self._authors[number]) if unix_ms else None
        self._found_number, self._found_first = number, revision
        self._found_end = self._revisions[number + 1] if number + 1 < count else -1
        return self._found

    def message_bytes(self, revision: int) -> int:
        """Return what the message of a readable revision costs in each history that has it."""
        message = self.labels.find(revision).message if revision > self.charged_after else ""
        if not message:
            return 0
        # One emoji makes Python store each character of a string in four bytes.
        return MESSAGE_BYTES + len(message) * (1 if message.isascii() else 4)

    def add(self, first_revision: int, unix_ms: int, author: Author) -> None:
        """Attribute the revisions from ``first_revision`` on, which follow all earlier ones."""
        if not unix_ms:
            author = ANONYMOUS
        if author is not self._author and author != self._author:
            self._author = author
            self._factor = author_factor(author)
        elif unix_ms == self._unix_ms:
            return
        self._unix_ms = unix_ms
        self._revisions.append(first_revision)
        self._times_ms.append(unix_ms)
        self._authors.append(self._author)
        self._digests.append(self._digest)
        # This is attribution_digest(), which most log entries would otherwise call.
        digest = self._factor * (first_revision * REVISION_FACTOR + unix_ms)
        self._digest = (self._digest + digest) % PRIME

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

    def trim(self, compacted_revision: int) -> None:
        """Free the compacted runs if they are the majority. This changes no result."""
        self.labels.trim(compacted_revision)
        first = self._first(compacted_revision)
        if 2 * first > len(self._authors):
            del self._revisions[:first]
            del self._times_ms[:first]
            del self._authors[:first]
            del self._digests[:first]
            self._found_end = -1

    def view(self, compacted_revision: int) -> Iterator[Run]:
        """Iterate over the present runs. Later changes do not affect the iterator."""
        first = self._first(compacted_revision)
        return zip(
            self._revisions[first:], self._times_ms[first:], self._authors[first:], strict=True
        )

    def _first(self, compacted_revision: int) -> int:
        return max(0, bisect_right(self._revisions, compacted_revision) - 1)
