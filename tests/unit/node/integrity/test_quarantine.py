"""A peer's report counts as confirmed only after a quorum round that began later."""

import pytest

from kvorum.node.integrity.divergence import Comparison
from kvorum.node.integrity.quarantine import Reporter, Reports
from tests.support.node.fakes import OTHER, SELF, THIRD, node_context

OLD = Comparison(lost_progress="old")


def reporter(started_round, confirmed_round, incarnation=1):
    return Reporter(
        member=OTHER,
        name="other",
        incarnation=incarnation,
        members=(SELF, OTHER, THIRD),
        is_dialled=True,
        started_round=started_round,
        confirmed_round=confirmed_round,
        has_quorum=bool(confirmed_round),
    )


@pytest.mark.parametrize(
    ("handshakes", "is_confirmed"),
    [
        pytest.param([(10, 10)], False, id="one report"),
        pytest.param([(10, 9), (11, 10)], False, id="a round that began before the report"),
        pytest.param([(10, 10), (11, 11)], True, id="a later round"),
        pytest.param([(10, 10), (11, 10), (11, 11)], True, id="later than the first report"),
        pytest.param([(10, 10), (12, 0)], False, id="the quorum is lost"),
        pytest.param([(10, 10), (5, 5)], False, id="reverted"),
        pytest.param([(10, 10), (5, 5), (6, 6)], True, id="a round after the revert"),
        pytest.param([(10, 10), (20, 20, 2)], False, id="a new incarnation"),
        pytest.param([(10, 10), (20, 20, 2), (21, 21, 2)], True, id="its next round"),
    ],
)
def test_a_report_is_confirmed_by_a_later_round_of_the_same_process(handshakes, is_confirmed):
    reports = Reports(node_context())
    for rounds in handshakes:
        reports.add(reporter(*rounds), OLD)
    assert [report.is_confirmed for report in reports.current()] == [is_confirmed]


def test_rounds_from_before_the_objection_confirm_nothing():
    reports = Reports(node_context())
    reports.add(reporter(10, 10), Comparison())
    reports.add(reporter(11, 11), OLD)
    assert [report.is_confirmed for report in reports.current()] == [False]
