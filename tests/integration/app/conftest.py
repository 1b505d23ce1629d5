from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.processes.nodes import NodeProcess


@pytest.fixture
def node(tmp_path: Path) -> Iterator[NodeProcess]:
    one = NodeProcess(tmp_path)
    try:
        yield one
    finally:
        one.close()
