"""A node in a cgroup that is full, with and without MEMORY_GUARD."""

from pathlib import Path

import pytest

from tests.support.processes.nodes import NodeProcess

FULL_CGROUP = """
from kvorum.storage import cgroup
cgroup.cgroup_memory = lambda *_: cgroup.MemoryUse(99 << 20, 100 << 20)
"""


@pytest.mark.parametrize(("setting", "status"), [("", 429), ("false", 200)])
def test_the_guard_can_be_turned_off(setting: str, status: int, tmp_path: Path) -> None:
    (tmp_path / "sitecustomize.py").write_text(FULL_CGROUP)
    node = NodeProcess(tmp_path)
    node.environ |= {"PYTHONPATH": str(tmp_path), "MEMORY_GUARD": setting}
    try:
        node.start()
        assert node.request("PUT", "/key/a", json={"value": 1}).status_code == status
    finally:
        node.close()
