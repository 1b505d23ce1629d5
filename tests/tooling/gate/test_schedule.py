"""The order in which the gate starts its steps."""

from tools.gate.schedule import Outcome, Result, Schedule
from tools.gate.steps import Lane, Step

PASSED = Result(Outcome.PASSED)


def schedule_of(*steps: Step) -> Schedule:
    return Schedule(steps, [step.name for step in steps], passed={})


def start_all(schedule: Schedule) -> list[Step]:
    return list(iter(schedule.start_next, None))


def test_lanes_run_side_by_side_and_each_runs_in_order():
    first, second = Step("first", Lane.PROCESSES), Step("second", Lane.PROCESSES)
    search = Step("search", Lane.SEARCHES)
    schedule = schedule_of(first, second, search)
    assert start_all(schedule) == [first, search]
    schedule.finish(first, PASSED)
    assert start_all(schedule) == [second]


def test_nothing_runs_beside_a_step_that_needs_an_idle_machine():
    steps = Step("before", Lane.SOAK), Step("alone", Lane.ALONE), Step("after", Lane.SEARCHES)
    schedule = schedule_of(*steps)
    for step in steps:
        assert start_all(schedule) == [step]
        schedule.finish(step, PASSED)
    assert schedule.results == dict.fromkeys(steps, PASSED)
