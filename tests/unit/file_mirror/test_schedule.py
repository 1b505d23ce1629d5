"""When a mirrored file changes, and to which state."""

import math

import pytest

from kvorum.file_mirror.schedule import Schedule


class Timeline:
    """Drives a schedule whose states are revisions, and lists its writes with their times."""

    def __init__(self) -> None:
        self.schedule = Schedule[int]()
        self.now_s = 0.0
        self.written: list[tuple[float, int]] = []
        self.revision = 1
        self.schedule.interrupted(0)
        self.validate(1)
        self.wait(0)
        assert self.written.pop() == (0, 1), "the first state is written at once"

    def arrive(self, *, continues: int = 0, keys: int = 1) -> int:
        self.revision += 1
        self.schedule.arrived(self.revision, continues, keys, self.now_s)
        return self.revision

    def validate(self, revision: int, *, is_valid: bool = True) -> None:
        self.schedule.validated(revision, (revision, revision) if is_valid else None, self.now_s)

    def write(self, *, continues: int = 0, keys: int = 1, is_valid: bool = True) -> int:
        self.validate(self.arrive(continues=continues, keys=keys), is_valid=is_valid)
        return self.revision

    def wait(self, seconds: float) -> None:
        end_s = self.now_s + seconds
        while self.schedule.due_s <= end_s:
            self.now_s = max(self.now_s, self.schedule.due_s)
            if (state := self.schedule.take(self.now_s)) is not None:
                self.written.append((round(self.now_s, 2), state))
        self.now_s = end_s

    def settle(self) -> list[tuple[float, int]]:
        self.wait(60)
        assert self.schedule.due_s == math.inf
        return self.written


@pytest.fixture
def timeline() -> Timeline:
    return Timeline()


def test_a_burst_is_written_once(timeline: Timeline) -> None:
    for _ in range(5):
        timeline.write()
        timeline.wait(0.1)
    assert timeline.settle() == [(0.7, 6)]


def test_a_slow_check_does_not_split_a_burst(timeline: Timeline) -> None:
    for revision in (timeline.arrive(), timeline.arrive()):
        timeline.wait(1)
        timeline.validate(revision)
    assert timeline.settle() == [(2, 3)]


@pytest.mark.parametrize("keys", [1, 2])
def test_endless_writes_delay_the_file_by_three_seconds(timeline: Timeline, keys: int) -> None:
    for _ in range(40):
        timeline.write(keys=keys)
        timeline.wait(0.25)
    assert [time_s for time_s, _ in timeline.written] == [3, 6, 9]


def test_a_long_import_is_written_whole_despite_other_writers(timeline: Timeline) -> None:
    changeset = timeline.write(keys=100)
    for _ in range(10):
        timeline.write()
        timeline.wait(1)
        timeline.write(continues=changeset)
    assert timeline.settle() == [(12, timeline.revision)]


def test_a_rejected_import_leaves_the_state_before_it(timeline: Timeline) -> None:
    kill_switch = timeline.write()
    changeset = timeline.write(keys=100)
    timeline.write(continues=changeset)
    timeline.write(continues=changeset, is_valid=False)
    assert timeline.settle() == [(2, kill_switch)]


def test_a_slow_bisection_exposes_no_batch(timeline: Timeline) -> None:
    changeset = timeline.arrive(keys=100)
    last = timeline.arrive(continues=changeset)
    timeline.wait(10)
    timeline.validate(changeset)
    timeline.wait(10)
    timeline.validate(last, is_valid=False)
    assert timeline.settle() == []


def test_an_import_that_continues_unseen_is_not_written(timeline: Timeline) -> None:
    timeline.write(keys=100)
    timeline.schedule.interrupted(timeline.now_s)
    timeline.validate(9, is_valid=False)
    assert timeline.settle() == []


def test_lost_revisions_block_nothing(timeline: Timeline) -> None:
    changeset = timeline.arrive(keys=100)
    timeline.arrive(continues=changeset)
    timeline.schedule.interrupted(timeline.now_s)
    timeline.validate(changeset)
    assert timeline.settle() == [(2, changeset)]
