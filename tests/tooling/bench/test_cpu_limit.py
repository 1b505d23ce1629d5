"""The choice of a cgroup and its quota, in directories that imitate both cgroup versions."""

from pathlib import Path

import pytest

from bench.__main__ import possible
from bench.clusters import cpu_limit
from bench.clusters.cpu_limit import CannotLimitError, parent_cgroup, set_quota
from bench.comparison.plan import chosen, table_plan


def create(root: Path, files: dict[str, str]) -> None:
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)


@pytest.mark.parametrize(("own", "expected"), [("/job", "cpu/job"), ("/docker/hidden", "cpu")])
def test_v1_uses_the_nearest_visible_cgroup(tmp_path: Path, own: str, expected: str) -> None:
    create(tmp_path, {"cpu/cpu.cfs_quota_us": "-1", "cpu/job/cpu.cfs_quota_us": "-1"})
    parent = parent_cgroup(f"3:cpuset:/other\n2:cpu,cpuacct:{own}\n0::/\n", tmp_path)
    assert parent == tmp_path / expected
    set_quota(parent, 0.25)
    assert (parent / "cpu.cfs_quota_us").read_text() == "25000"
    assert (parent / "cpu.cfs_period_us").read_text() == "100000"


def test_v2_uses_the_nearest_cgroup_that_passes_the_controller_on(tmp_path: Path) -> None:
    files = {
        "cgroup.subtree_control": "cpuset cpu memory",
        "user/cgroup.subtree_control": "cpu memory",
        "user/1000/cgroup.subtree_control": "cpuset memory",
        "user/1000/session/cgroup.subtree_control": "",
        "user/new/cpu.max": "max 100000",
    }
    create(tmp_path, files)
    assert parent_cgroup("0::/user/1000/session\n", tmp_path) == tmp_path / "user"
    set_quota(tmp_path / "user/new", 0.25)
    assert (tmp_path / "user/new/cpu.max").read_text() == "25000 100000"


def test_without_cgroups_the_limited_loads_are_skipped_unless_they_are_all(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(cpu_limit, "MOUNT", tmp_path)
    steps = possible(table_plan())
    assert [step.group for step in table_plan() if step not in steps] == ["limited"]
    assert "Skipping the loads with a CPU limit: no cgroup" in capsys.readouterr().err
    with pytest.raises(CannotLimitError, match="offers the cpu controller"):
        possible(chosen(table_plan(), ["limited"]))
