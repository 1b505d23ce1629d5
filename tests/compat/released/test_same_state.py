"""A log produces the same states as in the release that recorded it.

Members apply the same entries with different programs, during an upgrade or in the replay after it.
A member that reached a different state would be quarantined by the hash comparison.
"""

import pytest

from tests.compat.released.kept import HERE, read
from tests.compat.released.state_hashes import hashes_of


@pytest.mark.parametrize(
    "release", ["0.1.0", "0.3.0", "0.10.0", "0.14.0", "level-11", "level-12", "level-13"]
)
def test_the_recorded_logs_give_the_recorded_hashes(release: str) -> None:
    for number, log in enumerate(read(HERE / release / "state-hashes.json.xz")):
        assert hashes_of(log["level"], log["entries"]) == log["hashes"], f"log {number}"
