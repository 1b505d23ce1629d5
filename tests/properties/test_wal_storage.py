"""Acknowledged data survives crashes in any mix of log and snapshot operations.

Each test appends batches, takes and receives snapshots, and releases segments, with a power cut at
any disk operation. Recovery must find the whole history up to the last completed step, or up to the
interrupted one.
"""

import asyncio
from random import Random

from hypothesis import given, settings
from hypothesis import strategies as st

from tests.properties.wal_model import Step, lives, suffer

OPERATIONS_MAX = 60


@settings(max_examples=150, deadline=None)
@given(
    life=lives(),
    cuts=st.lists(st.integers(0, OPERATIONS_MAX), min_size=1, max_size=4),
    seed=st.integers(0, 2**32),
)
def test_nothing_acknowledged_is_lost_by_power_cuts(
    life: list[Step], cuts: list[int], seed: int
) -> None:
    asyncio.run(suffer(life, cuts, Random(seed)))
