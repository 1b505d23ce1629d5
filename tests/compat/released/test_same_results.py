"""Small programs print the same and exit with the same code with released packages and today's.

The surface tests compare names, and miss a change of behaviour. Each program in ``same_results/``
gets a key prefix as its argument. A newly recorded release is compared without a change here.
A result may differ only as ``accepted_differences.toml`` says.

A result includes whether stderr is empty. A program that runs commands prints what a script would
see of them, such as their merged streams.
"""

import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import NamedTuple
from uuid import uuid4

import pytest

from tests.compat.released.kept import (
    ACCEPTED,
    COMMITS,
    HERE,
    PEERS,
    V_0_8,
    V_0_9,
    V_0_10,
    V_0_11,
    V_0_12,
    V_0_13,
    Released,
    Unpacker,
)
from tests.support.processes.nodes import NodeProcess

RELEASES = COMMITS[-2:]
PROGRAMS = sorted(HERE.glob("same_results/*.py"))

KNOWN_FAULTS = {
    V_0_8: {
        "job_that_fails",
        "job_with_a_thread_pool",
        "json_with_merged_streams",
        "revision_of_an_undo",
        "start_from_a_copy",
        "undo_of_an_import",
    },
    V_0_9: {
        "job_that_exits",
        "json_with_merged_streams",
        "leader_in_a_thread_pool",
        "nested_blocks",
        "revision_of_an_undo",
        "shared_lock",
        "start_from_a_copy",
        "undo_of_an_import",
    },
    V_0_10: {"json_with_merged_streams", "undo_of_an_import"},
    V_0_11: {"converter_with_a_table", "undo_of_an_import"},
    V_0_12: {"undo_of_an_import"},
    V_0_13: {
        "converter_with_a_table",
        "delete_from_cron",
        "json_with_merged_streams",
        "proxy_for_keys",
        "repeated_import",
        "unreadable_home",
    },
}
"""The programs that a release gets wrong or cannot run. The others are their reference."""


class Result(NamedTuple):
    code: int
    output: str
    is_stderr_empty: bool


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[NodeProcess]:
    with closing(NodeProcess(tmp_path_factory.mktemp("node"))) as one:
        one.start()
        yield one


@pytest.fixture(scope="module")
def packages(unpacked: Unpacker) -> dict[Path, Path]:
    return {release: unpacked(release).path for release in RELEASES}


def result_of(program: Path, node: NodeProcess, **environ: str) -> Result:
    done = subprocess.run(
        [sys.executable, program, uuid4().hex],
        env=os.environ | {"KVORUM_ENDPOINT": node.url, **environ},
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    sys.stderr.write(done.stderr)  # pytest shows it if the test fails.
    assert done.stdout, "it has a result"
    assert done.returncode != 1, "it does not end with an exception"
    return Result(done.returncode, done.stdout, not done.stderr)


def required_by(release: Path, package: Path, program: Path, node: NodeProcess) -> Result:
    """Run a program with a release's package, and return the result that it must have today."""
    result = result_of(program, node, PYTHONPATH=str(package))
    difference = ACCEPTED["printed"].get(program.stem)
    if difference and COMMITS.index(release) < COMMITS.index(HERE / difference["since"]):
        assert result.output.splitlines() == difference["before"]
        return result._replace(output="".join(f"{line}\n" for line in difference["now"]))
    return result


@pytest.mark.parametrize("program", PROGRAMS, ids=lambda file: file.stem)
def test_a_program_gives_the_same_result(
    program: Path, node: NodeProcess, packages: dict[Path, Path]
) -> None:
    today = result_of(program, node)
    faulty = [release for release in packages if program.stem in KNOWN_FAULTS.get(release, ())]
    assert len(faulty) < len(packages), "one release is the reference"
    for release, path in packages.items():
        released = required_by(release, path, program, node)
        if release in faulty:
            assert released != today, f"the program shows the fault of {release.name}"
        else:
            assert released == today, release.name


@pytest.mark.long
@pytest.mark.parametrize("old_release", PEERS[:-2], ids=lambda commit: commit.name, indirect=True)
def test_the_programs_give_the_results_of_an_older_release(
    node: NodeProcess, old_release: Released
) -> None:
    release = HERE / old_release.path.name
    for program in PROGRAMS:
        if program.stem not in KNOWN_FAULTS.get(release, ()):
            released = required_by(release, old_release.path, program, node)
            today = result_of(program, node)
            assert (released.code, released.output) == (today.code, today.output), program.stem
            # Releases up to 0.9 also log a traceback for a job's sys.exit(0).
            assert today.is_stderr_empty or not released.is_stderr_empty, program.stem
