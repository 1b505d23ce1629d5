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
NEVER_SETTLED = f"""
from kvorum.cli import startup
startup._SETTLED_S = 1000
{COMMAND}
"""
REPORTING_LOADED = f"""
import os
from kvorum.cli import startup
load_pending = startup.load_pending
startup.load_pending = lambda prefixes: (load_pending(prefixes), os.mkdir("loaded"))
{COMMAND}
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
SLOW_FOR_A_COMMAND = {
    *("asyncio", "hashlib", "inspect", "ipaddress", "pathlib", "platform", "random", "shutil"),
    *("ssl", "subprocess", "traceback", "typing_extensions", "dataclasses", "json", "logging"),
}


def modules_of(program: str, *arguments: str, directory: Path) -> set[str]:
    """Return the modules that a program loads, beyond those that Python starts with."""
    start = "import sys; at_start = set(sys.modules)"
    end = "print(*sys.modules.keys() - at_start, file=sys.stderr)"
    done = subprocess.run(
        [sys.executable, "-c", f"{start}\n{program}\n{end}", *arguments],
        input="put imports/k 1",  # for `txn`
        capture_output=True,
        text=True,
        cwd=directory,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    return set(done.stderr.splitlines()[-1].split())


def own(modules: set[str]) -> list[str]:
    return sorted(name for name in modules if name.startswith("kvorum"))


@pytest.mark.parametrize(
    ("line", "own_max", "others_max", "needed"),
    [
        ("get imports/k", 54, 71, ""),
        ("put imports/k 1", 60, 71, ""),
        ("del imports/k", 60, 71, ""),
        ("ls imports/", 62, 72, ""),
        ("txn", 63, 76, "json"),
        ("lease grant 5s", 57, 74, ""),
        ("lock imports -- true", 67, 86, "hashlib subprocess"),
        ("status", 72, 84, "logging"),
        ("export --prefix imports/ keys.jsonl", 82, 80, "pathlib"),
        ("snapshot save backup", 84, 88, "pathlib"),
    ],
)
def test_a_command_loads_few_modules(
    node: NodeProcess, tmp_path: Path, line: str, *, own_max: int, others_max: int, needed: str
) -> None:
    modules_of(PUT, node.url, directory=tmp_path)
    words = "--endpoint", node.url, *shlex.split(line)
    loaded = modules_of(NEVER_SETTLED, *words, directory=tmp_path)
    assert not loaded & (SLOW | SLOW_FOR_A_COMMAND) - set(needed.split())
    assert len(own(loaded)) <= own_max
    assert len(loaded) - len(own(loaded)) <= others_max


def test_a_lasting_command_soon_loads_what_it_may_need(node: NodeProcess, tmp_path: Path) -> None:
    """It would otherwise mix two releases if kvorum were upgraded while it holds a lock."""
    words = "--endpoint", node.url, "lock", "imports", "--", "sh", "-c"
    assert "kvorum.cli.errors" not in modules_of(NEVER_SETTLED, *words, "true", directory=tmp_path)
    wait = "until [ -e loaded ]; do sleep 0.05; done"
    loaded = modules_of(REPORTING_LOADED, *words, wait, directory=tmp_path)
    assert "kvorum.cli.errors" in loaded
    assert not loaded & SLOW - {"kvorum.client.mirrors"}


def test_a_program_that_runs_a_command_keeps_its_interpreter(
    node: NodeProcess, tmp_path: Path
) -> None:
    program = f"""
import gc, sys
before = gc.get_threshold(), list(sys.meta_path)
{COMMAND}
assert gc.isenabled() and (gc.get_threshold(), sys.meta_path) == before
import typing_extensions
"""
    modules_of(program, "--endpoint", node.url, "ls", directory=tmp_path)


@pytest.mark.parametrize("program", [PUT, ASYNC_WATCH], ids=["put", "async watch"])
def test_a_program_loads_only_the_features_that_it_uses(
    node: NodeProcess, tmp_path: Path, program: str
) -> None:
    loaded = modules_of(program, node.url, directory=tmp_path)
    assert not loaded & SLOW
    assert not [name for name in own(loaded) if name.endswith((".claims", ".users"))]
    assert len(own(loaded)) <= 58
