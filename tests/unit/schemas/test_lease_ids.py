"""The rule that recognizes the entries of locks and elections."""

import pytest

from kvorum.schemas.lease_ids import is_lock_entry, lease_number


@pytest.mark.parametrize(
    ("key", "lease", "expected"),
    [
        (b"_locks/job/worker-1", "worker-1", True),
        (b"jobs/694d7a", "0000000000694d7a", True),
        (b"jobs/-2", "fffffffffffffffe", True),
        (b"jobs/%x" % lease_number("worker-1"), "worker-1", True),
        (b"jobs/1694d7a", "0000000000694d7a", False),
        (b"_locks/job/worker-1", "worker-2", False),
        (b"jobs/0", "", False),
        (b"jobs/", "", False),
    ],
)
def test_an_entry_is_named_after_its_lease(key: bytes, lease: str, expected: bool) -> None:
    assert is_lock_entry(key, lease) is expected
