"""Which records CI tests, so that its time does not grow with each release.

A test file passes ``pytest.mark.long`` itself, because its text decides which tiers collect it.
"""

import pytest

from tests.compat.released.kept import AFTER_0_7, V_0_7, V_0_8, V_0_9, V_0_11, V_0_12

OLDER = (V_0_7.name, AFTER_0_7.name, V_0_8.name, V_0_9.name, "level-10", V_0_11.name, V_0_12.name)
"""Records with the formats of a later one. Only ``make test-long`` runs their slow tests."""


def marks_of(name: str, *, older: pytest.MarkDecorator) -> list[pytest.MarkDecorator]:
    """Return the marks of a slow test of the record with this name."""
    return [older] if name in OLDER else []
