"""The frames for retained histories in the change feed of continuous backups (format level 12).

A batch of :mod:`kvorum.mvcc.changes` already has every event, and a replay knows the record that
each one replaces. While any prefix is declared, a batch therefore adds only the declarations, and
the times, authors and changesets of its revisions.
"""

from collections.abc import Iterator, Sequence
from itertools import batched, chain

from kvorum.mvcc.history.attribution import Run
from kvorum.mvcc.history.attribution_table import ATTRIBUTIONS
from kvorum.mvcc.history.retention_table import RETENTION
from kvorum.mvcc.history.structs import LabelRow
from kvorum.mvcc.space.declaration_table import DECLARATIONS
from kvorum.mvcc.table import State
from kvorum.mvcc.types import RetentionDeclaration, Row, Start

_FRAME_ROWS = 512


class DeclarationsFrame(Row, frozen=True, tag=19):
    """The declarations after a batch, each with the start of its history.

    The messages of the revisions after ``charged_after`` count toward their budgets. ``quotas``
    has the prefixes that have one.
    """

    histories: Sequence[tuple[RetentionDeclaration, Start]]
    charged_after: int
    quotas: Sequence[tuple[bytes, int]] = ()


class Authors(Row, frozen=True, tag=20):
    """The runs of revisions with one time and author that cover a batch."""

    rows: Sequence[Run]


class Changesets(Row, frozen=True, tag=21):
    """The labels of a batch's revisions."""

    rows: Sequence[LabelRow]


RetainedFrame = DeclarationsFrame | Authors | Changesets


def retained_frames(state: State, after: int) -> Iterator[RetainedFrame]:
    """Return the frames for the revisions after ``after``. Later changes do not affect them."""
    retention, attributions = state[RETENTION], state[ATTRIBUTIONS]
    quotas = state[DECLARATIONS].quotas
    if not retention.histories:
        return iter([DeclarationsFrame((), attributions.charged_after, quotas)] if quotas else [])
    histories = [(history.declaration, history.start) for history in retention.histories]
    runs = batched(attributions.view(after + 1), _FRAME_ROWS, strict=False)
    labels = batched(attributions.labels.view(after).rows, _FRAME_ROWS, strict=False)
    declared = DeclarationsFrame(histories, attributions.charged_after, quotas)
    return chain((declared,), map(Authors, runs), map(Changesets, labels))
