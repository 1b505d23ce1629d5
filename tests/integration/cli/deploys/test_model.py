"""Editors, deploys, reverts and slow validators at once. `make mutants` shows that it can fail."""

import pytest

from tests.integration.cli.deploys.rules import Run
from tests.integration.cli.deploys.workload import play


@pytest.mark.parametrize(
    "seed", [1, 2, *(pytest.param(seed, marks=pytest.mark.long) for seed in range(3, 41))]
)
def test_no_change_is_undone_and_each_exit_code_is_true(seed: int) -> None:
    run = Run(*play(seed))
    run.check()
    assert {command.ran.code for command in run.commands} > {0}, "the run has no failure"
