"""The guarantees about time hold in the simulator, and its checks detect when they do not."""

import pytest

from tests.faults.mutants.catalogue import MUTANTS
from tests.faults.mutants.mutant import planted
from tests.faults.mutants.timing import TIMING_KITS
from tests.simulator.simulation import Failed

SEEDS = range(1, 21)
"""Which of them reaches a bug changes with every message that the nodes send."""


@pytest.mark.parametrize(
    ("name", "checked", "verdict"),
    [
        ("log-time-stops-for-slices", "abandoned leases", "the expiry of an abandoned lease"),
        ("timeouts-stop-for-slices", "blocked writes", "a response to a blocked write"),
        pytest.param(
            "few-renewals-per-commit",
            "renewals on a slow disk",
            "although it was being renewed",
            marks=pytest.mark.long,
        ),
        pytest.param(
            "heartbeats-trusted-for-ever",
            "stale ages",
            "but lacked revision",
            marks=pytest.mark.long,
        ),
        ("format-raise-not-awaited", "early requests", "rejected its first request"),
    ],
)
def test_a_seed_passes_unless_the_bug_is_planted(name: str, checked: str, verdict: str) -> None:
    kit = TIMING_KITS[MUTANTS[name].kits[0]]
    assert kit(1).told[checked]
    with planted(MUTANTS[name]), pytest.raises(Failed, match=verdict):
        list(map(kit, SEEDS))
