"""Finding the revision at a time, and paging through the history."""

from types import SimpleNamespace

import pytest

from kvorum.bulk.history import past_states
from kvorum.bulk.history.past_states import ChangeHistory
from kvorum.bulk.selection import Scope
from kvorum.client.request import Call
from kvorum.client.wire.history_calls import ChangesPage, WireChange
from kvorum.util.reporting import ToolError

NOW_MS = 1_800_000_000_000
AGES = {30: (1000, 1100), 20: (5000, 9000), 10: (20_000, 20_100)}


def revision_at(age_ms: int, ages: dict[int, tuple[int, int | None] | int]) -> int:
    """Select a revision among changes that have the bounds of an age, or the age of a stamp."""
    items = [
        WireChange(revision, "a", None, None, 0, 0, NOW_MS - age, "anonymous")
        if isinstance(age, int)
        else WireChange(revision, "a", None, None, *age)
        for revision, age in ages.items()
    ]
    pages = iter([ChangesPage([], 40, 3, 60_000, "35.0"), ChangesPage(items, 41, 3, 60_000)])
    client = SimpleNamespace(executor=SimpleNamespace(run=lambda _: next(pages)))
    history = ChangeHistory(client, Scope("a", is_prefix=False), lambda: NOW_MS / 1000)
    return past_states.revision_at([history], NOW_MS - age_ms)


@pytest.mark.parametrize(("age_ms", "revision"), [(1000, 30), (1200, 20), (9500, 10), (60_000, 9)])
def test_a_time_selects_the_changes_before_it(age_ms: int, revision: int) -> None:
    assert revision_at(age_ms, AGES) == revision


def test_without_changes_a_time_selects_the_revision_that_was_read() -> None:
    assert revision_at(5000, {}) == 40


def test_a_change_from_before_a_restart_precedes_only_later_times() -> None:
    assert revision_at(4000, {20: (5000, None)}) == 20
    with pytest.raises(ToolError, match="or earlier, is uncertain because of downtime"):
        revision_at(6000, {20: (5000, None)})


@pytest.mark.parametrize(
    ("age_ms", "reason"), [(1050, "too close"), (7000, "downtime"), (60_001, "back to revision 3")]
)
def test_a_time_is_never_guessed(age_ms: int, reason: str) -> None:
    with pytest.raises(ToolError, match=reason):
        revision_at(age_ms, AGES)


@pytest.mark.parametrize(("age_ms", "revision"), [(1000, 30), (1001, 20), (5000, 20), (5001, 9)])
def test_a_stamp_is_exact_to_the_millisecond(age_ms: int, revision: int) -> None:
    assert revision_at(age_ms, {30: 1000, 20: 5000, 10: 5000}) == revision


def test_stamps_that_decrease_matter_only_if_the_time_lies_between_them() -> None:
    ages = {30: 1000, 20: 9000, 15: 9500, 10: 5000}
    assert (revision_at(2000, ages), revision_at(9600, ages)) == (20, 9)
    with pytest.raises(ToolError, match=r"revision 10 has the time .* the later revision 20"):
        revision_at(7000, ages)


def test_the_last_change_without_a_stamp_needs_certain_bounds() -> None:
    ages = {30: 1000, 20: (5000, None)}
    assert revision_at(2000, ages) == 20
    with pytest.raises(ToolError, match="uncertain"):
        revision_at(6000, ages)


def test_changes_of_internal_keys_do_not_take_a_request_each() -> None:
    keys = ["_locks/a"] * 5000 + ["a", "b"]
    requests = []

    def run(call: Call[ChangesPage]) -> ChangesPage:
        query = dict(call.query)
        requests.append(query)
        start = int(query["cursor"] or 0)
        end = start + int(query["limit"])
        items = [WireChange(1, key, None, None, 0, 0) for key in keys[start:end]]
        return ChangesPage(items, 1, 0, 0, str(end) if end < len(keys) else "")

    client = SimpleNamespace(executor=SimpleNamespace(run=run))
    history = ChangeHistory(client, Scope("", is_prefix=True), lambda: 0)
    assert [past.change.key for past in history.read(1, values=True)] == ["a"]
    assert (history.has_more(), history.has_more(), len(requests) < 30) == (True, False, True)
