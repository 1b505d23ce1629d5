"""Fixtures that keep the machine's speed out of the results of unit tests."""

from collections.abc import Iterator

import pytest

from kvorum.cli import output


@pytest.fixture(autouse=True, scope="module")
def _no_progress_lines() -> Iterator[None]:
    """Stop the clock by which a slow command adds progress lines to its output."""
    lines = output._Lines
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(output, "_Lines", lambda *given: lines(*given[:-1], lambda: 0.0))
        yield
