"""An instance refuses a write only if it turns valid settings invalid."""

import cProfile
import pstats
import sys
import threading
import tracemalloc
from dataclasses import dataclass
from random import Random
from typing import Any

import pytest

from kvorum.client.mirrors.answers import Answers
from kvorum.client.mirrors.mirror_state import typed_state
from kvorum.client.mirrors.type_validator import REMEMBERED_S
from kvorum.client.mirrors.validator import Validator
from kvorum.client.model import KeyValue
from kvorum.schemas.checks import REMARKS_MAX, Edit, Question, StepResult
from tests.unit.client.mirrors.asking_node import edits


class Instance:
    """The answers of a mirror that requires ``low <= high``, or else of one with this type."""

    def __init__(self, stored: list[Edit], kind: Any = None, check_s: float = 0) -> None:
        self.validations = 0

        @dataclass
        class Limits:
            low: int
            high: int

            def __post_init__(limits) -> None:  # noqa: N805 - self is the instance
                self.validations += 1
                threading.Event().wait(check_s)
                if limits.low > limits.high:
                    raise ValueError("low exceeds high")

        state = typed_state("app/", kind or Limits, 5, None, None, application=("shop", "v1"))
        self.validator: Validator[Any] = state.validator
        self.answers = Answers(self.validator)
        self.store(stored, is_whole=True)

    def store(self, stored: list[Edit], *, is_whole: bool = False) -> None:
        self.answers.take_stored(Question(1, stored, [], 2, is_whole))

    def results(self, *steps: list[Edit]) -> list[StepResult]:
        return self.answers.results(Question(1, [], list(steps), 2))

    def states(self, *steps: list[Edit]) -> list[str]:
        return [result.state for result in self.results(*steps)]

    def validate_stored(self, low: int, high: int) -> Any:
        items = {
            edit.key.decode(): KeyValue(edit.key.decode(), edit.value, 1, 1, 1)
            for edit in edits(low=low, high=high)
        }
        return self.validator.updated(items).validate().value


pytestmark = pytest.mark.usefixtures("virtual_clock")


def test_steps_build_on_those_before_them_that_are_not_refused() -> None:
    instance = Instance(edits(low=1, high=9))
    steps = edits(low=5), edits(high=4), edits(high=3), edits(low=8)
    assert instance.states(*steps) == ["accepted", "refused", "refused", "accepted"]
    assert instance.validations == 4
    assert instance.states(edits(high=4)) == ["accepted"]  # No step outlasts its question.
    assert instance.states(edits(high=None)) == ["refused"]


def test_a_repair_of_one_of_two_keys_is_not_refused() -> None:
    instance = Instance(edits(low="x", high="y"))
    steps = edits(low=1), edits(high=2), edits(high=0)
    assert instance.states(*steps) == ["invalid", "accepted", "refused"]


def test_stored_changes_update_or_replace_the_keys() -> None:
    instance = Instance(edits(low=1, high=9))
    assert instance.states(edits(low=5)) == ["accepted"]
    instance.store(edits(high=4))
    assert instance.states(edits(low=5)) == ["refused"]
    instance.store(edits(low=1), is_whole=True)
    assert instance.states(edits(low=2)) == ["invalid"]


@pytest.mark.parametrize("seed", range(20))
def test_a_series_of_questions_is_answered_as_by_new_instances(seed: int) -> None:
    random, stored = Random(seed), {"low": 1, "high": 9}
    instance = Instance(edits(**stored))
    for _ in range(10):
        steps = [{random.choice(("low", "high")): random.randint(0, 9)} for _ in range(4)]
        expected, proposed = [], dict(stored)
        for step in steps:
            expected += Instance(edits(**proposed)).states(edits(**step))
            if expected[-1] != "refused":
                proposed |= step
        assert instance.states(*(edits(**step) for step in steps)) == expected
        written = {**step for step in random.sample(steps, random.randint(0, 4))}
        stored |= written
        instance.store(edits(**written))


def test_only_the_warnings_about_written_keys_are_sent() -> None:
    instance = Instance(edits(low=1, high=9, old=1))
    [result] = instance.results(edits(hihg=5))
    assert [warning.key for warning in result.warnings] == ["app/hihg"]


def test_an_answer_is_bounded_and_printable() -> None:
    instance = Instance([], dict[str, int])
    [result] = instance.results(edits(**{f"{number}\x1b" + "k" * 999: "x" for number in range(50)}))
    assert len(result.problems) == REMARKS_MAX
    assert all(len(each.text) <= 300 and each.key.isprintable() for each in result.problems)


def test_values_that_are_not_json_are_read_as_the_watch_delivers_them() -> None:
    instance = Instance([], dict[str, int])
    text = Edit(b"app/\xff", b"5", "text/plain")
    assert instance.states([text], [Edit(b"app/b", b"\xff", "image/png")]) == [
        "accepted",
        "refused",
    ]


def test_slow_steps_are_left_to_another_question() -> None:
    instance = Instance(edits(low=1, high=9), check_s=0.08)
    assert instance.states(*(edits(low=low) for low in range(9))) == ["accepted"] * 3


def test_the_work_of_a_check_does_not_grow_with_the_keys() -> None:
    def calls_with(count: int) -> int:
        instance = Instance(edits(**{str(number): 1 for number in range(count)}), dict[str, int])
        instance.states(edits(first=1))
        instance.store(edits(first=1))
        profile = cProfile.Profile()
        assert profile.runcall(instance.states, edits(second=2)) == ["accepted"]
        return pstats.Stats(profile).total_calls

    assert calls_with(2000) < 1.2 * calls_with(10)


def test_a_check_copies_many_keys_only_for_the_value_that_it_builds() -> None:
    table = {str(number): 1 for number in range(5000)}
    instance = Instance(edits(**table), dict[str, int])
    instance.states(edits(**{"1": 2}))
    tracemalloc.start()
    assert instance.states(edits(**{"2": 2})) == ["accepted"]
    _, peak_bytes = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert peak_bytes < 2 * sys.getsizeof(table)


# --- Slow validators -------------------------------------------------------------------------


def test_a_slow_refusal_does_not_validate_the_stored_keys_again() -> None:
    instance = Instance(edits(low=1, high=9), check_s=1)
    instance.validate_stored(1, 9)
    assert instance.states(edits(low=10)) == ["refused"]
    assert instance.validations == 2


def test_the_value_of_a_question_is_used_once_and_only_for_the_same_keys() -> None:
    instance = Instance(edits(low=1, high=9), check_s=1)
    instance.states(edits(low=2))
    assert (instance.validate_stored(3, 9).low, instance.validations) == (3, 2)
    assert (instance.validate_stored(2, 9).low, instance.validations) == (2, 2)
    assert (instance.validate_stored(2, 9).low, instance.validations) == (2, 3)


def test_the_value_of_a_question_expires() -> None:
    instance = Instance(edits(low=1, high=9), check_s=1)
    instance.states(edits(low=2))
    threading.Event().wait(REMEMBERED_S + 1)
    instance.validate_stored(2, 9)
    assert instance.validations == 2
