"""Recognition of conditions that keep recurring for a minute."""

from kvorum.util.logs import BREAK_S, KEYS_MAX, LONG_S, RecurrenceTracker


class Clock:
    now_s = 0.0

    def __call__(self) -> float:
        return self.now_s


def test_a_condition_is_persistent_after_a_minute() -> None:
    clock = Clock()
    lasting = RecurrenceTracker(clock)
    assert lasting.is_new("a")
    while clock.now_s < LONG_S:
        assert not lasting.is_long("a")
        assert not lasting.is_new("a")
        clock.now_s += BREAK_S
    assert lasting.is_long("a")
    lasting.restart("a")
    assert not lasting.is_long("a")
    assert not lasting.is_new("a")


def test_a_break_resets_a_condition() -> None:
    clock = Clock()
    lasting = RecurrenceTracker(clock)
    lasting.is_long("a")
    clock.now_s = LONG_S
    assert lasting.is_new("a")
    assert not lasting.is_long("a")


def test_the_number_of_keys_is_bounded() -> None:
    lasting = RecurrenceTracker(Clock())
    for number in range(2 * KEYS_MAX):
        lasting.is_long(number)
    assert sum(not lasting.is_new(number) for number in range(2 * KEYS_MAX)) == KEYS_MAX
