"""The CI workflow runs all of `.ci/run`, in a checkout that another user owns."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

ROOT = Path(__file__).resolve().parents[2]
WORKFLOW = ROOT / ".github/workflows/ci.yml"
JOB = yaml.safe_load(WORKFLOW.read_text())["jobs"]["tests"]
STUBS = {
    "make": 'echo "$@" >>"$(dirname "$0")/made"',
    "setpriv": 'while [ "$1" != make ]; do shift; done; exec "$@"',
    "dpkg-query": "echo install ok installed",
    "git": "",
    "chown": "",
}


def run_ci(directory: Path, *arguments: str) -> tuple[int, set[str]]:
    """Run the script with stubs. Return its exit code, and the arguments that it gave to make."""
    directory.mkdir()
    for name, script in STUBS.items():
        (directory / name).write_text(f"#!/bin/sh\n{script}\n")
        (directory / name).chmod(0o755)
    (directory / "made").touch()
    environ = {"PATH": f"{directory}:{os.defpath}", "PYTHON": sys.executable}
    ran = subprocess.run([ROOT / ".ci/run", *arguments], env=environ, check=False)
    words = (directory / "made").read_text().split()
    return ran.returncode, {word for word in words if not re.match(r"-|/|COMPILED_DIR=", word)}


def test_the_parallel_jobs_run_everything_that_the_whole_script_runs(tmp_path: Path) -> None:
    code, everything = run_ci(tmp_path / "all")
    assert code == 0
    assert {"check", "test", "test-system", "test-deploy", "test-compiled"} <= everything

    parts = [run_ci(tmp_path / part, part) for part in JOB["strategy"]["matrix"]["part"]]
    assert {code for code, _ in parts} == {0}
    assert sorted(word for _, words in parts for word in words) == sorted(everything)


def test_an_unknown_part_is_rejected(tmp_path: Path) -> None:
    assert run_ci(tmp_path / "stubs", "units") == (2, set())


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give a directory away")
def test_root_clones_the_runners_checkout(tmp_path: Path) -> None:
    configuring = [step["run"] for step in JOB["steps"] if step.get("run", "").startswith("git ")]
    script = ["git init checkout", "chown -R nobody checkout", *configuring, "git clone checkout b"]
    environ = {"PATH": os.defpath, "GIT_CONFIG_SYSTEM": str(tmp_path / "gitconfig")}
    subprocess.run(["sh", "-ec", "\n".join(script)], cwd=tmp_path, env=environ, check=True)
