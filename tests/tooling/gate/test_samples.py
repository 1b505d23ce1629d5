"""Each of the gate's samples selects something that exists, and runs in full every night."""

import subprocess
import sys

import pytest
import yaml

from tests.deploy.kind.real.checks import CHECKS
from tests.faults.accidents.site import SETUPS
from tests.faults.mutants.catalogue import MUTANTS
from tools.gate import samples
from tools.gate.steps import STEPS
from tools.release.common import ROOT

pytestmark = pytest.mark.system

JOBS = yaml.safe_load((ROOT / ".github/workflows/nightly.yml").read_text())["jobs"]
HOSTED_JOB_MINUTES_MAX = 360


def collected(*arguments: str) -> str:
    command = [sys.executable, "-m", "pytest", "--collect-only", "-q", *arguments]
    return subprocess.check_output(command, cwd=ROOT, text=True)


def test_the_sampled_mutants_and_checks_exist():
    assert set(samples.MUTANT_NAMES) <= MUTANTS.keys()
    assert samples.KIND_CHECK in CHECKS


def test_each_part_of_the_long_sample_selects_a_long_test():
    tests = collected("--tier=long", *samples.LONG_TESTS)
    assert [name for name in samples.LONG_TESTS if name not in tests] == []


def test_each_folder_of_the_compiled_sample_has_tests():
    for folder in samples.COMPILED_TESTS:
        assert any((ROOT / folder).rglob("test_*.py")), folder


def test_each_part_of_the_install_sample_selects_a_test():
    tests = collected("tests/compat/installs/every_way.py", "-k", samples.INSTALL_FILTER)
    assert [word for word in samples.INSTALL_FILTER.split(" or ") if word not in tests] == []


def test_the_nightly_workflow_runs_every_sampled_target():
    targets = set()
    for job in JOBS.values():
        assert job["timeout-minutes"] <= HOSTED_JOB_MINUTES_MAX
        matrix = job.get("strategy", {}).get("matrix", {})
        targets.update(matrix.get("target", ()))
        targets.update(each["target"] for each in matrix.get("include", ()))
        targets.update(job["steps"][-1]["run"].split())
    assert {step.name for step in STEPS if step.sample} <= targets
    assert JOBS["accidents"]["strategy"]["matrix"]["setup"] == list(SETUPS)
