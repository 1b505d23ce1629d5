"""The rows and views of retained tables. Compiled modules cannot define Structs."""

from collections.abc import Iterator, Sequence

from msgspec import Struct

from kvorum.mvcc.changesets import LabelsView, PartialView
from kvorum.mvcc.types import Attribution, Declaration, Record, Start


class RetainedChange(Struct, frozen=True, gc=False, order=True):
    """A row of a table. Its first three fields are unique, and order the index.

    ``ordinal`` is the change's position among all events of its revision, and ``time_ms`` is log
    time. With the default ``ordinal``, it sorts before the rows of its key and revision. A table's
    first row of a revision is charged the ``message_bytes`` of that revision's message.
    """

    key: bytes
    revision: int
    ordinal: int = -1
    previous: Record | None = None
    time_ms: int = 0
    attribution: Attribution | None = None
    message_bytes: int = 0
    size_before: int = 0
    digest_before: int = 0


class Discards(Struct, frozen=True):
    """The oldest rows of a table: their number, their size, and the last of them."""

    changes: int = 0
    size_bytes: int = 0
    last: RetainedChange | None = None


class TableView(Struct, frozen=True):
    """A point-in-time view of a table. ``rows`` can be read once."""

    declaration: Declaration
    start: Start
    rows: Iterator[RetainedChange]
    rows_digest: int
    labels: LabelsView
    partial: PartialView


class HomesView(Struct, frozen=True):
    """A copy of :class:`~kvorum.mvcc.folder_table.Homes`, with their hash."""

    changesets: Sequence[int]
    parts: Sequence[int]
    digest: int
