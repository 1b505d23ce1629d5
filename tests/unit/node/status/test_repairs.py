"""The advice for a cluster in which no repair can start, and the notice after a repair."""

import pytest

from kvorum.node.fence import Cause
from kvorum.node.status.repairs import NOTICE_S, check_recovery, check_repair, check_without_log
from kvorum.schemas.health_issues import Kind
from tests.support.cli.statuses import THREE, member

ENDS = {1: (2, 90), 2: (3, 40), 3: (3, 41)}


def advice(causes: dict[int, Cause], ends: dict[int, tuple[int, int]] = ENDS) -> str:
    by_id = {f"h:{number}": cause for number, cause in causes.items()}
    issues = list(check_recovery(THREE, by_id, {f"h:{n}": end for n, end in ends.items()}))
    assert {issue.kind for issue in issues} <= {Kind.NEEDS_RECOVERY}
    return "".join(issue.text for issue in issues)


def test_a_quarantined_minority_needs_no_operator() -> None:
    assert not advice({1: Cause.OUTDATED})
    replicas = [*THREE, member(4, role="learner")]
    assert not list(check_recovery(replicas, dict.fromkeys(("h:1", "h:4"), Cause.OUTDATED), {}))


def test_the_newest_log_has_the_highest_term_and_then_the_highest_index() -> None:
    text = advice({1: Cause.OUTDATED, 2: Cause.OUTDATED})
    assert "Node-3 has the newest data (entry 41 of term 3)" in text
    assert "`kvorum recover --data-dir DIR` on Node-3" in text


def test_a_node_whose_state_is_wrong_is_the_last_choice() -> None:
    assert "DIR` on Node-2" in advice({1: Cause.OUTDATED, 2: Cause.OUTDATED, 3: Cause.DIVERGED})


def test_unreadable_logs_do_not_prevent_the_advice_but_an_unknown_sound_one_does() -> None:
    assert "DIR` on Node-3" in advice(dict.fromkeys((1, 2), Cause.LOG_DAMAGED), {3: (3, 41)})
    text = advice(dict.fromkeys((1, 2), Cause.OUTDATED), {1: (3, 1), 2: (3, 2)})
    assert "unless Node-3 has newer. Compare the nodes" in text


def test_data_that_is_only_in_memory_is_saved_and_not_recovered() -> None:
    text = advice(dict.fromkeys((1, 2, 3), Cause.DIRECTORY_LOST))
    assert "kvorum snapshot save" in text
    assert "kvorum recover" not in text


def test_a_restart_is_advised_if_it_restores_the_majority() -> None:
    assert "Restart Node-2;" in advice({1: Cause.OUTDATED, 2: Cause.MEMORY_DAMAGED})


@pytest.mark.parametrize(("names", "count"), [(["a"], 0), (["a", "b"], 1)])
def test_a_node_without_a_log_advises_if_it_is_not_alone(names: list[str], count: int) -> None:
    assert [issue.kind for issue in check_without_log(names)] == [Kind.NEEDS_RECOVERY] * count


@pytest.mark.parametrize(("age_s", "count"), [(0, 1), (NOTICE_S - 1, 1), (NOTICE_S, 0)])
def test_a_repair_is_a_notice_for_a_week(age_s: float, count: int) -> None:
    assert [each.severity for each in check_repair("a", age_s, "why")] == ["notice"] * count
