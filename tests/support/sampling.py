"""Keep a fixed sample of a test's parameters in CI, and leave the others to the long tier.

A test file passes ``pytest.mark.long`` itself, because its text decides which tiers collect it.
"""

from collections.abc import Collection, Iterable

import pytest


def sampled(values: Iterable[object], in_ci: Collection[object], *, others: pytest.MarkDecorator):
    """Return the values as parameters. Those that are not ``in_ci`` get the mark ``others``."""
    values = list(values)
    unknown = [value for value in in_ci if value not in values]
    assert not unknown, f"the sample names parameters that do not exist: {unknown}"
    return [pytest.param(value, marks=() if value in in_ci else others) for value in values]
