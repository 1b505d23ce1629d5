"""A table of several chunks finds its rows."""

import pytest

from kvorum.mvcc.history.prefix_history import PrefixHistory
from kvorum.mvcc.history.rows import CHUNK_ROWS
from kvorum.mvcc.types import EVERYTHING, RetentionDeclaration, Start, StartReason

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


def test_a_full_history_of_a_hot_key_has_its_newest_rows_and_leaves_views_alone() -> None:
    history = PrefixHistory(RetentionDeclaration(b"p/", 0, 0), Start(0, 0, 0, StartReason.DECLARED))
    views = {}
    for revision in range(1, 2 * ROWS):
        row_bytes = history.add(b"p/k", None, (revision, 0), revision, None)
        history.shorten(ROWS * row_bytes)
        first = history.first_after(b"p/k", history.start.revision)
        assert first.revision == max(0, revision - ROWS) + 1
        if revision % 100 == 0:
            views[revision] = history.view()
    for newest, view in views.items():
        assert [row.revision for row in view.rows] == [*range(1, newest + 1)][-ROWS:]
    assert [row.revision for row in history.of_key(b"p/k")] == [*range(revision, ROWS - 1, -1)]
    for count in (CHUNK_ROWS, 3, 2, 1, 0):
        history.shorten(count * row_bytes)
        while history.needs_sweep:
            history.sweep()
        assert len(list(history.of_key(b"p/k"))) == count
    assert list(history.firsts_after(EVERYTHING, 0)) == []
