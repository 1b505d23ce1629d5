"""A dry run of the real Makefile shows that each step tests the build that the gate reports."""

import os
import re
import subprocess

import pytest

from tools.gate.runner import IGNORED_VARIABLES
from tools.gate.steps import COMPILE, PACKAGE_DIRECTORY, STEPS, Build
from tools.release.common import ROOT

BUILD_ARGUMENT = re.compile(r"--build-arg COMPILED=(\w*)")


def dry_run(*arguments: str, **environ: str) -> str:
    done = subprocess.run(
        ["make", "--dry-run", *arguments],
        cwd=ROOT,
        env={"PATH": os.environ["PATH"], **environ},
        capture_output=True,
        text=True,
        check=True,
    )
    return done.stdout


def steps_of(build: Build):
    steps = [step for step in STEPS if step.build is build and step != COMPILE]
    return pytest.mark.parametrize("step", steps, ids=lambda step: step.name)


@steps_of(Build.SOURCE)
def test_a_source_step_is_a_target(step):
    assert "Nothing to be done" not in dry_run(*step.make_arguments)


@steps_of(Build.COMPILED_PACKAGE)
def test_every_command_of_a_compiled_step_imports_the_gates_package(step):
    commands = [line for line in dry_run(*step.make_arguments).splitlines() if ".venv/" in line]
    assert commands
    for command in commands:
        assert command.startswith(f"PYTHONPATH={ROOT / PACKAGE_DIRECTORY} ")


def test_the_gates_package_is_optimized_as_in_the_image():
    commands = dry_run(*COMPILE.make_arguments)
    assert "KVORUM_COMPILE=1 KVORUM_COMPILE_LEVEL=3 " in commands
    assert f"--out-dir {PACKAGE_DIRECTORY} " in commands


@steps_of(Build.COMPILED_IMAGE)
def test_an_image_step_compiles_whatever_the_callers_build_arguments_are(step):
    commands = dry_run(*step.make_arguments, BUILD="--build-arg COMPILED=0")
    assert BUILD_ARGUMENT.findall(commands)[-1] == "1"


@pytest.mark.parametrize("value", ["0", "1"])
def test_compiled_in_the_environment_reaches_the_image_of_kind(value):
    assert BUILD_ARGUMENT.findall(dry_run("kind-test", COMPILED=value)) == [value]


def test_another_value_of_compiled_is_rejected():
    with pytest.raises(subprocess.CalledProcessError) as failure:
        dry_run("kind-test", COMPILED="yes")
    assert "COMPILED must be 0 or 1" in failure.value.stderr


def test_the_gate_ignores_every_bound_of_the_explorer():
    database = dry_run("--print-data-base", "explore")
    [bounds] = re.findall(r"^BOUNDS := (.+)$", database, re.MULTILINE)
    assert set(bounds.split()) <= IGNORED_VARIABLES
