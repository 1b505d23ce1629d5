"""The pauses at an endpoint that does not serve joined calls."""

from kvorum.client.wire.join_rules import PAUSE_S_MAX, PAUSE_S_MIN, JoinPauses
from tests.unit.client.course import BROKEN, DONE, NO_LEADER


def test_pauses_double_up_to_a_limit_and_end_with_a_served_request() -> None:
    pauses, now_s = JoinPauses(), 0.0
    for number in range(15):
        pauses.record("a", [DONE, None, BROKEN, NO_LEADER], now_s)
        pauses.record("a", [None, None], now_s)  # It was under way at the same time.
        pause_s = min(PAUSE_S_MIN * 2**number, PAUSE_S_MAX)
        assert pauses.is_paused("a", now_s + pause_s * 0.99)
        assert not pauses.is_paused("b", now_s)
        now_s += pause_s * 1.01
        assert not pauses.is_paused("a", now_s)
    pauses.record("a", [DONE, DONE, None], now_s)
    assert not pauses.is_paused("a", now_s)
    pauses.record("a", [None, None], now_s)
    assert not pauses.is_paused("a", now_s + 2 * PAUSE_S_MIN)
