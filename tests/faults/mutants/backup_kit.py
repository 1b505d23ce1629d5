"""A kit that runs the state machine test of continuous backups."""

import hypothesis
from hypothesis.stateful import run_state_machine_as_test

from tests.properties.test_backup_timelines import SETTINGS, Backups


def drill(seed: int) -> None:
    """Run a few histories of writes, faults and restores."""

    @hypothesis.seed(seed)
    def machine() -> Backups:
        return Backups()

    # `make mutants` runs without pytest's profile, which turns off the time limits.
    few = hypothesis.settings(
        SETTINGS,
        max_examples=8,
        derandomize=False,
        print_blob=False,
        database=None,
        deadline=None,
        suppress_health_check=[hypothesis.HealthCheck.too_slow],
    )
    run_state_machine_as_test(machine, settings=few)
