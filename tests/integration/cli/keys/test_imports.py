"""Each kind of command, and a program that only puts, loads a bounded set of modules."""

import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.processes.nodes import NodeProcess

COMMAND = """
import sys
from kvorum.cli.main import main
assert main() in (0, 4)  # `status` exits with 4 if this machine's disk is almost full.
"""
PUT = """
import sys
from kvorum.client import Client
Client(sys.argv[1]).put("imports/k", 1)
"""
ASYNC_WATCH = """
import asyncio, sys
from kvorum.client import AsyncClient
async def main():
    async with AsyncClient(sys.argv[1]) as client, client.watch("imports/k"):
        pass
asyncio.run(main())
"""
SLOW = {"grpc", "httpx", "litestar", "pydantic", "rich", "kvorum.node", "kvorum.client.mirrors"}


def modules_of(program: str, *arguments: str, directory: Path) -> set[str]:
    command = [sys.executable, "-c", f"{program}\nprint(*sys.modules, file=sys.stderr)", *arguments]
    done = subprocess.run(command, capture_output=True, text=True, cwd=directory, check=False)
    assert done.returncode == 0, done.stderr
    return set(done.stderr.splitlines()[-1].split())


def own(modules: set[str]) -> list[str]:
    return sorted(name for name in modules if name.startswith("kvorum"))


@pytest.mark.parametrize(
    ("line", "modules_max"),
    [
        ("put imports/k 1", 85),
        ("ls imports/", 86),
        ("status", 90),
        ("lock imports -- true", 95),
        ("export keys.jsonl", 125),
        ("snapshot save backup", 125),
    ],
)
def test_a_command_loads_few_modules(
    node: NodeProcess, tmp_path: Path, line: str, modules_max: int
) -> None:
    modules_of(PUT, node.url, directory=tmp_path)
    command, *rest = shlex.split(line)
    loaded = modules_of(COMMAND, command, "--endpoint", node.url, *rest, directory=tmp_path)
    assert not loaded & (SLOW | {"asyncio", "ssl"})
    assert len(own(loaded)) <= modules_max


@pytest.mark.parametrize("program", [PUT, ASYNC_WATCH], ids=["put", "async watch"])
def test_a_program_loads_only_the_features_that_it_uses(
    node: NodeProcess, tmp_path: Path, program: str
) -> None:
    loaded = modules_of(program, node.url, directory=tmp_path)
    assert not loaded & SLOW
    assert not [name for name in own(loaded) if name.endswith((".claims", ".users"))]
    assert len(own(loaded)) <= 50
