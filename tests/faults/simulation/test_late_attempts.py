"""The simulator delivers abandoned attempts after their outcomes were evicted."""

from tests.faults.mutants.catalogue import MUTANTS
from tests.faults.mutants.hunt import fails
from tests.faults.mutants.kits import late_attempts


def test_late_attempts_are_rejected_and_their_senders_continue() -> None:
    counts = late_attempts(1).told
    assert counts["attempts too old"] > 0
    assert counts["dated writes"] > 20


def test_without_the_check_a_late_attempt_is_executed_again() -> None:
    mutant = MUTANTS["late-attempt-accepted"]
    assert any("again" in fails(mutant, "late attempts", seed) for seed in (1, 2, 3))
