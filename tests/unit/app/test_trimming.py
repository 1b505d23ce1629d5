"""When freed memory is returned to the system."""

from kvorum.app.trimming import REPEAT_AFTER, SLACK_BYTES, TrimSchedule


def test_the_heap_is_trimmed_after_recovery_and_twice_after_memory_was_freed() -> None:
    schedule = TrimSchedule()
    assert [schedule.is_due(SLACK_BYTES) for _ in range(10)] == [True] + [False] * 9
    assert schedule.is_due(SLACK_BYTES + 1)
    due = [schedule.is_due(0) for _ in range(3 * REPEAT_AFTER)]
    assert [number for number, is_due in enumerate(due, 1) if is_due] == [REPEAT_AFTER]
