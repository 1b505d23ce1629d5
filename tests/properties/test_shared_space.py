"""The quotas of prefixes and the reserve of a full store, against the reference model."""

import pytest

from kvorum.schemas.space import Limit
from tests.faults.mutants.space_kit import compare_teams


@pytest.mark.parametrize("first_seed", [1, 5])
def test_quotas_and_the_reserve_decide_as_the_model_does(first_seed: int) -> None:
    limits = set().union(*map(compare_teams, range(first_seed, first_seed + 4)))
    assert limits >= {Limit.FULL, Limit.RESERVE, Limit.PREFIX, Limit.LOCKS}
