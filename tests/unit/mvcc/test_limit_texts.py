"""The error of a limit gives the number that the state machine enforces."""

import pytest

from kvorum.mvcc import types
from kvorum.mvcc.apply import COMPARED_BYTES_MAX
from kvorum.mvcc.thresholds import THRESHOLDS
from kvorum.mvcc.types import Outcome, Status


@pytest.mark.parametrize(
    ("message", "limit"),
    [
        (types.LEASES_FULL_MESSAGE, f"{THRESHOLDS.leases_max:,} leases"),
        (types.TOO_MANY_DELETED_MESSAGE, f"{THRESHOLDS.delete_keys_max:,} keys"),
        (
            types.TOO_MANY_COMPARED_MESSAGE,
            f"{THRESHOLDS.compared_keys_max:,} keys and {COMPARED_BYTES_MAX >> 20} MiB of JSON",
        ),
    ],
)
def test_the_detail_has_the_limit(message: str, limit: str) -> None:
    outcome = Outcome("", Status.TOO_MANY, message, 1, 0)
    assert outcome.detail == f"{message} (the limit is {limit})"
