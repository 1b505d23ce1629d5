"""Which records CI tests, so that its time does not grow with each release.

A test file passes ``pytest.mark.long`` itself, because its text decides which tiers collect it.
"""

import pytest

OLDER = (
    *("0.7.0", "after-0.7.0", "0.8.0", "0.9.0"),
    *("level-10", "0.11.0", "0.12.0", "0.13.0"),
    *("level-11", "level-12", "level-13"),
)
"""Records with the formats of a later one. Only ``make test-long`` runs their slow tests."""


def marks_of(name: str, *, older: pytest.MarkDecorator) -> list[pytest.MarkDecorator]:
    """Return the marks of a slow test of the record with this name."""
    return [older] if name in OLDER else []
