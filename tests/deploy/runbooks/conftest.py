from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.deploy.runbooks.machines import Site


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    """Provide machines on which nothing is installed yet."""
    with Site(tmp_path) as machines:
        yield machines
