"""The immutable values of the histories: rows, and views of them.

They have a module of their own because mypyc cannot compile a ``Struct``.
"""

from collections.abc import Iterable, Iterator, Sequence

from msgspec import Struct

from kvorum.mvcc.types import Attribution, Label, Record, RetentionDeclaration, Start

type LabelRow = tuple[int, Label]
"""A revision and its label."""


class RetainedChange(Struct, frozen=True, gc=False, order=True):
    """A row of a history. Its first three fields are unique, and order the index.

    ``ordinal`` is the change's position among all events of its revision, and ``time_ms`` is log
    time. With the default ``ordinal``, it sorts before the rows of its key and revision. A
    history's first row of a revision is charged the ``message_bytes`` of that revision's message.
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
    """The oldest rows of a history: their number, their size, and the last of them."""

    changes: int = 0
    size_bytes: int = 0
    last: RetainedChange | None = None


class LabelsView(Struct, frozen=True):
    """A point-in-time view of labels, with their hash. ``rows`` can be read once."""

    rows: Iterable[LabelRow] = ()
    digest: int = 0


class PartialView(Struct, frozen=True):
    """A copy of :class:`~.changesets.PartialChangesets`, with their hash."""

    until: int = 0
    numbers: Sequence[int] = ()
    digest: int = 0


class StartedView(Struct, frozen=True):
    """A copy of :class:`~.folder_history.StartedChangesets`, with their hash."""

    changesets: Sequence[int]
    writes: Sequence[int]
    digest: int


class PrefixHistoryView(Struct, frozen=True):
    """A point-in-time view of a history. ``rows`` can be read once."""

    declaration: RetentionDeclaration
    start: Start
    rows: Iterator[RetainedChange]
    rows_digest: int
    labels: LabelsView
    partial: PartialView
