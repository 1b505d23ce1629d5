"""Clones, old disk images and damaged logs are kept out of a simulated cluster, and repaired."""

import pytest

from tests.faults.simulation.copy_scenarios import SCENARIOS, play


@pytest.mark.parametrize("scenario", SCENARIOS, ids=lambda scenario: scenario.__name__)
def test_scenario(scenario):
    play(scenario, seed=1)
