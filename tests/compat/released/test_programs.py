"""Programs written for a released commit still run.

They run with the current package, and also with their release's package against a current node.
"""

import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.compat.released.kept import ACCEPTED, COMMITS, HERE, V_0_1, V_0_3, Released
from tests.support.processes.nodes import NodeProcess
from tests.support.processes.ports import free_port
from tests.support.sampling import sampled

PROGRAMS = [file for commit in COMMITS for file in sorted(commit.glob("programs/*.py"))]
LATEST_PROGRAMS = [file for file in PROGRAMS if file.parent == PROGRAMS[-1].parent]
"""The programs of the last release that added features."""
SLOW = ("command_line", "files_and_backups", "lost_writes", "change_review")
"""Programs that start many commands. In CI, test_exit_codes.py runs most commands."""
IN_CI = [file for file in PROGRAMS if file.stem not in SLOW]


@pytest.fixture
def node(tmp_path: Path) -> Iterator[NodeProcess]:
    """Provide a fresh node for each test, because some programs compact the history."""
    one = NodeProcess(tmp_path)
    try:
        yield one
    finally:
        one.close()


def with_accepted_difference(program: Path, directory: Path) -> Path:
    """Return the program, or a copy that asserts today's result if that differs on purpose."""
    difference = ACCEPTED["asserted"].get(program.relative_to(HERE).as_posix())
    if difference is None:
        return program
    source = program.read_text()
    assert source.count(difference["before"]) == 1, "the recorded program is unchanged"
    copy = directory / program.name
    copy.write_text(source.replace(difference["before"], difference["now"]))
    return copy


def run(program: Path, node: NodeProcess, directory: Path, **environ: str) -> None:
    """Start the node and run the program, which must succeed without any warning."""
    if not program.is_relative_to(V_0_1):
        node.environ["ETCD_ADDRESS"] = f"localhost:{free_port()}"
    node.start()
    ran = subprocess.run(
        [sys.executable, "-W", "error", with_accepted_difference(program, directory)],
        env={
            **os.environ,
            "KVORUM_ENDPOINT": f"http://{node.environ['REST_ADDRESS']}",
            "KVORUM_ETCD": f"http://{node.environ.get('ETCD_ADDRESS', '')}",
            **environ,
        },
        cwd=directory,
        capture_output=True,
        text=True,
        timeout=110,
        check=False,
    )
    assert (ran.returncode, ran.stderr) == (0, ""), ran.stderr[-5000:]


@pytest.mark.parametrize(
    "program", sampled(PROGRAMS, IN_CI, others=pytest.mark.long), ids=lambda file: file.stem
)
def test_a_program_runs_with_todays_package(
    program: Path, node: NodeProcess, tmp_path: Path
) -> None:
    run(program, node, tmp_path)


@pytest.mark.parametrize("name", ["asyncio_program", "threads"])
def test_a_program_that_was_not_upgraded_runs(
    name: str, node: NodeProcess, tmp_path: Path, first_release: Released
) -> None:
    program = V_0_1 / "programs" / f"{name}.py"
    run(program, node, tmp_path, PYTHONPATH=str(first_release.path))


def test_a_program_with_users_that_was_not_upgraded_runs(
    node: NodeProcess, tmp_path: Path, release_with_users: Released
) -> None:
    program = V_0_3 / "programs" / "users.py"
    run(program, node, tmp_path, PYTHONPATH=str(release_with_users.path))


@pytest.mark.parametrize("program", LATEST_PROGRAMS, ids=lambda file: file.stem)
def test_a_program_of_the_latest_release_runs_with_its_own_package(
    program: Path, node: NodeProcess, tmp_path: Path, latest_release: Released
) -> None:
    run(program, node, tmp_path, PYTHONPATH=str(latest_release.path))
