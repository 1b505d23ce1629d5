"""The CI workflow's Git configuration lets root clone a checkout that another user owns."""

import os
import subprocess
from pathlib import Path

import pytest
import yaml

WORKFLOW = Path(__file__).resolve().parents[2] / ".github/workflows/ci.yml"


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give a directory away")
def test_root_clones_the_runners_checkout(tmp_path: Path) -> None:
    job = yaml.safe_load(WORKFLOW.read_text())["jobs"]["tests"]
    configuring = [step["run"] for step in job["steps"] if step.get("run", "").startswith("git ")]
    script = ["git init checkout", "chown -R nobody checkout", *configuring, "git clone checkout b"]
    environ = {"PATH": os.defpath, "GIT_CONFIG_SYSTEM": str(tmp_path / "gitconfig")}
    subprocess.run(["sh", "-ec", "\n".join(script)], cwd=tmp_path, env=environ, check=True)
