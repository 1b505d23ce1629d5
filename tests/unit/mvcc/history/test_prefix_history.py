"""A table of several chunks finds its rows."""

import pytest

from kvorum.mvcc.history.prefix_history import CHUNK_ROWS, PrefixHistory
from kvorum.mvcc.types import RetentionDeclaration, Start, StartReason

ROWS = 3 * CHUNK_ROWS + 7


@pytest.mark.parametrize("dropped", [0, 1, CHUNK_ROWS - 1, CHUNK_ROWS, CHUNK_ROWS + 9, ROWS])
def test_rows_are_counted_across_chunks(dropped: int) -> None:
    table = PrefixHistory(RetentionDeclaration(b"p/", 0, 0), Start(0, 0, 0, StartReason.DECLARED))
    for revision in range(1, ROWS + 1):
        table.add(b"p/k", None, (revision, 0), revision, None)
    table.drop(table.until(dropped), StartReason.BUDGET)
    for revision in range(dropped, ROWS + 2):
        assert table.until(revision).changes == min(revision, ROWS) - dropped
    assert [row.revision for row in table.back_from(ROWS, 0)] == [*range(ROWS, dropped, -1)]
