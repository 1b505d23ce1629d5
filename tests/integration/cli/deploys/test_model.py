"""Seeded runs of editors, deploys and reverts. `make mutants` shows that they can fail."""

import pytest

from tests.integration.cli.deploys import sequences
from tests.integration.cli.deploys.rules import Run
from tests.integration.cli.deploys.workload import play
from tests.support.cli.team import Team


@pytest.mark.parametrize(
    "seed", [1, 2, *(pytest.param(seed, marks=pytest.mark.long) for seed in range(3, 41))]
)
def test_no_change_is_undone_and_each_exit_code_is_true(seed: int) -> None:
    run = Run(*play(seed))
    run.check()
    assert {command.ran.code for command in run.commands} > {0}, "the run has no failure"


@pytest.mark.parametrize(
    "seed", [1, 2, 3, *(pytest.param(seed, marks=pytest.mark.long) for seed in range(4, 41))]
)
def test_each_step_of_a_sequence_has_the_predicted_result(team: Team, seed: int) -> None:
    sequences.play(team, seed)
