"""Mutants of rollbacks, with the kit of unit tests that detects them."""

import pytest

from kvorum.bulk.history import past_states
from kvorum.bulk.planning.reconciling import Plan
from tests.faults.mutants.mutant import Edit, Mutant
from tests.unit.bulk import test_past_states, test_reconciling


def check_rollbacks(_seed: int) -> None:
    test_reconciling.test_a_changed_key_is_guarded_although_it_sorts_last()
    try:
        test_past_states.test_stamps_that_decrease_matter_only_if_the_time_lies_between_them()
    except pytest.fail.Exception as failure:  # It is not an Exception, and cannot be pickled.
        raise AssertionError(str(failure)) from None


ROLLBACKS = (
    Mutant(
        "rollback-guards-any-keys",
        "a rollback of a large prefix does not guard the keys that it changes first",
        ("rollbacks",),
        (Edit(Plan, "guards", "[*changed, *self.first_keys]", "[*self.first_keys, *changed]"),),
    ),
    Mutant(
        "rollback-trusts-order-of-stamps",
        "a rollback to a time keeps an older change that is stamped later",
        ("rollbacks",),
        (Edit(past_states, "_check_order", "past.latest_ms > time_ms", "False"),),
    ),
)
